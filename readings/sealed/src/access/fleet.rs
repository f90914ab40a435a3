//! Fleet chunks: the readings of all devices of a gateway under one sealed batch.
//!
//! ```text
//! reading of type 65,004   salt 16 | optional device 32 + 4 | stream | content type 2 | bytes
//! proven reading           index 2 | reading | path
//! ```
//!
//! Invariant: each reading has a random salt. So the Merkle path of one reading confirms no guess
//! about the readings of other devices.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option, encode_text},
    commit::merkle::{self, Path},
    device::AccountRef,
    digest::{BodyId, KeyId},
    market::batch::{CHUNK_BYTES_MAX, CHUNK_READINGS_MAX, Reading, SealedBatch},
    params::STREAM_BYTES_MAX,
    tx::{ContentType, StreamName},
};

use super::{PrivateStream, ReleasedChunk, random};
use crate::seal::{self, OpenError};

/// Stream of a gateway that contains the batches of its fleet chunks.
pub const FLEET_STREAM: &str = "fleet";

/// Device of a request for whole fleet chunks. No key has this address.
pub const FLEET_DEVICE: Address = Address::of(KeyId::ZERO);

/// Maximum number of readings in a fleet chunk, without the blinding.
pub const FLEET_READINGS_MAX: usize = CHUNK_READINGS_MAX - 1;

/// Maximum size of the encoded readings of a fleet chunk, in bytes.
pub const FLEET_BYTES_MAX: usize = CHUNK_BYTES_MAX - 256;

/// Size at which an excerpt takes no further reading, in bytes. The next frame has the rest.
const EXCERPT_BYTES: usize = CHUNK_BYTES_MAX / 2;

/// Reading of one device in a fleet chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetReading {
    /// The Device and its ownership generation, if the device is claimed.
    pub device: Option<AccountRef>,
    /// Stream of the device.
    pub stream: StreamName,
    /// The reading as the device sent it.
    pub reading: Reading,
}

/// Reading of a chunk, with its Merkle path to the root in the batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenReading {
    /// Index in the chunk.
    pub item: u16,
    /// The reading as the chunk contains it.
    pub reading: Reading,
    /// The path.
    pub path: Path,
}

/// The readings of one stream in a fleet chunk; can be none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt {
    /// Body that contains the batch.
    pub body: BodyId,
    /// The batch, as on the ledger.
    pub batch: SealedBatch,
    /// Whether no further excerpt of this chunk follows.
    pub is_last: bool,
    /// Readings, ascending by index.
    pub readings: Vec<ProvenReading>,
}

impl PrivateStream {
    /// The stream under which a gateway stores its fleet chunks.
    pub fn fleet() -> Self {
        let name = StreamName::parse(FLEET_STREAM).expect("the name is valid");
        Self { device: AccountRef { address: FLEET_DEVICE, generation: 0 }, name }
    }
}

impl FleetReading {
    /// Content type in a chunk.
    pub const CONTENT_TYPE: ContentType = ContentType(65_004);

    /// Encodes the reading for a chunk, with a new salt.
    pub fn salted(&self) -> Reading {
        let Reading { time, content_type, bytes: content } = &self.reading;
        let mut bytes = random::<16>().to_vec();
        encode_option(self.device.as_ref(), &mut bytes);
        encode_text(self.stream.as_str(), &mut bytes);
        content_type.0.to_le_bytes().encode(&mut bytes);
        bytes.extend_from_slice(content);
        Reading { time: *time, content_type: Self::CONTENT_TYPE, bytes }
    }

    /// Decodes a reading of a chunk; `None` if the reading has another type or invalid content.
    pub fn parse(salted: &Reading) -> Option<Self> {
        let mut reader = Reader::new(&salted.bytes);
        reader.array::<16>().ok().filter(|_| salted.content_type == Self::CONTENT_TYPE)?;
        let device = reader.option("device").ok()?;
        let stream = StreamName::parse(reader.text("stream", STREAM_BYTES_MAX).ok()?).ok()?;
        let content_type = ContentType(reader.u16().ok()?);
        let reading = Reading { time: salted.time, content_type, bytes: reader.rest().to_vec() };
        Some(Self { device, stream, reading })
    }
}

impl ProvenReading {
    /// First bytes of a file with one proven reading.
    pub const FILE_HEADER: &[u8] = b"weft.rdg\x01";

    /// Proves the reading with the index `item` among all `readings` of a chunk.
    pub fn of(readings: &[Reading], item: u16) -> Option<Self> {
        let reading = readings.get(usize::from(item))?.clone();
        Some(Self { item, reading, path: Path::to(readings, item.into())? })
    }

    /// Whether the chunk of `batch` has this reading at this index.
    pub fn is_in(&self, batch: &SealedBatch) -> bool {
        let leaf = merkle::leaf(&self.reading.to_bytes());
        self.path.root(leaf, self.item.into(), batch.count.into()) == Some(batch.plain_root)
    }
}

impl Excerpt {
    /// Decrypts a fleet chunk, and returns one or more excerpts with the selected readings.
    pub(super) fn of(
        chunk: &ReleasedChunk,
        is_selected: &dyn Fn(&Reading) -> bool,
    ) -> Result<Vec<Self>, OpenError> {
        let all = seal::open(&chunk.batch, &chunk.key, &chunk.ciphertext)?.into_readings();
        let without_blinding = all.len().saturating_sub(1);
        let excerpt = |readings, is_last| Self {
            body: chunk.body,
            batch: chunk.batch.clone(),
            is_last,
            readings,
        };
        let mut excerpts = Vec::new();
        let mut readings = Vec::new();
        let mut bytes = 0;
        let numbered = (0..).zip(&all).zip(Path::all(&all)).take(without_blinding);
        for ((item, reading), path) in numbered.filter(|((_, reading), _)| is_selected(reading)) {
            let proven = ProvenReading { item, reading: reading.clone(), path };
            if bytes >= EXCERPT_BYTES {
                excerpts.push(excerpt(std::mem::take(&mut readings), false));
                bytes = 0;
            }
            bytes += proven.to_bytes().len();
            readings.push(proven);
        }
        excerpts.push(excerpt(readings, true));
        Ok(excerpts)
    }
}

impl Encode for ProvenReading {
    fn encode(&self, out: &mut Vec<u8>) {
        self.item.to_le_bytes().encode(out);
        self.reading.encode(out);
        self.path.encode(out);
    }
}

impl Decode for ProvenReading {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let item = reader.u16()?;
        let reading = Reading::decode(reader)?;
        Ok(Self { item, reading, path: Path::decode(reader)? })
    }
}
