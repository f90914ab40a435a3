//! Sensor signatures: a sealed chunk carries the signatures of the messages that it contains.
//!
//! ```text
//! record    random 32 | "sig1" | key | entries            the blinding, last in its chunk
//! entry     first item 2 | envelope
//! envelope  head of the body | stream | batch 1 | count 2 | undated 2 + 10 n | signature
//! ```
//!
//! An envelope has no value. The reader builds the body again from the readings that it has
//! received, so the signature fails for a changed, invented or moved one.
//!
//! Invariant: a chunk has whole messages. A signature confirms guesses of its readings, and as a
//! part of the blinding it reaches only those who open all of them. Readers of each release drop
//! the blinding, and prices per net reading do not count it.

mod demand;
mod message;
#[cfg(test)]
mod tests;

use weft_core::{
    address::Address,
    codec::{Decode as _, DecodeError, Encode as _, Reader},
    count::CountedReading,
    keys::{PublicKey, Verify},
    market::batch::{Chunk, READING_BYTES_MAX, Reading},
    time::Time,
    tx::ContentType,
};

pub(crate) use self::demand::parse_address;
use self::message::Envelope;
pub use self::{
    demand::{Demand, SignatureFault},
    message::Message,
};

/// Maximum length of the content of a record, in bytes.
pub const RECORD_BYTES_MAX: usize = READING_BYTES_MAX;

const RANDOM_BYTES: usize = 32;
const MARKER: &[u8] = b"sig1";

/// The signatures of one chunk, for its record.
#[derive(Clone, Debug, Default)]
pub struct Signatures {
    key: Option<PublicKey>,
    /// The record after its random bytes.
    bytes: Vec<u8>,
}

/// The result of the check for one reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// This sensor has signed stream, time and content.
    Signed(Address),
    /// This sensor has signed stream and content without a clock. The time is that of the site.
    Undated(Address),
    /// The chunk has no signature for the reading.
    Unsigned,
    /// Other readings of the chunk are erased or outside the share. A signature would confirm
    /// guesses of them, so the reader gets none.
    Cut,
}

/// A decoded record.
struct Record {
    key: PublicKey,
    /// Each envelope with the index of its first reading. Ascending, and without overlaps.
    entries: Vec<(usize, Envelope)>,
}

/// Marks the `readings` of a whole chunk of `stream` by the signatures in its `blinding`.
pub fn check(
    stream: &str,
    readings: &[Reading],
    blinding: Option<&Reading>,
    verify: &dyn Verify,
) -> Result<Vec<Mark>, SignatureFault> {
    let mut marks = vec![Mark::Unsigned; readings.len()];
    let Some(mut reader) = blinding.and_then(after_marker) else { return Ok(marks) };
    let record = Record::decode(&mut reader).map_err(|_| SignatureFault::Malformed)?;
    let sensor = Address::of(record.key.id());
    for (first, envelope) in &record.entries {
        let items = *first..first + envelope.count();
        let delivered = readings.get(items.clone()).ok_or(SignatureFault::Malformed)?;
        let signed = envelope.as_signed(delivered);
        let body = envelope.body_id(&signed).ok_or(SignatureFault::Changed)?;
        let verdict = verify.verify(&record.key, body.as_bytes(), &envelope.signature);
        verdict.map_err(|_| SignatureFault::Changed)?;
        if !envelope.is_for(stream) {
            return Err(SignatureFault::OtherStream);
        }
        for (mark, reading) in marks.iter_mut().skip(items.start).zip(&signed) {
            let is_dated = message::is_date(reading.time);
            *mark = if is_dated { Mark::Signed(sensor) } else { Mark::Undated(sensor) };
        }
    }
    Ok(marks)
}

/// As [`check`], for a chunk with its blinding.
pub fn check_chunk(
    stream: &str,
    chunk: &Chunk,
    verify: &dyn Verify,
) -> Result<Vec<Mark>, SignatureFault> {
    let readings = chunk.without_blinding();
    check(stream, readings, chunk.readings().get(readings.len()), verify)
}

/// Marks the opened readings of an entry of a range proof. A sealed batch without its chunk gets
/// one [`Mark::Cut`].
pub fn check_entry(
    stream: &str,
    entry: &CountedReading,
    verify: &dyn Verify,
) -> Result<Vec<Mark>, SignatureFault> {
    let Some(readings) = entry.opened() else { return Ok(vec![Mark::Cut]) };
    let mut marks = match &entry.chunk {
        Some(chunk) => check_chunk(stream, chunk, verify)?,
        None => Vec::new(),
    };
    marks.resize(readings.len(), Mark::Unsigned);
    Ok(marks)
}

/// The messages of a whole chunk, each with the index of its first reading. They are not verified.
pub fn messages(readings: &[Reading], blinding: Option<&Reading>) -> Vec<(usize, Message)> {
    let record = blinding.and_then(after_marker).map(|mut reader| Record::decode(&mut reader));
    let Some(Ok(Record { key, entries })) = record else { return Vec::new() };
    let messages = entries.into_iter().filter_map(|(first, envelope)| {
        let readings = readings.get(first..first + envelope.count())?.to_vec();
        Some((first, Message { key: key.clone(), envelope, readings }))
    });
    messages.collect()
}

/// The sensor whose signatures `blinding` has. They are not verified.
pub fn sensor(blinding: &Reading) -> Option<Address> {
    let key = PublicKey::decode(&mut after_marker(blinding)?).ok()?;
    Some(Address::of(key.id()))
}

/// `None` for a blinding without signatures.
fn after_marker(blinding: &Reading) -> Option<Reader<'_>> {
    if blinding.content_type != ContentType::BLINDING {
        return None;
    }
    blinding.bytes.get(RANDOM_BYTES..)?.strip_prefix(MARKER).map(Reader::new)
}

impl Signatures {
    /// Whether the chunk has no message yet.
    pub const fn is_empty(&self) -> bool {
        self.key.is_none()
    }

    /// Whether `message` may join this chunk. The first one always may.
    pub fn has_room(&self, message: &Message) -> bool {
        let entry_bytes = 2 + message.envelope.to_bytes().len();
        let fits = RANDOM_BYTES + self.bytes.len() + entry_bytes <= RECORD_BYTES_MAX;
        self.key.as_ref().is_none_or(|key| *key == message.key && fits)
    }

    /// Adds a message for which there is room. Its readings begin at `first_item` of the chunk,
    /// after those of all earlier messages.
    pub fn add(&mut self, first_item: usize, message: &Message) {
        if self.key.is_none() {
            self.bytes.extend_from_slice(MARKER);
            message.key.encode(&mut self.bytes);
            self.key = Some(message.key.clone());
        }
        u16::try_from(first_item).unwrap_or(u16::MAX).to_le_bytes().encode(&mut self.bytes);
        message.envelope.encode(&mut self.bytes);
    }

    /// The blinding of the chunk. `time` is that of its last reading.
    pub fn record(&self, random: [u8; RANDOM_BYTES], time: Time) -> Reading {
        let bytes = [random.as_slice(), &self.bytes].concat();
        Reading { time, content_type: ContentType::BLINDING, bytes }
    }
}

impl Record {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let key = PublicKey::decode(reader)?;
        let mut entries = Vec::new();
        let mut end = 0;
        while reader.remaining() > 0 {
            let first = usize::from(reader.u16()?);
            if first < end {
                let rule = "after the readings of the message before";
                return Err(DecodeError::NotCanonical { field: "first item", rule });
            }
            let envelope = Envelope::decode(reader)?;
            end = first + envelope.count();
            entries.push((first, envelope));
        }
        Ok(Self { key, entries })
    }
}

impl Mark {
    /// The name in JSON and in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Signed(_) => "signed",
            Self::Undated(_) => "undated",
            Self::Unsigned => "unsigned",
            Self::Cut => "cut",
        }
    }

    /// The sensor that has signed the value.
    pub const fn sensor(self) -> Option<Address> {
        match self {
            Self::Signed(sensor) | Self::Undated(sensor) => Some(sensor),
            Self::Unsigned | Self::Cut => None,
        }
    }
}
