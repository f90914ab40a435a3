//! Preview of an erasure: the readings that would stay, but lose their proof or signature.
//!
//! A proof opens a whole chunk. So a chunk from which one reading is erased proves no other one.
//! Likewise, the signature of a sensor covers a whole message.
//! Queued readings count too, because they are about to share a chunk.

use std::{ops::Range, sync::Arc};

use super::{
    LiveError, LiveReadings,
    reader::{LiveReader, QUEUE_POSITION},
};
use crate::{
    private::{
        QueryError,
        series::{Found, Scope},
    },
    queue::Content,
    upload::MessageId,
};

/// Readings that lose their proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostProof {
    /// Their number.
    pub readings: u64,
    /// Number of readings that lose the signature of their sensor. An earlier erasure can have
    /// taken their proof.
    pub signatures: u64,
    /// The span of the times of both, in ms.
    pub times: Range<u64>,
}

/// A reading of a chunk that is still whole.
struct Place {
    chunk: u64,
    /// Distinguishes the messages of the chunk.
    item: u64,
    time: u64,
}

impl LiveReadings {
    /// Returns the readings of a stream that an erasure of `erased` would leave without a proof.
    pub async fn preview_erasure(
        &self,
        stream: &str,
        erased: Range<u64>,
    ) -> Result<Option<LostProof>, LiveError> {
        let Some(stream) = self.claimed(stream) else { return Ok(None) };
        let scope = Arc::new(Scope::whole(stream));
        while !self.index(scope.clone()).await? {}
        let lost = self.with_reader(move |reader| Ok(preview(reader, &scope, &erased)?));
        Ok(lost.await?.flatten())
    }
}

fn preview(
    reader: &LiveReader,
    scope: &Scope,
    erased: &Range<u64>,
) -> Result<Option<LostProof>, QueryError> {
    // The borders of their chunks are not known yet, so all queued readings count as one chunk.
    let mut queued = Vec::new();
    let layout = reader.with_queued(&scope.stream, |rows| {
        for found in rows {
            let Found { position, decoded, .. } = found?;
            queued.push(Place { chunk: 0, item: position, time: decoded.time });
        }
        Ok::<_, QueryError>(())
    })?;
    let mut lost = add_survivors(None, &queued, erased);
    lost = add_unsigned(lost, &queued_messages(reader, &queued)?, erased);
    for entry in reader.entries_of(&scope.stream, 0..u64::MAX)? {
        // A message of an import is a chunk of its own.
        let Content::History { stream, readings, .. } = entry?.content else { continue };
        let rows = (0..).zip(&readings).flat_map(|(item, it)| Found::all_of(&stream, it, item));
        let places = rows.map(|row| Place { chunk: 0, item: row.position, time: row.decoded.time });
        lost = add_survivors(lost, &Vec::from_iter(places), erased);
    }
    for segment in reader.segments(scope, &layout)? {
        let times = &segment.extent.times;
        let is_all_erased = erased.start <= times.start && times.end <= erased.end;
        if is_all_erased || !segment.extent.overlaps(erased) {
            continue;
        }
        lost = add_unsigned(lost, &stored_messages(reader, scope, segment.chunks.clone())?, erased);
        let mut places = Vec::new();
        reader.scanner.visit(
            scope,
            segment.chunks,
            |Found { position, decoded, batch, .. }| {
                if batch.is_some_and(|batch| !batch.is_cut) {
                    let item = decoded.item.into();
                    places.push(Place { chunk: position, item, time: decoded.time });
                }
                Ok(())
            },
        )?;
        lost = add_survivors(lost, &places, erased);
    }
    Ok(lost)
}

/// The rows of the signed messages among `queued`. Each message counts as a chunk.
fn queued_messages(reader: &LiveReader, queued: &[Place]) -> Result<Vec<Place>, QueryError> {
    let store = reader.live.queue()?.store()?;
    let mut places = Vec::new();
    let mut message = 0..0;
    for &Place { item, time, .. } in queued {
        let id = item - QUEUE_POSITION - 1;
        if let Some(last) = store.message_end(MessageId(id))
            && store.message_at(MessageId(id))?.is_some_and(|it| it.signed.is_some())
        {
            message = id..last.0 + 1;
        }
        if message.contains(&id) {
            places.push(Place { chunk: message.start, item, time });
        }
    }
    Ok(places)
}

/// As [`queued_messages`], for final chunks.
fn stored_messages(
    reader: &LiveReader,
    Scope { stream, since }: &Scope,
    mut chunks: Range<u64>,
) -> Result<Vec<Place>, QueryError> {
    let scanner = &reader.scanner;
    let mut places = Vec::new();
    let mut number = 0;
    while !chunks.is_empty() {
        let page = scanner.wait(scanner.store.read_remaining(stream, *since, chunks.clone()))?;
        for chunk in page.chunks {
            let readings = Vec::from_iter(chunk.readings.into_iter().map(|(_, reading)| reading));
            for (_, message) in chunk.signatures.messages(&readings) {
                number += 1;
                for (item, reading) in (0..).zip(message.readings()) {
                    let rows = Found::all_of(&stream.name, reading, item);
                    places.extend(rows.map(|row| Place {
                        chunk: number,
                        item,
                        time: row.decoded.time,
                    }));
                }
            }
        }
        if page.next <= chunks.start {
            break;
        }
        chunks.start = page.next;
    }
    Ok(places)
}

fn add_unsigned(
    lost: Option<LostProof>,
    places: &[Place],
    erased: &Range<u64>,
) -> Option<LostProof> {
    survivors(places, erased).fold(lost, |lost, time| {
        let lost = widen(lost, time);
        Some(LostProof { signatures: lost.signatures + 1, ..lost })
    })
}

fn add_survivors(
    lost: Option<LostProof>,
    places: &[Place],
    erased: &Range<u64>,
) -> Option<LostProof> {
    survivors(places, erased).fold(lost, |lost, time| {
        let lost = widen(lost, time);
        Some(LostProof { readings: lost.readings + 1, ..lost })
    })
}

/// The times of the readings that stay in a chunk that loses others. A message is erased whole.
fn survivors(places: &[Place], erased: &Range<u64>) -> impl Iterator<Item = u64> {
    let is_hit = |part: &[Place]| part.iter().any(|place| erased.contains(&place.time));
    let cut = places.chunk_by(|a, b| a.chunk == b.chunk).filter(move |chunk| is_hit(chunk));
    let messages = cut.flat_map(|chunk| chunk.chunk_by(|a, b| a.item == b.item));
    messages.filter(move |message| !is_hit(message)).flatten().map(|place| place.time)
}

fn widen(lost: Option<LostProof>, time: u64) -> LostProof {
    let lost = lost.unwrap_or(LostProof { readings: 0, signatures: 0, times: time..time });
    let times = lost.times.start.min(time)..lost.times.end.max(time.saturating_add(1));
    LostProof { times, ..lost }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_other_messages_of_a_cut_chunk_lose_their_proof() {
        let places = [(0, 0, 1), (1, 0, 2), (1, 1, 3), (1, 1, 4), (1, 2, 9), (2, 0, 5), (3, 0, 6)]
            .map(|(chunk, item, time)| Place { chunk, item, time });
        assert_eq!(Vec::from_iter(survivors(&places, &(4..6))), [2, 9]);
        assert_eq!(survivors(&places, &(7..9)).count(), 0);
    }
}
