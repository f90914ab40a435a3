//! Evidence of a reading: an earlier body with its Merkle paths to a recent commit.
//!
//! ```text
//! body: length 4, bytes | transaction 32 | leaf 4 | path | record | recent commit 8 | path
//! | 0, or 1 and the chunk of a sealed batch
//! ```
//!
//! Evidence of a member of a bundle has the opening of that member in front.
//!
//! Invariant: evidence of a sealed batch shows the whole chunk, so it omits no reading.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Agreement, Event, Origin, event::chunk_of};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    commit::{CommitRecord, Leaf, Path},
    digest::{BodyId, TxId},
    market::batch::Chunk,
    outcome::Outcome,
    params::PAYLOAD_BYTES_MAX,
    tx::{Body, Opening},
    units::CommitIndex,
};

/// Evidence that an account posted a reading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadingEvidence {
    /// The encoded body of the reading. Decoding a payload does not decode it, so that nested
    /// evidence causes no recursion.
    pub body: Bytes,
    /// The transaction by which the body was applied.
    pub tx: TxId,
    /// The index among the leaves of the commit.
    pub leaf: u32,
    /// The path from the leaf to the order root of `record`.
    pub order_path: Path,
    /// The commit that ordered the body.
    pub record: CommitRecord,
    /// A later commit, which must be recent when the evidence is executed.
    pub recent: CommitIndex,
    /// The path from `record` to the history root of that commit.
    pub history_path: Path,
    /// The plaintext, if the reading is a sealed batch.
    pub chunk: Option<Chunk>,
}

/// Evidence that an account posted a reading in a bundle. It shows no other member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberEvidence {
    /// The link from the member to its bundle.
    pub opening: Opening,
    /// The paths of the bundle, with the member in place of the body ([`Body::member`]).
    pub evidence: ReadingEvidence,
}

impl MemberEvidence {
    /// Whether the paths lead from the member of an applied bundle to the history root of `recent`.
    pub fn leads_to(&self, recent: &CommitRecord) -> bool {
        let member = Body::from_bytes(&self.evidence.body).ok();
        let bundle = member.and_then(|member| self.opening.bundle_id(&member));
        bundle.is_some_and(|bundle| self.evidence.links(bundle, recent))
    }
}

impl ReadingEvidence {
    /// Whether the paths lead from the applied body to the history root of `recent`.
    pub fn leads_to(&self, recent: &CommitRecord) -> bool {
        let Ok(body) = Body::from_bytes(&self.body) else { return false };
        self.links(body.id(), recent)
    }

    fn links(&self, body: BodyId, recent: &CommitRecord) -> bool {
        let leaf = Leaf { tx: self.tx, body, outcome: Outcome::Applied };
        self.record.ordered(&leaf, self.leaf, &self.order_path)
            && recent.follows(self.record.vote(), &self.history_path)
    }

    /// The event for `agreement` if `issuer` presents the evidence. `None` if the body is no
    /// reading of a source, or if the chunk does not match. The paths are not checked.
    pub fn event(&self, agreement: &Agreement, issuer: &Address) -> Option<Event> {
        let body = Body::from_bytes(&self.body).ok()?;
        let data = body.payload.reading()?;
        let posted = self.record.time;
        let source = agreement.spec.source(&body.issuer, &data.stream)?;
        let chunk = match (data.sealed_batch(), &self.chunk) {
            (None, None) => chunk_of(data, body.time, posted)?,
            (Some(batch), Some(chunk)) if chunk.root() == batch.plain_root => chunk.clone(),
            _ => return None,
        };
        let by = agreement.spec.member(issuer);
        Some(Event::Readings { source, origin: Origin::Evidence, by, posted, chunk })
    }
}

impl Encode for ReadingEvidence {
    fn encode(&self, out: &mut Vec<u8>) {
        self.body.encode(out);
        self.tx.encode(out);
        self.leaf.to_le_bytes().encode(out);
        self.order_path.encode(out);
        self.record.encode(out);
        self.recent.encode(out);
        self.history_path.encode(out);
        encode_option(self.chunk.as_ref(), out);
    }
}

impl Decode for ReadingEvidence {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            body: Bytes::copy_from_slice(reader.blob("body", PAYLOAD_BYTES_MAX)?),
            tx: TxId::decode(reader)?,
            leaf: reader.u32()?,
            order_path: Path::decode(reader)?,
            record: CommitRecord::decode(reader)?,
            recent: CommitIndex::decode(reader)?,
            history_path: Path::decode(reader)?,
            chunk: reader.option("chunk")?,
        })
    }
}

impl Encode for MemberEvidence {
    fn encode(&self, out: &mut Vec<u8>) {
        self.opening.encode(out);
        self.evidence.encode(out);
    }
}

impl Decode for MemberEvidence {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { opening: Opening::decode(reader)?, evidence: ReadingEvidence::decode(reader)? })
    }
}
