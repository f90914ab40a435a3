//! Publisher: sends the messages of a written step, then publishes its status and its events.

use std::{path::PathBuf, sync::Arc};

use tokio::sync::watch;
use weft_core::{
    admit::Verified,
    digest::NodeId,
    machine::{Archive, Batch, Epoch, Event, Source, Status, Table, ToNet},
    time::Time,
};
use weft_net::Net;
use weft_storage::{Store, StoreError};

use crate::{
    clock::{Clock, WallClock},
    ops::{chain_marker::ChainMarker, metrics::Metrics, peer_check::PeerCheck},
    pipeline::{
        activity::MachineActivity,
        checks::Checks,
        feed::{Attachment, Feed},
        submission_link::{SubmissionLink, SubmissionUpdate},
        writer::Output,
    },
};

/// All results of a step that others may see only after its batch is written.
pub(super) struct Effects {
    pub(super) messages: Vec<ToNet>,
    pub(super) events: Vec<Event>,
    pub(super) status: Arc<Status>,
    pub(super) submissions: SubmissionUpdate,
    /// Wall time of the step.
    pub(super) at: Time,
}

/// The receivers of effects.
pub(crate) struct Publisher {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) net: Arc<Net>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) status: watch::Sender<Arc<Status>>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clock: Clock,
    pub(crate) activity: Arc<MachineActivity>,
    pub(crate) link: SubmissionLink,
    /// The data directory, until its marker says that the chain has started.
    pub(crate) unmarked: Option<PathBuf>,
    pub(crate) wall: Arc<WallClock>,
    pub(crate) own: NodeId,
    /// The setting `p2p.window_budget_bytes`.
    pub(crate) window_budget_bytes: u64,
    /// The check of the configured peers, until it has ended.
    pub(crate) peer_check: Option<PeerCheck>,
}

impl Publisher {
    /// Releases the effects of a step whose batch is written, and synced if it is durable.
    pub(super) fn release(&mut self, output: Output<Effects>) -> Result<(), StoreError> {
        let Output { batch, durable, effects } = output;
        self.mark_chain(&batch)?;
        for message in effects.messages {
            self.count_sent(&message);
            self.net.send(message);
        }
        // Before the events: a client that learns of its transaction finds it among the tips.
        batch.records.removed_keys().iter().for_each(|id| self.checks.keys.remove(id));
        self.publish_status(effects.status);
        self.link.publish(effects.submissions);
        self.peer_check.take_if(|check| {
            let submissions = *self.link.status.borrow();
            let status = self.status.borrow().clone();
            check.advance(&submissions, &status)
        });
        let mut firsts = batch.attached.iter().map(|attached| attached.first_of_body);
        for event in effects.events {
            self.report_event(event, effects.at, durable, &mut firsts);
        }
        Ok(())
    }

    /// Gives the validators of `epoch` their shares of the window budget.
    pub(super) fn widen_windows(&self, epoch: &Epoch) {
        self.net.widen_windows(self.window_budget_bytes, epoch.config.committee.nodes());
    }

    fn mark_chain(&mut self, batch: &Batch) -> Result<(), StoreError> {
        let has_checkpoint = || batch.records.iter().any(|(table, ..)| table == Table::Checkpoint);
        let Some(path) = self.unmarked.take_if(|_| has_checkpoint()) else { return Ok(()) };
        ChainMarker::Started.write(&path).map_err(|source| StoreError::File { path, source })
    }

    fn publish_status(&self, status: Arc<Status>) {
        let before = self.status.borrow().clone();
        if before.sync.is_none() && before.epoch.current.number() != status.epoch.current.number() {
            self.activity.switched(self.clock.now());
        }
        self.status.send_replace(status);
    }

    fn admits(&self, tx: &Verified) -> bool {
        let status = self.status.borrow().clone();
        let config = &status.epoch.current.config;
        let (_, time) = status.committed;
        Archive::new(&*self.store).admits(&tx.transaction().body, &[tx.id()], config, time)
    }

    /// Whether another transaction has used the sequence.
    fn is_outrun(&self, tx: &Verified) -> bool {
        let body = &tx.transaction().body;
        let consumer = Archive::new(&*self.store).consumer(&body.issuer, body.sequence);
        consumer.is_some_and(|consumer| consumer != tx.id())
    }

    fn count_sent(&self, message: &ToNet) {
        match message {
            ToNet::Send { message, .. } | ToNet::Ask { message, .. } => self.metrics.sent(message),
            ToNet::Answer { parts, .. } => {
                parts.iter().for_each(|part| self.metrics.sent(part));
            }
            ToNet::Hold { .. } | ToNet::Dial(_) | ToNet::Drop { .. } => {}
        }
    }

    /// `firsts` tells for each attached transaction, in order, whether its body is new.
    fn report_event(
        &self,
        event: Event,
        at: Time,
        durable: bool,
        firsts: &mut dyn Iterator<Item = bool>,
    ) {
        match event {
            Event::Attached { position, source, again, tx, .. } => {
                let id = tx.id();
                if !again {
                    self.metrics.attached(&source, id);
                    self.checks.attached(&id);
                    let first_of_body = firsts.next() == Some(true);
                    let is_authentic = self.feed.subscribers() > 0
                        && Archive::new(&*self.store)
                            .authenticate(&tx.transaction().body, &[id])
                            .is_some();
                    let is_admitted = is_authentic && self.admits(&tx) && !self.is_outrun(&tx);
                    self.feed.publish(Attachment {
                        position,
                        at,
                        source,
                        first_of_body,
                        is_authentic,
                        is_admitted,
                        tx,
                    });
                }
                if durable || source == Source::Local {
                    self.feed.attached(&id, position, again);
                }
            }
            Event::Refused { id, reason } => {
                self.metrics.refusal("local", reason.code());
                self.feed.refused(&id, &reason);
            }
            Event::Committed { record, leaves } => {
                self.note_commit(record.time, at);
                self.metrics.committed(&leaves);
                self.feed.committed(record, leaves);
            }
            Event::Certified { certificate } | Event::Cosigned { certificate } => {
                self.feed.certified(certificate);
            }
            Event::EpochStarted(epoch) => self.handle_epoch_start(&epoch),
            // The machine thread ends with this cause.
            Event::Unsupported { .. } => {}
            Event::Recovery(result) => {
                match &result {
                    Ok(()) => tracing::warn!("recovery command of the operator accepted"),
                    Err(cause) => tracing::info!(%cause, "recovery command refused"),
                }
                self.feed.recovered(result);
            }
            Event::Stale { ids } => self.feed.stale(ids),
            Event::Equivocated { author, round } => {
                let epoch = round.epoch();
                let round = round.count();
                tracing::warn!(validator = author.0, epoch, round, "validator equivocated");
            }
            Event::Alarm { cause } => {
                tracing::error!(%cause, "consensus safety alarm: signing stopped; keep the data");
            }
            Event::KeyKnown(key) => self.checks.key_known(&key),
            Event::Blamed { peer, fault } => {
                self.metrics.fault(&fault);
                tracing::warn!(peer.id = %peer, %fault, "peer misbehaved");
            }
        }
    }

    fn note_commit(&self, ledger_time: Time, at: Time) {
        self.activity.committed(self.clock.now());
        // The lag after a rest says nothing about the clocks.
        let lag = self.link.status.borrow().rest.time_lag;
        self.wall.note_commit(ledger_time, at.before(lag));
        // The lag of a rest would hide a clock that is behind from the gateway, and with a clock
        // that is ahead, each commit would be too old for private readers.
        if self.wall.differs_from_ledger() {
            self.activity.request_wake();
        }
    }

    fn handle_epoch_start(&self, epoch: &Epoch) {
        self.widen_windows(epoch);
        self.wall.follow_committee(&epoch.config.committee, &self.own);
        let Epoch { config, first_commit, .. } = epoch;
        let epoch = config.number;
        let protocol = config.protocol;
        let validators = config.committee.len();
        tracing::info!(epoch, protocol, validators, %first_commit, "epoch started");
        self.feed.epoch_started(epoch);
    }
}
