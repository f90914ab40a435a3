//! Timeline: turns the readings of a state into the spans in which it held.
//!
//! Invariant: a state holds until the next reading, but not across an erased period.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use serde::Serialize;
use weft_api::content::NamedValue;
use weft_gateway::hosted::FieldVisitor;

use super::ShownValue;

/// Maximum number of spans. The newest ones stay.
const SPANS_MAX: usize = 2_000;

/// Maximum number of states with a total, and of the characters of one.
const TOTALS_MAX: usize = 32;
const STATE_CHARS_MAX: usize = 64;

#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Timeline {
    /// The oldest first. Each span ends with the next one, and the last one at `until`. At most the
    /// newest 2,000.
    #[cfg_attr(test, schema(value_type = Vec<Span>))]
    pub(super) spans: VecDeque<Span>,
    until: u64,
    /// Whether earlier spans are left out. The totals still have them.
    is_cut: bool,
    /// The time in each state, in ms.
    pub(super) totals: BTreeMap<String, u64>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Span {
    pub(super) since: u64,
    /// `None` while the state is unknown.
    pub(super) state: Option<String>,
}

pub(crate) struct TimelineBuilder {
    value: ShownValue,
    since: u64,
    /// The starts of the erased periods that no reading has passed, the latest first.
    erasures: Vec<u64>,
    last_reading: Option<u64>,
    timeline: Timeline,
}

impl TimelineBuilder {
    /// `period` ends no later than now.
    pub(crate) fn new(value: ShownValue, period: &Range<u64>) -> Self {
        let timeline = Timeline { until: period.end, ..Timeline::default() };
        Self { value, since: period.start, erasures: Vec::new(), last_reading: None, timeline }
    }

    pub(crate) fn finish(mut self) -> Timeline {
        self.pass_erasures(self.timeline.until);
        self.count_last(self.timeline.until);
        self.timeline
    }

    fn pass_erasures(&mut self, time: u64) {
        while let Some(start) = self.erasures.pop_if(|start| *start <= time) {
            // An erasure before the last reading has no effect on its state.
            if self.last_reading.is_some_and(|last| last < start) {
                self.begin(start, None);
            }
        }
    }

    fn begin(&mut self, time: u64, state: Option<String>) {
        let last = self.timeline.spans.back();
        if last.is_some_and(|last| last.state == state) {
            return;
        }
        let since = time.max(last.map_or(self.since, |last| last.since));
        self.count_last(since);
        let spans = &mut self.timeline.spans;
        spans.push_back(Span { since, state });
        if spans.len() > SPANS_MAX {
            spans.pop_front();
            self.timeline.is_cut = true;
        }
    }

    fn count_last(&mut self, end: u64) {
        let Timeline { spans, totals, .. } = &mut self.timeline;
        if let Some(Span { since, state: Some(state) }) = spans.back()
            && (totals.len() < TOTALS_MAX || totals.contains_key(state))
        {
            *totals.entry(state.clone()).or_default() += end.saturating_sub(*since);
        }
    }
}

impl FieldVisitor for TimelineBuilder {
    fn erase_from(&mut self, start: u64) {
        self.erasures.push(start);
        self.erasures.sort_unstable_by(|one, other| other.cmp(one));
    }

    fn add(&mut self, time: u64, value: &NamedValue) {
        let state: String = self.value.text(value).chars().take(STATE_CHARS_MAX).collect();
        // An empty message clears a retained one.
        if !state.is_empty() && time < self.timeline.until {
            self.pass_erasures(time);
            self.begin(time, Some(state));
            self.last_reading = Some(time);
        }
    }
}
