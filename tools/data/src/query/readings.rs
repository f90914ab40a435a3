//! `weft export --history`: merges the rows of one stream from all files, by time.
//!
//! Invariant: a file is opened only when the merge reaches the earliest time in the file.

use std::{
    collections::BTreeMap,
    io::{self, BufWriter, Write as _},
};

use weft_core::tx::ContentType;
use weft_formats::{Decoded, line_protocol};
use weft_job::{ExportedReading, ReadingQuery};

use super::file_rows::SortedRun;
use crate::{
    coverage::{Coverage, describe_ends, describe_gaps},
    delta::DeltaLog,
    failure::Failure,
    output::Output,
    parquet_file::StoredFile,
    rows::Table,
    source::UNPROVED,
    store::HistoryStore,
};

/// Time, commit, leaf, item and part.
type RowOrder = (u64, u64, u32, u16, u16);

pub(crate) async fn run(job: &ReadingQuery, output: Output) -> Result<(), Failure> {
    let store = HistoryStore::open(&job.history)?;
    let log = DeltaLog::open(&store, Table::Readings).await?;
    let range = job.since.unwrap_or(0)..job.until.unwrap_or(u64::MAX);
    let files = log.files().map(|(name, add)| (add.bounds("time"), name, add.size));
    let files = files.filter(|(times, ..)| times.start < range.end && range.start < times.end);
    let mut files = Vec::from_iter(files.map(|(times, name, size)| (times.start, name, size)));
    files.sort_unstable_by(|one, other| other.cmp(one));
    let mut open = BTreeMap::new();
    let mut printer = Printer::new();
    let mut unproved = 0_u64;
    // The number of a step distinguishes rows with equal keys.
    let mut step = 0_u64;
    loop {
        let next = open.first_key_value().map(|((order, _), _): (&(RowOrder, u64), _)| order.0);
        let runs = match files.pop_if(|file| next.is_none_or(|next| file.0 <= next)) {
            Some((_, name, size)) => {
                SortedRun::of_file(job, StoredFile::open(&store, &name, size).await?).await?
            }
            None => {
                let Some((((_, commit, ..), _), (row, run))) = open.pop_first() else { break };
                unproved += u64::from(commit == UNPROVED.0);
                printer.push(row)?;
                vec![run]
            }
        };
        for mut run in runs {
            step += 1;
            open.extend(run.next().await?.map(|row| ((order(&row), step), (row, run))));
        }
    }
    printer.finish()?;
    let feeds = Coverage::all(&log);
    let gaps =
        describe_gaps(log.table, &feeds, |it| it.since < range.end && range.start < it.until);
    gaps.iter().chain(&describe_ends(log.table, &feeds, range.end)).for_each(|it| output.note(it));
    if unproved > 0 {
        output.note(&format!("note: rows that are not proved, with the commit 0: {unproved}"));
    }
    Ok(())
}

const fn order(row: &ExportedReading) -> RowOrder {
    (row.decoded.time, row.commit, row.leaf, row.decoded.item, row.decoded.part)
}

/// Whether `row` has the line of a further point, whose tags do not belong to `earlier`.
fn begins_point(row: &Decoded, earlier: &Decoded) -> bool {
    row.content_type == ContentType::TEXT.0
        && row.values.first().zip(earlier.values.first()).is_some_and(|(value, first)| {
            value.name == first.name
                && value.text.as_deref().and_then(line_protocol::detect).is_some()
        })
}

/// Joins the consecutive values of a reading, and prints one line per reading.
struct Printer {
    out: BufWriter<io::Stdout>,
    reading: Option<ExportedReading>,
    last: RowOrder,
}

impl Printer {
    fn new() -> Self {
        Self { out: BufWriter::new(io::stdout()), reading: None, last: RowOrder::default() }
    }

    fn push(&mut self, mut row: ExportedReading) -> Result<(), Failure> {
        let (time, commit, leaf, item, part) = std::mem::replace(&mut self.last, order(&row));
        if self.last < (time, commit, leaf, item, part) {
            return Err(Failure::usage("a file has other times than the log or its footer states")
                .next("use `weft sql --csv` with `order by time`"));
        }
        let is_next = self.last == (time, commit, leaf, item, part.wrapping_add(1));
        match &mut self.reading {
            Some(reading) if is_next && !begins_point(&row.decoded, &reading.decoded) => {
                reading.decoded.values.append(&mut row.decoded.values);
                Ok(())
            }
            _ => self.print(Some(row)),
        }
    }

    fn finish(mut self) -> Result<(), Failure> {
        self.print(None)?;
        self.out.flush().map_err(Failure::of_stdout)
    }

    fn print(&mut self, next: Option<ExportedReading>) -> Result<(), Failure> {
        let Some(reading) = std::mem::replace(&mut self.reading, next) else { return Ok(()) };
        let line = serde_json::to_string(&reading).map_err(Failure::failed)?;
        writeln!(self.out, "{line}").map_err(Failure::of_stdout)
    }
}
