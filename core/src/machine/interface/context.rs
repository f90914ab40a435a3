//! Context of one input: the configuration, the time, and access to store, outbox and timers.

use alloc::{string::String, sync::Arc, vec::Vec};

use rand_chacha::ChaCha8Rng;

use super::{
    Attached, Epoch, Event, Limits, Outbox, Reads, Source, StateKey, SubmitRefusal, Tables, Timers,
    View,
};
use crate::{
    admit::Verified,
    committee::Committee,
    digest::{NodeId, TxId},
    epoch::{Horizon, Horizons},
    genesis::Genesis,
    keys::{Sign, Verify},
    time::{Span, Time},
    tx::NetworkId,
    units::{CommitIndex, Position, Round},
};

/// The shortest delay of a timer. A timer that is due again at once would never end.
pub(crate) const TIMER_MIN: Span = Span::from_millis(1);

/// Configuration of a machine. No component changes it.
pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) genesis: Genesis,
    pub(crate) network: NetworkId,
    /// Checks the signatures of certificates.
    pub(crate) verify: Arc<dyn Verify>,
    /// Id of this node.
    pub(crate) own: NodeId,
    /// The key that signs checkpoints in the epochs whose committee has it.
    pub(crate) key: Option<Arc<dyn Sign>>,
    /// The key with which this node continues, on the same store, once a committee has that key.
    pub(crate) successor: Option<NodeId>,
    /// The current epoch.
    pub(crate) epoch: Epoch,
    /// The committee of the current epoch.
    pub(crate) committee: Arc<Committee>,
    /// The horizons of the current epoch and all earlier ones.
    pub(crate) horizons: Horizons,
    /// Commits below this one are pruned whatever their age, because the disk is short of space.
    pub(crate) prune_below: CommitIndex,
    /// The time for own checkpoints, if the clock of the timers is not the wall clock.
    pub(crate) wall_time: Option<Time>,
    /// Whether the validator signs nothing, because its clock can be wrong.
    pub(crate) holds_checkpoints: bool,
    /// Whether no history is pruned for its age, or given up because peers lack the next commit.
    pub(crate) holds_history: bool,
    /// Whether rounds follow each other without the idle pause, because a client needs them.
    pub(crate) hurries: bool,
    /// Time by which data in transit can arrive after a message that names it. Each request for
    /// such data waits that much longer: its answer would load the same links a second time.
    pub(crate) transit: Span,
    /// Peers whose links have no room. They get no checkpoint that they may have already.
    pub(crate) full_links: Vec<NodeId>,
    /// Whether this node is that of a site, and so rests while the network is idle.
    pub(crate) is_site: bool,
}

impl Shared {
    /// Makes `epoch` the current one.
    pub(crate) fn enter(&mut self, epoch: Epoch, tables: &Tables<'_>) {
        self.horizons = tables.horizons();
        self.committee = Arc::new(epoch.config.committee.clone());
        self.epoch = epoch;
    }

    /// Time for which a missing transaction may arrive by gossip before it is requested.
    pub(crate) const fn ask_delay(&self) -> Span {
        Span::from_millis(
            self.limits.ask_delay.as_millis().saturating_add(self.transit.as_millis()),
        )
    }

    /// The horizon of the current epoch.
    pub(crate) fn horizon(&self) -> Horizon {
        self.horizons.at(self.epoch.start)
    }
}

/// Everything that a component may use beside its own state.
pub(crate) struct Context<'a> {
    pub(crate) now: Time,
    pub(crate) shared: &'a Shared,
    pub(crate) reads: &'a dyn Reads,
    pub(crate) out: &'a mut Outbox,
    pub(crate) timers: &'a mut Timers,
    pub(crate) random: &'a mut ChaCha8Rng,
}

impl Context<'_> {
    /// The stored records with the pending writes.
    pub(crate) fn tables(&mut self) -> Tables<'_> {
        Tables { pending: &mut self.out.writes.records, store: self.reads }
    }

    /// The horizon of the epoch of `round`. The handover of that epoch must be stored.
    pub(crate) fn horizon_at(&mut self, round: Round) -> Horizon {
        if round.epoch() <= self.shared.epoch.number() {
            return self.shared.horizons.at(round);
        }
        self.tables().horizons().at(round)
    }

    /// The stored transactions and keys with the pending writes.
    pub(crate) fn view(&self) -> View<'_> {
        View { pending: &self.out.writes, store: self.reads }
    }

    /// Reports that a local submission was refused.
    pub(crate) fn refuse(&mut self, id: TxId, source: Source, reason: SubmitRefusal) {
        if source == Source::Local {
            self.out.events.push(Event::Refused { id, reason });
        }
    }

    /// Acknowledges a local submission that was attached before, once it is durable.
    pub(crate) fn acknowledge_again(
        &mut self,
        source: Source,
        tx: Arc<Verified>,
        position: Position,
    ) {
        if source == Source::Local {
            self.out.durable = true;
            let at = self.now;
            self.out.events.push(Event::Attached { position, at, source, again: true, tx });
        }
    }

    /// Writes and reports an attached transaction. A local submission is synced first.
    pub(crate) fn write_attached(&mut self, attached: Attached, source: Source) {
        self.out.durable |= source == Source::Local;
        let at = self.now;
        let position = attached.position;
        let tx = attached.tx.clone();
        self.out.events.push(Event::Attached { position, at, source, again: false, tx });
        self.out.writes.attached.push(attached);
    }

    /// Reports a violation of consensus safety, and keeps its cause for later starts.
    pub(crate) fn alarm(&mut self, cause: String) {
        let bytes = cause.clone().into_bytes().into();
        self.out.writes.records.set_state(StateKey::Alarm, Some(bytes));
        self.out.events.push(Event::Alarm { cause });
    }
}
