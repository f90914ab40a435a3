//! Events of commits: ordered transactions, readings, changes of devices, and steps of agreements.
//!
//! Invariant: the number of an event within its commit is the same at every node and with every
//! filter, so an event id resumes anywhere.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    digest::BodyId,
    machine::{Archive, Place},
    outcome::Outcome,
    units::CommitIndex,
};
use weft_storage::Store;

use super::{CommittedEvent, Filter, readings::ReadingsEvent};
use crate::api::routes::{
    agreements::{StepView, stored_spec},
    devices::DeviceEvent,
};

/// Size of the `readings` events at which a read ends. The next read continues the commit.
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
    /// Whether a read that returned `events` stopped at its limit, before the end of the commit.
    pub(super) fn is_partial(self, events: &[(u32, String)]) -> bool {
        self == Self::Readings
            && events.iter().map(|(_, data)| data.len()).sum::<usize>() >= READ_BYTES_MAX
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Committed => "committed",
            Self::Readings => "readings",
            Self::Devices => "devices",
            Self::Agreements => "agreements",
        }
    }
}

/// Reader of the events of one commit.
pub(super) struct CommitEvents<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) filter: &'a Filter,
    pub(super) index: CommitIndex,
    /// Number of the first event that the subscriber lacks.
    pub(super) first: u32,
    pub(super) network: NetworkKind,
    pub(super) now: weft_core::time::Time,
}

impl CommitEvents<'_> {
    /// Returns number and data of each event. `None` if the commit is pruned.
    pub(super) fn read(&self, kind: CommitKind) -> Option<Vec<(u32, String)>> {
        match kind {
            CommitKind::Committed => self.transactions(),
            CommitKind::Readings => self.readings(),
            CommitKind::Devices => self.device_changes(),
            CommitKind::Agreements => self.steps(),
        }
    }

    fn transactions(&self) -> Option<Vec<(u32, String)>> {
        let (archive, index) = (Archive::new(self.store), self.index);
        let (record, leaves) = (archive.record(index)?, archive.leaves(index)?);
        let events = self.unsent(&leaves).filter_map(|(leaf, number)| {
            let sealed = self.filter.pass(self.store, leaf, record.time)?;
            let place = (index, number, record.time);
            encode(number, &CommittedEvent::of(leaf, place, sealed, self.network))
        });
        Some(events.collect())
    }

    fn readings(&self) -> Option<Vec<(u32, String)>> {
        let archive = Archive::new(self.store);
        let (record, leaves) = (archive.record(self.index)?, archive.leaves(self.index)?);
        let (mut events, mut bytes) = (Vec::new(), 0);
        for (leaf, number) in self.unsent(&leaves) {
            if bytes >= READ_BYTES_MAX {
                break;
            }
            if let Some(event) = ReadingsEvent::stored(self, &record, leaf, number) {
                let (number, data) = encode(number, &event)?;
                bytes += data.len();
                events.push((number, data));
            }
        }
        // Checked last: pruning can remove the bodies during the reads.
        (self.index >= archive.lowest()).then_some(events)
    }

    /// The effects of agreements follow the transactions.
    fn device_changes(&self) -> Option<Vec<(u32, String)>> {
        let Self { store, filter, index, network, .. } = *self;
        let leaves = Archive::new(store).leaves(index)?;
        let applied = self.unsent(&leaves).filter(|(leaf, _)| leaf.outcome == Outcome::Applied);
        let posted = applied.filter_map(|(leaf, number)| {
            filter.pass(store, leaf, self.now)?;
            DeviceEvent::stored(store, Place { index, number }, &leaf.tx, network)
        });
        let effects = DeviceEvent::of_steps(store, index, leaves.len().try_into().ok()?, network);
        let effects = effects.into_iter().filter(|event| {
            event.leaf >= self.first
                && filter.takes_all_payloads()
                && filter.issuer.is_none_or(|issuer| issuer.text(network) == event.issuer)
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
            let client = self.filter.client;
            encode(number, &StepView::of(archive, (id, *step_number), &step, self.network, client))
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
