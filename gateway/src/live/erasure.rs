//! Preview of an erasure: the readings that would stay, but lose their proof.
//!
//! A proof opens a whole chunk. So a chunk from which one reading is erased proves no other one.
//! Queued readings count too, because they are about to share a chunk.

use std::{ops::Range, sync::Arc};

use super::{LiveError, LiveReadings, reader::LiveReader};
use crate::{
    private::{
        QueryError,
        series::{Found, Scope},
    },
    queue::Content,
};

/// Readings that lose their proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostProof {
    /// Their number.
    pub readings: u64,
    /// The span of their times, in ms.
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

fn add_survivors(
    lost: Option<LostProof>,
    places: &[Place],
    erased: &Range<u64>,
) -> Option<LostProof> {
    survivors(places, erased).fold(lost, |lost, time| Some(add(lost, time)))
}

/// The times of the readings that stay in a chunk that loses others. A message is erased whole.
fn survivors(places: &[Place], erased: &Range<u64>) -> impl Iterator<Item = u64> {
    let is_hit = |part: &[Place]| part.iter().any(|place| erased.contains(&place.time));
    let cut = places.chunk_by(|a, b| a.chunk == b.chunk).filter(move |chunk| is_hit(chunk));
    let messages = cut.flat_map(|chunk| chunk.chunk_by(|a, b| a.item == b.item));
    messages.filter(move |message| !is_hit(message)).flatten().map(|place| place.time)
}

fn add(lost: Option<LostProof>, time: u64) -> LostProof {
    let LostProof { readings, times } =
        lost.unwrap_or(LostProof { readings: 0, times: time..time });
    let times = times.start.min(time)..times.end.max(time.saturating_add(1));
    LostProof { readings: readings + 1, times }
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
