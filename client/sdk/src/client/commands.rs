//! Commands of a client: sends a defined command to a device of a gateway.

use super::Client;
use crate::{Command, CommandReport, Error, commands::require_success};

impl Client {
    /// Sends a command as the owner of its device, or as the holder of a Grant. Needs no node.
    ///
    /// `gateway` is a URL such as `https://HOST:4883`. The default is the gateway of
    /// [`Settings::devices`](crate::Settings::devices), or the one on this machine.
    ///
    /// Returns the results `sent`, `acknowledged` and `answered`. Each other result is an error,
    /// whose [`Error::code`] is `expired`, `open`, or the cause of a refusal. After `open`, the
    /// command may have arrived, so repeat it only with the same [`Command::id`].
    pub async fn command(
        &self,
        command: &Command,
        gateway: Option<&str>,
    ) -> Result<CommandReport, Error> {
        require_success(self.internal().command(command, gateway).await?)
    }
}
