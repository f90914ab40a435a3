//! Records of the time index: encoding of keys and values, each key with a tag byte.
//!
//! ```text
//! p                                                -> progress, end of version 1 8
//! s  name                                          -> number of issuers 8
//! n  name 0x00  series 8                           -> issuer 32
//! i  name 0x00  issuer 32                          -> series
//! t  series 8  time 8  position 8  item 2  part 2  -> TxId, or nothing
//! ```
//!
//! Integers are big-endian in keys and little-endian in values. A series is identified by the
//! ledger position of its first transaction, so `n` lists issuers in the order of their first
//! posts. A bundle can begin many series: except in `n`, the highest 10 bits tell those apart.
//! Each write replaces `i`. No query scans `i`, because a scan visits all old versions.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{CommitId, TxId},
    params::LEAVES_MAX,
    time::Time,
    tx::Bundle,
    units::CommitIndex,
};

pub(super) const PROGRESS: [u8; 1] = *b"p";

/// The range of all keys of [`listed`].
pub(super) const LISTED: std::ops::Range<[u8; 1]> = *b"n"..*b"o";

/// Bits of the id of a series that hold the position of its first transaction.
const POSITION_BITS: u32 = 54;

const _: () = assert!(Bundle::MEMBERS_MAX <= 1 << (u64::BITS - POSITION_BITS));

/// Position of a transaction in the ledger, equal on every node: commit x 4,096 + leaf.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LedgerPosition(pub u64);

impl LedgerPosition {
    const PER_COMMIT: u64 = 4_096;

    /// The position of a leaf of a commit.
    pub const fn new(commit: CommitIndex, leaf: u32) -> Self {
        const { assert!(LEAVES_MAX as u64 <= Self::PER_COMMIT) };
        Self(commit.0 * Self::PER_COMMIT + leaf as u64)
    }

    /// Index of the commit.
    pub const fn commit(self) -> CommitIndex {
        CommitIndex(self.0 / Self::PER_COMMIT)
    }

    /// Index of the transaction in the commit.
    pub const fn leaf(self) -> u32 {
        (self.0 % Self::PER_COMMIT) as u32
    }
}

/// Sort key of a reading, unique in the ledger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowOrder {
    /// Time of the reading.
    pub time: Time,
    /// Position of the transaction.
    pub position: LedgerPosition,
    /// Number of the reading among those of its transaction: of a batch, or of all members.
    pub item: u16,
    /// Number of the first value in its SenML pack.
    pub part: u16,
}

impl RowOrder {
    /// A key above those of all readings.
    pub const END: Self = Self::at(Time::from_millis(u64::MAX));

    /// The lowest key with this time.
    pub const fn at(time: Time) -> Self {
        Self { time, position: LedgerPosition(0), item: 0, part: 0 }
    }

    /// The lowest key above this key. No pack has 65,535 values.
    #[must_use]
    pub const fn successor(self) -> Self {
        Self { part: self.part.saturating_add(1), ..self }
    }
}

/// Entry of a reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// Sort key.
    pub order: RowOrder,
    /// Transaction that contains the reading. [`TxId::ZERO`] takes no space, and leaves the reader
    /// to find the transaction in the leaves of its commit.
    pub tx: TxId,
}

impl Row {
    pub(super) fn parse(key: &[u8], value: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(key);
        reader.array::<9>()?;
        let order = RowOrder {
            time: Time::from_millis(u64::from_be_bytes(reader.array()?)),
            position: LedgerPosition(u64::from_be_bytes(reader.array()?)),
            item: u16::from_be_bytes(reader.array()?),
            part: u16::from_be_bytes(reader.array()?),
        };
        let tx = if value.is_empty() { TxId::ZERO } else { TxId::from_bytes(value)? };
        Ok(Self { order, tx })
    }

    pub(super) fn value(&self) -> &[u8] {
        if self.tx == TxId::ZERO { &[] } else { &self.tx.0 }
    }
}

/// Summary of the readings of one issuer in one stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    pub(super) id: LedgerPosition,
    /// Posting account.
    pub issuer: Address,
    /// Number of rows.
    pub rows: u64,
    /// Time of the oldest row.
    pub first: Time,
    /// Time of the newest row.
    pub last: Time,
}

impl Encode for Series {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.id.0.to_le_bytes());
        self.issuer.encode(out);
        out.extend_from_slice(&self.rows.to_le_bytes());
        self.first.encode(out);
        self.last.encode(out);
    }
}

impl Decode for Series {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id: LedgerPosition(reader.u64()?),
            issuer: Address::decode(reader)?,
            rows: reader.u64()?,
            first: Time::decode(reader)?,
            last: Time::decode(reader)?,
        })
    }
}

/// End of the indexed part of the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// First position that is not indexed.
    pub next: LedgerPosition,
    /// Last commit that the writer read.
    pub commit: CommitIndex,
    /// Id of that commit, which ties the index to one ledger.
    pub id: CommitId,
}

impl Encode for Progress {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.next.0.to_le_bytes());
        self.commit.encode(out);
        self.id.encode(out);
    }
}

impl Decode for Progress {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let next = LedgerPosition(reader.u64()?);
        Ok(Self { next, commit: CommitIndex::decode(reader)?, id: CommitId::decode(reader)? })
    }
}

/// Value of [`PROGRESS`]. Version 1 has the progress alone, so its programs rebuild this index.
pub(super) struct Head {
    pub(super) progress: Progress,
    /// First position whose rows were not written by version 1.
    pub(super) version_1_end: LedgerPosition,
}

impl Encode for Head {
    fn encode(&self, out: &mut Vec<u8>) {
        self.progress.encode(out);
        out.extend_from_slice(&self.version_1_end.0.to_le_bytes());
    }
}

impl Decode for Head {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let progress = Progress::decode(reader)?;
        let version_1_end =
            if reader.remaining() == 0 { progress.next } else { LedgerPosition(reader.u64()?) };
        Ok(Self { progress, version_1_end })
    }
}

pub(super) fn stream(name: &str) -> Vec<u8> {
    [b"s", name.as_bytes()].concat()
}

/// The id of a series. `number` counts the series that begin in the same transaction.
pub(super) const fn series_id(first: LedgerPosition, number: u64) -> LedgerPosition {
    LedgerPosition(number << POSITION_BITS | first.0)
}

pub(super) fn listed(name: &str, series: LedgerPosition) -> Vec<u8> {
    let first = series.0 & ((1 << POSITION_BITS) - 1);
    [b"n", name.as_bytes(), &[0], &first.to_be_bytes()].concat()
}

pub(super) fn series(name: &str, issuer: &Address) -> Vec<u8> {
    [b"i", name.as_bytes(), &[0], issuer.first_key().as_bytes()].concat()
}

pub(super) fn row(series: LedgerPosition, order: RowOrder) -> Vec<u8> {
    let RowOrder { time, position, item, part } = order;
    let numbers = [series.0, time.as_millis(), position.0].map(u64::to_be_bytes);
    [b"t", numbers.as_flattened(), &item.to_be_bytes(), &part.to_be_bytes()].concat()
}

/// Reads the stream name from a key. A stream name contains no control characters.
pub(super) fn name(key: &[u8]) -> String {
    let name = key.get(1..).and_then(|rest| rest.split(|byte| *byte == 0).next());
    String::from_utf8_lossy(name.unwrap_or_default()).into_owned()
}
