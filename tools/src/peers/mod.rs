//! Shared parts of `weft peer` and `weft command send`: credentials, addresses and requests.

pub(crate) mod files;
pub(crate) mod frames;
pub(crate) mod proofs;
pub(crate) mod request;
pub(crate) mod uri;

use weft_api::peer::ConnectionError;
use weft_device::peer::{PeerError, Refusal};

use crate::failure::{Exit, Failure};

impl From<ConnectionError> for Failure {
    fn from(error: ConnectionError) -> Self {
        let exit = match &error {
            ConnectionError::Peer(PeerError::Key(error)) => return error.clone().into(),
            ConnectionError::Local(_) => Exit::Failed,
            ConnectionError::Transport(_) => Exit::Unreachable,
            ConnectionError::Peer(PeerError::TooLarge { .. }) => Exit::Usage,
            ConnectionError::Peer(PeerError::Refused(_) | PeerError::Expired) => Exit::Refused,
            _ => Exit::NotProven,
        };
        match error {
            ConnectionError::Peer(
                PeerError::Refused(Refusal::Stale) | PeerError::Unverified(Refusal::Stale),
            ) => Self::new(exit, error)
                .next("run `weft peer refresh` on both devices, and check their clocks"),
            _ => Self::new(exit, error),
        }
    }
}
