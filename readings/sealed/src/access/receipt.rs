//! Access receipts, and the chain of Merkle roots that commits a gateway to them.
//!
//! Invariant: each root of a log names the root before it, and the first root names the log. So an
//! owner finds all roots of a log on the ledger without the gateway.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    commit::merkle::{self, Path},
    device::{Actions, Purpose},
    digest::{BodyId, Hasher, StreamId},
    time::{Span, Time},
};

/// Stream in which a gateway posts its roots.
pub const ROOT_STREAM: &str = "access";

/// Maximum number of receipts under one root. Further receipts get another root.
pub(super) const ROOT_RECEIPTS_MAX: u32 = 1_024;

/// Record of one release of chunk keys, or of one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// Number in the log, from 0 and without gaps.
    pub number: u64,
    /// Time of the access check.
    pub time: Time,
    /// The Grant of the reader; `None` for the owner.
    pub grant: Option<BodyId>,
    /// Account that got the keys, or sent the command.
    pub reader: Address,
    /// Address of the device.
    pub device: Address,
    /// Id of the stream, or the digest of the command.
    pub stream: StreamId,
    /// Sequence of the first released chunk.
    pub first: u64,
    /// Sequence of the last released chunk, or [`Self::OPEN_END`]. A copy gets its receipt for
    /// later chunks in advance.
    pub last: u64,
    /// The action: `read`, or `command`. A command has no chunks, so their sequences are 0.
    pub action: Actions,
    /// Purpose of the Grant; `service` for the owner.
    pub purpose: Purpose,
    /// Random bytes, so that nobody can test guesses of a receipt against a root.
    pub salt: [u8; 16],
}

/// The receipts of one device under one owner. A buyer does not see those of the seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceiptLog {
    /// Address of the device.
    pub device: Address,
    /// Address of the owner.
    pub owner: Address,
}

/// Commitment to consecutive receipts: the content of a reading of the type 65,002.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceiptRoot {
    /// Number of the first receipt.
    pub first: u64,
    /// Number of receipts, 1 to 1,024.
    pub count: u32,
    /// Root of the Merkle tree over the digests of the receipts.
    pub root: [u8; 32],
    /// The root before this one, or [`ReceiptLog::id`].
    pub previous: [u8; 32],
}

impl Receipt {
    /// The last chunk in the receipt of a query. Such a receipt covers all chunks from its first
    /// one on, in all queries of its reader within [`Self::QUERY_PERIOD`].
    pub const OPEN_END: u64 = u64::MAX;

    /// Time for which the receipt of a query covers further queries.
    pub const QUERY_PERIOD: Span = Span::from_secs(8 * 3_600);

    /// Item of the Merkle tree: `H("weft.rcp", receipt)`. The gateway keeps the digests apart from
    /// the receipts, so the loss of one receipt leaves the others provable.
    pub fn digest(&self) -> [u8; 32] {
        Hasher::personal(b"weft.rcp").chain(&self.to_bytes()).finish()
    }
}

impl ReceiptLog {
    /// Id of the log: `H("weft.acl", device 32 | owner 32)`.
    pub fn id(&self) -> [u8; 32] {
        let hasher = Hasher::personal(b"weft.acl").chain(&self.device.to_bytes());
        hasher.chain(&self.owner.to_bytes()).finish()
    }
}

impl ReceiptRoot {
    /// Number after that of the last receipt.
    pub const fn end(&self) -> u64 {
        self.first.saturating_add(self.count as u64)
    }

    /// Whether `path` leads from `receipt` to this root.
    pub fn contains(&self, receipt: &Receipt, path: &Path) -> bool {
        let leaf = merkle::leaf(&receipt.digest());
        let index = receipt.number.checked_sub(self.first);
        index.and_then(|index| path.root(leaf, index, self.count.into())) == Some(self.root)
    }
}

impl Encode for Receipt {
    fn encode(&self, out: &mut Vec<u8>) {
        self.number.to_le_bytes().encode(out);
        self.time.encode(out);
        self.grant.unwrap_or(BodyId::ZERO).encode(out);
        self.reader.encode(out);
        self.device.encode(out);
        self.stream.encode(out);
        self.first.to_le_bytes().encode(out);
        self.last.to_le_bytes().encode(out);
        self.action.encode(out);
        self.purpose.encode(out);
        self.salt.encode(out);
    }
}

impl Decode for Receipt {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            number: reader.u64()?,
            time: Time::decode(reader)?,
            grant: Some(BodyId::decode(reader)?).filter(|grant| !grant.is_zero()),
            reader: Address::decode(reader)?,
            device: Address::decode(reader)?,
            stream: StreamId::decode(reader)?,
            first: reader.u64()?,
            last: reader.u64()?,
            action: Actions::decode(reader)?,
            purpose: Purpose::decode(reader)?,
            salt: reader.array()?,
        })
    }
}

impl Encode for ReceiptRoot {
    fn encode(&self, out: &mut Vec<u8>) {
        self.first.to_le_bytes().encode(out);
        self.count.to_le_bytes().encode(out);
        self.root.encode(out);
        self.previous.encode(out);
    }
}

impl Decode for ReceiptRoot {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let first = reader.u64()?;
        let count = reader.u32()?;
        if !(1..=ROOT_RECEIPTS_MAX).contains(&count) || first.checked_add(count.into()).is_none() {
            return Err(DecodeError::NotCanonical { field: "count", rule: "1 to 1,024 receipts" });
        }
        Ok(Self { first, count, root: reader.array()?, previous: reader.array()? })
    }
}
