//! Protocol parameters that all nodes of a network share.
//!
//! Constants of protocol version 1, and [`Params`], which a genesis defines. Both are part of the
//! parameter hash in the handshake, so nodes with different values never connect.
//!
//! Limits in rounds or commits are those for rounds of 50 ms. [`RoundTime`] scales the limits that
//! must last a certain time.
//!
//! Left out on purpose: operator settings (`weft-node`) and local limits of one machine
//! (`machine/limits.rs`).

#[cfg(feature = "alloc")]
mod chosen;
mod round_time;

#[cfg(feature = "alloc")]
pub use chosen::Params;
pub use round_time::RoundTime;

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
