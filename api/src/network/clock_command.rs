//! Clock command: the operator of a node confirms its system clock, with the key of that node.
//!
//! ```text
//! request:  challenge 32 | time 8 | signature over ("weft.clk" | challenge | time)
//! ```

use serde::{Deserialize, Serialize};
use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    time::{Span, Time},
};

/// The clocks of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct NodeClocks {
    /// Time of the node, in ms since the Unix epoch.
    pub time: u64,
    /// System clock of its machine, in ms since the Unix epoch.
    pub system_time: u64,
    /// Forward step of the system clock that waits for the operator, in ms; 0 without one.
    pub refused_step_ms: u64,
    /// Whether a site started over 24 hours after its newest commit, and its time has no witness.
    #[serde(default)]
    pub in_doubt: bool,
}

impl NodeClocks {
    /// Describes the clocks of a node.
    #[doc(hidden)]
    pub const fn new(time: Time, system_time: Time, refused_step: Span, in_doubt: bool) -> Self {
        Self {
            time: time.as_millis(),
            system_time: system_time.as_millis(),
            refused_step_ms: refused_step.as_millis(),
            in_doubt,
        }
    }
}

/// Confirmation that a system clock is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptClock(
    /// The system time that the operator saw. The node refuses the command after a further step.
    pub Time,
);

impl AcceptClock {
    /// The bytes that the node key signs.
    pub fn message(&self, challenge: &[u8; 32]) -> Vec<u8> {
        [b"weft.clk".as_slice(), challenge, &self.to_bytes()].concat()
    }
}

impl Encode for AcceptClock {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.as_millis().to_le_bytes());
    }
}

impl Decode for AcceptClock {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self(Time::from_millis(reader.u64()?)))
    }
}
