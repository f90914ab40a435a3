//! Series indexer: decodes each final reading, and writes its values to the series index.

use std::{sync::Arc, time::Duration};

use weft_core::{time::Time, units::CommitIndex};
use weft_series::Row;
use weft_storage::{
    Store, read_for_client,
    time_index::{
        IndexError, LedgerPosition, Progress, TimeIndex,
        series::{SeriesBatch, SeriesSweep, SeriesWriter},
    },
};

use super::{
    follower::{IndexResult, Indexer},
    scan::{self, Applied, Scanned, rules_at},
};

/// Number of blocks that one step of a sweep scans.
const SWEPT_AT_ONCE: usize = 256;

/// Number of values that count as one unit of the work of a scan, which bounds its memory.
const VALUES_PER_UNIT: usize = 16;

pub(super) struct SeriesIndexer {
    index: Arc<TimeIndex>,
    writer: SeriesWriter,
}

impl SeriesIndexer {
    pub(super) fn new(index: Arc<TimeIndex>) -> Self {
        Self { writer: SeriesWriter::new(index.clone()), index }
    }
}

impl Indexer for SeriesIndexer {
    type Sweep = SeriesSweep;

    const NAME: &'static str = "series";
    const PAUSE: Duration = Duration::from_millis(200);

    /// A sweep rewrites the oldest block of each series, so it should find many pruned rows there.
    const SWEEP_PAUSE: Duration = Duration::from_secs(600);

    fn progress(&self) -> Result<Option<Progress>, IndexError> {
        self.index.series_progress()
    }

    fn extend(
        &mut self,
        store: &dyn Store,
        next: LedgerPosition,
        last: CommitIndex,
    ) -> IndexResult<Option<Scanned>> {
        let version_1_end = self.index.version_1_end()?;
        let mut batch = SeriesBatch::default();
        let mut add = |applied: &Applied<'_>| add_transaction(applied, version_1_end, &mut batch);
        let scanned = read_for_client(store, |store| scan::scan(store, next, last, &mut add))??;
        if let Some(scanned) = scanned.as_ref().filter(|scanned| scanned.progress.next > next) {
            self.writer.write(batch, scanned.progress)?;
        }
        Ok(scanned)
    }

    fn begin_sweep(lowest: CommitIndex, horizon: Time) -> SeriesSweep {
        SeriesSweep::new(lowest, horizon)
    }

    fn sweep(&mut self, sweep: SeriesSweep) -> Result<Option<SeriesSweep>, IndexError> {
        self.writer.sweep(sweep, SWEPT_AT_ONCE)
    }
}

fn add_transaction(
    applied: &Applied<'_>,
    version_1_end: LedgerPosition,
    batch: &mut SeriesBatch,
) -> Option<usize> {
    let Applied { position, ref items, clock, .. } = *applied;
    let rules = rules_at(position, version_1_end, items.body(), clock);
    let readings = items.readings().map(|(_, one)| rules.decode_final(one.data, one.time, clock));
    let readings: Vec<_> = readings.collect::<Option<_>>()?;
    let mut work = 0;
    for ((first, reading), rows) in items.readings().zip(readings) {
        for mut decoded in rows {
            decoded.item += first;
            let (tags, row) = Row::of(&decoded, position.0, clock.committed.as_millis());
            work += 1 + row.cells.len() / VALUES_PER_UNIT;
            batch.add(&reading.data.stream, &items.body().issuer, tags, row);
        }
    }
    Some(work)
}
