//! History page: commits and their transactions in ledger order, as `GET /v1/history` returns them.
//!
//! ```text
//! page         version 1 | more 1 | commits | keys | certified commits
//! commit       record | optional confirmation time 8 | first leaf 4 | optional link | transactions
//! link         index of the certified commit 8 | path | beacons, each a record and a path
//! transaction  leaf 65 | 0, or 1 body, or 2 attachment 104, body and seal
//! ```
//!
//! Invariant: positions, records, outcomes, attachments and bodies are equal on every node. Seals,
//! links and the borders of pages can differ.
//!
//! Cursors of tables and connectors count in the *projection* of a commit. There, each member of an
//! applied bundle has a position of its own, so later transactions of the commit move up.

use std::fmt;
use std::str::FromStr;

use weft_core::codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option};
use weft_core::commit::{Certificate, CommitRecord, Leaf, Path};
use weft_core::keys::PublicKey;
use weft_core::outcome::Outcome;
use weft_core::params::LEAVES_MAX;
use weft_core::proof::Linked;
use weft_core::time::Time;
use weft_core::tx::{Attachment, Body, Seal, SealedBody};
use weft_core::units::CommitIndex;

const VERSION: u8 = 1;

/// Positions per commit.
const LEAVES: u64 = LEAVES_MAX as u64;

/// Maximum length of each list of a page.
const ITEMS_MAX: usize = u16::MAX as usize;

/// Position in the ledger: commit x 4,096 + leaf. The text is `COMMIT.LEAF`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryPosition(pub u64);

/// Text that is not a position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid position {0:?}; write COMMIT.LEAF with a leaf below 4096, such as 812345.17")]
pub struct PositionError(String);

impl HistoryPosition {
    /// The position of a leaf.
    pub const fn new(commit: CommitIndex, leaf: u32) -> Self {
        Self(commit.0.saturating_mul(LEAVES).saturating_add(leaf as u64))
    }

    /// The last position of a commit, whether a transaction has that position or not.
    pub const fn end_of(commit: CommitIndex) -> Self {
        Self(commit.0.saturating_mul(LEAVES).saturating_add(LEAVES - 1))
    }

    /// The following position.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Index of the commit.
    pub const fn commit(self) -> CommitIndex {
        CommitIndex(self.0 / LEAVES)
    }

    /// Index of the transaction in its commit.
    pub fn leaf(self) -> u32 {
        u32::try_from(self.0 % LEAVES).expect("a commit has 4,096 positions")
    }
}

impl fmt::Display for HistoryPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.commit().0, self.leaf())
    }
}

impl FromStr for HistoryPosition {
    type Err = PositionError;

    fn from_str(text: &str) -> Result<Self, PositionError> {
        let parse = || {
            let (commit, leaf) = text.split_once('.')?;
            let leaf = leaf.parse::<u64>().ok().filter(|leaf| *leaf < LEAVES)?;
            commit.parse::<u64>().ok()?.checked_mul(LEAVES)?.checked_add(leaf)
        };
        parse().map(Self).ok_or_else(|| PositionError(text.to_owned()))
    }
}

/// Consecutive part of the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryPage {
    /// Whether the page ended at its size limit.
    pub more: bool,
    /// All commits, also empty ones. The first and the last one can lack transactions.
    pub commits: Vec<HistoryCommit>,
    /// With proofs: the keys that the seals do not contain.
    pub keys: Vec<PublicKey>,
    /// With proofs: the commits to which the links lead.
    pub certified: Vec<CertifiedCommit>,
}

/// Commit with consecutive transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryCommit {
    /// The record.
    pub record: CommitRecord,
    /// [Confirmation time](crate::CommitClock). Present if a reading needs it.
    pub confirmed: Option<Time>,
    /// Index of the first transaction of this page in the commit.
    pub first_leaf: u32,
    /// With proofs, if the page has the first transaction of the commit.
    pub link: Option<CommitLink>,
    /// The transactions.
    pub transactions: Vec<HistoryTransaction>,
}

/// The part of a proof that all transactions of a commit share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitLink {
    /// Index of a commit of [`HistoryPage::certified`].
    pub certified: CommitIndex,
    /// Path to the certified commit; empty if that is the commit itself.
    pub path: Path,
    /// Commits that bodies name as their beacon, with their paths to the certified commit.
    pub beacons: Beacons,
}

/// Records with their paths.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Beacons(pub Vec<Linked>);

/// Record with its certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedCommit {
    /// The record.
    pub record: CommitRecord,
    /// The certificate.
    pub certificate: Certificate,
}

/// Ordered transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryTransaction {
    /// Ids and outcome.
    pub leaf: Leaf,
    /// The body. Can be missing only if the transaction took no effect, or in a stored projection.
    pub body: Option<Body>,
    /// With proofs, and with a body: attachment and seal.
    pub sealed: Option<(Attachment, Seal)>,
}

impl HistoryCommit {
    /// The last position that this part of the commit covers.
    pub fn last(&self) -> HistoryPosition {
        let count = u32::try_from(self.transactions.len()).unwrap_or(u32::MAX);
        match self.first_leaf.saturating_add(count) {
            end if end >= self.record.leaves => HistoryPosition::end_of(self.record.index),
            end => HistoryPosition::new(self.record.index, end.saturating_sub(1)),
        }
    }
}

impl Encode for HistoryPage {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend([VERSION, self.more.into()]);
        encode_list(&self.commits, out);
        encode_list(&self.keys, out);
        encode_list(&self.certified, out);
    }
}

impl Decode for HistoryPage {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let version = reader.u8()?;
        if version != VERSION {
            return Err(DecodeError::UnknownTag { field: "page version", actual: version.into() });
        }
        Ok(Self {
            more: reader.flag()?,
            commits: reader.list("commits", ITEMS_MAX)?,
            keys: reader.list("keys", ITEMS_MAX)?,
            certified: reader.list("certified commits", ITEMS_MAX)?,
        })
    }
}

impl Encode for HistoryCommit {
    fn encode(&self, out: &mut Vec<u8>) {
        self.record.encode(out);
        encode_option(self.confirmed.as_ref(), out);
        self.first_leaf.to_le_bytes().encode(out);
        encode_option(self.link.as_ref(), out);
        encode_list(&self.transactions, out);
    }
}

impl Decode for HistoryCommit {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let record = CommitRecord::decode(reader)?;
        let confirmed = reader.option("confirmed")?;
        let first_leaf = reader.u32()?;
        let link = reader.option("link")?;
        let rest = record.leaves.saturating_sub(first_leaf) as usize;
        let transactions: Vec<_> = reader.list("transactions", rest)?;
        if transactions.is_empty() && (record.leaves, first_leaf) != (0, 0) {
            let rule = "at least one, unless the commit is empty";
            return Err(DecodeError::NotCanonical { field: "transactions", rule });
        }
        Ok(Self { record, confirmed, first_leaf, link, transactions })
    }
}

impl Encode for CommitLink {
    fn encode(&self, out: &mut Vec<u8>) {
        self.certified.encode(out);
        self.path.encode(out);
        self.beacons.encode(out);
    }
}

impl Decode for CommitLink {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let certified = CommitIndex::decode(reader)?;
        let path = Path::decode(reader)?;
        Ok(Self { certified, path, beacons: Beacons::decode(reader)? })
    }
}

impl Encode for Beacons {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::try_from(self.0.len()).expect("a link has at most 255 beacons"));
        for Linked { record, path } in &self.0 {
            record.encode(out);
            path.encode(out);
        }
    }
}

impl Decode for Beacons {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let beacons = (0..reader.u8()?).map(|_| {
            Ok(Linked { record: CommitRecord::decode(reader)?, path: Path::decode(reader)? })
        });
        beacons.collect::<Result<_, _>>().map(Self)
    }
}

impl Encode for CertifiedCommit {
    fn encode(&self, out: &mut Vec<u8>) {
        self.record.encode(out);
        self.certificate.encode(out);
    }
}

impl Decode for CertifiedCommit {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let record = CommitRecord::decode(reader)?;
        Ok(Self { record, certificate: Certificate::decode(reader)? })
    }
}

impl Encode for HistoryTransaction {
    fn encode(&self, out: &mut Vec<u8>) {
        self.leaf.encode(out);
        match (&self.body, &self.sealed) {
            (None, _) => out.push(0),
            (Some(body), None) => {
                out.push(1);
                body.encode(out);
            }
            (Some(body), Some((attachment, seal))) => {
                out.push(2);
                attachment.encode(out);
                body.encode(out);
                seal.encode(out);
            }
        }
    }
}

impl Decode for HistoryTransaction {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let leaf = Leaf::decode(reader)?;
        let (body, sealed) = match reader.u8()? {
            0 => (None, None),
            1 => (Some(Body::decode(reader)?), None),
            2 => {
                let attachment = Attachment::decode(reader)?;
                let SealedBody { body, seal } = SealedBody::decode(reader)?;
                (Some(body), Some((attachment, seal)))
            }
            tag => return Err(DecodeError::UnknownTag { field: "parts", actual: tag.into() }),
        };
        Ok(Self { leaf, body, sealed })
    }
}

impl HistoryTransaction {
    /// The body, if the transaction took effect.
    pub fn applied(&self) -> Option<&Body> {
        self.body.as_ref().filter(|_| self.leaf.outcome == Outcome::Applied)
    }

    /// Whether the transaction is an applied bundle.
    pub fn has_members(&self) -> bool {
        self.applied().is_some_and(|body| body.payload.bundle().is_some())
    }

    /// The members of an applied bundle, as plain readings under their own ids and without a seal.
    pub fn members(&self) -> impl Iterator<Item = Self> {
        (0..=u16::MAX).map_while(|index| {
            let body = self.applied()?.member(index)?;
            let Leaf { tx, body: id, outcome } = self.leaf;
            let leaf = Leaf { tx: tx.member(index), body: id.member(index), outcome };
            Some(Self { leaf, body: Some(body), sealed: None })
        })
    }

    /// Number of positions in the projection: one per member of an applied bundle, or else one.
    pub fn projected_count(&self) -> usize {
        let bundle = self.applied().and_then(|body| body.payload.bundle());
        bundle.map_or(1, |bundle| bundle.members().len())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_end_of_a_commit_precedes_the_next_commit() {
        let end = HistoryPosition::end_of(CommitIndex(7));
        assert_eq!((end.to_string(), end.next().to_string()), ("7.4095".into(), "8.0".into()));
        for text in ["", "7", "7.", ".1", "7.4096", "-1.0", "7.1.0", "18446744073709551615.0"] {
            assert!(text.parse::<HistoryPosition>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_empty_page_has_frozen_bytes() {
        assert_eq!(HistoryPage::default().to_bytes(), [1, 0, 0, 0, 0, 0, 0, 0]);
    }

    proptest! {
        #[test]
        fn positions_survive_their_text(number: u64) {
            let position = HistoryPosition(number);
            prop_assert_eq!(position.to_string().parse(), Ok(position));
        }

        #[test]
        fn decoding_is_canonical_and_never_panics(rest: Vec<u8>) {
            let bytes = [&[1, 0, 1, 0][..], &rest].concat();
            if let Ok(page) = HistoryPage::from_bytes(&bytes) {
                prop_assert_eq!(page.to_bytes(), bytes);
            }
        }
    }
}
