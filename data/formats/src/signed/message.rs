//! Signed message: the readings of one body, and the envelope that makes that body of them again.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::{BodyId, Domain, KeyId, digest},
    keys::{PublicKey, Scheme, Signature},
    market::batch::{CHUNK_READINGS_MAX, Reading},
    params::PROTOCOL_VERSION,
    time::Time,
    tx::{self, Body, CommitRef, ContentType, Head, NetworkId, Payload, StreamName},
    units::Sequence,
};

use super::{MessageCopy, Route};

/// 2001-01-01. An earlier time comes from a clock that was never set.
pub const CLOCK_SET_SINCE: Time = Time::from_millis(978_307_200_000);

/// A body with readings of one stream, and the signature of its sensor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub(super) key: PublicKey,
    pub(super) envelope: Envelope,
    /// As the site stores them, with the times that it has given to undated ones.
    pub(super) readings: Vec<Reading>,
}

/// A message without its key and its readings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Envelope {
    pub(super) head: Head,
    stream: StreamName,
    /// Otherwise the body has one reading, whose time is that of the head.
    is_batch: bool,
    count: u16,
    undated: Vec<Undated>,
    pub(super) signature: Signature,
}

/// The signed time of a reading that the site has dated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Undated {
    index: u16,
    time: Time,
}

/// Whether `time` can come from a clock that was set.
pub(super) fn is_date(time: Time) -> bool {
    time >= CLOCK_SET_SINCE
}

/// Whether a site may give a reading the time `stored` in place of the `signed` one: the clock of
/// the sensor was never set, or was ahead. So an old reading cannot be passed off as a new one.
fn may_replace(signed: Time, stored: Time) -> bool {
    !is_date(signed) || stored < signed
}

impl Message {
    /// `None` unless `body` has a data payload with plain readings. Verifies no signature.
    pub fn new(body: &Body, key: PublicKey, signature: Signature) -> Option<Self> {
        let Payload::Data(data) = &body.payload else { return None };
        let is_batch = data.content_type == ContentType::BATCH;
        let readings = if is_batch {
            data.batch()?.into_readings()
        } else {
            let bytes = data.bytes.to_vec();
            vec![Reading { time: body.time, content_type: data.content_type, bytes }]
        };
        // Weft's own content types, such as a blinding, would not count as one reading.
        if readings.iter().any(|reading| reading.content_type >= ContentType::SEALED_BATCH) {
            return None;
        }
        let envelope = Envelope {
            head: body.head(),
            stream: data.stream.clone(),
            is_batch,
            count: u16::try_from(readings.len()).ok()?,
            undated: Vec::new(),
            signature,
        };
        Some(Self { key, envelope, readings })
    }

    /// The stream as the sensor names it.
    pub const fn stream(&self) -> &StreamName {
        &self.envelope.stream
    }

    /// Whether readers accept the message in a chunk of `stream`.
    pub fn is_for(&self, stream: &str) -> bool {
        self.envelope.is_for(stream)
    }

    /// The address of the key that has signed.
    pub const fn sensor(&self) -> Address {
        Address::of(self.key.id())
    }

    /// The readings, which a chunk must have unchanged, in this order and without others between.
    pub fn readings(&self) -> &[Reading] {
        &self.readings
    }

    /// Gives the readings the `times` that the site stores, where readers accept such a change.
    pub fn date(&mut self, times: impl IntoIterator<Item = Time>) {
        let undated = &mut self.envelope.undated;
        for ((index, reading), time) in (0..).zip(&mut self.readings).zip(times) {
            let is_new = || !undated.iter().any(|known| known.index == index);
            if time != reading.time && may_replace(reading.time, time) && is_new() {
                undated.push(Undated { index, time: reading.time });
                reading.time = time;
            }
        }
    }
}

impl Envelope {
    pub(super) fn count(&self) -> usize {
        self.count.into()
    }

    pub(super) const fn copy(&self) -> MessageCopy {
        let Head { issuer, sequence, .. } = self.head;
        MessageCopy { route: Route::Private, issuer, sequence: sequence.0 }
    }

    /// A site puts the name of the device before a stream that lacks it.
    pub(super) fn is_for(&self, stream: &str) -> bool {
        let signed = self.stream.as_str();
        stream == signed || stream.split_once('/').is_some_and(|(_, rest)| rest == signed)
    }

    /// The `delivered` readings with the times that the sensor has signed. `None` if the site has
    /// replaced a time that it must keep.
    pub(super) fn as_signed(&self, delivered: &[Reading]) -> Option<Vec<Reading>> {
        let mut readings = delivered.to_vec();
        for undated in &self.undated {
            let index = usize::from(undated.index);
            if !may_replace(undated.time, delivered.get(index)?.time) {
                return None;
            }
            readings.get_mut(index)?.time = undated.time;
        }
        Some(readings)
    }

    /// The id of the body with the readings `signed`. `None` if this envelope cannot have them.
    pub(super) fn body_id(&self, signed: &[Reading]) -> Option<BodyId> {
        let mut batch = Vec::new();
        let (content_type, bytes) = match signed {
            _ if self.is_batch => {
                encode_list(signed, &mut batch);
                (ContentType::BATCH, batch.as_slice())
            }
            [one] if one.time == self.head.time => (one.content_type, one.bytes.as_slice()),
            _ => return None,
        };
        let mut body = Vec::new();
        self.head.put(&mut body);
        tx::Reading { stream: self.stream.as_str(), content_type, bytes }.put(&mut body);
        Some(BodyId(digest(Domain::Body, &body)))
    }
}

impl Encode for Message {
    fn encode(&self, out: &mut Vec<u8>) {
        self.key.encode(out);
        self.envelope.encode(out);
        self.readings.iter().for_each(|reading| reading.encode(out));
    }
}

impl Decode for Message {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let key = PublicKey::decode(reader)?;
        let envelope = Envelope::decode(reader)?;
        let readings = (0..envelope.count).map(|_| Reading::decode(reader));
        Ok(Self { readings: readings.collect::<Result<_, _>>()?, key, envelope })
    }
}

impl Encode for Envelope {
    fn encode(&self, out: &mut Vec<u8>) {
        self.head.put(out);
        self.stream.encode(out);
        out.push(self.is_batch.into());
        self.count.to_le_bytes().encode(out);
        encode_list(&self.undated, out);
        out.push(self.signature.scheme().tag());
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for Envelope {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            head: decode_head(reader)?,
            stream: StreamName::decode(reader)?,
            is_batch: reader.flag()?,
            count: reader.u16()?,
            undated: reader.list("undated", CHUNK_READINGS_MAX)?,
            signature: decode_signature(reader)?,
        })
    }
}

impl Encode for Undated {
    fn encode(&self, out: &mut Vec<u8>) {
        self.index.to_le_bytes().encode(out);
        self.time.encode(out);
    }
}

impl Decode for Undated {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { index: reader.u16()?, time: Time::decode(reader)? })
    }
}

/// Reads only the head. The decoder of bodies would add each payload to the verifier of a report.
fn decode_head(reader: &mut Reader<'_>) -> Result<Head, DecodeError> {
    let version = reader.u8()?;
    if version != PROTOCOL_VERSION {
        return Err(DecodeError::UnknownTag { field: "body version", actual: version.into() });
    }
    Ok(Head {
        network: NetworkId(reader.array()?),
        issuer: Address::decode(reader)?,
        signer: reader.option::<KeyId>("signer")?,
        sequence: Sequence::decode(reader)?,
        time: Time::decode(reader)?,
        expires: Time::decode(reader)?,
        beacon: CommitRef::decode(reader)?,
    })
}

fn decode_signature(reader: &mut Reader<'_>) -> Result<Signature, DecodeError> {
    let scheme = Scheme::decode(reader)?;
    let bytes = reader.bytes("signature", scheme.signature_bytes())?;
    Signature::new(scheme, bytes)
        .map_err(|_| DecodeError::NotCanonical { field: "signature", rule: "length of its scheme" })
}
