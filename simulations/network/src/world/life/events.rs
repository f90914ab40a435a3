//! Records the events of one step, and passes their consequences to the checks.

use std::vec::Drain;

use weft_core::{
    digest::TxId,
    machine::{Event, Reads as _, Source},
    time::Time,
    tx::Body,
};

use super::Outcome;
use crate::world::{
    Node,
    events::{AcknowledgedBody, Commit},
};

impl Node {
    /// Handles events at the time `at`.
    pub(super) fn handle_events(
        &mut self,
        at: Time,
        durable: bool,
        events: Drain<'_, Event>,
    ) -> Vec<(TxId, Outcome)> {
        let Some(live) = &mut self.live else { return Vec::new() };
        let store = self.disk.store();
        let mut keys = Vec::new();
        let mut outcomes = Vec::new();
        for event in events {
            if let Event::Attached { tx, source, .. } = &event {
                live.ingest.attached(&tx.id());
                let bytes = tx.bytes().len() as u64;
                // The scheduler charges a local submission a quarter more.
                let surcharge = if matches!(source, Source::Local) { bytes / 4 } else { 0 };
                self.attached_bytes += bytes + surcharge;
            }
            match event {
                Event::Attached { source: Source::Local, tx, .. } => {
                    assert!(
                        durable && self.disk.unsynced() == 0,
                        "acknowledged before it was durable"
                    );
                    assert!(store.entry(&tx.id()).is_some(), "acknowledged, but not written");
                    self.events.acknowledged.insert(tx.id());
                    let Body { issuer, sequence, .. } = tx.transaction().body;
                    let body = AcknowledgedBody { id: tx.body_id(), issuer, sequence };
                    self.events.bodies.insert(tx.id(), body);
                    outcomes.push((tx.id(), Outcome::Attached));
                }
                Event::Attached { tx, .. } => self.events.fetched += tx.bytes().len() as u64,
                Event::Refused { id, reason } => {
                    self.events.last_refusal = Some(reason.clone());
                    outcomes.push((id, Outcome::Refused(reason)));
                }
                Event::Committed { record, leaves } => {
                    assert!(durable, "reported a commit before it was durable");
                    self.events.commits.push(Commit { at, record, leaves });
                }
                Event::Alarm { cause } => self.events.alarms.push(cause),
                Event::Equivocated { author, round } => {
                    let validator = self.epochs.validator(round.epoch(), author);
                    self.events.convicted.insert(validator.expect("evidence names a validator"));
                }
                Event::Certified { certificate } => {
                    self.events.certified += 1;
                    self.events.note_certificate(certificate);
                }
                Event::Cosigned { certificate } => self.events.note_certificate(certificate),
                Event::EpochStarted(epoch) => self.events.epochs.push((epoch.number(), at)),
                Event::Unsupported { protocol, .. } => self.events.unsupported = Some(protocol),
                Event::Recovery(result) => self.events.recoveries.push(result),
                Event::Stale { ids } => self.events.stale.extend(ids),
                Event::KeyKnown(key) => keys.push(key),
                Event::Blamed { peer, fault } => {
                    self.events.blamed.entry(peer).or_default().push(fault);
                }
            }
        }
        for arrival in keys.iter().flat_map(|key| live.ingest.key_known(key)) {
            live.queues.put(at, arrival);
        }
        for (from, source, message) in std::mem::take(&mut self.delayed) {
            self.receive(at, from, source, message);
        }
        outcomes
    }
}
