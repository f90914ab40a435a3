//! Delivery: sends the waiting reports of one receiver, with retries.
//!
//! Invariants: reports arrive in order. An alarm or a recovery is dropped only if its receiver has
//! accepted a notice of it and then refuses it again, so a receiver that is down loses none.

use std::{slice, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};
use weft_client::host::webhook::FailedAttempt;
use weft_core::time::Backoff;

use super::{AlarmStore, outbox::Entry, receiver::Receiver};

const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));

/// Number of refusals in a row from which later reports can pass the refused ones.
const REFUSALS_MAX: usize = 5;

/// The way from an outbox to its receiver. `send` makes one attempt.
pub(super) struct Delivery<'a, S> {
    pub(super) store: &'a AlarmStore,
    pub(super) receiver: &'a Receiver,
    pub(super) send: S,
}

impl<S, F> Delivery<'_, S>
where
    S: Fn(Vec<Entry>) -> F,
    F: Future<Output = Result<(), FailedAttempt>>,
{
    /// Returns once no released report waits.
    pub(super) async fn run(&self) {
        let mut backoff = BACKOFF;
        let mut refusals = 0_usize;
        let mut size = self.receiver.reports_max();
        while !self.oldest(1).is_empty() {
            let allowed_at = self.store.state().outboxes.allowed_at(self.receiver);
            sleep_until(allowed_at.unwrap_or_else(Instant::now)).await;
            let entries = self.oldest(size);
            let Err(failed) = self.attempt(&entries).await else {
                size = self.receiver.reports_max();
                refusals = 0;
                backoff.reset();
                continue;
            };
            refusals = if failed.is_refusal { refusals.saturating_add(1) } else { 0 };
            if failed.is_refusal && entries.len() > 1 {
                size = entries.len() / 2;
            } else if refusals >= REFUSALS_MAX && self.pass_refused().await {
                backoff.reset();
            }
            sleep(backoff.next_pause().max(failed.pause)).await;
        }
    }

    /// Sends one message, and records the outcome.
    pub(super) async fn attempt(&self, entries: &[Entry]) -> Result<(), FailedAttempt> {
        let result = (self.send)(entries.to_vec()).await;
        if result.is_ok() {
            self.store.state().outboxes.charge(self.receiver, Instant::now());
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
            if self.attempt(&[first.refusal_notice()]).await.is_err() {
                return false;
            }
            // The rule can have been removed meanwhile, or the receiver repaired.
            if self.oldest(1).iter().all(|oldest| oldest.id != first.id) {
                return true;
            }
            let Err(failed) = self.attempt(refused).await else { return true };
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
mod tests {
    use std::{
        cell::{Cell, RefCell},
        future::ready,
        sync::Arc,
    };

    use serde_json::json;
    use tokio::time::timeout;
    use weft_watch::{Event, Finding, Report};

    use super::*;
    use crate::Folder;

    const DAY: Duration = Duration::from_secs(86_400);

    fn mailbox() -> Receiver {
        let mailbox = json!({ "kind": "email", "to": "a@example.org", "server": "smtp://[::1]" });
        serde_json::from_value(mailbox).unwrap()
    }

    fn store_for(receiver: &Receiver) -> Arc<AlarmStore> {
        let dir = tempfile::tempdir().unwrap();
        let store = AlarmStore::open(&Folder::at(dir.path()).unwrap()).unwrap();
        store.state().outboxes.keep([receiver].into());
        store
    }

    fn report(store: &AlarmStore, event: Event, time: u64) {
        let mut state = store.state();
        state.report_to_all(Report { event, time, finding: Finding::Standstill });
        state.outboxes.released = state.outboxes.reported;
    }

    /// Delivers all reports to a receiver that refuses its first `outage` messages.
    async fn deliver(
        store: &AlarmStore,
        receiver: &Receiver,
        outage: u32,
        is_taken: impl Fn(&Entry) -> bool,
    ) -> Vec<Entry> {
        let attempts = Cell::new(0);
        let accepted = RefCell::new(Vec::new());
        let send = |entries: Vec<Entry>| {
            if attempts.replace(attempts.get() + 1) < outage || !entries.iter().all(&is_taken) {
                let failed = FailedAttempt::new("refused".to_owned());
                return ready(Err(FailedAttempt { is_refusal: true, ..failed }));
            }
            accepted.borrow_mut().extend(entries);
            ready(Ok(()))
        };
        timeout(DAY, Delivery { store, receiver, send }.run()).await.unwrap();
        assert_eq!(store.warnings(), [""; 0]);
        accepted.take()
    }

    #[tokio::test(start_paused = true)]
    async fn each_alarm_arrives_in_order_or_has_a_notice_whenever_an_outage_ends() {
        for receiver in [mailbox(), Receiver::Slack { url: String::new() }] {
            let store = store_for(&receiver);
            for (refused_bits, outage) in (0..32).flat_map(|bits| (0..9).map(move |it| (bits, it)))
            {
                (0..5).for_each(|time| report(&store, Event::Alarm, time));
                let is_acceptable = |time: &u64| refused_bits & (1_u32 << time) == 0;
                let time_of = |entry: &Entry| entry.content().time_ms;
                let is_taken = |entry: &Entry| entry.is_notice() || is_acceptable(&time_of(entry));
                let accepted = deliver(&store, &receiver, outage, is_taken).await;

                let alarms = accepted.iter().filter(|entry| entry.is_alarm()).map(time_of);
                assert_eq!(Vec::from_iter(alarms), Vec::from_iter((0..5).filter(is_acceptable)));
                let mut times = Vec::from_iter(accepted.iter().map(time_of));
                times.dedup();
                assert_eq!(times, [0, 1, 2, 3, 4]);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refused_notices_block_no_alarm() {
        let receiver = mailbox();
        let store = store_for(&receiver);
        (0..150).for_each(|time| report(&store, Event::Notice, time));
        report(&store, Event::Alarm, 150);
        assert_eq!(deliver(&store, &receiver, 0, Entry::is_alarm).await.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_reports_stays_within_a_daily_quota_of_e_mails() {
        let receiver = mailbox();
        let store = store_for(&receiver);
        let start = Instant::now();
        let sent = RefCell::new(Vec::new());
        let send = |_| {
            sent.borrow_mut().push(start.elapsed().as_secs());
            report(&store, Event::Alarm, 0);
            ready(Ok(()))
        };
        report(&store, Event::Alarm, 0);
        let delivery = Delivery { store: &store, receiver: &receiver, send };
        timeout(DAY, delivery.run()).await.unwrap_err();
        assert_eq!(sent.borrow()[19..22], [0, 300, 600]);
        assert!(sent.borrow().len() <= 308);
    }
}
