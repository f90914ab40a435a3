//! Purchase machine: decides on budget, channels, periods, gaps and refunds, without I/O.
//!
//! ```text
//! loop: match machine.next_step()
//!     Step::End(end) => return end
//!     step           => perform the step, and pass its answer to machine.handle
//! ```
//!
//! A [`Buyer`](crate::buyer::Buyer) pays through one channel. This machine stands above it, and
//! plans its sessions. The Rust client, the TypeScript client and the simulator drive both.
//!
//! Invariants:
//! - All runs with the same records pay for a chunk at most once, and together at most the limit.
//! - A chunk that the purchase passes without its readings is reported, also across a crash.
//! - A stated time selects only its own chunk, and never a position in the stream.
//! - A run ends at its first lost payment or repeated chunk, so a seller cannot repeat that loss.
//!
//! Left out on purpose: storage and timers. The [`Records`] are all the durable state, so a driver
//! begins a new machine after a crash. This module is internal.

mod buying;
mod chunk_set;
mod deposit;
mod facts;
mod gaps;
mod held;
mod holdings;
mod kept_proof;
mod period;
mod records;
mod refund;
mod repeats;
mod start;
mod steps;
mod wanted;

use core::ops::Range;

use weft_core::{digest::BodyId, time::Time, units::Amount};

#[cfg(not(target_family = "wasm"))]
pub(crate) use self::repeats::digest_of;
use self::{buying::PurchaseRun, facts::Facts, held::HeldSearch, refund::Refund};
pub use self::{
    chunk_set::ChunkSet,
    deposit::{ChannelFunds, DepositPlan, DepositRule},
    gaps::{Gap, GapCause},
    held::ChunkMark,
    holdings::{Held, Holdings, Omission, OmissionCause, Predecessor, Subscribed},
    kept_proof::{batch_id, is_valid_kept_proof, stated_batch},
    period::{
        PERIOD_READINGS_MAX, PeriodChunks, PeriodPrice, PeriodTally, RUNS_MAX, is_affordable,
        measured_times,
    },
    records::{Change, ChannelRecord, Records, Settled, skip_chunks},
    repeats::{Instants, Repeat, RepeatGuard, SeenReadings},
    start::{LiveStart, StartRule},
    steps::{Answer, End, Goal, Order, Selection, SessionPlan, Step},
};
use crate::buyer::{EndReason, Event};

/// State machine that pursues one [`Goal`].
pub struct PurchaseMachine {
    task: Task,
    facts: Facts,
    /// The step that has no answer yet.
    pending: Option<Step>,
}

enum Task {
    Hold(Box<HeldSearch>),
    Quote(Range<Time>),
    Buy(Box<PurchaseRun>),
    Refund(Refund),
    Locate { chunks: Range<u64>, since: Option<Time> },
}

impl PurchaseMachine {
    /// Creates a machine that knows nothing yet.
    pub fn new(goal: Goal) -> Self {
        let task = match goal {
            Goal::Hold(holdings) => Task::Hold(Box::new(HeldSearch::new(holdings))),
            Goal::Quote(times) => Task::Quote(times),
            Goal::Buy(order) => Task::Buy(Box::new(PurchaseRun::new(order))),
            Goal::Refund { only } => Task::Refund(Refund::new(only)),
            Goal::Locate { chunks, since } => Task::Locate { chunks, since },
        };
        Self { task, facts: Facts::default(), pending: None }
    }

    /// The step to perform. It stays the same until its answer, or until [`Self::stop`].
    pub fn next_step(&mut self) -> Step {
        let Self { task, facts, pending } = self;
        let decide = || {
            let end = match task {
                Task::Hold(search) => search.decide(facts),
                Task::Quote(times) => period::quote(facts, times),
                Task::Buy(run) => run.decide(facts),
                Task::Refund(refund) => refund.decide(facts),
                Task::Locate { chunks, since } => gaps::locate(facts, chunks, *since),
            };
            end.map_or_else(|step| step, Step::End)
        };
        pending.get_or_insert_with(decide).clone()
    }

    /// Handles the answer to the last step.
    ///
    /// # Panics
    /// The answer belongs to another kind of step.
    pub fn handle(&mut self, answer: Answer) {
        let Some(step) = self.pending.take_if(|step| !matches!(step, Step::End(_))) else { return };
        match (&mut self.task, answer) {
            (Task::Buy(run), Answer::SessionOver { lasted }) => run.handle_session_end(lasted),
            (Task::Buy(run), Answer::Failed { cause, is_transient }) => {
                run.handle_failure(cause, is_transient);
            }
            (_, Answer::Failed { .. }) => self.pending = Some(End::Failed.into()),
            (_, answer) => self.facts.learn(step, answer),
        }
    }

    /// Handles an event of the buyer during [`Step::Session`].
    pub fn handle_event(&mut self, event: &Event) {
        if let Task::Buy(run) = &mut self.task {
            run.handle_event(event);
        }
    }

    /// Takes the guard of [`SessionPlan`] back from a buyer that has ended.
    pub fn handle_guard(&mut self, guard: RepeatGuard) {
        if let Task::Buy(run) = &mut self.task {
            run.order.guard = guard;
        }
    }

    /// Ends a purchase after its session, which the driver stops. Any other step is abandoned.
    pub fn stop(&mut self) {
        match (&mut self.task, &self.pending) {
            (_, Some(Step::End(_))) => {}
            (Task::Buy(run), Some(Step::Session(_))) => run.stop(),
            (Task::Buy(run), _) => self.pending = Some(run.end_at_stop().into()),
            _ => self.pending = Some(End::Bought(EndReason::Stopped).into()),
        }
    }

    /// The channel that a purchase uses or waits for; [`BodyId::ZERO`] before the first one.
    pub const fn channel(&self) -> BodyId {
        if let Task::Buy(run) = &self.task { run.spending.channel } else { BodyId::ZERO }
    }

    /// Whether this run has paid through [`Self::channel`].
    pub const fn has_paid(&self) -> bool {
        matches!(&self.task, Task::Buy(run) if run.spending.has_paid)
    }

    /// Amount that all runs have spent on the offer, as of the last session.
    pub const fn spent(&self) -> Amount {
        if let Task::Buy(run) = &self.task { run.spending.total() } else { Amount::ZERO }
    }

    /// [`EndReason::SpendCap`] if the limit allows no tick beyond those of [`Self::channel`].
    pub fn reached_limit(&self) -> Option<EndReason> {
        if let Task::Buy(run) = &self.task { run.reached_limit() } else { None }
    }
}
