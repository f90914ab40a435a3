//! Signatures of a chunk: selects its readings, so that it has whole signed messages.
//!
//! Invariant: a chunk has the signature of a message only together with all its readings, exactly
//! as they were signed. A reader takes any other signature for a forgery.

use weft_core::market::batch::{CHUNK_BYTES_MAX, Reading};
use weft_formats::signed::Signatures;
use weft_sealed::access::PrivateStream;

use super::chunk_stream;
use crate::{
    queue::{Content, Entry, QueuedMessage, Store, StoreError},
    upload::MessageId,
};

/// Maximum size of the messages of one chunk, in bytes. Further messages wait for the next chunk.
const MESSAGE_BYTES_MAX: u64 = CHUNK_BYTES_MAX as u64 / 4;

/// The content of the next chunk of a stream.
#[derive(Default)]
pub(super) struct ChunkContent {
    /// With the numbers of their messages in the queue.
    pub(super) readings: Vec<(u64, Reading)>,
    pub(super) signatures: Signatures,
}

impl ChunkContent {
    /// Takes the first readings of `stream` from the dated `entries`. Blocks.
    pub(super) fn select(
        queue: &Store,
        stream: &PrivateStream,
        entries: &[Entry],
    ) -> Result<Self, StoreError> {
        let own = entries.iter().filter(|entry| chunk_stream(entry).as_ref() == Some(stream));
        // Imported readings begin the next chunk.
        let own = Vec::from_iter(own.map_while(|entry| match &entry.content {
            Content::Private { reading, .. } => Some((entry, reading)),
            _ => None,
        }));
        let mut chunk = Self::default();
        let mut bytes = 0;
        let mut rest = own.as_slice();
        while let Some((first, _)) = rest.first() {
            let end = queue.message_end(first.id);
            let last = end.unwrap_or(first.id);
            let (unit, later) = rest.split_at(rest.partition_point(|(entry, _)| entry.id <= last));
            let message = if end.is_some() { queue.message_at(first.id)? } else { None };
            bytes += unit.iter().map(|(entry, _)| entry.bytes()).sum::<u64>();
            let fits = bytes <= MESSAGE_BYTES_MAX && ends_with(unit, last);
            if !fits && !chunk.readings.is_empty() {
                break;
            }
            let readings = unit.iter().map(|(entry, one)| (entry.id.0, (*one).clone()));
            if !chunk.add(message, readings.collect()) {
                break;
            }
            rest = later;
        }
        Ok(chunk)
    }

    /// Adds `readings` with the signature of their `message`, or only with its sequence if the
    /// gateway has changed their content. Returns false if the signatures have no room for it.
    fn add(&mut self, message: Option<QueuedMessage>, readings: Vec<(u64, Reading)>) -> bool {
        let first = self.readings.len();
        let stored = || readings.iter().map(|(_, reading)| reading);
        if let Some(QueuedMessage { copy, mut signed }) = message {
            // Before the check for room, because each replaced time makes the entry longer.
            signed.iter_mut().for_each(|signed| signed.date(stored().map(|one| one.time)));
            match signed {
                Some(signed) if stored().eq(signed.readings()) => {
                    if !self.signatures.has_room(&signed) {
                        return false;
                    }
                    self.signatures.add(first, &signed);
                }
                _ if !self.signatures.has_room_for_unsigned() => return false,
                Some(signed) => {
                    let stream = signed.stream().as_str();
                    tracing::warn!(
                        stream,
                        "a message has lost its signature; check its sensor's clock"
                    );
                    self.signatures.add_unsigned(first..first + readings.len(), copy);
                }
                None => self.signatures.add_unsigned(first..first + readings.len(), copy),
            }
        }
        self.readings.extend(readings);
        true
    }
}

fn ends_with(unit: &[(&Entry, &Reading)], last: MessageId) -> bool {
    unit.last().is_some_and(|(entry, _)| entry.id == last)
}

#[cfg(test)]
mod tests {
    use weft_core::{
        address::Address,
        codec::Encode as _,
        keys::{HostKey, Scheme, Sign as _},
        market::batch::Chunk,
        time::Time,
        tx::{Body, CommitRef, ContentType, Data, NetworkId, Payload, StreamName},
        units::Sequence,
    };
    use weft_formats::signed::{Message, MessageCopy, RECORD_BYTES_MAX, Route};

    use super::*;

    const ARRIVAL: Time = Time::from_millis(1_800_000_000_000);

    /// A message of a sensor whose clock was never set.
    fn undated(key: &HostKey, readings: Vec<Reading>) -> QueuedMessage {
        let issuer = Address::of(key.public_key().id());
        let stream = StreamName::parse("temp").unwrap();
        let bytes = Chunk::new(readings).unwrap().to_bytes().into();
        let body = Body {
            network: NetworkId([1; 4]),
            issuer,
            signer: None,
            sequence: Sequence(7),
            time: Time::ZERO,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload: Payload::Data(Data { stream, content_type: ContentType::BATCH, bytes }),
        };
        let signed = Message::new(&body, key.public_key().clone(), key.sign_body(&body).unwrap());
        QueuedMessage { copy: MessageCopy { route: Route::Private, issuer, sequence: 7 }, signed }
    }

    #[test]
    fn the_signatures_of_an_unset_clock_fit_into_their_record() {
        let key = HostKey::from_seed(Scheme::MlDsa44, &[3; 32]).unwrap();
        let reading = |time| Reading { time, content_type: ContentType::TEXT, bytes: vec![b'1'] };
        for count in 1..60 {
            let QueuedMessage { copy, signed } = undated(&key, vec![reading(Time::ZERO); count]);
            let message = || Some(QueuedMessage { copy, signed: signed.clone() });
            let mut chunk = ChunkContent::default();
            while chunk.add(message(), vec![(0, reading(ARRIVAL)); count]) {}
            let record = chunk.signatures.record([0; 32], ARRIVAL);
            assert!(record.bytes.len() <= RECORD_BYTES_MAX, "{count} readings per message");
            assert!(chunk.readings.len() < 30 * count, "each message keeps its signature");
        }
    }
}
