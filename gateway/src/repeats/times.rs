//! Known times: the times at which a stream can have a reading, so that a new point needs no read.
//!
//! Invariant: the spans cover each reading that the stream had when they were learnt, and each
//! later point of the write API or of an import. They can cover more, which only costs a read.

use std::{collections::HashMap, mem, ops::Range};

use weft_core::{address::Address, device::AccountRef};
use weft_series::repeats::Version;

/// Maximum spans of one field. Beyond it, the two nearest become one.
const SPANS_MAX: usize = 4;

/// Maximum fields of all streams, about 20 MiB. Beyond it, the fields of each stream share spans.
const FIELDS_MAX: usize = 1 << 17;

/// Maximum streams. Beyond it, all are forgotten, and learnt again at their next write.
const STREAMS_MAX: usize = 1 << 15;

/// A stream, apart from the one that another owner or the ledger has under that name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StreamKey {
    name: String,
    /// Address and generation of a private device.
    claim: Option<(Address, u32)>,
}

/// Ascending ranges of times in ms, which do not touch.
#[derive(Clone, Debug, Default)]
struct Spans(Vec<Range<u64>>);

/// The times of one stream.
#[derive(Debug, Default)]
pub(crate) struct StreamTimes {
    /// Readings of any field that have left the queue.
    posted: Spans,
    /// Readings of any field that can be in the queue.
    unsorted: Spans,
    /// Further readings that can be in the queue, by their [field](Version::field_keys).
    fields: HashMap<u64, Spans>,
}

/// The times of a write that need a read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Candidates {
    /// Ascending.
    pub(super) times: Vec<u64>,
    pub(crate) can_be_queued: bool,
}

/// The times of the streams that the write API has used.
#[derive(Default)]
pub(crate) struct KnownTimes {
    streams: HashMap<StreamKey, StreamTimes>,
    /// The fields that were added since the last check of the limit.
    fields: usize,
}

impl StreamKey {
    /// `device` is `None` for a public stream.
    pub(crate) fn new(name: &str, device: Option<AccountRef>) -> Self {
        Self { name: name.to_owned(), claim: device.map(|it| (it.address, it.generation)) }
    }
}

impl Spans {
    fn contains(&self, time: u64) -> bool {
        self.0.iter().any(|span| span.contains(&time))
    }

    fn add(&mut self, mut new: Range<u64>) {
        self.0.retain(|span| {
            let is_apart = span.end < new.start || new.end < span.start;
            if !is_apart {
                new = new.start.min(span.start)..new.end.max(span.end);
            }
            is_apart
        });
        let place = self.0.partition_point(|span| span.start < new.start);
        self.0.insert(place, new);
        if self.0.len() > SPANS_MAX {
            let gaps = self.0.iter().zip(self.0.iter().skip(1));
            let nearest = gaps.min_by_key(|(one, next)| next.start - one.end);
            let (one, next) = nearest.expect("there are several spans");
            self.add(one.start..next.end);
        }
    }
}

impl StreamTimes {
    /// Adds the times of readings that are not in the queue.
    pub(crate) fn add_posted(&mut self, times: Range<u64>) {
        self.posted.add(times);
    }

    /// Adds the times of readings about which nothing else is known.
    pub(super) fn add_unsorted(&mut self, times: Range<u64>) {
        self.unsorted.add(times);
    }

    /// Adds a reading that is in the queue, or on its way there.
    pub(crate) fn add(&mut self, version: &Version) {
        let time = version.time_ms()..version.time_ms().saturating_add(1);
        for key in version.field_keys() {
            if self.fields.len() == FIELDS_MAX {
                self.join_fields();
            }
            self.fields.entry(key).or_default().add(time.clone());
        }
    }

    fn candidates(&self, versions: &[Version]) -> Candidates {
        let mut candidates = Candidates::default();
        for version in versions {
            let time = version.time_ms();
            let has_time = |key| self.fields.get(&key).is_some_and(|spans| spans.contains(time));
            let can_be_queued = self.unsorted.contains(time) || version.field_keys().any(has_time);
            if can_be_queued || self.posted.contains(time) {
                candidates.times.push(time);
            }
            candidates.can_be_queued |= can_be_queued;
        }
        candidates.times.sort_unstable();
        candidates
    }

    fn join_fields(&mut self) {
        for span in mem::take(&mut self.fields).into_values().flat_map(|spans| spans.0) {
            self.unsorted.add(span);
        }
    }
}

impl Candidates {
    pub(super) const fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// The first time from `start` on.
    pub(super) fn first_from(&self, start: u64) -> Option<u64> {
        self.times.get(self.times.partition_point(|time| *time < start)).copied()
    }

    pub(crate) fn overlap(&self, times: &Range<u64>) -> bool {
        self.first_from(times.start).is_some_and(|time| time < times.end)
    }
}

impl KnownTimes {
    /// Returns the times of `versions` that the stream can have; `None` for an unknown stream.
    pub(super) fn candidates(&self, key: &StreamKey, versions: &[Version]) -> Option<Candidates> {
        Some(self.streams.get(key)?.candidates(versions))
    }

    /// Takes the times of a stream, and returns the candidates among `versions`.
    pub(super) fn learn(
        &mut self,
        key: StreamKey,
        times: StreamTimes,
        versions: &[Version],
    ) -> Candidates {
        if self.streams.len() == STREAMS_MAX {
            *self = Self::default();
        }
        let candidates = times.candidates(versions);
        self.fields += times.fields.len();
        self.streams.insert(key, times);
        candidates
    }

    /// Adds points before they are stored. An unknown stream stays unknown.
    pub(super) fn add(&mut self, key: &StreamKey, versions: &[Version]) {
        let Some(times) = self.streams.get_mut(key) else { return };
        let before = times.fields.len();
        versions.iter().for_each(|version| times.add(version));
        self.fields += times.fields.len().saturating_sub(before);
        if self.fields > FIELDS_MAX {
            self.streams.values_mut().for_each(StreamTimes::join_fields);
            self.fields = 0;
        }
    }

    /// Adds the times of imported readings.
    pub(crate) fn add_imported(&mut self, key: &StreamKey, times: Range<u64>) {
        if let Some(known) = self.streams.get_mut(key) {
            known.add_posted(times);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use weft_formats::line_protocol::{self, Precision};

    use super::*;

    fn version(series: &str, field: &str, time_ms: u64) -> Version {
        let line = format!("m,id={series} {field}=1 {}", time_ms * 1_000_000);
        let point = line_protocol::parse(&line, Some(Precision::NANOSECONDS)).next();
        Version::of_point(&point.unwrap().unwrap(), true).unwrap()
    }

    #[test]
    fn a_sorted_export_needs_no_read_beside_live_points() {
        let mut times = StreamTimes::default();
        let mut now = 1_000_000;
        for (series, field) in [("a", "t"), ("a", "h"), ("b", "t")] {
            for start in (0..500).step_by(50) {
                now += 1;
                let old = (start..start + 50).map(|step| version(series, field, 60 * step));
                let write = Vec::from_iter(old.chain([version("a", "t", now)]));
                assert!(times.candidates(&write).is_empty());
                write.iter().for_each(|version| times.add(version));
            }
        }
    }

    proptest! {
        #[test]
        fn each_added_point_stays_a_candidate(
            points in vec(("[ab]", "[th]", 0..300_u64, prop::bool::weighted(0.05)), 1..60),
        ) {
            let mut times = StreamTimes::default();
            let mut added = Vec::new();
            for (series, field, time, is_full) in points {
                added.push(version(&series, &field, time));
                times.add(added.last().unwrap());
                if is_full {
                    times.join_fields();
                }
                prop_assert_eq!(times.candidates(&added).times.len(), added.len());
                prop_assert!(times.fields.values().all(|spans| spans.0.len() <= SPANS_MAX));
            }
        }
    }
}
