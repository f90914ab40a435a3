//! Signatures of a chunk: selects its readings, so that it has whole signed messages.
//!
//! Invariant: a chunk has the signature of a message only together with all its readings, exactly
//! as they were signed. A reader takes any other signature for a forgery.

use weft_core::market::batch::{CHUNK_BYTES_MAX, Reading};
use weft_formats::signed::{Message, Signatures};
use weft_sealed::access::PrivateStream;

use super::chunk_stream;
use crate::{
    queue::{Content, Entry, Store, StoreError},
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
            let message = if end.is_some() { queue.signed_message(first.id)? } else { None };
            bytes += unit.iter().map(|(entry, _)| entry.bytes()).sum::<u64>();
            let fits = bytes <= MESSAGE_BYTES_MAX
                && ends_with(unit, last)
                && message.as_ref().is_none_or(|message| chunk.signatures.has_room(message));
            if !fits && !chunk.readings.is_empty() {
                break;
            }
            if let Some(message) = message {
                chunk.sign(message, unit);
            }
            chunk.readings.extend(unit.iter().map(|(entry, one)| (entry.id.0, (*one).clone())));
            rest = later;
        }
        Ok(chunk)
    }

    /// Adds the signature for the next readings, unless the gateway has changed their content.
    fn sign(&mut self, mut message: Message, unit: &[(&Entry, &Reading)]) {
        let stored = || unit.iter().map(|(_, reading)| *reading);
        message.date(stored().map(|reading| reading.time));
        if stored().eq(message.readings()) {
            self.signatures.add(self.readings.len(), &message);
        } else {
            let stream = message.stream().as_str();
            tracing::warn!(stream, "a message has lost its signature; check its sensor's clock");
        }
    }
}

fn ends_with(unit: &[(&Entry, &Reading)], last: MessageId) -> bool {
    unit.last().is_some_and(|(entry, _)| entry.id == last)
}
