//! Protocol parameters that all nodes of a network share.
//!
//! Constants of protocol version 1, and [`Params`], which a genesis defines. Both are part of the
//! parameter hash in the handshake, so nodes with different values never connect.
//!
//! Limits in rounds or commits are those for rounds of 50 ms. [`RoundTime`] is the pause of a round
//! under load, and scales the limits that must last a certain time.
//!
//! Invariant: a scaled limit lasts at least as long as its constant does with rounds of 50 ms.
//!
//! Left out on purpose: operator settings (`weft-node`) and local limits of one machine
//! (`machine/limits.rs`).

#[cfg(feature = "alloc")]
mod chosen;

#[cfg(feature = "alloc")]
pub use chosen::Params;

use crate::time::Span;

/// Version of bodies and of the node-to-node protocol.
pub const PROTOCOL_VERSION: u8 = 1;

/// Maximum length of a payload's content, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = 24 * 1024;

/// Maximum length of an encoded transaction, in bytes.
pub const TRANSACTION_BYTES_MAX: usize = 32 * 1024;

/// Maximum length of a frame body between nodes, in bytes. Holds a transaction or a full list of
/// ids.
pub const FRAME_BYTES_MAX: usize = 40 * 1024;

/// Maximum number of ids in one announcement, request or list between nodes.
pub const IDS_MAX: usize = 512;

/// Maximum number of ids in one request for ancestors or transactions.
pub const WANTS_MAX: usize = 64;

/// Maximum number of addresses in one peer exchange message.
pub const ADDRESSES_MAX: usize = 32;

/// Maximum length of a stream name, in bytes of UTF-8.
pub const STREAM_BYTES_MAX: usize = 64;

/// Maximum number of outputs of one transfer.
pub const OUTPUTS_MAX: usize = 64;

/// Maximum length of the reference of a transfer, in bytes: a digest, or a short text.
pub const REFERENCE_BYTES_MAX: usize = 64;

/// Maximum number of unused ranges below the highest used sequence of an account. Bodies delayed by
/// an outage can still use such a gap. Above the limit, the lowest gap is closed.
pub const GAPS_MAX: usize = 256;

/// Live attachments of one body that a node relays and cites without a request.
pub const ATTACHMENTS_MAX: usize = 4;

/// Maximum proof-of-work difficulty of a genesis, in zero bits: a 64 MHz microcontroller then needs
/// seconds.
pub const WORK_BITS_MAX: u8 = 16;

/// Maximum length of one part of a split answer, in bytes.
pub const PART_BYTES_MAX: usize = 32 * 1024;

/// Interval of state roots, in commits: a state root is part of a leader's last record at or after
/// each multiple.
pub const STATE_ROOT_EVERY: u64 = 16;

/// Maximum length of an encoded checkpoint, in bytes.
pub const CHECKPOINT_BYTES_MAX: usize = 32 * 1024;

/// Maximum number of tips in a checkpoint: 10,000 transactions a second with four validators
/// need 275.
pub const TIPS_MAX: usize = 512;

/// Maximum number of votes in a checkpoint.
pub const VOTES_MAX: usize = 8;

/// Garbage-collection depth: rounds below the last leader that can still be ordered. Older
/// checkpoints are dropped.
pub const GC_DEPTH: u64 = 64;

/// Maximum age of a reference to another author, in rounds: below [`GC_DEPTH`], so no referenced
/// checkpoint has been dropped.
pub const REF_LAG: u64 = 60;

/// Maximum distance between the anchor of a transaction and the leader that orders it, in rounds.
pub const ORDER_LAG: u64 = 600;

/// Maximum distance between the anchor of a parent and that of its child, in rounds.
pub const ANCHOR_LAG: u64 = 600;

/// Retention horizon: rounds below the last leader whose transactions can still affect ordering.
/// Every node keeps them, and a node that joins by a snapshot fetches them
/// (docs/spec/network.md, "State sync").
pub const KEEP_ROUNDS: u64 = GC_DEPTH + ORDER_LAG + ANCHOR_LAG;

/// Minimum lag after which a validator may skip rounds. Not scaled: a validator with a new disk
/// waits for as many rounds, also on an idle network.
pub const JUMP_MIN: u64 = 64;

/// Rounds after which a cited but unordered transaction is cited again.
pub const RECOVER_ROUNDS: u64 = 8;

/// Leaders after which the leader schedule is recomputed.
pub const SCHEDULE_LEADERS: u64 = 64;

/// Maximum number of leaves of one commit record.
pub const LEAVES_MAX: usize = 4_096;

const _: () = assert!(REF_LAG < GC_DEPTH && CHECKPOINT_BYTES_MAX + 1_024 <= FRAME_BYTES_MAX);

// The longest transaction: the payload, the longest key and signature (ML-DSA-65), and 512 bytes
// for all fixed fields.
const _: () = assert!(PAYLOAD_BYTES_MAX + 1_952 + 3_309 + 512 <= TRANSACTION_BYTES_MAX);
// A frame holds a transaction or a list of ids, its tag and a header.
const _: () = assert!(TRANSACTION_BYTES_MAX + 1_024 <= FRAME_BYTES_MAX);
const _: () = assert!((IDS_MAX + WANTS_MAX) * 32 + 1_024 <= FRAME_BYTES_MAX);

/// Pause of a round while transactions wait: the network parameter `round_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundTime(u8);

impl RoundTime {
    /// The shortest round time. A shorter one saves little latency and costs much CPU time.
    pub const MIN: Self = Self(5);
    /// The longest round time, and the only one before protocol 3.
    pub const MAX: Self = Self(50);

    /// The round time of `millis` ms, if it lies between [`Self::MIN`] and [`Self::MAX`].
    pub const fn from_millis(millis: u8) -> Option<Self> {
        if Self::MIN.0 <= millis && millis <= Self::MAX.0 { Some(Self(millis)) } else { None }
    }

    /// The default for a committee. The cost of a round grows with the square of its size.
    pub fn default_for(validators: usize) -> Self {
        Self::clamped(validators.saturating_mul(validators).div_ceil(8))
    }

    /// The shortest round time for a committee. This limit bounds the memory for checkpoints above
    /// the gc round to that of 100 validators with rounds of 50 ms.
    pub fn min_for(validators: usize) -> Self {
        Self::clamped(validators.div_ceil(2))
    }

    fn clamped(millis: usize) -> Self {
        Self(u8::try_from(millis).unwrap_or(u8::MAX)).clamp(Self::MIN, Self::MAX)
    }

    /// The round time in ms.
    pub const fn as_millis(self) -> u8 {
        self.0
    }

    /// The round time as a duration.
    pub const fn span(self) -> Span {
        Span::from_millis(self.0 as u64)
    }

    /// The number of rounds or commits that last as long as `count` do with [`Self::MAX`].
    pub const fn scale(self, count: u64) -> u64 {
        (count * Self::MAX.0 as u64).div_ceil(self.0 as u64)
    }

    /// [`GC_DEPTH`], scaled.
    pub const fn gc_depth(self) -> u64 {
        self.scale(GC_DEPTH)
    }

    /// [`REF_LAG`], scaled.
    pub const fn ref_lag(self) -> u64 {
        self.scale(REF_LAG)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scaled_limits_last_as_long_and_keep_their_order() {
        for time in (0..=u8::MAX).filter_map(RoundTime::from_millis) {
            for count in 1..2_000 {
                assert!(time.scale(count) * u64::from(time.0) >= count * 50);
            }
            assert!(time.ref_lag() < time.gc_depth());
        }
        assert_eq!((RoundTime::MAX.gc_depth(), RoundTime::MIN.gc_depth()), (64, 640));
    }

    #[test]
    fn each_committee_may_use_its_default_and_keeps_few_checkpoints() {
        for validators in 1..=100 {
            let min = RoundTime::min_for(validators);
            assert!(min <= RoundTime::default_for(validators));
            assert!(validators as u64 * min.gc_depth() <= 101 * GC_DEPTH + validators as u64);
        }
        assert_eq!([4, 6, 7, 10, 20].map(|n| RoundTime::default_for(n).0), [5, 5, 7, 13, 50]);
    }
}
