//! Coverage: the part of a feed that a table has, as `txn` actions of its log record it.
//!
//! ```text
//! FEED                               the cursor
//! FEED.commit, with .id and .time    the commit of the last record
//! FEED.start, with .until            the position before the first record
//! FEED.gap.FIRST, .since, .until     the last position of a gap, and the times around the gap
//! ```
//!
//! Invariant: each record up to the cursor is in the table, before the start, or in a gap.

mod notes;

use std::ops::RangeInclusive;

use weft_job::CommitMark;

pub(crate) use self::notes::{describe_ends, describe_gaps};
use crate::{
    delta::{DeltaLog, action::Action},
    failure::Failure,
    source::Feed,
};

/// Positions that a table lacks. Those before its start are the gap that begins at 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    pub(crate) positions: RangeInclusive<u64>,
    /// Bounds of the times at which the records became final, in ms since the Unix epoch.
    pub(crate) since: u64,
    pub(crate) until: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Coverage {
    pub(crate) feed: Feed,
    pub(crate) cursor: Option<u64>,
    /// Earlier programs record no commit and no start.
    pub(crate) mark: Option<CommitMark>,
    pub(crate) start: Option<Gap>,
    /// Ascending.
    pub(crate) gaps: Vec<Gap>,
}

impl Gap {
    /// The positions up to `last`.
    pub(crate) const fn start(last: u64, until: u64) -> Self {
        Self { positions: 0..=last, since: 0, until }
    }

    pub(crate) const fn first(&self) -> u64 {
        *self.positions.start()
    }

    pub(crate) const fn last(&self) -> u64 {
        *self.positions.end()
    }

    /// Records the gap, or replaces the one with the same first position.
    pub(crate) fn actions(&self, feed: &Feed) -> Vec<Action> {
        let name = match self.first() {
            0 => format!("{}.start", feed.app_id()),
            first => format!("{}.gap.{first}", feed.app_id()),
        };
        let since = (self.since > 0).then(|| Action::txn(format!("{name}.since"), self.since));
        let until = Action::txn(format!("{name}.until"), self.until);
        [Action::txn(name, self.last()), until].into_iter().chain(since).collect()
    }

    fn read(log: &DeltaLog, name: &str, first: u64) -> Option<Self> {
        let txn = log.txns().get(name)?;
        let time = |end| log.cursor(&format!("{name}.{end}"));
        // Earlier programs record only the time at which they found the gap.
        let until = time("until").or(txn.last_updated).unwrap_or(u64::MAX);
        Some(Self { positions: first..=txn.version, since: time("since").unwrap_or(0), until })
    }
}

/// The start of a history: the earliest one of its tables.
pub(crate) fn earliest_start<'a>(tables: impl Iterator<Item = &'a Coverage>) -> Option<Gap> {
    tables.filter_map(|table| table.start.clone()).min_by_key(Gap::last)
}

impl Coverage {
    pub(crate) fn of(log: &DeltaLog, feed: &Feed) -> Self {
        let id = feed.app_id();
        let number = |suffix: &str| log.cursor(&format!("{id}.commit{suffix}"));
        let mark = || Some(CommitMark::new(number("")?, number(".id")?, number(".time")?));
        let prefix = format!("{id}.gap.");
        let names = log.txns().range(prefix.clone()..).map(|(name, _)| name);
        let firsts = names.map_while(|name| Some((name, name.strip_prefix(&prefix)?)));
        let gaps = firsts.filter_map(|(name, first)| Gap::read(log, name, first.parse().ok()?));
        let mut gaps = Vec::from_iter(gaps.filter(|gap| !gap.positions.is_empty()));
        gaps.sort_by_key(Gap::first);
        let start = Gap::read(log, &format!("{id}.start"), 0);
        Self { feed: feed.clone(), cursor: log.cursor(&id), mark: mark(), start, gaps }
    }

    /// The same, with the start that the first cursor of an earlier program shows.
    pub(crate) async fn with_start(log: &DeltaLog, feed: &Feed) -> Result<Self, Failure> {
        let mut coverage = Self::of(log, feed);
        if coverage.cursor.is_some() && coverage.start.is_none() {
            let first = log.first_txn(&feed.app_id()).await?;
            coverage.start = first.and_then(|txn| Some(Gap::start(txn.version, txn.last_updated?)));
        }
        Ok(coverage)
    }

    /// The coverage of each feed of a table, the ledger first.
    pub(crate) fn all(log: &DeltaLog) -> Vec<Self> {
        let feeds = log.txns().keys().filter_map(|app_id| Feed::of_app_id(app_id));
        feeds.map(|feed| Self::of(log, &feed)).collect()
    }

    /// Sets the cursor of a feed, and the commit of its last record.
    pub(crate) fn advance(feed: &Feed, cursor: u64, mark: Option<CommitMark>) -> Vec<Action> {
        let parts = mark.map(|it| [("", it.index), (".id", it.id), (".time", it.time)]);
        let part =
            |(suffix, number)| Action::txn(format!("{}.commit{suffix}", feed.app_id()), number);
        parts.into_iter().flatten().map(part).chain([Action::txn(feed.app_id(), cursor)]).collect()
    }

    /// The gaps, after the part before the start unless the table begins with its feed.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &Gap> {
        self.start.iter().filter(|start| start.last() > self.feed.origin()).chain(&self.gaps)
    }

    /// Takes the `start` of the whole history. If the table begins later, the rest becomes a gap,
    /// which is returned.
    pub(crate) fn extend(&mut self, start: &Gap) -> Option<Gap> {
        let own = self.start.take_if(|own| own.last() > start.last())?;
        let gap = Gap { positions: start.last() + 1..=own.last(), ..own };
        self.start = Some(start.clone());
        self.gaps.insert(0, gap.clone());
        Some(gap)
    }

    /// Removes the positions of `filled` from the gaps. Returns the actions that record this.
    pub(crate) fn fill(&mut self, filled: &Gap) -> Vec<Action> {
        let mut actions = Vec::new();
        let mut later = Vec::new();
        let overlaps =
            |gap: &&mut Gap| gap.first() <= filled.last() && filled.first() <= gap.last();
        for gap in self.start.iter_mut().chain(&mut self.gaps).filter(overlaps) {
            if filled.last() < gap.last() {
                let positions = filled.last() + 1..=gap.last();
                later.push(Gap { positions, since: filled.until, until: gap.until });
            }
            gap.positions = gap.first()..=filled.first() - 1;
            gap.until = filled.since;
            actions.extend(gap.actions(&self.feed));
        }
        actions.extend(later.iter().flat_map(|gap| gap.actions(&self.feed)));
        self.gaps.extend(later);
        self.gaps.retain(|gap| !gap.positions.is_empty());
        self.gaps.sort_by_key(Gap::first);
        actions
    }
}
