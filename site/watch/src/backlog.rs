//! Backlog: gathers the excursions among readings of long ago, which get one notice for all.

use std::{collections::BTreeSet, ops::RangeInclusive};

use serde::{Deserialize, Serialize};

use crate::report::{Event, Finding, Report};

/// Age at its arrival from which a reading is one of long ago.
pub(crate) const OLD_MS: u64 = 86_400_000;

/// Observed time without a further old reading after which a backlog has ended.
pub(crate) const QUIET_MS: u64 = 30_000;

/// Observed time after which a backlog that does not end gets its notice.
const WAIT_MAX_MS: u64 = 3_600_000;

/// Maximum number of streams that the notice names.
const STREAMS_MAX: usize = 8;

/// Has no value and no tag, so no erasure needs to reach it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Backlog {
    since: u64,
    until: u64,
    streams: BTreeSet<String>,
    /// Observed times of the first excursion, and of the last old reading.
    began: u64,
    heard: u64,
}

impl Backlog {
    pub(crate) const fn new(now: u64) -> Self {
        Self { since: u64::MAX, until: 0, streams: BTreeSet::new(), began: now, heard: now }
    }

    pub(crate) fn add(&mut self, stream: &str, times: &RangeInclusive<u64>) {
        self.since = self.since.min(*times.start());
        self.until = self.until.max(*times.end());
        if self.streams.len() < STREAMS_MAX {
            self.streams.insert(stream.to_owned());
        }
    }

    pub(crate) const fn hear(&mut self, now: u64) {
        self.heard = now;
    }

    /// The observed time after which the notice is due.
    pub(crate) fn deadline(&self) -> u64 {
        self.heard.saturating_add(QUIET_MS).min(self.began.saturating_add(WAIT_MAX_MS))
    }

    pub(crate) fn into_report(self) -> Report {
        let Self { since, until, streams, .. } = self;
        let finding = Finding::Backlog { since, until, streams: streams.into_iter().collect() };
        Report { event: Event::Notice, time: since, finding }
    }
}
