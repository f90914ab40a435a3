//! Resuming: a running machine continues from a new state, after state sync or a handover.
//!
//! Invariant: peers, the requests to them, and attached transactions stay.

use alloc::{sync::Arc, vec::Vec};

use super::{
    super::{
        components::Components,
        interface::{Context, Event, Source, Table, Timer},
    },
    citing_place, empty_dag, read_engine, read_execution,
};
use crate::{checkpoint::VerifiedCheckpoint, digest::TxId, epoch::Handover};

impl Components {
    /// Ends state sync once everything is on disk, and loads the new state.
    pub(in crate::machine) fn finish_sync(&mut self, cx: &mut Context<'_>) {
        let reads = cx.reads;
        let shared = cx.shared;
        let is_ordered = |id: &TxId| reads.record(Table::Ordered, id.as_bytes()).is_some();
        let last = self.execution.chain.last().round;
        let mut stale = self.dag.citations.drop_stale(last, shared.horizons.at(last));
        stale.retain(|id| !is_ordered(id));
        if !stale.is_empty() {
            cx.out.events.push(Event::Stale { ids: stale });
        }
        let held = self.consensus.engine.pending().cloned().collect();
        self.execution.restart(read_execution(shared, &mut cx.tables()));
        self.restart_consensus(cx);
        self.dag = empty_dag(shared, self.dag.tangle.hasher());
        self.load_transactions(cx);
        self.resume(held, cx);
        cx.timers.set(Timer::Keys, cx.now);
    }

    /// Starts the epoch of `handover`, whose last commit this node has executed.
    pub(in crate::machine) fn switch(&mut self, handover: &Handover, cx: &mut Context<'_>) {
        self.consensus.write_start(handover.into(), &mut cx.tables());
        self.execution.enter_epoch(&mut cx.tables());
        cx.out.durable = true;
        self.restart_consensus(cx);
        self.consensus.reached.start_at(handover.start());
        let (own, validators) = citing_place(cx.shared);
        let horizon = cx.shared.horizon();
        self.dag.citations.enter_epoch(own, validators, horizon, self.consensus.round());
        self.resume(Vec::new(), cx);
    }

    fn restart_consensus(&mut self, cx: &mut Context<'_>) {
        let shared = cx.shared;
        let engine = read_engine(shared, &cx.tables());
        let is_new_epoch = self.consensus.restart(engine, cx);
        self.load_epoch(cx);
        if is_new_epoch {
            if shared.committee.len() == 1 {
                self.mempool.scheduler.reset_window();
            }
            // The answers also bring the first checkpoints, if those arrived before the handover.
            self.ask_validators(cx);
            cx.out.events.push(Event::EpochStarted(shared.epoch.clone()));
        }
    }

    /// Adds the checkpoints that arrived in the meantime. Peers do not send those again.
    fn resume(&mut self, held: Vec<Arc<VerifiedCheckpoint>>, cx: &mut Context<'_>) {
        let held = held.into_iter().map(|checkpoint| (Source::Local, checkpoint));
        for (source, checkpoint) in held.chain(self.sync.finish()) {
            self.add_checkpoint(source, checkpoint, cx);
        }
        cx.timers.set(Timer::Catchup, cx.now);
        cx.timers.set(Timer::Pace, cx.now);
    }
}
