//! Delivery: sends the waiting reports of one receiver, with retries.
//!
//! Invariants: reports arrive in order. An alarm or a recovery is dropped only if its receiver has
//! accepted a notice of it and then refuses it again, so a receiver that is down loses none.

use std::{slice, time::Duration};

use weft_api::webhook::FailedAttempt;
use weft_core::time::Backoff;

use super::{
    AlarmStore,
    outbox::Entry,
    quota::{Charge, Rate, is_within},
    receiver::Receiver,
};

const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));

/// Number of refusals in a row from which later reports can pass the refused ones.
const REFUSALS_MAX: usize = 5;

/// The way from an outbox to its receiver. `send` makes one attempt.
pub(super) struct Delivery<'a, S> {
    pub(super) store: &'a AlarmStore,
    /// The receiver as the rules have it.
    pub(super) receiver: &'a Receiver,
    pub(super) service: Service,
    pub(super) now: &'a (dyn Fn() -> u64 + Sync),
    pub(super) send: S,
}

/// The limits of the service behind a receiver.
#[derive(Clone, Copy)]
pub(super) struct Service {
    /// Number of the reports that one message can have.
    pub(super) reports_max: usize,
    pub(super) rate: Rate,
}

/// The failures of a receiver since its last accepted message.
#[derive(Clone, Copy)]
pub(super) struct Retries {
    backoff: Backoff,
    refusals: usize,
    /// Halves with each refusal, which isolates a report that the receiver does not accept.
    reports_max: usize,
    failed_at: u64,
    pause_ms: u64,
}

impl Default for Retries {
    fn default() -> Self {
        Self { backoff: BACKOFF, refusals: 0, reports_max: usize::MAX, failed_at: 0, pause_ms: 0 }
    }
}

impl Retries {
    fn handle_failure(&mut self, failed: &FailedAttempt, reports: usize, now: u64) {
        self.refusals = if failed.is_refusal { self.refusals.saturating_add(1) } else { 0 };
        if failed.is_refusal {
            self.reports_max = (reports / 2).max(1);
        }
        let pause = self.backoff.next_pause().max(failed.pause);
        self.failed_at = now;
        self.pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
    }
}

impl<S, F> Delivery<'_, S>
where
    S: Fn(Vec<Entry>) -> F,
    F: Future<Output = Result<(), FailedAttempt>>,
{
    /// Sends messages for as long as one is due. Returns whether it has made an attempt.
    pub(super) async fn run(&self) -> bool {
        let mut has_tried = false;
        while let Some((entries, charge)) = self.next_message() {
            has_tried = true;
            let Err(failed) = self.attempt(&entries, charge).await else {
                self.update(|retries| *retries = Retries::default());
                continue;
            };
            let refusals = self.update(|retries| {
                retries.handle_failure(&failed, entries.len(), (self.now)());
                retries.refusals
            });
            if entries.len() == 1 && refusals >= Some(REFUSALS_MAX) && self.pass_refused().await {
                self.update(|retries| {
                    *retries = Retries { refusals: REFUSALS_MAX, ..Retries::default() }
                });
            }
        }
        has_tried
    }

    /// Sends one message ahead of the outbox and outside the quota. Success ends a pause.
    pub(super) async fn test(&self, entry: &Entry) -> Result<(), FailedAttempt> {
        let result = (self.send)(vec![entry.clone()]).await;
        if result.is_ok() {
            self.update(|retries| retries.pause_ms = 0);
        }
        self.record(&[], result.as_ref().err());
        result
    }

    fn next_message(&self) -> Option<(Vec<Entry>, Charge)> {
        let now = (self.now)();
        let outboxes = &mut self.store.state().outboxes;
        let retries = *outboxes.retries(self.receiver)?;
        if is_within(retries.failed_at, retries.pause_ms, now) {
            return None;
        }
        let count = retries.reports_max.min(self.service.reports_max);
        let charge = outboxes.admit(self.receiver, count, self.service.rate, now)?;
        Some((outboxes.oldest(self.receiver, count), charge))
    }

    /// Sends one message, and records the outcome.
    async fn attempt(&self, entries: &[Entry], charge: Charge) -> Result<(), FailedAttempt> {
        let result = (self.send)(entries.to_vec()).await;
        if result.is_ok() {
            let rate = self.service.rate;
            self.store.state().outboxes.charge(self.receiver, rate, charge, (self.now)());
        }
        self.record(entries, result.as_ref().err());
        result
    }

    /// Drops the oldest report if it cannot arrive. Returns whether it has left the outbox.
    async fn pass_refused(&self) -> bool {
        let waiting = self.oldest(2);
        let Some((first, later)) = waiting.split_first() else { return false };
        let refused = slice::from_ref(first);
        if first.is_notice() {
            // A program can refuse each kind of notice that it does not know.
            if later.is_empty() {
                return false;
            }
        } else {
            if self.attempt(&[first.refusal_notice()], Charge::Routine).await.is_err() {
                return false;
            }
            // The rule can have been removed meanwhile, or the receiver repaired.
            if self.oldest(1).iter().all(|oldest| oldest.id != first.id) {
                return true;
            }
            let Err(failed) = self.attempt(refused, Charge::Routine).await else { return true };
            if !failed.is_refusal {
                return false;
            }
        }
        tracing::warn!(receiver = self.receiver.name(), "dropped a report that was refused");
        self.record(refused, None);
        true
    }

    fn oldest(&self, count: usize) -> Vec<Entry> {
        self.store.state().outboxes.oldest(self.receiver, count)
    }

    fn update<R>(&self, change: impl FnOnce(&mut Retries) -> R) -> Option<R> {
        self.store.state().outboxes.retries(self.receiver).map(change)
    }

    fn record(&self, entries: &[Entry], failed: Option<&FailedAttempt>) {
        let problem = failed.map(|failed| failed.cause.as_str());
        if self.store.state().outboxes.handle_attempt(self.receiver, entries, problem) {
            let receiver = self.receiver.name();
            match problem {
                // The cause stays out of the log, because a receiver can quote the reading.
                Some(_) => tracing::warn!(receiver, "alarms do not arrive; see `weft alarm list`"),
                None => tracing::info!(receiver, "alarms arrive again"),
            }
        }
    }
}

#[cfg(test)]
mod tests;
