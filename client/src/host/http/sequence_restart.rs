//! Restart of sequences: a change of the key can lower the next sequence of an account.

use weft_core::{replay::SequenceRestart, tx::Body, units::Sequence};

use super::NodeClient;
use crate::host::ClientError;

impl NodeClient {
    /// Returns the restart of the sequences of the account at `address`, if it had one. `reached`
    /// is a sequence of the account: a low one needs no request.
    pub async fn sequence_restart(
        &self,
        address: &str,
        reached: Sequence,
    ) -> Result<Option<SequenceRestart>, ClientError> {
        if reached < SequenceRestart::FLOOR_MIN {
            return Ok(None);
        }
        Ok(self.account_state(address).await?.restart)
    }

    /// Whether `body` of the account at `address` is older than a restart of its sequence. Such a
    /// body may have taken effect although the sequence is unused, and cannot take effect any more.
    pub async fn precedes_restart(&self, address: &str, body: &Body) -> Result<bool, ClientError> {
        let restart = self.sequence_restart(address, body.sequence).await?;
        Ok(restart.is_some_and(|restart| !restart.admits(body, |_| true)))
    }
}
