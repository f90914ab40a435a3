//! Errors of offline verification, with the codes that programs compare.

use weft_core::{
    codec::DecodeError, device::AccessError, epoch::EpochProofError, state_proof::StateProofError,
    time::Span,
};

use super::Version;

/// Reason why an offline check fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OfflineError {
    /// A proof, handover or manifest does not decode.
    #[error("invalid proof: {0}")]
    Malformed(#[from] DecodeError),
    /// A handover is invalid.
    #[error("invalid proof: {0}")]
    Handover(#[from] EpochProofError),
    /// The trusted committee did not certify the objects.
    #[error("invalid proof: {0}")]
    State(#[from] StateProofError),
    /// The proven state is too old.
    #[error(
        "the proof is {} s old, and the limit is {} s",
        .age.as_millis() / 1_000,
        .age_max.as_millis() / 1_000
    )]
    Stale {
        /// Age of the state.
        age: Span,
        /// Limit of the verifier.
        age_max: Span,
    },
    /// The verifier's time, in ms since 1970, cannot be the present one.
    #[error("the clock is not set: it shows {0} ms since 1970, so the age of the proof is unknown")]
    Clock(u64),
    /// The proof lacks the Device on which the action is requested.
    #[error("the proof does not contain the device")]
    DeviceMissing,
    /// The proof lacks the Device of a receiver, so the generation of that receiver is unknown.
    #[error("the proof has no Device of the receiver; only a node can check a grant to an account")]
    ReceiverMissing,
    /// The requester is a disabled device.
    #[error("the requester is a disabled device")]
    RequesterDisabled,
    /// The Grants do not allow the action.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The manifest names no release of the trusted manufacturer.
    #[error("the manifest contains no release of the trusted manufacturer")]
    Manufacturer,
    /// The release is for another model.
    #[error("the release is for another model")]
    Model,
    /// The release is no upgrade.
    #[error("version {offered} is not higher than the installed version {installed}")]
    NotNewer {
        /// Version of the release.
        offered: Version,
        /// Version on the device.
        installed: Version,
    },
    /// The release has expired.
    #[error("the release has expired")]
    Expired,
    /// The part digests of the manifest do not have the root of the release.
    #[error("invalid proof: the manifest lists other parts than the release")]
    Root,
    /// A part differs from the release, or lies beyond its end.
    #[error("part {0} of the image is not in the release")]
    Part(usize),
    /// The image ends early.
    #[error("the image lacks its last {0} parts")]
    Incomplete(usize),
}

impl OfflineError {
    /// A name for programs. A code never changes its meaning.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Malformed(_) | Self::Handover(_) | Self::State(_) | Self::Root => "invalid",
            Self::Stale { .. } | Self::Clock(_) => "stale",
            Self::DeviceMissing | Self::ReceiverMissing => "withheld",
            Self::RequesterDisabled | Self::Access(AccessError::Disabled) => "disabled",
            Self::Access(AccessError::NotCovered) => "not_covered",
            Self::Access(_) | Self::Expired => "void",
            Self::Manufacturer => "manufacturer",
            Self::Model => "model",
            Self::NotNewer { .. } => "not_newer",
            Self::Part(_) | Self::Incomplete(_) => "part",
        }
    }
}
