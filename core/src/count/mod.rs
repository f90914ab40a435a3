//! Counted streams: the ledger commits to all readings of a stream (docs/spec/counted-streams.md).
//!
//! ```text
//! blind  = first 16 bytes of H("weft.bld", attachment | body id, or the salt of the member)
//! digest = H("weft.rdg", device time 8 | content type 2 | blind | content)
//! leaf   = time of the commit 8 | digest
//! ```
//!
//! Invariant: each applied reading appends one leaf, so the times of the leaves never fall.
//!
//! Left out on purpose: the rules (`machine/execution/ledger/counts`).

mod range;

use alloc::vec::Vec;

use bytes::Bytes;

#[cfg(feature = "machine")]
pub(crate) use self::range::later_nodes;
pub use self::range::{ProvenRange, RangeError, RangePart, RangeProof, RangeSummary};
use crate::{
    address::Address,
    agreement::{decode_short, encode_short},
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    commit::{Mountain, Placed, merkle},
    digest::{BodyId, DIGEST_BYTES, Hasher},
    market::batch::Chunk,
    params::PAYLOAD_BYTES_MAX,
    time::{Span, Time},
    tx::{Attachment, Body, BodyReading, ContentType, StreamName},
    units::Amount,
};

/// Time for which an ended count stays on the ledger, so that its spans remain provable.
pub const ENDED_LIFETIME: Span = Span::from_secs(366 * 24 * 3_600);

/// Length of a blind, in bytes.
const BLIND_BYTES: usize = 16;

/// The count of one stream of one issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CountedStream {
    /// `H("weft.cid", id of the body that started the count | stream)`.
    pub id: BodyId,
    /// The account that posts the readings.
    pub issuer: Address,
    /// The stream.
    pub stream: StreamName,
    /// The account that paid the bond.
    pub payer: Address,
    /// Locked value, which returns [`ENDED_LIFETIME`] after the end.
    pub bond: Amount,
    /// Ledger time of the start. The count has each reading of later commits.
    pub start: Time,
    /// Ledger time of the end. The count has each reading of earlier commits.
    pub end: Option<Time>,
    /// The leaves.
    pub tally: Tally,
}

/// A commitment to the first leaves of a count. The last leaf is the neighbour of a later span.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Merkle mountain range over all leaves but the last.
    pub(crate) earlier: Mountain,
    pub(crate) last: Option<CountedLeaf>,
}

/// A counted reading without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CountedLeaf {
    /// Time of the commit.
    pub(crate) time: Time,
    pub(crate) digest: [u8; DIGEST_BYTES],
}

/// A reading, a batch or a sealed batch of a counted stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CountedReading {
    /// Time of the commit.
    pub committed: Time,
    /// The device's clock; informative. [`Time::ZERO`] = no clock.
    pub time: Time,
    /// The format of the bytes.
    pub content_type: ContentType,
    /// The data.
    pub bytes: Bytes,
    /// The plaintext of a sealed batch, which the holder of the chunk can add.
    pub chunk: Option<Chunk>,
    blind: [u8; BLIND_BYTES],
}

impl CountedStream {
    /// Ledger time after which the object is removed.
    pub fn due(&self) -> Option<Time> {
        self.end.map(|end| end + ENDED_LIFETIME)
    }
}

impl Tally {
    /// The number of leaves.
    pub fn count(&self) -> u64 {
        self.earlier.next().0.saturating_add(self.last.is_some().into())
    }

    /// Time of the commit of the last leaf.
    pub fn last_time(&self) -> Option<Time> {
        self.last.map(|last| last.time)
    }

    /// Appends a leaf. Returns the nodes that end with the leaf before it.
    pub(crate) fn push(&mut self, leaf: CountedLeaf) -> Vec<Placed> {
        let before = self.last.replace(leaf);
        before.map(|before| self.earlier.append_node(0, before.node())).unwrap_or_default()
    }
}

impl CountedLeaf {
    pub(crate) fn node(&self) -> [u8; DIGEST_BYTES] {
        merkle::leaf(&self.to_bytes())
    }
}

impl CountedReading {
    /// A `reading` of `body`, which has the id `id` and was applied with this attachment.
    pub fn new(
        committed: Time,
        attachment: &Attachment,
        (id, body): (&BodyId, &Body),
        reading: BodyReading<'_>,
    ) -> Self {
        let salt = body.payload.bundle().zip(reading.member).map(|(bundle, at)| bundle.salt(at));
        let hasher = Hasher::personal(b"weft.bld").chain(&attachment.to_bytes());
        let digest = hasher.chain(&salt.unwrap_or(id.0)).finish();
        let blind = *digest.first_chunk().expect("a digest is longer than a blind");
        let BodyReading { time, data, .. } = reading;
        let bytes = data.bytes.clone();
        Self { committed, time, content_type: data.content_type, bytes, chunk: None, blind }
    }

    pub(crate) fn leaf(&self) -> CountedLeaf {
        let digest = Hasher::personal(b"weft.rdg")
            .chain(&self.time.as_millis().to_le_bytes())
            .chain(&self.content_type.0.to_le_bytes())
            .chain(&self.blind)
            .chain(&self.bytes);
        CountedLeaf { time: self.committed, digest: digest.finish() }
    }
}

impl Encode for CountedStream {
    fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        self.issuer.encode(out);
        self.stream.encode(out);
        self.payer.encode(out);
        self.bond.encode(out);
        self.start.encode(out);
        encode_option(self.end.as_ref(), out);
        self.tally.encode(out);
    }
}

impl Decode for CountedStream {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id: BodyId::decode(reader)?,
            issuer: Address::decode(reader)?,
            stream: StreamName::decode(reader)?,
            payer: Address::decode(reader)?,
            bond: Amount::decode(reader)?,
            start: Time::decode(reader)?,
            end: reader.option("end")?,
            tally: Tally::decode(reader)?,
        })
    }
}

impl Encode for Tally {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_option(self.last.as_ref(), out);
        if self.last.is_some() {
            self.earlier.encode(out);
        }
    }
}

impl Decode for Tally {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.option("last leaf")? {
            None => Ok(Self::default()),
            last => Ok(Self { last, earlier: Mountain::decode(reader)? }),
        }
    }
}

impl Encode for CountedLeaf {
    fn encode(&self, out: &mut Vec<u8>) {
        self.time.encode(out);
        self.digest.encode(out);
    }
}

impl Decode for CountedLeaf {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { time: Time::decode(reader)?, digest: reader.array()? })
    }
}

impl Encode for CountedReading {
    fn encode(&self, out: &mut Vec<u8>) {
        self.committed.encode(out);
        self.time.encode(out);
        self.content_type.0.to_le_bytes().encode(out);
        self.blind.encode(out);
        encode_short(&self.bytes, out);
        if self.content_type == ContentType::SEALED_BATCH {
            encode_option(self.chunk.as_ref(), out);
        }
    }
}

impl Decode for CountedReading {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let committed = Time::decode(reader)?;
        let time = Time::decode(reader)?;
        let content_type = ContentType(reader.u16()?);
        let blind = reader.array()?;
        let bytes = decode_short(reader, "reading", PAYLOAD_BYTES_MAX)?;
        let is_sealed = content_type == ContentType::SEALED_BATCH;
        let chunk = if is_sealed { reader.option("chunk")? } else { None };
        Ok(Self { committed, time, content_type, bytes, chunk, blind })
    }
}
