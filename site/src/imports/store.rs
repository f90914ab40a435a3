//! Store: passes the readings of a checked file to the gateway, without those that it must not get.
//!
//! Invariant: each reading of the file is stored, or is counted with the cause of its omission.

use std::{collections::BTreeSet, mem, ops::Range, sync::Arc};

use tokio::task::spawn_blocking;
use weft_api::{
    content::{Decoded, decode},
    machine_time,
};
use weft_core::{market::batch::Reading, time::Time};
use weft_gateway::{
    hosted::{HISTORY_CHUNK_BYTES, HISTORY_CHUNK_READINGS, HistoryStream},
    live::StoredReadings,
};
use weft_import::{
    history::{Batch, JoinedReading, SortedReadings},
    known_rows::KnownRows,
};
use weft_sdk::Error;
use weft_series::repeats::{RepeatFinder, Version};
use weft_site_api::imports::ImportCounts;

use super::{
    Import,
    check::{CheckedFile, failure},
    upload::cannot_write,
};
use crate::site::GatewayParts;

/// Number of readings after which a step hands over its chunks, and reports its progress.
const STEP_READINGS: u64 = 8_192;

/// The state between two steps, each of which runs on a thread that may block.
struct Packer {
    readings: SortedReadings,
    targets: Vec<Target>,
    counts: ImportCounts,
}

/// A stream with its readings from before the import.
struct Target {
    stream: HistoryStream,
    stored: StoredReadings,
    kept_since: Time,
    /// The columns with the time, if the readings are rows.
    time_names: Vec<String>,
}

type Chunk = (HistoryStream, Vec<Reading>);

pub(super) async fn run(
    gateway: &GatewayParts,
    import: &Arc<Import>,
    file: CheckedFile,
) -> Result<(), Error> {
    let mut writer = gateway.history.writer().await.map_err(failure)?;
    let mut targets = Vec::new();
    for stream in file.streams {
        import.require_running()?;
        let stored = gateway.live.stored(stream.name()).await.map_err(Error::failed)?;
        let kept_since = gateway.history.kept_since(&stream, machine_time());
        targets.push(Target { stream, stored, kept_since, time_names: file.time_names.clone() });
    }
    let mut packer = Packer { readings: file.readings, targets, counts: ImportCounts::default() };
    loop {
        import.require_running()?;
        let step = spawn_blocking(move || packer.next_chunks().map(|chunks| (packer, chunks)));
        let chunks;
        (packer, chunks) = step.await.map_err(Error::failed)??;
        let Some(chunks) = chunks else { break };
        for (stream, readings) in chunks {
            writer.add(&stream, readings).await.map_err(failure)?;
        }
        import.state().status.counts = packer.counts;
    }
    writer.finish().await.map_err(failure)?;
    // Opening a stream builds its index, for which the first query would lack the time.
    for Target { stream, .. } in packer.targets {
        if let Err(error) = gateway.live.stored(stream.name()).await {
            tracing::warn!(stream = stream.name(), %error, "cannot index the imported readings");
        }
    }
    Ok(())
}

impl Packer {
    /// `None` after the last reading.
    fn next_chunks(&mut self) -> Result<Option<Vec<Chunk>>, Error> {
        let before = self.counts.total();
        let mut chunks = Vec::new();
        let mut bytes = 0;
        while self.counts.total() - before < STEP_READINGS && bytes < HISTORY_CHUNK_BYTES {
            let Some(batch) = self.readings.next_batch().map_err(cannot_write)? else { break };
            let target =
                self.targets.get_mut(batch.stream).expect("the check has added the stream");
            let readings = target.select(batch, &mut self.counts)?;
            bytes += readings.iter().map(|reading| reading.bytes.len()).sum::<usize>();
            chunks.extend(pack(readings).into_iter().map(|chunk| (target.stream.clone(), chunk)));
        }
        Ok((self.counts.total() > before).then_some(chunks))
    }
}

impl Target {
    /// Returns the readings to store, in the form that the device would have given them.
    fn select(&mut self, batch: Batch, counts: &mut ImportCounts) -> Result<Vec<Reading>, Error> {
        let mut allowed = Vec::with_capacity(batch.readings.len());
        for mut joined in batch.readings {
            if joined.reading.time < self.kept_since {
                counts.expired += joined.rows;
            } else if self.stored.is_erased(&joined.reading) {
                counts.erased += joined.rows;
            } else {
                let Reading { content_type, bytes, .. } = &mut joined.reading;
                counts.masked += u64::from(self.stream.mask_secrets(*content_type, bytes));
                self.stream.declare(*content_type, bytes);
                allowed.push(joined);
            }
        }
        // Most imports fill an empty span, and need no comparison.
        let repeats = if batch.has_versions || self.stored.overlaps(&batch.times) {
            self.find_repeats(&allowed, &batch.times)?
        } else {
            vec![false; allowed.len()]
        };
        let mut readings = Vec::with_capacity(allowed.len());
        for (JoinedReading { reading, rows }, is_repeat) in allowed.into_iter().zip(repeats) {
            if is_repeat {
                counts.repeated += rows;
            } else {
                counts.stored += rows;
                readings.push(reading);
            }
        }
        Ok(readings)
    }

    /// Returns for each new reading whether the stream has it.
    fn find_repeats(
        &mut self,
        new: &[JoinedReading],
        times: &Range<u64>,
    ) -> Result<Vec<bool>, Error> {
        let decoded = new.iter().map(|JoinedReading { reading, .. }| {
            let Reading { time, content_type, bytes } = reading;
            let rows = decode(self.stream.name(), *content_type, bytes, time.as_millis());
            rows.into_iter().next().unwrap_or_default()
        });
        if self.time_names.is_empty() {
            let mut finder = RepeatFinder::new(decoded.map(|it| Version::of(&it)).collect());
            self.stored.visit(times, |stored| finder.add_stored(&stored)).map_err(Error::failed)?;
            return Ok(finder.finish());
        }
        // As in `weft post`, rows count by value, because a spreadsheet spells them anew.
        let wanted = BTreeSet::from_iter(new.iter().map(|it| it.reading.time.as_millis()));
        let mut known = KnownRows::new(self.time_names.clone());
        let add = |stored: Decoded| {
            if wanted.contains(&stored.time) {
                known.insert(&stored);
            }
        };
        self.stored.visit(times, add).map_err(Error::failed)?;
        Ok(decoded.map(|row| known.take(&row)).collect())
    }
}

/// Divides the readings of one day into chunks.
fn pack(readings: Vec<Reading>) -> Vec<Vec<Reading>> {
    let mut chunks = Vec::new();
    let mut chunk = Vec::new();
    let mut bytes = 0;
    for reading in readings {
        bytes += reading.bytes.len();
        if chunk.len() == HISTORY_CHUNK_READINGS || bytes > HISTORY_CHUNK_BYTES {
            chunks.push(mem::take(&mut chunk));
            bytes = reading.bytes.len();
        }
        chunk.push(reading);
    }
    if !chunk.is_empty() {
        chunks.push(chunk);
    }
    chunks
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::tx::ContentType;
    use weft_gateway::hosted::HISTORY_READING_BYTES;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn chunks_have_all_readings_in_order_and_within_the_limits(
            runs in prop::collection::vec(
                prop_oneof![(0..3_usize, 0..5_000_usize), (0..=HISTORY_READING_BYTES, 0..40_usize)],
                0..5,
            ),
        ) {
            let lengths = runs.into_iter().flat_map(|(length, count)| vec![length; count]);
            let readings = Vec::from_iter((0..).zip(lengths).map(|(ms, length)| Reading {
                time: Time::from_millis(ms),
                content_type: ContentType::RAW,
                bytes: vec![0; length],
            }));
            let chunks = pack(readings.clone());
            for chunk in &chunks {
                prop_assert!((1..=HISTORY_CHUNK_READINGS).contains(&chunk.len()));
                let bytes: usize = chunk.iter().map(|reading| reading.bytes.len()).sum();
                prop_assert!(bytes <= HISTORY_CHUNK_BYTES);
            }
            prop_assert!(chunks.concat() == readings);
        }
    }
}
