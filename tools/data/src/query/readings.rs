//! `weft export --history`: merges the rows of one stream from all files, by time.
//!
//! Invariant: a file is opened only when the merge reaches the earliest time in the file.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, BufWriter, Write as _},
    ops::Range,
};

use arrow_array::{
    Array as _, BinaryArray, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray,
    TimestampMicrosecondArray,
};
use data_encoding::HEXLOWER;
use weft_core::tx::ContentType;
use weft_formats::{Decoded, NamedValue, line_protocol};
use weft_job::{ExportedReading, ReadingQuery};

use crate::{
    delta::DeltaLog,
    failure::Failure,
    parquet_file::{FileBatches, StoredFile, column, may_contain, may_overlap},
    rows::Table,
    store::HistoryStore,
};

/// Time, commit, leaf, item and part.
type RowOrder = (u64, u64, u32, u16, u16);

pub(crate) async fn run(job: &ReadingQuery) -> Result<(), Failure> {
    let store = HistoryStore::open(&job.history)?;
    let log = DeltaLog::open(&store, Table::Readings).await?;
    let range = job.since.unwrap_or(0)..job.until.unwrap_or(u64::MAX);
    let files = log.files().map(|(name, add)| (add.bounds("time"), name, add.size));
    let files = files.filter(|(times, ..)| times.start < range.end && range.start < times.end);
    let mut files = Vec::from_iter(files.map(|(times, name, size)| (times.start, name, size)));
    files.sort_unstable_by(|one, other| other.cmp(one));
    let (mut open, mut printer) = (BTreeMap::new(), Printer::new());
    loop {
        let next = open.first_key_value().map(|((order, _), _): (&(RowOrder, usize), _)| order.0);
        let (number, mut file) = match files.pop_if(|file| next.is_none_or(|next| file.0 <= next)) {
            Some((_, name, size)) => {
                (files.len(), FileRows::open(job, StoredFile::open(&store, &name, size).await?)?)
            }
            None => {
                let Some(((_, number), (row, file))) = open.pop_first() else { break };
                printer.push(row)?;
                (number, file)
            }
        };
        if let Some(row) = file.next().await? {
            open.insert((order(&row), number), (row, file));
        }
    }
    printer.finish()
}

const fn order(row: &ExportedReading) -> RowOrder {
    (row.decoded.time, row.commit, row.leaf, row.decoded.item, row.decoded.part)
}

/// Selected rows of one file, each as a reading with at most one value.
struct FileRows<'a> {
    job: &'a ReadingQuery,
    /// Selected times, in microseconds.
    range: Range<i64>,
    batches: Box<FileBatches>,
    rows: VecDeque<ExportedReading>,
}

impl<'a> FileRows<'a> {
    fn open(job: &'a ReadingQuery, file: StoredFile) -> Result<Self, Failure> {
        let micros = |ms: u64| i64::try_from(ms.saturating_mul(1_000)).unwrap_or(i64::MAX);
        let range = job.since.map_or(0, micros)..job.until.map_or(i64::MAX, micros);
        let batches = file.read(|group| {
            may_contain(group, "stream", &job.stream) && may_overlap(group, "time", &range)
        })?;
        Ok(Self { job, range, batches: Box::new(batches), rows: VecDeque::new() })
    }

    async fn next(&mut self) -> Result<Option<ExportedReading>, Failure> {
        while self.rows.is_empty()
            && let Some(batch) = self.batches.next().await?
        {
            self.select(&batch)?;
        }
        Ok(self.rows.pop_front())
    }

    fn select(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        let times = |name| column::<TimestampMicrosecondArray>(batch, name);
        let (texts, ints) =
            (|it| column::<StringArray>(batch, it), |it| column::<Int32Array>(batch, it));
        let (time, committed, stream) = (times("time")?, times("committed")?, texts("stream")?);
        let (issuer, name, unit, text) =
            (texts("issuer")?, texts("name")?, texts("unit")?, texts("text")?);
        let (kind, leaf, item, part) = (ints("type")?, ints("leaf")?, ints("item")?, ints("part")?);
        let (value, commit) =
            (column::<Float64Array>(batch, "value")?, column::<Int64Array>(batch, "commit")?);
        let data = column::<BinaryArray>(batch, "data")?;
        for at in 0..batch.num_rows() {
            let is_issuer = self.job.issuer.as_ref().is_none_or(|one| one == issuer.value(at));
            if stream.value(at) != self.job.stream
                || !self.range.contains(&time.value(at))
                || !is_issuer
            {
                continue;
            }
            let optional = |it: &StringArray| it.is_valid(at).then(|| it.value(at).to_owned());
            let small = |it: &Int32Array| u16::try_from(it.value(at)).unwrap_or(u16::MAX);
            let named = NamedValue {
                name: name.value(at).to_owned(),
                value: value.is_valid(at).then(|| value.value(at)),
                text: optional(text),
                unit: optional(unit),
            };
            let decoded = Decoded {
                time: time.value(at).unsigned_abs() / 1_000,
                item: small(item),
                part: small(part),
                content_type: small(kind),
                text: None,
                data: data.is_valid(at).then(|| HEXLOWER.encode(data.value(at))),
                values: Vec::from_iter(Some(named).filter(|it| *it != NamedValue::default())),
            };
            self.rows.push_back(ExportedReading {
                decoded,
                stream: self.job.stream.clone(),
                issuer: issuer.value(at).to_owned(),
                commit: commit.value(at).unsigned_abs(),
                leaf: leaf.value(at).unsigned_abs(),
                committed: committed.value(at).unsigned_abs() / 1_000,
            });
        }
        Ok(())
    }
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
            return Err(Failure::usage(
                "another program has merged files, and changed their order",
            )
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
