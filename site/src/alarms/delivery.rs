//! Delivery: sends the waiting reports of one receiver, with retries.
//!
//! Invariants: reports arrive in order. A refused report is given up only after its receiver has
//! accepted another message, so a receiver that refuses everything loses nothing.

use std::{slice, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};
use weft_client::host::webhook::FailedAttempt;
use weft_core::time::Backoff;

use super::{AlarmStore, outbox::Entry, receiver::Receiver};

const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));

/// Number of refusals in a row from which later reports can pass the refused ones.
const REFUSALS_MAX: u32 = 5;

/// Number of reports that are then tried one by one.
const SINGLE_REPORTS_MAX: usize = 40;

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
        let mut refusals = 0_u32;
        while !self.oldest(1).is_empty() {
            let allowed_at = self.store.state().outboxes.allowed_at(self.receiver);
            sleep_until(allowed_at.unwrap_or_else(Instant::now)).await;
            let result = if refusals < REFUSALS_MAX {
                self.attempt(&self.oldest(self.receiver.reports_max())).await
            } else {
                self.send_singly().await
            };
            let Err(failed) = result else {
                self.store.state().outboxes.charge(self.receiver, Instant::now());
                refusals = 0;
                backoff.reset();
                continue;
            };
            refusals = if failed.is_refusal { refusals.saturating_add(1) } else { 0 };
            sleep(backoff.next_pause().max(failed.pause)).await;
        }
    }

    /// Sends one message, and records the outcome.
    pub(super) async fn attempt(&self, entries: &[Entry]) -> Result<(), FailedAttempt> {
        let result = (self.send)(entries.to_vec()).await;
        self.record(entries, result.as_ref().err());
        result
    }

    /// Finds the reports that the receiver refuses for their content, and sends a notice for them.
    async fn send_singly(&self) -> Result<(), FailedAttempt> {
        let mut refused = Vec::new();
        for entry in self.oldest(SINGLE_REPORTS_MAX) {
            match self.attempt(slice::from_ref(&entry)).await {
                Ok(()) => {
                    // A program that refuses unknown kinds of report refuses the notice too.
                    let _ = self.send_notice(&refused).await;
                    self.give_up(&mut refused);
                }
                Err(failed) if failed.is_refusal => refused.push(entry),
                Err(failed) => return Err(failed),
            }
        }
        self.send_notice(&refused).await?;
        self.give_up(&mut refused);
        Ok(())
    }

    async fn send_notice(&self, refused: &[Entry]) -> Result<(), FailedAttempt> {
        let Some(first) = refused.first() else { return Ok(()) };
        (self.send)(vec![first.refusal_notice(refused.len())]).await
    }

    fn give_up(&self, refused: &mut Vec<Entry>) {
        if !refused.is_empty() {
            let receiver = self.receiver.name();
            tracing::warn!(receiver, count = refused.len(), "dropped reports that were refused");
            self.record(refused, None);
            refused.clear();
        }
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
    use std::{cell::RefCell, future::ready, sync::Arc};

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

    fn report(store: &AlarmStore, time: u64) {
        let mut state = store.state();
        state.report_to_all(Report { event: Event::Alarm, time, finding: Finding::Standstill });
        state.outboxes.released = state.outboxes.reported;
    }

    #[tokio::test(start_paused = true)]
    async fn each_acceptable_report_arrives_in_order_whatever_else_is_refused() {
        let cases = (0..32_u32).flat_map(|bits| [(bits, true), (bits, false)]);
        for (refused_bits, takes_notices) in cases {
            for receiver in [mailbox(), Receiver::Slack { url: String::new() }] {
                let store = store_for(&receiver);
                (0..6).for_each(|time| report(&store, time));
                let is_acceptable = |time: &u64| refused_bits & (1 << time) == 0;
                // Until then, the receiver refuses everything.
                let repaired_at = Instant::now() + DAY / 24;
                let accepted = RefCell::new(Vec::new());
                let send = |entries: Vec<Entry>| {
                    let is_taken = entries.iter().all(|entry| match entry.is_alarm() {
                        true => is_acceptable(&entry.content().time_ms),
                        false => takes_notices,
                    });
                    if !is_taken || Instant::now() < repaired_at {
                        let failed = FailedAttempt::new("refused".to_owned());
                        return ready(Err(FailedAttempt { is_refusal: true, ..failed }));
                    }
                    accepted.borrow_mut().extend(entries);
                    ready(Ok(()))
                };
                let delivery = Delivery { store: &store, receiver: &receiver, send };
                timeout(DAY, delivery.run()).await.unwrap();

                let (alarms, notices): (Vec<_>, Vec<_>) =
                    accepted.take().into_iter().partition(Entry::is_alarm);
                let times = alarms.iter().map(|entry| entry.content().time_ms);
                assert_eq!(Vec::from_iter(times), Vec::from_iter((0..6).filter(is_acceptable)));
                let counts = notices.iter().map(|it| it.content().data["count"].as_u64().unwrap());
                let expected = if takes_notices { refused_bits.count_ones() } else { 0 };
                assert_eq!(counts.sum::<u64>(), u64::from(expected));
                assert_eq!(store.warnings(), [""; 0]);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_reports_stays_within_a_daily_quota_of_e_mails() {
        let receiver = mailbox();
        let store = store_for(&receiver);
        let start = Instant::now();
        let sent = RefCell::new(Vec::new());
        let send = |_| {
            sent.borrow_mut().push(start.elapsed().as_secs());
            report(&store, 0);
            ready(Ok(()))
        };
        report(&store, 0);
        let delivery = Delivery { store: &store, receiver: &receiver, send };
        timeout(DAY, delivery.run()).await.unwrap_err();
        assert_eq!(sent.borrow()[19..22], [0, 300, 600]);
        assert!(sent.borrow().len() <= 308);
    }
}
