//! Periods: the times at which readings were measured, and the chunks that a buyer can get.

use core::ops::{Range, RangeInclusive};

use weft_core::{market::batch::Reading, time::Time};

/// The times of the first and the last measurement in `readings`. A SenML pack and line protocol
/// have their own times, so the time at which such a message arrived does not count.
pub fn measured_times(readings: &[Reading]) -> Option<RangeInclusive<Time>> {
    let times = readings.iter().flat_map(|Reading { time, content_type, bytes }| {
        let rows = weft_formats::decode("", *content_type, bytes, time.as_millis());
        let own = rows.is_empty().then_some(*time);
        rows.into_iter().map(|row| Time::from_millis(row.time)).chain(own)
    });
    let spans = times.map(|time| time..=time);
    spans.reduce(|all, one| *all.start().min(one.start())..=*all.end().max(one.end()))
}

/// The chunks of a period, by what a purchase does with them. Each list is ascending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeriodChunks {
    /// Chunks that the buyer has after the purchase.
    pub delivered: Vec<Range<u64>>,
    /// Delivered chunks that the buyer pays for.
    pub new: Vec<Range<u64>>,
    /// Chunks that the buyer lacks, and whose batches nobody proves.
    pub unproved: Vec<Range<u64>>,
}

impl PeriodChunks {
    /// Divides the ascending `runs` of a period. `unbought` are their parts that the buyer lacks,
    /// and `provable` is the first of these chunks with a proof. A bought chunk needs no proof.
    pub fn divide(runs: &[Range<u64>], unbought: &[Range<u64>], provable: u64) -> Self {
        let mut chunks = Self::default();
        for part in unbought {
            let cut = provable.max(part.start).min(part.end);
            push_range(&mut chunks.unproved, part.start..cut);
            push_range(&mut chunks.new, cut..part.end);
        }
        for run in runs {
            let mut next = run.start;
            for gap in chunks.unproved.iter().filter(|gap| run.contains(&gap.start)) {
                push_range(&mut chunks.delivered, next..gap.start);
                next = gap.end;
            }
            push_range(&mut chunks.delivered, next..run.end);
        }
        chunks
    }
}

fn push_range(ranges: &mut Vec<Range<u64>>, range: Range<u64>) {
    if !range.is_empty() {
        ranges.push(range);
    }
}
