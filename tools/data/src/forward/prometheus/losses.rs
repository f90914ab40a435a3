//! Lost samples: those that Prometheus refuses or does not get, counted in a metric of their own.

use std::collections::BTreeMap;

use prometheus_remote_write::{LABEL_NAME, Label, Sample, TimeSeries};
use weft_core::time::{Span, Time};

use crate::forward::message::Message;

/// Each sample is the number of losses since the previous one, so a restart resets nothing.
const METRIC: &str = "weft_forward_lost_samples";

/// Series of one report. Any account chooses its streams, so further ones count without a name.
const SERIES_MAX: usize = 100;

/// Time by which a sample can be ahead. Prometheus measures the age of all samples from the newest
/// one, so a sample from the future makes those of other senders too old.
const AHEAD_MAX: Span = Span::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    ClockAhead,
    LongTags,
    Refused,
}

/// Numbers of samples by cause and stream.
#[derive(Default)]
pub(in crate::forward) struct Losses(BTreeMap<(Cause, String), u32>);

impl Cause {
    /// The reason to omit a message that has a number.
    pub(super) fn to_omit(message: &Message, now: Time) -> Option<Self> {
        let latest = message.final_by.map_or(now, |time| time.min(now)) + AHEAD_MAX;
        if message.time > latest.as_millis() {
            return Some(Self::ClockAhead);
        }
        message.tags.is_none().then_some(Self::LongTags)
    }

    const fn label(self) -> &'static str {
        match self {
            Self::ClockAhead => "clock_ahead",
            Self::LongTags => "long_tags",
            Self::Refused => "refused",
        }
    }
}

impl Losses {
    pub(super) fn add(&mut self, cause: Cause, stream: &str) {
        let mut key = (cause, stream.to_owned());
        if self.0.len() >= SERIES_MAX && !self.0.contains_key(&key) {
            key.1.clear();
        }
        let count = self.0.entry(key).or_default();
        *count = count.saturating_add(1);
    }

    pub(super) fn to_series(&self, now: Time) -> Vec<TimeSeries> {
        let series = self.0.iter().map(|((cause, stream), count)| {
            let labels = [(LABEL_NAME, METRIC), ("cause", cause.label()), ("stream", stream)];
            let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
            let label =
                |(name, value): (&str, &str)| Label { name: name.into(), value: value.into() };
            let sample =
                Sample { value: (*count).into(), timestamp: now.as_millis().cast_signed() };
            TimeSeries { labels: labels.map(label).collect(), samples: vec![sample] }
        });
        series.collect()
    }
}
