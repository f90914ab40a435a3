//! Log: the entries of a verified range proof, decoded as a query by time decodes them.

use weft_core::{
    count::{CountedReading, ProvenRange},
    halt::Halt,
    time::Time,
    tx::{Data, StreamName},
};
use weft_formats::{
    CommitClock, Decoded, Rules,
    series::{ProbeReading, ProbeSearch, Tags},
};

use crate::{
    Period, ReportError,
    order::{ascending, sort_by},
    text::{HOUR_MS, MINUTE_MS},
};

/// Delay above which a reading counts as imported. A proof goes on for this long after its period.
pub const LATE_MS: u64 = HOUR_MS;

/// Time before a halt from which commits can have been made after the halt, as in
/// [`weft_core::halt::Halts::restart_after`].
pub const HALT_LEAD_MS: u64 = MINUTE_MS;

/// Maximum number of sets of tags that are searched for probes. Further ones give no evidence.
const SEARCHES_MAX: usize = 100;

/// All entries that an issuer committed to a stream in a span. An entry is a reading or a batch.
#[derive(Clone, Debug)]
pub struct Log {
    pub stream: StreamName,
    /// In ledger time.
    pub span: Period,
    pub entries: Vec<CountedReading>,
    /// Ascending, as [`check_halts`] requires.
    pub halts: Vec<Halt>,
    pub rules: Rules,
    /// Whether the id of each reading is a tag: see [`Self::has_undeclared_probes`].
    pub declares_probes: bool,
}

/// A decoded reading.
pub struct Row {
    pub decoded: Decoded,
    /// The ledger time of its commit.
    pub committed: u64,
}

impl Log {
    pub fn new(range: &ProvenRange<'_>) -> Self {
        Self {
            stream: range.stream.clone(),
            span: Period { from: range.since.as_millis(), to: range.until.as_millis() },
            entries: range.readings.iter().copied().cloned().collect(),
            halts: range.halts.clone(),
            rules: Rules::LATEST,
            declares_probes: false,
        }
    }

    /// Whether readings have an id that names their probe, but is no tag. That is so in imports, in
    /// signed readings, and before a gateway has noticed the probes.
    ///
    /// The id names probes if other readings declare it, if `selected` has it, or if the values
    /// follow it.
    pub fn has_undeclared_probes(&self, selected: &Tags) -> bool {
        let mut is_known = false;
        let mut undeclared = Vec::new();
        for Row { decoded, .. } in self.rows() {
            match ProbeReading::of(&decoded) {
                Some(reading) => {
                    is_known |= selected.get(&reading.member).is_some_and(|id| !id.is_empty());
                    undeclared.push((decoded.time, reading));
                }
                None => is_known |= decoded.has_declared_probe(),
            }
        }
        if is_known {
            return !undeclared.is_empty();
        }
        sort_by(&mut undeclared, |(time, _)| (*time, 0));
        let mut searches = Vec::<(&Tags, ProbeSearch)>::new();
        for (_, reading) in &undeclared {
            if searches.len() < SEARCHES_MAX && !searches.iter().any(|it| *it.0 == reading.tags) {
                searches.push((&reading.tags, ProbeSearch::default()));
            }
            if let Some((_, search)) = searches.iter_mut().find(|it| *it.0 == reading.tags) {
                search.add(reading);
            }
        }
        searches.iter().any(|(_, search)| search.is_found())
    }

    /// The readings, in ledger order.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        self.entries.iter().flat_map(|entry| {
            let committed = entry.committed.as_millis();
            self.decode(entry).into_iter().map(move |decoded| Row { decoded, committed })
        })
    }

    /// Whether `entry` has a reading of `period`, or is a sealed batch that can have one.
    pub fn concerns(&self, entry: &CountedReading, period: Period) -> bool {
        is_batch_near(entry, period)
            || self.decode(entry).iter().any(|row| period.contains(row.time))
    }

    /// Whether `entry` shows a reading from before `time`.
    pub fn has_reading_before(&self, entry: &CountedReading, time: u64) -> bool {
        self.decode(entry).iter().any(|row| row.time < time)
    }

    /// The period that contains the span and each reading.
    ///
    /// The period of a fresh import ends with its last reading. The short span in which the import
    /// reached the ledger says nothing about the sensor.
    pub fn whole_period(&self) -> Period {
        let sealed = self.entries.iter().filter_map(unopened).flat_map(|it| [it.from, it.to - 1]);
        let times = ascending(self.rows().map(|row| row.decoded.time).chain(sealed).collect());
        let Some((first, last)) = times.first().zip(times.last()) else { return self.span };
        let is_fresh_import = *last < self.span.from
            && times.array_windows().any(|[from, to]| to - from >= self.span.length_ms());
        let start = if is_fresh_import { None } else { Some(self.span) };
        Period::including(Some(Period::including(start, *first)), *last)
    }

    /// The latest time at which a commit with this ledger time can have been made. The first
    /// commits after a halt have the time before the halt.
    pub(crate) fn confirmed(&self, committed: Time) -> Time {
        let halt = self.next_halt(committed.as_millis());
        halt.filter(|halt| halt.from == committed).map_or(committed, |halt| halt.to)
    }

    /// The first halt that begins at `time` or later.
    pub(crate) fn next_halt(&self, time: u64) -> Option<&Halt> {
        self.halts.get(self.halts.partition_point(|halt| halt.from.as_millis() < time))
    }

    /// The readings among the `rows` of `entry` that have the time of their commit because they
    /// state a far later one, each with that time. A halt would have let them keep it.
    pub(crate) fn redated(&self, entry: &CountedReading, rows: &[Decoded]) -> Vec<Decoded> {
        let committed = entry.committed.as_millis();
        if !rows.iter().any(|row| row.time == committed) {
            return Vec::new();
        }
        let endless_halt = Time::from_millis(u64::MAX / 2);
        let mut stated = self.rows_of(entry, endless_halt);
        let mut rows = rows.iter();
        stated.retain(|stated| rows.next().is_none_or(|row| row.time != stated.time));
        stated
    }

    pub(crate) fn decode(&self, entry: &CountedReading) -> Vec<Decoded> {
        if unopened(entry).is_some() {
            return Vec::new();
        }
        let confirmed = self.confirmed(entry.committed);
        self.rows_of(entry, confirmed)
    }

    fn rows_of(&self, entry: &CountedReading, confirmed: Time) -> Vec<Decoded> {
        let mut rows = decode(self.rules, entry, &self.stream, Some(confirmed)).unwrap_or_default();
        if self.declares_probes {
            rows.iter_mut().for_each(Decoded::declare_probe);
        }
        rows
    }
}

/// Requires that each halt ends before the next one begins, as on each true ledger.
pub fn check_halts(halts: &[Halt]) -> Result<(), ReportError> {
    let is_ordered = halts.array_windows().all(|[a, b]| a.from < a.to && a.to <= b.from);
    if is_ordered { Ok(()) } else { Err(ReportError::Halts) }
}

/// The rows of an entry, or of its chunk. `None` if they need a missing confirmation time.
pub fn decode(
    rules: Rules,
    entry: &CountedReading,
    stream: &StreamName,
    confirmed: Option<Time>,
) -> Option<Vec<Decoded>> {
    if entry.chunk.is_some() {
        let readings = (0..).zip(entry.opened().unwrap_or_default());
        let rows = readings.flat_map(|(item, one)| {
            let time = one.time.as_millis();
            let rows = rules.decode(stream.as_str(), one.content_type, &one.bytes, time);
            rows.into_iter().map(move |row| Decoded { item, ..row })
        });
        return Some(rows.collect());
    }
    let content_type = entry.content_type;
    let data = Data { stream: stream.clone(), content_type, bytes: entry.bytes.clone() };
    let clock = CommitClock { committed: entry.committed, confirmed: &|| confirmed };
    rules.decode_final(&data, entry.time, clock)
}

/// The stated times of a sealed batch without its plaintext.
pub(crate) fn unopened(entry: &CountedReading) -> Option<Period> {
    if entry.chunk.is_some() { None } else { stated_times(entry) }
}

/// Whether `entry` is a sealed batch of `period`, or of the hour after it. A pack of readings has
/// the time of its newest one, so a batch can have readings from before its stated times.
pub(crate) fn is_batch_near(entry: &CountedReading, period: Period) -> bool {
    stated_times(entry).is_some_and(|stated| {
        let earliest = stated.from.min(entry.committed.as_millis());
        stated.to > period.from && earliest < period.to.saturating_add(LATE_MS)
    })
}

fn stated_times(entry: &CountedReading) -> Option<Period> {
    let batch = entry.sealed_batch()?;
    Some(Period { from: batch.first.as_millis(), to: batch.last.as_millis().saturating_add(1) })
}
