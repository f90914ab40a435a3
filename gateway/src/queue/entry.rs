//! Queue records: messages and bodies in flight, with their encoding.

use std::sync::LazyLock;

use weft_core::{
    codec::{
        Decode, DecodeError, Encode, Reader, encode_blob, encode_list, encode_option, encode_text,
    },
    device::AccountRef,
    market::batch::{CHUNK_READINGS_MAX, Reading},
    time::Time,
    tx::{Bundle, ContentType, StreamName},
    units::Sequence,
};
use weft_registry::{DeviceName, NAME_BYTES_MAX};
use weft_sealed::access::{FLEET_READINGS_MAX, FleetReading};

use crate::upload::MessageId;

const STREAM_BYTES_MAX: usize = weft_core::params::STREAM_BYTES_MAX;
pub(super) const CONTENT_BYTES_MAX: usize = 64 * 1024;
pub(super) const BODY_MESSAGES_MAX: usize = FLEET_READINGS_MAX;

const _: () = assert!(Bundle::MEMBERS_MAX <= BODY_MESSAGES_MAX);

/// Name under which the queue stores and schedules the fleet readings of all devices.
pub(super) static FLEET: LazyLock<DeviceName> =
    LazyLock::new(|| "@fleet".parse().expect("the name is valid"));

/// Queued message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) id: MessageId,
    pub(crate) device: DeviceName,
    /// Time of arrival at the gateway.
    pub(crate) received: Time,
    pub(crate) content: Content,
}

/// Content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// Reading that the gateway signs.
    Reading { stream: String, content_type: ContentType, time: Time, bytes: Vec<u8> },
    /// Body that the device sealed.
    Sealed(Vec<u8>),
    /// Reading of a private stream, which reaches the ledger as a sealed batch only. Older
    /// versions refuse a queue with such a record, and thus cannot publish the reading.
    Private { device: AccountRef, stream: StreamName, reading: Reading },
    /// Reading for a fleet chunk. Older versions refuse such a record too.
    Fleet(FleetReading),
    /// Imported readings of a private stream, which form one chunk. They count towards no quota,
    /// and no follower gets them. Older versions refuse such a record too.
    History { device: AccountRef, stream: StreamName, readings: Vec<Reading> },
}

impl Entry {
    /// Returns the name under which the message is stored and scheduled.
    pub(crate) fn flow(&self) -> &DeviceName {
        if matches!(self.content, Content::Fleet(_)) { &FLEET } else { &self.device }
    }

    /// Returns the size that counts towards queue limits, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        // Includes keys and metadata.
        self.content.bytes() + 128
    }
}

impl Content {
    pub(crate) const fn is_history(&self) -> bool {
        matches!(self, Self::History { .. })
    }

    /// Returns the size of the readings or of the body, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::Reading { bytes, .. } | Self::Sealed(bytes) => bytes.len() as u64,
            Self::Private { reading, .. } | Self::Fleet(FleetReading { reading, .. }) => {
                reading.bytes.len() as u64
            }
            Self::History { readings, .. } => {
                readings.iter().map(|reading| reading.bytes.len() as u64).sum()
            }
        }
    }
}

impl Encode for Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.id.0.to_le_bytes());
        encode_text(self.device.as_str(), out);
        out.extend_from_slice(&self.received.as_millis().to_le_bytes());
        match &self.content {
            Content::Reading { stream, content_type, time, bytes } => {
                out.push(0);
                encode_text(stream, out);
                out.extend_from_slice(&content_type.0.to_le_bytes());
                out.extend_from_slice(&time.as_millis().to_le_bytes());
                encode_blob(bytes, out);
            }
            Content::Sealed(bytes) => {
                out.push(1);
                encode_blob(bytes, out);
            }
            Content::Private { device, stream, reading } => {
                out.push(2);
                device.encode(out);
                encode_text(stream.as_str(), out);
                reading.encode(out);
            }
            Content::Fleet(FleetReading { device, stream, reading }) => {
                out.push(3);
                encode_option(device.as_ref(), out);
                encode_text(stream.as_str(), out);
                reading.encode(out);
            }
            Content::History { device, stream, readings } => {
                out.push(4);
                device.encode(out);
                encode_text(stream.as_str(), out);
                encode_list(readings, out);
            }
        }
    }
}

impl Decode for Entry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = MessageId(reader.u64()?);
        let device = device(reader)?;
        let received = Time::from_millis(reader.u64()?);
        let content = match reader.u8()? {
            0 => Content::Reading {
                stream: reader.text("stream", STREAM_BYTES_MAX)?.to_owned(),
                content_type: ContentType(reader.u16()?),
                time: Time::from_millis(reader.u64()?),
                bytes: reader.blob("reading", CONTENT_BYTES_MAX)?.to_vec(),
            },
            1 => Content::Sealed(reader.blob("body", CONTENT_BYTES_MAX)?.to_vec()),
            2 => Content::Private {
                device: AccountRef::decode(reader)?,
                stream: StreamName::parse(reader.text("stream", STREAM_BYTES_MAX)?)?,
                reading: Reading::decode(reader)?,
            },
            3 => Content::Fleet(FleetReading {
                device: reader.option("device")?,
                stream: StreamName::parse(reader.text("stream", STREAM_BYTES_MAX)?)?,
                reading: Reading::decode(reader)?,
            }),
            4 => Content::History {
                device: AccountRef::decode(reader)?,
                stream: StreamName::parse(reader.text("stream", STREAM_BYTES_MAX)?)?,
                readings: reader.list("readings", CHUNK_READINGS_MAX)?,
            },
            tag => return Err(DecodeError::UnknownTag { field: "content", actual: tag.into() }),
        };
        Ok(Self { id, device, received, content })
    }
}

pub(super) fn device(reader: &mut Reader<'_>) -> Result<DeviceName, DecodeError> {
    let name = reader.text("device", NAME_BYTES_MAX)?.parse();
    name.map_err(|_| DecodeError::NotCanonical { field: "device", rule: "a device's name" })
}

/// Sealed body in flight, with its messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outgoing {
    /// Sequence of the gateway's account; `None` for a body that a device sealed.
    pub(crate) sequence: Option<Sequence>,
    /// Encoded sealed body.
    pub(crate) sealed: Vec<u8>,
    /// Messages in order: all of one flow, or one for each member of a bundle.
    pub(crate) entries: Vec<Entry>,
}

impl Outgoing {
    /// Returns the [flow](Entry::flow) of the first message.
    pub(crate) fn flow(&self) -> Option<&DeviceName> {
        self.entries.first().map(Entry::flow)
    }
}

/// Record of a body in flight. It refers to its messages, which are separate records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct InFlightRecord {
    sequence: Option<Sequence>,
    pub(super) device: DeviceName,
    /// Message numbers in ascending order.
    pub(super) messages: Vec<MessageId>,
    /// Empty for a body that a device sealed, because its message contains the same bytes.
    sealed: Vec<u8>,
    /// The device of each message, if they differ. Older versions refuse such a record.
    pub(super) devices: Vec<DeviceName>,
}

impl InFlightRecord {
    /// Creates the record of `outgoing`; `None` if the body has no message.
    pub(super) fn of(outgoing: &Outgoing) -> Option<Self> {
        let Outgoing { sequence, sealed, entries } = outgoing;
        let device = outgoing.flow()?.clone();
        let flows = entries.iter().map(Entry::flow);
        let is_mixed = flows.clone().any(|flow| *flow != device);
        Some(Self {
            sequence: *sequence,
            device,
            devices: if is_mixed { flows.cloned().collect() } else { Vec::new() },
            messages: entries.iter().map(|entry| entry.id).collect(),
            sealed: if sequence.is_some() { sealed.clone() } else { Vec::new() },
        })
    }

    /// Combines the record with its messages; `None` if `entries` is incomplete.
    pub(super) fn outgoing(self, entries: Vec<Entry>) -> Option<Outgoing> {
        let sealed = match entries.first().map(|entry| &entry.content)? {
            Content::Sealed(bytes) => bytes.clone(),
            Content::Reading { .. }
            | Content::Private { .. }
            | Content::Fleet(_)
            | Content::History { .. } => self.sealed,
        };
        let is_whole = entries.iter().map(|entry| entry.id).eq(self.messages);
        is_whole.then_some(Outgoing { sequence: self.sequence, sealed, entries })
    }
}

impl Encode for InFlightRecord {
    fn encode(&self, out: &mut Vec<u8>) {
        // Sequences are below 2^63.
        let sequence = self.sequence.map_or(u64::MAX, |sequence| sequence.0);
        out.extend_from_slice(&sequence.to_le_bytes());
        encode_text(self.device.as_str(), out);
        let messages: Vec<_> = self.messages.iter().map(|id| id.0.to_le_bytes()).collect();
        encode_list(&messages, out);
        encode_blob(&self.sealed, out);
        self.devices.iter().for_each(|device| encode_text(device.as_str(), out));
    }
}

impl Decode for InFlightRecord {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let sequence = reader.u64()?;
        let mut record = Self {
            sequence: (sequence != u64::MAX).then_some(Sequence(sequence)),
            device: device(reader)?,
            messages: reader.list("messages", BODY_MESSAGES_MAX)?,
            sealed: reader.blob("body", CONTENT_BYTES_MAX)?.to_vec(),
            devices: Vec::new(),
        };
        if reader.clone().u8().is_ok() {
            let devices = record.messages.iter().map(|_| device(reader));
            record.devices = devices.collect::<Result<_, _>>()?;
        }
        Ok(record)
    }
}

impl Decode for MessageId {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.u64().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_an_imported_chunk_is_read_and_written() {
        let sample = include_bytes!("../../../testing/compat/files/imported-chunk.record");
        let entry = Entry::from_bytes(sample).unwrap();
        assert_eq!(entry.to_bytes(), sample);
        let Content::History { stream, readings, .. } = entry.content else { panic!() };
        assert_eq!(stream.as_str(), "shop/air");
        let time = Time::from_millis(1_704_067_200_000);
        let bytes = b"air t=-18 01704067200000000001".to_vec();
        assert_eq!(readings, [Reading { time, content_type: ContentType::TEXT, bytes }]);
    }

    #[test]
    fn records_are_decoded_as_encoded() {
        let reading = Content::Reading {
            stream: "thermo-1/temp".to_owned(),
            content_type: ContentType::TEXT,
            time: Time::from_millis(5),
            bytes: b"21.4".to_vec(),
        };
        let entry = |id, content| Entry {
            id: MessageId(id),
            device: "thermo-1".parse().unwrap(),
            received: Time::from_millis(6),
            content,
        };
        let entries = vec![entry(7, reading), entry(8, Content::Sealed(vec![1; 3_000]))];
        for entry in &entries {
            assert_eq!(Entry::from_bytes(&entry.to_bytes()).as_ref(), Ok(entry));
        }
        let own = Outgoing {
            sequence: Some(Sequence(9)),
            sealed: vec![2; 40],
            entries: entries[..1].to_vec(),
        };
        let sealed =
            Outgoing { sequence: None, sealed: vec![1; 3_000], entries: entries[1..].to_vec() };
        for outgoing in [own, sealed] {
            let bytes = InFlightRecord::of(&outgoing).unwrap().to_bytes();
            assert!(bytes.len() < 80, "messages are not repeated: {}", bytes.len());
            let read = || InFlightRecord::from_bytes(&bytes).unwrap();
            assert_eq!(read().outgoing(outgoing.entries.clone()), Some(outgoing));
            assert_eq!(read().outgoing(Vec::new()), None);
        }
    }
}
