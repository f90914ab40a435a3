//! Steps of a purchase: handles the events of a session, and follows the plan for the next one.

use std::{mem, time::Duration};

use futures_util::{FutureExt as _, future::OptionFuture};
use tokio::time::{Instant, sleep};
use weft_core::units::Amount;
use weft_market::{
    buyer::{EndReason, Event, PurchaseOptions},
    drive::{BuyerSession, BuyerSessionEvent},
    store::BuyerRecords,
};

use super::{PAUSE_MAX, Session, State, StreamPurchase};
use crate::host::market::{
    MarketError, PurchaseEvent, PurchasedReading, blocking,
    channel_watch::{is_outdated, keep_open},
    renewal::{Plan, Renewal, SessionEnd, SessionPlan, is_transient},
};

/// Pause from which the purchase reports that it waits.
const PAUSE_REPORTED: Duration = Duration::from_secs(1);

impl StreamPurchase {
    pub(super) async fn step(&mut self) -> Result<(), MarketError> {
        if let Some(confirmed) = OptionFuture::from(self.confirmation.as_mut()).await {
            self.confirmation = None;
            confirmed?;
        }
        match &mut self.state {
            State::Buying(buying) => tokio::select! {
                event = buying.session.next() => match event {
                    Some(event) => self.handle_event(event?),
                    None => self.handle_session_end(),
                },
                Some(is_outdated) = OptionFuture::from(buying.check.as_mut()) => {
                    buying.check = None;
                    if is_outdated {
                        buying.session.interrupt();
                    }
                }
            },
            State::Planning(planning, end) => {
                let (renewal, plan) = planning.await;
                let end = end.clone();
                self.renewal = renewal;
                match plan {
                    Ok(plan) => self.follow(plan, end),
                    Err(error) if is_transient(&error) => self.replan(end, error.to_string()),
                    Err(error) => return Err(error),
                }
            }
            State::Ended => {}
        }
        Ok(())
    }

    fn handle_event(&mut self, event: BuyerSessionEvent) {
        let State::Buying(buying) = &mut self.state else { return };
        let Renewal { listing, ledger, budget, may_give_up, .. } = &mut self.renewal;
        let mut wait = |cause| {
            let check = || is_outdated(ledger.clone(), listing.clone(), self.channel).boxed();
            buying.check.get_or_insert_with(check);
            self.ready.push_back(PurchaseEvent::Waiting(cause));
        };
        let event = match event {
            BuyerSessionEvent::Apart { cause, .. } => return wait(cause),
            BuyerSessionEvent::Event(event) => event,
        };
        match event {
            Event::Waiting(refusal) => wait(refusal.to_string()),
            Event::Readings { sequence, batch, index, chunk } => {
                let count = chunk.without_blinding().len();
                let is_proved = ledger.is_proving();
                let mut readings = chunk.into_readings();
                self.blinding = readings.split_off(count).pop();
                self.chunk.clone_from(&readings);
                budget.readings = budget.readings.map(|left| left.saturating_sub(count as u64));
                self.ready.extend(readings.into_iter().enumerate().map(|(place, reading)| {
                    let chunk = sequence;
                    let ticks = index;
                    let bought =
                        PurchasedReading { chunk, place, batch, is_proved, ticks, reading };
                    PurchaseEvent::Reading(Box::new(bought))
                }));
            }
            Event::Began { paid, .. } => {
                self.spent = Amount(listing.offer.price.0.saturating_mul(paid.into()));
            }
            Event::Paid { spent, .. } => {
                self.spent = spent;
                self.has_paid = true;
                *may_give_up = false;
                self.backoff.reset();
            }
            Event::Gap { from, to } => self.ready.push_back(PurchaseEvent::Gap { from, to }),
            // The session still records the received readings.
            Event::Ended(end) => buying.end = Some(end),
        }
    }

    fn handle_session_end(&mut self) {
        let State::Buying(buying) = mem::replace(&mut self.state, State::Ended) else { return };
        if buying.start.elapsed() > PAUSE_MAX {
            self.backoff.reset();
        }
        let is_complete = self.is_stopping || self.renewal.budget.readings == Some(0);
        match self.end_of_budget(buying.end.unwrap_or(EndReason::Stopped)) {
            end @ (EndReason::SpendCap { .. } | EndReason::Cheated { .. }) => self.end(end),
            end @ (EndReason::Silent { .. } | EndReason::Broken(_)) if is_complete => self.end(end),
            _ if is_complete => self.end(EndReason::Stopped),
            reason => {
                let channel = self.channel;
                let next_bought = buying.next_bought;
                self.renewal.ended =
                    Some(SessionEnd { channel, reason: reason.clone(), next_bought });
                self.replan(reason.clone(), reason.to_string());
            }
        }
    }

    /// Plans the next step after a pause.
    fn replan(&mut self, end: EndReason, cause: String) {
        let pause = self.backoff.next_pause();
        let mut renewal = self.renewal.clone();
        if pause >= PAUSE_REPORTED {
            self.ready.push_back(PurchaseEvent::Waiting(cause));
        }
        let planning = async move {
            sleep(pause).await;
            let plan = renewal.plan_next().await;
            (renewal, plan)
        };
        self.state = State::Planning(planning.boxed(), end);
    }

    /// Follows `plan`, which was made after a session that ended with `end`.
    pub(super) fn follow(&mut self, plan: Plan, end: EndReason) {
        match plan {
            Plan::Buy(plan) => self.start_session(*plan),
            Plan::AwaitRefund(channel) => {
                self.channel = channel;
                let cause = format!("the rest of the limit is locked until channel {channel} ends");
                self.replan(EndReason::Settled, cause);
            }
            Plan::Exhausted(_) if matches!(end, EndReason::ChainUsed | EndReason::DepositUsed) => {
                self.end(end);
            }
            Plan::Exhausted(spent) => {
                self.end(EndReason::SpendCap { spent, limit: Amount(self.renewal.budget.max) });
            }
            Plan::End(end) => self.end(end),
        }
    }

    fn start_session(&mut self, plan: SessionPlan) {
        let SessionPlan { channel, before, next_bought, released, gaps } = plan;
        let Renewal { listing, budget, records, ledger, dial, .. } = self.renewal.clone();
        let options = PurchaseOptions {
            level: budget.level,
            exposure: budget.exposure,
            spend_max: Some(Amount(self.renewal.spend_max().saturating_sub(before.0))),
            readings_max: budget.readings,
            ..PurchaseOptions::new(listing.clone())
        };
        self.has_paid &= self.channel == channel.channel.id;
        self.channel = channel.channel.id;
        self.before = before;
        self.spent = channel.amount_spent();
        self.capacity = channel.capacity();
        if !gaps.is_empty() {
            let gaps = gaps.iter().map(|gap| PurchaseEvent::Gap { from: gap.start, to: gap.end });
            self.ready.extend(gaps);
            let forget = move |records: BuyerRecords| records.forget_gaps(&listing.id);
            self.confirmation = Some(async move { blocking(&records, forget).await }.boxed());
        }
        let _extension = keep_open(ledger.clone(), channel.channel.clone());
        let key = self.key.clone();
        let writer = self.writer.clone();
        let mut session = BuyerSession::new(options, channel, key, ledger, dial, writer);
        session.restore_released(released);
        session.stop_before(next_bought.unwrap_or(u64::MAX));
        if self.renewal.is_net {
            session.count_net_readings();
        }
        let start = Instant::now();
        let session = Session { session, start, next_bought, end: None, check: None, _extension };
        self.state = State::Buying(Box::new(session));
    }

    pub(super) fn end(&mut self, reason: EndReason) {
        self.state = State::Ended;
        self.ready.push_back(PurchaseEvent::Ended(reason));
    }

    pub(super) const fn total_spent(&self) -> Amount {
        Amount(self.before.0.saturating_add(self.spent.0))
    }

    /// Reports the spending limit as the reason if the channel ended because the budget is used up.
    fn end_of_budget(&self, end: EndReason) -> EndReason {
        let spent = self.total_spent();
        let limit = Amount(self.renewal.budget.max);
        let next = spent.0.saturating_add(self.listing().offer.price.0);
        match end {
            EndReason::ChainUsed | EndReason::DepositUsed | EndReason::SpendCap { .. }
                if next > limit.0 =>
            {
                EndReason::SpendCap { spent, limit }
            }
            other => other,
        }
    }
}
