//! Events of commits: ordered transactions, readings, changes of devices, and steps of agreements.
//!
//! Invariant: the number of an event within its commit is the same at every node and with every
//! filter, so an event id resumes anywhere. In `committed` and `readings`, a bundle takes one
//! number for each member.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    commit::{CommitRecord, Leaf},
    digest::BodyId,
    machine::{Archive, Place},
    outcome::Outcome,
    tx::Body,
    units::CommitIndex,
};
use weft_storage::Store;

use super::{Filter, Kinds, ordered};
use crate::api::{
    http::ClientProtocol,
    routes::{
        agreements::{StepView, stored_spec},
        devices::{effect_events, posted_event},
    },
    services::members::read_body,
};

/// Size of the events of transactions at which a read ends. The next read continues the commit.
const READ_BYTES_MAX: usize = 256 << 10;

/// Kind of the events that a subscriber receives from commits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CommitKind {
    Committed,
    Readings,
    Devices,
    Agreements,
}

impl CommitKind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Committed => "committed",
            Self::Readings => "readings",
            Self::Devices => "devices",
            Self::Agreements => "agreements",
        }
    }
}

/// A transaction of a commit, and the number of its first event.
#[derive(Clone, Copy, Default)]
pub(super) struct LeafStart {
    index: u32,
    number: u32,
}

/// Result of one read of a commit.
#[derive(Default)]
pub(super) struct CommitPage {
    /// Number and data of each event.
    pub(super) events: Vec<(u32, String)>,
    /// Start of the next read, if this read stopped at its limit.
    pub(super) unread: Option<LeafStart>,
}

/// A transaction of a commit.
pub(super) struct OrderedTx<'a> {
    pub(super) record: &'a CommitRecord,
    pub(super) leaf: &'a Leaf,
    /// Index in the commit.
    pub(super) index: u32,
    /// `None` if the body is pruned.
    pub(super) body: Option<Body>,
    first_number: u32,
}

impl OrderedTx<'_> {
    /// The number of the event of a member. A whole bundle has that of its last member.
    pub(super) fn number_of(&self, member: Option<u16>) -> u32 {
        let member = member.or_else(|| self.body.as_ref()?.readings().last()?.member);
        self.first_number + u32::from(member.unwrap_or(0))
    }
}

/// Reader of the events of one commit.
pub(super) struct CommitEvents<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) filter: &'a Filter,
    pub(super) kinds: Kinds,
    pub(super) protocol: ClientProtocol,
    pub(super) index: CommitIndex,
    /// A transaction at or before the first event that the subscriber lacks.
    pub(super) start: LeafStart,
    /// Number of the first event that the subscriber lacks.
    pub(super) first: u32,
    pub(super) network: NetworkKind,
    pub(super) now: weft_core::time::Time,
}

impl CommitEvents<'_> {
    /// Returns the next events. `None` if the commit is pruned.
    pub(super) fn read(&self, kind: CommitKind) -> Option<CommitPage> {
        let whole = |events| CommitPage { events, unread: None };
        match kind {
            CommitKind::Committed => self.transactions(ordered::committed),
            CommitKind::Readings => {
                let page = self.transactions(ordered::readings);
                // Checked last: pruning can remove the bodies during the reads.
                page.filter(|_| self.index >= Archive::new(self.store).lowest())
            }
            CommitKind::Devices => self.device_changes().map(whole),
            CommitKind::Agreements => self.steps().map(whole),
        }
    }

    fn transactions<T: Serialize>(
        &self,
        events_of: impl Fn(&Self, &OrderedTx<'_>) -> Vec<(u32, T)>,
    ) -> Option<CommitPage> {
        let archive = Archive::new(self.store);
        let record = archive.record(self.index)?;
        let leaves = archive.leaves(self.index)?;
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut number = self.start.number;
        for (leaf, index) in leaves.iter().zip(0..).skip(self.start.index as usize) {
            if bytes >= READ_BYTES_MAX {
                return Some(CommitPage { events, unread: Some(LeafStart { index, number }) });
            }
            let body = read_body(self.store, &leaf.body);
            let tx = OrderedTx { record: &record, leaf, index, body, first_number: number };
            number = tx.number_of(None) + 1;
            if number <= self.first {
                continue;
            }
            for (number, event) in events_of(self, &tx).iter().filter(|(at, _)| *at >= self.first) {
                let (number, data) = encode(*number, event)?;
                bytes += data.len();
                events.push((number, data));
            }
        }
        Some(CommitPage { events, unread: None })
    }

    /// The effects of agreements follow the transactions.
    fn device_changes(&self) -> Option<Vec<(u32, String)>> {
        let Self { store, filter, index, network, .. } = *self;
        let leaves = Archive::new(store).leaves(index)?;
        let applied = self.unsent(&leaves).filter(|(leaf, _)| leaf.outcome == Outcome::Applied);
        let posted = applied.filter_map(|(leaf, number)| {
            let passes = |body: Body| filter.passes(store, leaf, &body, self.now);
            if !filter.takes_all() && !read_body(store, &leaf.body).is_some_and(passes) {
                return None;
            }
            posted_event(store, Place { index, number }, &leaf.tx, network)
        });
        let effects = effect_events(store, index, leaves.len().try_into().ok()?, network);
        let effects = effects.into_iter().filter(|event| {
            event.leaf >= self.first
                && filter.takes_all_payloads()
                && filter.sensor.issuer.is_none_or(|issuer| issuer.text(network) == event.issuer)
        });
        Some(posted.chain(effects).filter_map(|event| encode(event.leaf, &event)).collect())
    }

    fn steps(&self) -> Option<Vec<(u32, String)>> {
        let archive = Archive::new(self.store);
        let is_selected = |id: &BodyId| {
            self.filter.account.is_none_or(|account| {
                stored_spec(archive, id).is_some_and(|spec| spec.accounts().contains(&account))
            })
        };
        let steps = archive.steps_in(self.index);
        let selected = self.unsent(&steps).filter(|((id, _), _)| is_selected(id));
        let events = selected.filter_map(|((id, step_number), number)| {
            let (_, step) = archive.steps(id, *step_number, 1).pop()?;
            encode(number, &StepView::of(archive, id, *step_number, &step, self.network))
        });
        let events = events.collect();
        // Checked last: pruning can remove the steps during the reads.
        (self.index >= archive.lowest()).then_some(events)
    }

    fn unsent<'a, T>(&self, items: &'a [T]) -> impl Iterator<Item = (&'a T, u32)> + use<'a, T> {
        let first = self.first;
        items.iter().zip(0_u32..).filter(move |(_, number)| *number >= first)
    }
}

fn encode(number: u32, data: &impl Serialize) -> Option<(u32, String)> {
    Some((number, serde_json::to_string(data).ok()?))
}
