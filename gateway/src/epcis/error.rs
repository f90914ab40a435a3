//! Errors of the EPCIS repository.

use tokio::task::spawn_blocking;
use weft_core::codec::DecodeError;
use weft_durable::out_of_files_text;
use weft_registry::DeviceName;

use crate::{queue, upload::Refusal};

/// Failure of a capture, a query or a background task.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EpcisError {
    /// Authentication, quota or queue.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(
        "{0} is not private, so every node could read its events; create a company with \
         `weft device new NAME --private --claim`"
    )]
    NotPrivate(DeviceName),
    #[error("{0} has no owner; run `weft device claim {0} --plain`")]
    NotClaimed(DeviceName),
    #[error("a former owner of {0} has used this token; replace it with `weft device token {0}`")]
    FormerToken(DeviceName),
    #[error(
        "event {0:?} exists with other content; withdraw that event with `weft trace withdraw`, \
         and give the new event another eventID"
    )]
    Conflict(String),
    /// For the operator.
    #[error("{0}")]
    Storage(String),
}

/// Runs `work` on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, EpcisError> + Send + 'static,
) -> Result<T, EpcisError> {
    spawn_blocking(work).await.map_err(|error| EpcisError::Storage(error.to_string()))?
}

impl From<fjall::Error> for EpcisError {
    fn from(error: fjall::Error) -> Self {
        let cause = out_of_files_text(&error).unwrap_or_else(|| format!("{error}; check the disk"));
        Self::Storage(format!("the trace store failed: {cause}"))
    }
}

impl From<DecodeError> for EpcisError {
    fn from(error: DecodeError) -> Self {
        Self::Storage(format!("damaged record in the trace store: {error}; restore a backup"))
    }
}

impl From<weft_trace::Invalid> for EpcisError {
    fn from(error: weft_trace::Invalid) -> Self {
        Self::Storage(format!("damaged event in the trace store: {error}; restore a backup"))
    }
}

impl From<queue::StoreError> for EpcisError {
    fn from(error: queue::StoreError) -> Self {
        Self::Storage(error.to_string())
    }
}

impl From<weft_sealed::store::StoreError> for EpcisError {
    fn from(error: weft_sealed::store::StoreError) -> Self {
        Self::Storage(error.to_string())
    }
}
