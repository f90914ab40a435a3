//! Argument `--once` of the commands that move money.

use weft_sdk::session::once::track;

use crate::failure::Failure;

/// The arguments `A` of a command, with the id of its call.
#[derive(Debug, clap::Args)]
pub(crate) struct Once<A: clap::Args> {
    #[command(flatten)]
    pub(crate) args: A,
    /// Your own id for this operation, such as an invoice number, of at most 64 bytes. A repeat
    /// with the same id and key file moves no money again, and reports the first result
    #[arg(long, global = true, value_name = "ID")]
    once: Option<String>,
}

impl<A: clap::Args> Once<A> {
    /// Runs the command under the id.
    pub(crate) async fn run(
        self,
        command: impl AsyncFnOnce(A) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let call = async { command(self.args).await.map_err(|failure| failure.0) };
        Ok(track(self.once.as_deref(), call).await?)
    }
}
