//! Further series: the private streams of a gateway, which a node in the same process also serves.
//!
//! Invariant: a further source opens all its streams. The node decides what a reader may see.

use weft_core::{address::Address, device::AccountRef};
use weft_formats::series::Tags;

use crate::{KeptSequences, SeriesError, Source};

/// Series that the ledger does not have.
pub trait FurtherSeries: Send + Sync {
    /// Returns the source for one query. Blocks, on a thread of a tokio runtime that may block.
    fn source(&self) -> Result<Box<dyn FurtherSource>, FurtherError>;
}

/// The further series for one query. A key is a stream with tags.
pub trait FurtherSource: Source<Key = (String, Tags), Error = FurtherError> {
    /// The sensor of a stream; `None` if this source lacks the stream.
    fn sensor(&self, stream: &str) -> Result<Option<FurtherSensor>, FurtherError>;

    /// Whether the name lies below a device that a partner shares, as `PARTNER/DEVICE/..`.
    #[doc(hidden)]
    fn is_shared(&self, _stream: &str) -> bool {
        false
    }

    /// The messages of `issuer` that this source has for `stream`.
    #[doc(hidden)]
    fn kept_sequences(
        &self,
        _stream: &str,
        _issuer: Address,
    ) -> Result<KeptSequences, FurtherError> {
        Ok(KeptSequences::default())
    }
}

/// The accounts behind a further stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FurtherSensor {
    /// The device.
    pub device: AccountRef,
    /// The account that signs for the device.
    pub signer: Address,
}

/// Failure of a further source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct FurtherError {
    /// The cause and the next step.
    pub detail: String,
    /// Whether the same query can succeed later.
    pub is_temporary: bool,
}

impl From<SeriesError> for FurtherError {
    fn from(error: SeriesError) -> Self {
        Self { detail: error.to_string(), is_temporary: false }
    }
}
