//! Sale during a campaign: a stream is sold while faults occur.
//!
//! Offer and channel exist before the first fault. The seller publishes chunks at intervals, and
//! both sides run on nodes that crash and restart. After all faults, the trade must complete or
//! report why it cannot. C17 is checked after every step, and on the ledger when the channel is
//! closed.

use serde::{Deserialize, Serialize};
use weft_core::{
    outcome::Outcome,
    time::{Span, Time},
    units::Amount,
};
use weft_market::{
    buyer::{EndReason, Event},
    frame::Code,
    seller::Limits,
};

use super::{chaos::later, plan::PlannedFault};
use crate::{
    checkers::{Rule, Violation, losses},
    kernel::random::Dice,
    market::{Exchange, Trade},
    world::{World, faults::Fault},
};

/// A sale of one stream to one buyer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sale {
    /// Node of the seller.
    pub seller: usize,
    /// Node of the buyer.
    pub buyer: usize,
    /// Time between two chunks.
    pub every: Span,
}

/// Deposit of the buyer: more than any run sells.
const DEPOSIT: Amount = Amount(20_000);

/// Lifetime of the channel.
const LASTING: Span = Span::from_secs(3_600);

/// Maximum number of chunks whose batch is not final; then no more are created.
const UNPUBLISHED_MAX: usize = 8;

/// Time after which an ended purchase is started again.
const RESTART_DELAY: Span = Span::from_secs(5);

/// Minimum margins for the minimum grace period of a channel.
fn limits() -> Limits {
    let secs = Span::from_secs;
    Limits { margin: secs(29), lasting: secs(30), look_every: secs(5), ..Limits::default() }
}

/// Age of the newest commit at which the seller pauses.
fn pauses_after() -> Span {
    let grace = weft_core::market::terms::GRACE_MIN.as_millis();
    Span::from_millis(grace - limits().margin.as_millis())
}

impl Sale {
    /// A random sale between two of these nodes, which may be the same.
    pub(super) fn draw(dice: &mut Dice, honest: &[usize]) -> Self {
        let mut home = || dice.pick(honest).copied().unwrap_or_default();
        let seller = home();
        let buyer = home();
        Self { seller, buyer, every: dice.span(Span::from_millis(200), Span::from_secs(2)) }
    }

    /// Nodes of seller and buyer.
    pub(super) const fn homes(&self) -> [usize; 2] {
        [self.seller, self.buyer]
    }

    /// Faults that stop the ledger: from `from` on, more than `faulty` validators are down, for
    /// longer than the seller sells without a commit. The buyer disconnects shortly before and
    /// returns during the outage.
    pub(super) fn ledger_outage(
        &self,
        from: Span,
        validators: usize,
        faulty: usize,
    ) -> Vec<PlannedFault> {
        let at = |secs: u64| later(from, Span::from_secs(secs));
        let mut order: Vec<usize> = (0..validators).collect();
        // Nodes without a party of the sale first.
        order.sort_by_key(|node| self.homes().contains(node));
        order.truncate(faulty + 1);
        let [back, over] = [10, 20].map(|secs| later(at(secs), pauses_after()));
        let mut faults = vec![
            PlannedFault { after: at(2), fault: Fault::Crash(self.buyer) },
            PlannedFault { after: back, fault: Fault::Restart(self.buyer) },
        ];
        for node in order {
            faults.push(PlannedFault { after: at(5), fault: Fault::Crash(node) });
            faults.push(PlannedFault { after: over, fault: Fault::Restart(node) });
        }
        faults.sort_by_key(|planned| planned.after);
        faults
    }

    /// Lists the offer, opens the channel and starts both sides.
    pub(super) fn open(&self, world: World) -> Result<RunningSale, Violation> {
        let exchange = Exchange::on(world, &self.homes())?;
        let mut trade = Trade::new(exchange, limits(), DEPOSIT, LASTING)?;
        trade.start_seller();
        trade.start_buyer();
        let next = trade.exchange.world.now();
        Ok(RunningSale { trade, every: self.every, next, ended: None })
    }
}

/// A sale in progress.
pub(super) struct RunningSale {
    trade: Trade,
    every: Span,
    /// Time of the next chunk.
    next: Time,
    /// Time at which the purchase ended, if it did.
    ended: Option<Time>,
}

/// Length of one step.
const STEP: Span = Span::from_millis(50);

impl RunningSale {
    pub(super) const fn world(&mut self) -> &mut World {
        &mut self.trade.exchange.world
    }

    /// Sells for `span`.
    pub(super) fn run(&mut self, span: Span) -> Result<(), Violation> {
        let end = self.world().now() + span;
        while self.world().now() < end {
            let now = self.world().now();
            if self.next <= now && self.trade.unpublished() < UNPUBLISHED_MAX {
                self.next = now + self.every;
                let readings = self.trade.delivered().len() % 4 + 1;
                self.trade.publish(u16::try_from(readings).unwrap_or(1));
            }
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.trade.run(STEP)?;
        let now = self.world().now();
        match self.ended {
            None if self.trade.has_ended() => self.ended = Some(now),
            // The user notices and tries again.
            Some(since) if since + RESTART_DELAY <= now => {
                self.ended = None;
                self.trade.crash_buyer();
                self.trade.start_buyer();
            }
            _ => {}
        }
        Ok(())
    }

    /// Delivers all published chunks to the buyer within `patience`; then the seller closes the
    /// channel. Returns event counts.
    pub(super) fn end(&mut self, patience: Span) -> Result<Vec<(&'static str, u64)>, Violation> {
        let end = self.world().now() + patience;
        while self.world().now() < end && !self.trade.has_everything() {
            self.step()?;
        }
        let has_everything = self.trade.has_everything();
        if !has_everything && !self.trade.reports_reason() {
            let what = format!("a trade makes no progress: {:?}", self.trade.stakes());
            return Err(self.world().located(&Violation::new(Rule::C7Liveness, what)));
        }
        let stakes = self.trade.stakes();
        let index = self.trade.written();
        let closed = self.trade.close(index)?;
        let settled = self.trade.exchange.settlement(&self.trade.channel());
        let claimed = settled.map(|settled| settled.channel.claimed);
        let ended = match (closed, claimed) {
            (Outcome::Applied, Some(claimed)) => losses::closed_as_paid(&stakes, claimed),
            _ => Err(Violation::new(
                Rule::C17Losses,
                format!("the channel is not closed: {closed:?}"),
            )),
        };
        ended.map_err(|broken| self.world().located(&broken))?;
        let [sellers, buyers, links] = self.trade.failures().map(|count| u64::from(count > 0));
        Ok(vec![
            ("trades", 1),
            ("trades with complete delivery", has_everything.into()),
            ("trades that paused with the ledger", self.trade.was_paused().into()),
            ("trades whose seller lost power", sellers),
            ("trades whose buyer lost power", buyers),
            ("trades with a broken connection", links),
        ])
    }
}

impl Trade {
    /// Whether the user knows why no data arrives: the purchase ended with a reason, or reported a
    /// reason for waiting after the last readings.
    fn reports_reason(&self) -> bool {
        if let Some(Event::Ended(end)) = self.events.last() {
            return !matches!(end, EndReason::Broken(_) | EndReason::Cheated { .. });
        }
        let newest = self.delivered().last().copied();
        let brought = |event: &Event| match event {
            Event::Readings { sequence, .. } => Some(*sequence) == newest,
            _ => false,
        };
        let since = self.events.iter().position(brought).unwrap_or_default();
        self.events.iter().skip(since).any(|event| matches!(event, Event::Waiting(_)))
    }

    fn was_paused(&self) -> bool {
        let paused =
            |event: &Event| matches!(event, Event::Waiting(why) if why.code == Code::Paused);
        self.events.iter().any(paused)
    }
}
