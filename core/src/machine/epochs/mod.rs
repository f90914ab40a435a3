//! Epoch change: signals of validators, the closing phase, and handovers beyond the current epoch.
//!
//! ```text
//! open --last leader, or recovery vote--> closing --votes of a quorum--> next is known --> switch
//!   \------------------- a peer reports the handover ---------------------/
//! ```
//!
//! Invariant: no leader commits after the last commit of `closing` or of `next`.
//!
//! Left out on purpose: proposals (`execution`), and fetching missing commits (`sync`).

mod activity;
mod closing;
mod replaced;
mod reports;
mod split;

use alloc::sync::Arc;
use core::iter;

pub(crate) use self::{
    activity::Activity,
    closing::Closing,
    replaced::ReplacedValidators,
    reports::{ReportAnswer, Reports},
    split::{ASKING_TIME_MAX, OutageInput, Reporter, SplitGuard},
};
use crate::{
    checkpoint::Vote,
    committee::Committee,
    epoch::Handover,
    machine::interface::{Context, Epoch, Phase, StateKey, Tables, Timer},
    time::{Span, Time},
    units::{CommitIndex, Round},
};

/// Time in which a node may complete a step of an epoch change from checkpoints in flight. After
/// this time the node asks its peers.
pub(crate) const GRACE: Span = Span::from_millis(200);

/// State of the change from the current epoch to the next.
#[derive(Debug, Default)]
pub(crate) struct EpochChange {
    pub(crate) activity: Activity,
    /// The config that this validator signalled readiness for, and the round of the first signal.
    pub(crate) signalled: Option<(u32, Round)>,
    pub(crate) closing: Option<Closing>,
    /// Recovery votes of other validators, while this node has not closed the epoch.
    pub(crate) observed: Option<Closing>,
    /// The commit after which validators of more than f weight signed a recovery vote. No later
    /// commit can be certified without them, and executing one would exclude this node from the
    /// recovery.
    pub(crate) held_at: Option<CommitIndex>,
    /// The handover that ends the current epoch.
    pub(crate) next: Option<Arc<Handover>>,
    /// The last known handover beyond the current epoch.
    pub(crate) newest: Option<Arc<Handover>>,
    /// Time of the last commit, or of the start of the node or the epoch.
    pub(crate) progress_at: Time,
    pub(crate) reports: Reports,
    /// An epoch for which a peer sent a handover without signatures.
    pub(crate) unsigned: Option<u32>,
}

impl EpochChange {
    /// Continues in `epoch` after the commit `last`, with the stored handovers and closing phase.
    pub(crate) fn enter(&mut self, epoch: u32, last: Vote, now: Time, tables: &Tables<'_>) {
        let after = |epoch: u32| tables.handover_after(epoch).map(Arc::new);
        let next = after(epoch);
        let newest = iter::successors(next.clone(), |one| after(one.config.number)).last();
        let applies = |closing: &Closing| {
            closing.handover.config.number > epoch && closing.handover.last.vote() == last
        };
        let closing = tables.read_state(StateKey::Closing).filter(applies);
        let reports = core::mem::take(&mut self.reports);
        *self = Self { closing, next, newest, progress_at: now, reports, ..Self::default() };
    }

    /// Starts the closing phase. The phase is on disk before a handover vote leaves.
    pub(crate) fn close(&mut self, closing: Closing, cx: &mut Context<'_>) {
        cx.tables().write_state(StateKey::Closing, &closing);
        cx.out.durable = true;
        cx.timers.set(Timer::Epoch, cx.now + GRACE);
        self.closing = Some(closing);
    }

    /// Ends a recovery if the committee `certified` a later commit. No correct signer of that
    /// certificate signs the recovery vote, so the recovery cannot get a quorum.
    pub(crate) fn abandon_outdated_recovery(
        &mut self,
        certified: Option<Vote>,
        cx: &mut Context<'_>,
    ) {
        self.held_at.take_if(|held| certified.is_some_and(|vote| vote.index > *held));
        let is_outdated = |closing: &mut Closing| {
            closing.recovery.is_some()
                && certified.is_some_and(|vote| vote.index > closing.handover.last.index)
        };
        if self.closing.take_if(is_outdated).is_some() {
            cx.tables().remove_state(StateKey::Closing);
        }
    }

    /// The newest epoch that this node knows.
    pub(crate) fn newest_epoch(&self, current: &Epoch) -> Epoch {
        self.newest.as_deref().map_or_else(|| current.clone(), Epoch::from)
    }

    /// Stores the handover that follows the newest known epoch.
    pub(crate) fn add_handover(&mut self, handover: Handover, cx: &mut Context<'_>) {
        cx.tables().write_handover(&handover);
        cx.out.durable = true;
        cx.timers.set(Timer::Epoch, cx.now + GRACE);
        let handover = Arc::new(handover);
        self.next.get_or_insert_with(|| handover.clone());
        self.newest = Some(handover);
        self.unsigned = None;
    }

    /// Whether a leader may commit after the commit `last`.
    pub(crate) fn may_commit(&self, last: CommitIndex) -> bool {
        self.closing.is_none()
            && self.held_at != Some(last)
            && self.next.as_ref().is_none_or(|next| last < next.last.index)
    }

    /// Whether this validator may sign checkpoints of the current epoch. Signing continues in the
    /// closing phase: other validators can need further rounds to commit the last leader.
    pub(crate) fn may_sign(&self) -> bool {
        self.next.is_none() && !self.is_recovering()
    }

    pub(crate) fn is_recovering(&self) -> bool {
        self.closing.as_ref().is_some_and(|closing| closing.recovery.is_some())
    }

    pub(crate) fn phase(&self, committee: &Committee) -> Phase {
        match &self.closing {
            _ if self.next.is_some() => Phase::Switching,
            Some(closing) if closing.recovery.is_some() => {
                Phase::Recovering { signed: closing.weight(committee) }
            }
            Some(_) => Phase::Closing,
            None => Phase::Open,
        }
    }
}

/// Whether `handover` can follow the epoch `before`, apart from its signatures.
pub(crate) fn follows(handover: &Handover, before: &Epoch) -> bool {
    handover.config.number > before.number()
        && handover.last.leader.round.epoch() <= before.number()
        && handover.first_commit() >= before.first_commit
}
