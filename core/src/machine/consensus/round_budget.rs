//! Round budget: a token bucket that slows the rounds under a steady trickle of plain readings.
//!
//! Each reading causes up to five rounds, and each round costs all validators a signature and a
//! sync. So bursts run at the round time, and a lasting trickle at [`SLOW_PAUSE`]. Every other
//! payload and every full round fills the bucket, so that bundles and payments never wait.
//!
//! Invariant: the budget is a local policy. It changes no order and no outcome.

use crate::{
    time::{Span, Time},
    tx::Payload,
};

/// Pause of a round without a token, and the time that earns one. Half the leader timeout.
pub(super) const SLOW_PAUSE: Span = Span::from_millis(100);

/// Size of the bucket: 100 rounds, enough for about 20 readings in a row.
const BURST: Span = Span::from_millis(100 * SLOW_PAUSE.as_millis());

/// Transactions in one round from which its cost no longer matters.
const FULL_ROUND: u32 = 8;

/// The tokens for fast rounds.
#[derive(Debug, Default)]
pub(crate) struct RoundBudget {
    /// Time at which the bucket is full again.
    full_at: Time,
    /// Transactions since the last own checkpoint.
    attached: u32,
    is_empty: bool,
}

impl RoundBudget {
    /// Whether the next round has no token.
    pub(crate) const fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Notes an attached transaction.
    pub(crate) const fn note_attached(&mut self, payload: &Payload) {
        self.attached = self.attached.saturating_add(1);
        if self.attached >= FULL_ROUND || !matches!(payload, Payload::Data(_)) {
            self.full_at = Time::ZERO;
            self.is_empty = false;
        }
    }

    /// Takes the token of an own checkpoint.
    pub(crate) fn note_round(&mut self, now: Time) {
        self.full_at = self.full_at.max(now) + SLOW_PAUSE;
        self.is_empty = self.full_at > now + BURST;
        self.full_at = self.full_at.min(now + BURST + SLOW_PAUSE);
        self.attached = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        digest::BodyId,
        tx::{ContentType, Data, OfferEnd, StreamName},
    };

    /// Runs rounds of 10 ms for 20 s, each with these payloads. Returns the number of rounds.
    fn rounds(payloads: &[Payload]) -> u64 {
        let mut budget = RoundBudget::default();
        let (mut now, mut rounds) = (Time::from_millis(1), 0);
        while now < Time::from_millis(20_000) {
            payloads.iter().for_each(|payload| budget.note_attached(payload));
            now = now + if budget.is_empty() { SLOW_PAUSE } else { Span::from_millis(10) };
            budget.note_round(now);
            rounds += 1;
        }
        rounds
    }

    #[test]
    fn only_a_trickle_of_plain_readings_slows_the_rounds() {
        let stream = StreamName::parse("s").unwrap();
        let reading = Payload::Data(Data {
            stream,
            content_type: ContentType::RAW,
            bytes: [].as_slice().into(),
        });
        assert!(
            (290..310).contains(&rounds(core::slice::from_ref(&reading))),
            "100 tokens, and 10 per second"
        );
        assert_eq!(rounds(&alloc::vec![reading.clone(); 8]), 2_000);
        assert_eq!(rounds(&[reading, Payload::OfferEnd(OfferEnd { offer: BodyId::ZERO })]), 2_000);
    }
}
