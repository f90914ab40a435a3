//! Derivation: queues the readings of derived streams, which count towards no quota.
//!
//! Invariant: a derived reading and the [`DerivedMark`] of its stream are stored in one write. So
//! each message gives its readings once, across restarts.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::time::Time;
use weft_registry::DeviceName;

use super::{GROUP_MAX, Group, Writer};
use crate::{
    queue::{Content, Entry, Packing, StoreError, WriteBatch, derived::DerivedMark, entry::FLEET},
    upload::MessageId,
};

impl Writer {
    /// Gives each new report the readings of the messages that the queue has.
    pub(super) fn follow_reports(&mut self) {
        let Some(new) = self.deriver.refresh() else { return };
        let fleet = (!new.is_empty()).then_some(&*FLEET);
        let streams = BTreeSet::from_iter(new.values().flatten().map(String::as_str));
        match self.derive_from_queue(new.keys().chain(fleet), &streams) {
            Ok(()) => self.deriver.confirm(),
            Err(error) => tracing::error!(%error, "cannot derive readings from the queue"),
        }
    }

    /// Adds the readings that derive from the last message of `group`.
    pub(super) fn derive_from_last(&mut self, group: &mut Group, writes: &mut WriteBatch<'_>) {
        let Some((entry, packing)) = group.entries.last() else { return };
        let derived = self.deriver.derive(entry, self.clock.date(entry.received));
        if !derived.is_empty() {
            let packing = if *packing == Packing::Bundle { Packing::Single } else { *packing };
            let origin = entry.clone();
            self.add_derived(&origin, packing, derived, group, writes);
        }
    }

    fn derive_from_queue<'a>(
        &mut self,
        flows: impl Iterator<Item = &'a DeviceName>,
        streams: &BTreeSet<&str>,
    ) -> Result<(), StoreError> {
        let store = self.store.clone();
        let mut first_new = BTreeMap::new();
        for stream in streams {
            first_new.insert(*stream, store.first_underived(stream)?);
        }
        self.next_id = self.next_id.max(store.id_floor()?);
        let mut messages = flows.flat_map(|flow| store.messages_of(flow)).peekable();
        while messages.peek().is_some() {
            let mut writes = store.write_batch();
            let mut group = Group::default();
            let clock = self.read_clock();
            for entry in messages.by_ref().take(GROUP_MAX) {
                let mut entry = entry?;
                let vouched = self.backlog().corrections.time_of(entry.id, entry.received);
                let packing = self.backlog().correct(&mut entry);
                let arrival = vouched.unwrap_or_else(|| self.clock.date(entry.received));
                let mut derived = self.deriver.derive(&entry, arrival);
                // A correction of the present clock must not move the copies of a right reading.
                if vouched.is_some() && !clock.is_vouched {
                    entry.received = clock.time;
                    for content in &mut derived {
                        if let Content::Reading { time: time @ Time::ZERO, .. } = content {
                            *time = arrival;
                        }
                    }
                }
                derived.retain(|content| {
                    let Content::Reading { stream, .. } = content else { return false };
                    first_new.get(stream.as_str()).is_some_and(|first| entry.id >= *first)
                });
                self.add_derived(&entry, packing, derived, &mut group, &mut writes);
            }
            if !group.entries.is_empty() {
                writes.commit(None)?;
                self.publish_accepted(&group);
                self.schedule(&mut group, clock.followed_ms);
            }
        }
        Ok(())
    }

    fn add_derived(
        &mut self,
        origin: &Entry,
        packing: Packing,
        derived: Vec<Content>,
        group: &mut Group,
        writes: &mut WriteBatch<'_>,
    ) {
        let mut marks = BTreeMap::new();
        for content in derived {
            let id = MessageId(self.next_id);
            if let Content::Reading { stream, .. } = &content {
                marks.insert(stream.clone(), DerivedMark { origin: origin.id, last: id });
            }
            let device = origin.device.clone();
            let received = origin.received;
            self.enqueue(Entry { id, device, received, content }, packing, group, writes);
        }
        marks.into_iter().for_each(|(stream, mark)| writes.set_derived_mark(&stream, mark));
    }
}
