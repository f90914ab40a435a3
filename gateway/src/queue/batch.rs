//! Batching: selects the messages of the next body and encodes its content.
//!
//! A single reading becomes a Data payload, as if the device had posted it. A batch contains up to
//! 256 readings of one stream as a plain [`Chunk`] under one signature ([`ContentType::BATCH`]).
//! Its Merkle root is computed as for chunks of paid streams.
//!
//! Invariant: messages of one stream keep their order, within a body and between bodies.

use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::{BundleMember, ContentType, Data, StreamName},
};

use super::{Content, Entry};

/// Bytes of a payload for stream name, content type and number of readings.
const HEAD_BYTES: usize = 128;

/// Bytes of a chunk per reading, in addition to its content.
const READING_HEAD_BYTES: usize = 14;

/// Content of a body that the gateway signs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BodyContent {
    pub(crate) stream: String,
    pub(crate) content_type: ContentType,
    pub(crate) time: Time,
    pub(crate) bytes: Vec<u8>,
}

/// Next body of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextBody {
    /// Body that the gateway signs, with its messages.
    Reading(BodyContent, Vec<Entry>),
    /// Body that the device sealed.
    Sealed(Vec<u8>, Entry),
}

/// Returns the next body, made from the first messages of a device; `None` if there are none, or if
/// the first one belongs into a chunk.
pub(crate) fn next_body(entries: Vec<Entry>) -> Option<NextBody> {
    let mut entries = entries.into_iter();
    let first = entries.next()?;
    let (stream, single) = match &first.content {
        Content::Sealed(bytes) => return Some(NextBody::Sealed(bytes.clone(), first)),
        Content::Private { .. } | Content::Fleet(_) | Content::History { .. } => return None,
        Content::Reading { stream, content_type, time, bytes } => {
            let stream = stream.clone();
            let bytes = bytes.clone();
            let content_type = *content_type;
            let time = *time;
            (stream.clone(), BodyContent { stream, content_type, time, bytes })
        }
    };
    let mut messages = vec![first];
    let mut readings = vec![reading(&single)];
    let mut room = PAYLOAD_BYTES_MAX.saturating_sub(HEAD_BYTES + cost(&single.bytes));
    for entry in entries {
        // A sealed body is never part of a batch, and later messages stay behind it.
        let Content::Reading { stream: other, content_type, time, bytes } = &entry.content else {
            break;
        };
        if *other != stream {
            continue;
        }
        let Some(left) = room.checked_sub(cost(bytes)) else { break };
        room = left;
        let content_type = *content_type;
        let time = *time;
        let bytes = bytes.clone();
        readings.push(Reading { content_type, time, bytes });
        messages.push(entry);
    }
    let is_alone = messages.len() == 1;
    let newest = readings.iter().map(|reading| reading.time).max().unwrap_or(single.time);
    let content = match Chunk::new(readings) {
        Ok(chunk) if !is_alone => {
            let content_type = ContentType::BATCH;
            let bytes = chunk.to_bytes();
            BodyContent { stream, content_type, time: newest, bytes }
        }
        // A single reading needs no chunk. A chunk is never too large, because of the limit above.
        _ => {
            messages.truncate(1);
            single
        }
    };
    Some(NextBody::Reading(content, messages))
}

/// Returns a public reading as the member of a bundle; `None` for each other message.
pub(crate) fn member_of(entry: &Entry) -> Option<BundleMember> {
    let Content::Reading { stream, content_type, time, bytes } = &entry.content else {
        return None;
    };
    let stream = StreamName::parse(stream).ok()?;
    let data = Data { stream, content_type: *content_type, bytes: bytes.clone().into() };
    let member = BundleMember { time: *time, data };
    (member.encoded_bytes() <= BundleMember::BYTES_MAX).then_some(member)
}

fn reading(content: &BodyContent) -> Reading {
    Reading { time: content.time, content_type: content.content_type, bytes: content.bytes.clone() }
}

const fn cost(bytes: &[u8]) -> usize {
    READING_HEAD_BYTES + bytes.len()
}

#[cfg(test)]
mod tests {
    use weft_core::codec::Decode as _;

    use super::*;
    use crate::upload::MessageId;

    fn entry(id: u64, content: Content) -> Entry {
        let device = "a".parse().unwrap();
        Entry { id: MessageId(id), device, received: Time::from_millis(id), content }
    }

    fn reading(id: u64, stream: &str, length: usize) -> Entry {
        let (stream, bytes) = (stream.to_owned(), vec![7; length]);
        let (content_type, time) = (ContentType::TEXT, Time::from_millis(id));
        entry(id, Content::Reading { stream, content_type, time, bytes })
    }

    fn ids(entries: &[Entry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.id.0).collect()
    }

    #[test]
    fn readings_of_one_stream_are_batched_in_order() {
        let entries = vec![
            reading(1, "a/t", 4),
            reading(2, "a/h", 4),
            reading(3, "a/t", 5),
            entry(4, Content::Sealed(vec![1])),
            reading(5, "a/t", 4),
        ];
        let Some(NextBody::Reading(content, messages)) = next_body(entries) else { panic!() };
        assert_eq!(ids(&messages), [1, 3], "what stands behind a sealed body stays there");
        assert_eq!((content.content_type, content.time.as_millis()), (ContentType::BATCH, 3));
        let chunk = Chunk::from_bytes(&content.bytes).unwrap();
        let lengths: Vec<_> = chunk.readings().iter().map(|one| one.bytes.len()).collect();
        assert_eq!(lengths, [4, 5]);
    }

    #[test]
    fn a_single_reading_keeps_the_content_of_the_device() {
        let Some(NextBody::Reading(content, messages)) = next_body(vec![reading(1, "a/t", 4)])
        else {
            panic!()
        };
        assert_eq!((content.content_type, content.bytes), (ContentType::TEXT, vec![7; 4]));
        assert_eq!(ids(&messages), [1]);
        let sealed = entry(4, Content::Sealed(vec![1]));
        assert_eq!(next_body(vec![sealed.clone()]), Some(NextBody::Sealed(vec![1], sealed)));
        assert_eq!(next_body(Vec::new()), None);
    }

    #[test]
    fn a_body_is_filled_up_to_its_limit() {
        let entries: Vec<_> = (0..40).map(|id| reading(id, &"s".repeat(64), 1_000)).collect();
        let Some(NextBody::Reading(content, messages)) = next_body(entries) else { panic!() };
        assert_eq!(messages.len(), 24);
        assert!(content.bytes.len() + 70 <= PAYLOAD_BYTES_MAX);
    }
}
