//! File rows: the selected rows of one file of `readings`, in runs that are sorted by time.
//!
//! An exporter sorts its files. A file that another engine has written can have any order, so its
//! selected rows are sorted again. They stay in memory as Parquet, which takes about as many bytes
//! as in the file.

use std::{collections::VecDeque, mem};

use weft_job::{ExportedReading, ReadingQuery};

use crate::{
    export::file::LAST,
    failure::Failure,
    parquet_file::{self, FileBatches, StoredFile, may_contain, may_overlap},
    rows::{
        SortedReadings, Table,
        readings::{self, ReadingRow},
    },
};

/// Limits of the rows that are sorted at once.
const RUN_ROWS: usize = 1 << 20;
const RUN_BYTES: usize = 64 << 20;

/// Sorted rows, each as a reading with at most one value.
pub(super) struct SortedRun<'a> {
    job: &'a ReadingQuery,
    batches: Box<FileBatches>,
    rows: VecDeque<ExportedReading>,
}

impl<'a> SortedRun<'a> {
    pub(super) async fn of_file(
        job: &'a ReadingQuery,
        file: StoredFile,
    ) -> Result<Vec<Self>, Failure> {
        let is_sorted = file.property(LAST).is_some();
        let mut whole = Self::new(job, file)?;
        if is_sorted {
            return Ok(vec![whole]);
        }
        let mut runs = Vec::new();
        let mut rows = SortedReadings::default();
        while let Some(batch) = whole.batches.next().await? {
            readings::of_batch(&batch)?
                .filter(|row| selects(job, row))
                .for_each(|row| rows.push(row));
            if rows.rows() >= RUN_ROWS || rows.bytes() >= RUN_BYTES {
                runs.push(Self::sort(job, mem::take(&mut rows)).await?);
            }
        }
        runs.push(Self::sort(job, rows).await?);
        Ok(runs)
    }

    pub(super) async fn next(&mut self) -> Result<Option<ExportedReading>, Failure> {
        while self.rows.is_empty()
            && let Some(batch) = self.batches.next().await?
        {
            let selected = readings::of_batch(&batch)?.filter(|row| selects(self.job, row));
            self.rows.extend(selected.map(ReadingRow::to_reading));
        }
        Ok(self.rows.pop_front())
    }

    fn new(job: &'a ReadingQuery, file: StoredFile) -> Result<Self, Failure> {
        let micros = |ms: u64| i64::try_from(ms.saturating_mul(1_000)).unwrap_or(i64::MAX);
        let range = job.since.map_or(0, micros)..job.until.map_or(i64::MAX, micros);
        let batches = file.read(|group| {
            may_contain(group, "stream", &job.stream) && may_overlap(group, "time", &range)
        })?;
        Ok(Self { job, batches: Box::new(batches), rows: VecDeque::new() })
    }

    async fn sort(job: &'a ReadingQuery, rows: SortedReadings) -> Result<Self, Failure> {
        let mut writer = parquet_file::writer(Vec::new(), Table::Readings.schema())?;
        rows.into_batches().try_for_each(|batch| writer.write(&batch))?;
        Self::new(job, StoredFile::of_bytes("sorted", writer.into_inner()?.into()).await?)
    }
}

fn selects(job: &ReadingQuery, row: &ReadingRow<'_>) -> bool {
    row.stream == job.stream
        && (job.since.unwrap_or(0)..job.until.unwrap_or(u64::MAX)).contains(&row.time)
        && job.issuer.as_ref().is_none_or(|issuer| issuer == row.issuer)
}
