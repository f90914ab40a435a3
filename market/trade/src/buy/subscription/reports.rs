//! Reports of a subscription: words the notices of its planner, and limits repeated causes.
//!
//! Notes wait in a queue for the task of the program, because their receiver can depend on it.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::broadcast::{self, error::RecvError};
use weft_api::Currency;
use weft_core::{market::terms::Unit, units::Amount};
use weft_market::{
    purchase::Repeat,
    subscription::{Funds, Notice, OfferTerms, STREAMS_MAX, SubscriptionTerms},
};
use weft_text::{
    Notes,
    argument::{BUDGET, MAX_PRICE, PER},
    format::{date, grouped},
};

use crate::buy::gap_notes::GapNote;

/// Time in which a cause is reported once, although it concerns many streams.
const QUIET_TIME: Duration = Duration::from_secs(60);

/// Maximum number of causes in that time. Further ones are reported at a later retry.
const CAUSES_MAX: usize = 32;

/// Maximum number of queued notes. Beyond, the oldest ones are only counted.
const NOTES_MAX: usize = 4 * STREAMS_MAX;

pub(super) struct Reports {
    queue: broadcast::Sender<QueuedNote>,
    pub(super) terms: SubscriptionTerms,
    currency: Currency,
    causes: Mutex<HashMap<String, Instant>>,
}

/// The end of the queue at the program.
pub(super) struct NoteQueue {
    queue: broadcast::Receiver<QueuedNote>,
    notes: Notes,
}

#[derive(Clone)]
struct QueuedNote {
    text: String,
    fields: Vec<(&'static str, Value)>,
}

impl Reports {
    pub(super) fn new(
        terms: SubscriptionTerms,
        currency: Currency,
        notes: Notes,
    ) -> (Self, NoteQueue) {
        let (sender, queue) = broadcast::channel(NOTES_MAX);
        (
            Self { queue: sender, terms, currency, causes: Mutex::default() },
            NoteQueue { queue, notes },
        )
    }

    pub(super) fn report(&self, notice: &Notice) {
        let max_price = self.money(self.terms.max_price);
        let unit = self.terms.unit.name();
        match notice {
            Notice::Following(offer) => {
                let text =
                    format!("following {:?} at {}", offer.stream, self.describe_price(offer));
                self.report_offer("following", offer, &text);
            }
            Notice::PriceTooHigh(offer) => {
                let cause = format!("above the highest price of {max_price}; raise {MAX_PRICE}");
                self.report_price("price_too_high", offer, &cause);
            }
            Notice::OtherUnit(offer) => {
                let cause = format!("but the highest price is per {unit}; change {PER}");
                self.report_price("other_unit", offer, &cause);
            }
            Notice::TooManyStreams(offer) => {
                let text = format!(
                    "warning: {:?} is left out, because a subscription follows at most \
                     {STREAMS_MAX} streams; use several narrower patterns",
                    offer.stream
                );
                self.report_offer("too_many_streams", offer, &text);
            }
            Notice::Unlisted(offer) => {
                let text = format!("waiting: the offer of {:?} has ended", offer.stream);
                self.report_offer("unlisted", offer, &text);
            }
            Notice::Suspended(offer) => {
                let text = format!(
                    "warning: {:?} is suspended, because several payments to its seller have \
                     brought no new readings; it resumes next month, or at a restart",
                    offer.stream
                );
                self.report_offer("suspended", offer, &text);
            }
            Notice::BudgetUsed { spent, withheld, needed, until } => {
                let until_ms = until.as_millis();
                let mut end = format!("at {}", date(until_ms));
                if withheld.0 > 0 {
                    end = format!("when deposits of {} have returned", grouped(*withheld));
                }
                let budget = self.money(self.terms.budget);
                let [spent, needed] = [*spent, *needed].map(grouped);
                let text = format!(
                    "warning: the budget of {budget} is used up: {spent} are spent this month, and \
                     the next deposit needs {needed}; the subscription catches up {end}, or with \
                     a higher {BUDGET}"
                );
                let fields = [("code", json!("budget_used")), ("until", json!(until_ms))];
                self.note(&text, &fields);
            }
        }
    }

    /// Reports that `subject` waits, unless the cause was reported a moment ago.
    pub(super) fn report_wait(&self, subject: &str, cause: &str) {
        let mut causes = self.causes.lock();
        causes.retain(|_, reported| reported.elapsed() < QUIET_TIME);
        if causes.len() < CAUSES_MAX && !causes.contains_key(cause) {
            causes.insert(cause.to_owned(), Instant::now());
            self.note(&format!("waiting: {subject:?}: {cause}"), &[]);
        }
    }

    pub(super) fn report_gap(&self, stream: &str, GapNote { text, field }: GapNote) {
        self.note(&format!("{text} (stream {stream:?})"), &[field, ("stream", json!(stream))]);
    }

    pub(super) fn report_repeat(&self, offer: &OfferTerms, cause: &str) {
        let text = format!("warning: {:?}: {cause}; other readings follow", offer.stream);
        self.report_offer(Repeat::CODE, offer, &text);
    }

    /// Reports a note about the sensor signatures of `offer`.
    pub(super) fn report_signatures(&self, code: &str, offer: &OfferTerms, note: &str) {
        self.report_offer(code, offer, &format!("{note} (stream {:?})", offer.stream));
    }

    pub(super) fn report_end(&self, Funds { spent, locked, .. }: Funds) {
        let budget = self.money(self.terms.budget);
        let mut text = format!("spent {} of {budget} this month", grouped(spent));
        if locked.0 > 0 {
            let locked = grouped(locked);
            text +=
                &format!("; deposits of {locked} serve the next run, or return within 25 hours");
        }
        let fields = [("spent", json!(spent.to_string())), ("locked", json!(locked.to_string()))];
        self.note(&text, &fields);
    }

    fn report_price(&self, code: &str, offer: &OfferTerms, cause: &str) {
        let stream = &offer.stream;
        let price = self.describe_price(offer);
        let text = format!("warning: {stream:?} costs {price}, {cause}, or wait for a new offer");
        self.report_offer(code, offer, &text);
    }

    fn report_offer(&self, code: &str, offer: &OfferTerms, text: &str) {
        let id = offer.id.to_string();
        let fields = [("code", json!(code)), ("stream", json!(offer.stream)), ("offer", json!(id))];
        self.note(text, &fields);
    }

    fn describe_price(&self, offer: &OfferTerms) -> String {
        format!("{} per {}", self.money(offer.price), offer.unit.map_or("unknown unit", Unit::name))
    }

    fn money(&self, amount: Amount) -> String {
        self.currency.amount(grouped(amount))
    }

    fn note(&self, text: &str, fields: &[(&'static str, Value)]) {
        // The program may have dropped the subscription.
        let _ = self.queue.send(QueuedNote { text: text.to_owned(), fields: fields.to_vec() });
    }
}

impl NoteQueue {
    /// Passes the next note on. Returns false after the last one. Cancel safe.
    pub(super) async fn forward(&mut self) -> bool {
        match self.queue.recv().await {
            Ok(note) => self.notes.note_with(&note.text, &note.fields),
            Err(RecvError::Lagged(count)) => {
                self.notes.note(&format!("note: {count} notes are left out"))
            }
            Err(RecvError::Closed) => return false,
        }
        true
    }

    /// Passes all queued notes on.
    pub(super) async fn flush(&mut self) {
        while !self.queue.is_empty() && self.forward().await {}
    }
}
