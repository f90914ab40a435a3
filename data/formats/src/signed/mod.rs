//! Sensor signatures: a sealed chunk carries the signatures of the messages that it contains.
//!
//! ```text
//! record    random 32 | unsigned | signed                 the blinding; either part can be absent
//! unsigned  "seq1" | count 2 | for each: first item 2 | count 2 | issuer 32 | sequence 8
//! signed    "sig1" | key | entries
//! entry     first item 2 | envelope
//! envelope  head of the body | stream | batch 1 | count 2 | undated 2 + 10 n | signature
//! ```
//!
//! An envelope has no value. The reader builds the body again from the readings that it has
//! received, so the signature fails for a changed, invented or moved one.
//!
//! Invariant: a chunk has whole messages. A signature confirms guesses of its readings, and as a
//! part of the blinding it reaches only those who open all of them. A cut chunk keeps only the
//! signatures of whole messages. Readers of each release drop the blinding, and prices per net
//! reading do not count it.

mod demand;
mod message;
mod seen;
#[cfg(test)]
mod tests;
mod unsigned;

use std::{collections::BTreeMap, ops::Range};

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
pub use self::{
    demand::{Demand, SignatureFault},
    message::{CLOCK_SET_SINCE, Message},
    seen::{MessageCopy, Route, SeenReadings},
};
use self::{message::Envelope, unsigned::UnsignedMessage};

/// Maximum length of the content of a record, in bytes.
pub const RECORD_BYTES_MAX: usize = READING_BYTES_MAX;

const RANDOM_BYTES: usize = 32;
const MARKER: &[u8] = b"sig1";

/// The signatures of one chunk, for its record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Signatures {
    key: Option<PublicKey>,
    /// The signed part of the record.
    bytes: Vec<u8>,
    unsigned: Vec<UnsignedMessage>,
}

/// The result of the check for one reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// This sensor has signed stream, time and content.
    Signed(Address),
    /// This sensor has signed stream and content, but its clock was unset or ahead. The time is
    /// that of the site.
    Undated(Address),
    /// The chunk has no signature for the reading.
    Unsigned,
    /// The chunk has lost readings to an erasure or a share, and has no signature for this one.
    /// The signature of a touched message would confirm guesses of the lost readings.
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
    mark_readings(stream, readings, blinding.and_then(after_marker), verify)
}

/// As [`check`], for a record after its marker.
fn mark_readings(
    stream: &str,
    readings: &[Reading],
    record: Option<Reader<'_>>,
    verify: &dyn Verify,
) -> Result<Vec<Mark>, SignatureFault> {
    let mut marks = vec![Mark::Unsigned; readings.len()];
    let Some(mut reader) = record else { return Ok(marks) };
    let record = Record::decode(&mut reader).map_err(|_| SignatureFault::Malformed)?;
    let sensor = Address::of(record.key.id());
    for (first, envelope) in &record.entries {
        let items = *first..first + envelope.count();
        let delivered = readings.get(items.clone()).ok_or(SignatureFault::Malformed)?;
        let signed = envelope.as_signed(delivered).ok_or(SignatureFault::Changed)?;
        let body = envelope.body_id(&signed).ok_or(SignatureFault::Changed)?;
        let verdict = verify.verify(&record.key, body.as_bytes(), &envelope.signature);
        verdict.map_err(|_| SignatureFault::Changed)?;
        if !envelope.is_for(stream) {
            return Err(SignatureFault::OtherStream);
        }
        let versions = signed.iter().zip(delivered);
        for (mark, (signed, delivered)) in marks.iter_mut().skip(items.start).zip(versions) {
            let is_dated = message::is_date(signed.time) && signed.time == delivered.time;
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
    let (_, signed) = unsigned::split(blinding.bytes.get(RANDOM_BYTES..)?).ok()?;
    signed.strip_prefix(MARKER).map(Reader::new)
}

impl Signatures {
    /// The signatures in the `blinding` of a chunk, without its random bytes. Verifies none.
    pub fn of(blinding: &Reading) -> Self {
        if blinding.content_type != ContentType::BLINDING {
            return Self::default();
        }
        let record = blinding.bytes.get(RANDOM_BYTES..).unwrap_or_default();
        let (unsigned, signed) = unsigned::split(record).unwrap_or_default();
        let mut reader = Reader::new(signed.strip_prefix(MARKER).unwrap_or_default());
        let key = PublicKey::decode(&mut reader).ok();
        let bytes = if key.is_some() { signed.to_vec() } else { Vec::new() };
        Self { key, bytes, unsigned }
    }

    /// Reads the result of [`Self::to_bytes`].
    pub fn parse(bytes: &[u8]) -> Result<Self, DecodeError> {
        let invalid = DecodeError::NotCanonical { field: "signatures", rule: "a record" };
        if RANDOM_BYTES + bytes.len() > RECORD_BYTES_MAX {
            return Err(invalid);
        }
        let (unsigned, signed) = unsigned::split(bytes)?;
        if signed.is_empty() {
            return Ok(Self { unsigned, ..Self::default() });
        }
        let record = signed.strip_prefix(MARKER).ok_or(invalid)?;
        let Record { key, .. } = Record::decode(&mut Reader::new(record))?;
        Ok(Self { key: Some(key), bytes: signed.to_vec(), unsigned })
    }

    /// The record after its random bytes; empty without a message.
    pub fn to_bytes(&self) -> Vec<u8> {
        [unsigned::encode(&self.unsigned).as_slice(), &self.bytes].concat()
    }

    /// The length of [`Self::to_bytes`].
    pub const fn encoded_bytes(&self) -> usize {
        unsigned::encoded_bytes(self.unsigned.len()) + self.bytes.len()
    }

    /// Whether the chunk has no message yet.
    pub const fn is_empty(&self) -> bool {
        self.key.is_none() && self.unsigned.is_empty()
    }

    /// Whether `message` may join this chunk. The first one always may.
    pub fn has_room(&self, message: &Message) -> bool {
        let start_bytes = match &self.key {
            Some(key) if *key != message.key => return false,
            Some(_) => 0,
            None => MARKER.len() + message.key.to_bytes().len(),
        };
        let entry_bytes = start_bytes + 2 + message.envelope.to_bytes().len();
        self.is_empty() || RANDOM_BYTES + self.encoded_bytes() + entry_bytes <= RECORD_BYTES_MAX
    }

    /// Whether a message without its signature may join this chunk.
    pub const fn has_room_for_unsigned(&self) -> bool {
        let list_bytes = unsigned::encoded_bytes(self.unsigned.len() + 1);
        RANDOM_BYTES + list_bytes + self.bytes.len() <= RECORD_BYTES_MAX
    }

    /// Adds a message without its signature, for which there is room. Its readings are the `items`
    /// of the chunk, after those of all earlier messages.
    pub fn add_unsigned(&mut self, items: Range<usize>, copy: MessageCopy) {
        let copy = MessageCopy { route: Route::Changed, ..copy };
        self.unsigned.push(UnsignedMessage { items, copy });
    }

    /// Adds a message for which there is room. Its readings begin at `first_item` of the chunk,
    /// after those of all earlier messages.
    pub fn add(&mut self, first_item: usize, message: &Message) {
        self.add_entry(first_item, &message.key, &message.envelope);
    }

    /// The signatures for a chunk that keeps only the readings for which `is_kept` is true. A
    /// message that loses a reading loses its signature, which would confirm a guess of that one.
    #[must_use]
    pub fn of_kept(&self, is_kept: &[bool]) -> Self {
        let place = |index| is_kept.iter().take(index).filter(|is_kept| **is_kept).count();
        let places = |items: &Range<usize>| place(items.start)..place(items.end);
        let mut kept = Self::default();
        for UnsignedMessage { items, copy } in &self.unsigned {
            kept.add_unsigned(places(items), *copy);
        }
        if let Some(Record { key, entries }) = self.decode() {
            for (first, envelope) in &entries {
                let items = places(&(*first..first + envelope.count()));
                if items.len() == envelope.count() {
                    kept.add_entry(items.start, &key, envelope);
                } else {
                    kept.add_unsigned(items, envelope.copy());
                }
            }
        }
        kept.unsigned.retain(|message| !message.items.is_empty());
        kept.unsigned.sort_by_key(|message| message.items.start);
        kept
    }

    /// Marks the `readings` of a cut chunk of `stream`, as [`check`] does for a whole one.
    pub fn check_cut(
        &self,
        stream: &str,
        readings: &[Reading],
        verify: &dyn Verify,
    ) -> Result<Vec<Mark>, SignatureFault> {
        let marks = mark_readings(stream, readings, self.reader(), verify)?.into_iter();
        Ok(marks.map(|mark| if mark == Mark::Unsigned { Mark::Cut } else { mark }).collect())
    }

    /// The messages among `readings`, each with the index of its first one. They are not verified.
    pub fn messages(&self, readings: &[Reading]) -> Vec<(usize, Message)> {
        let Some(Record { key, entries }) = self.decode() else { return Vec::new() };
        let messages = entries.into_iter().filter_map(|(first, envelope)| {
            let readings = readings.get(first..first + envelope.count())?.to_vec();
            Some((first, Message { key: key.clone(), envelope, readings }))
        });
        messages.collect()
    }

    /// The message of each reading that a sensor has sent in one, by the index of that reading.
    /// They are not verified.
    pub fn copies(&self) -> BTreeMap<usize, MessageCopy> {
        let mut copies = BTreeMap::new();
        for UnsignedMessage { items, copy } in &self.unsigned {
            copies.extend(items.clone().map(|index| (index, *copy)));
        }
        for (first, envelope) in self.decode().into_iter().flat_map(|record| record.entries) {
            copies.extend((first..first + envelope.count()).map(|index| (index, envelope.copy())));
        }
        copies
    }

    /// The blinding of the chunk. `time` is that of its last reading.
    pub fn record(&self, random: [u8; RANDOM_BYTES], time: Time) -> Reading {
        let bytes = [random.as_slice(), &self.to_bytes()].concat();
        Reading { time, content_type: ContentType::BLINDING, bytes }
    }

    fn add_entry(&mut self, first_item: usize, key: &PublicKey, envelope: &Envelope) {
        if self.key.is_none() {
            self.bytes.extend_from_slice(MARKER);
            key.encode(&mut self.bytes);
            self.key = Some(key.clone());
        }
        u16::try_from(first_item).unwrap_or(u16::MAX).to_le_bytes().encode(&mut self.bytes);
        envelope.encode(&mut self.bytes);
    }

    fn reader(&self) -> Option<Reader<'_>> {
        self.bytes.strip_prefix(MARKER).map(Reader::new)
    }

    fn decode(&self) -> Option<Record> {
        Record::decode(&mut self.reader()?).ok()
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
