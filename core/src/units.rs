//! Unit types: amounts, sequences, rounds, and positions in the commit chain.
//!
//! Invariant: arithmetic is checked, and units are distinct types.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;

#[cfg(feature = "alloc")]
use crate::codec::Encode;
use crate::codec::{Decode, DecodeError, Reader};

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl $name {
            /// Zero.
            pub const ZERO: Self = Self(0);

            /// The sum, or `None` on overflow.
            pub const fn checked_add(self, other: u64) -> Option<Self> {
                match self.0.checked_add(other) {
                    Some(sum) => Some(Self(sum)),
                    None => None,
                }
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                self.0.fmt(f)
            }
        }

        #[cfg(feature = "alloc")]
        impl Encode for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.0.to_le_bytes());
            }
        }

        impl Decode for $name {
            fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                reader.u64().map(Self)
            }
        }
    )*};
}

numbers! {
    /// Value, in base units.
    Amount;
    /// The number of a body among those of its issuer: 0, 1, 2 ...
    Sequence;
    /// A round of checkpoints: the epoch in the upper 24 bits, and in the lower 40 bits a count
    /// that continues across epochs.
    Round;
    /// The index of a commit in the commit chain.
    CommitIndex;
    /// The position of a transaction in the attachment log of one node. Local to that node; parents
    /// have lower positions than their children.
    Position;
}

impl Round {
    const COUNT_BITS: u32 = 40;
    /// The highest epoch.
    pub const EPOCH_MAX: u32 = (1 << (u64::BITS - Self::COUNT_BITS)) - 1;
    /// The highest count. The round with this count is reserved for recovery votes.
    pub const COUNT_MAX: u64 = (1 << Self::COUNT_BITS) - 1;

    /// The round of `epoch` with this count.
    pub const fn new(epoch: u32, count: u64) -> Self {
        Self((epoch as u64) << Self::COUNT_BITS | count & Self::COUNT_MAX)
    }

    /// The epoch of the round.
    pub const fn epoch(self) -> u32 {
        (self.0 >> Self::COUNT_BITS) as u32
    }

    /// The number of rounds since the genesis.
    pub const fn count(self) -> u64 {
        self.0 & Self::COUNT_MAX
    }

    /// The distance from `earlier` in rounds. `None` if `earlier` has a higher epoch or count.
    pub const fn since(self, earlier: Self) -> Option<u64> {
        if earlier.epoch() > self.epoch() {
            return None;
        }
        self.count().checked_sub(earlier.count())
    }

    /// Whether this round lies 0 to `lag` rounds before `later`.
    pub const fn is_within(self, lag: u64, later: Self) -> bool {
        matches!(later.since(self), Some(distance) if distance <= lag)
    }

    /// Whether this round lies more than `lag` rounds before `later`.
    pub const fn is_older(self, lag: u64, later: Self) -> bool {
        matches!(later.since(self), Some(distance) if distance > lag)
    }
}

impl Sequence {
    /// Exclusive upper limit of sequences, 2^63. Higher values are malformed.
    pub const LIMIT: u64 = 1 << 63;

    /// Whether a body with this sequence registers its account.
    pub const fn registers(self) -> bool {
        self.0 == 0
    }
}
