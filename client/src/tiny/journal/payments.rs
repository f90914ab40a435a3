//! Payments in the journal: binds each order to one sequence, and accepts each payment once.
//!
//! Invariant: the number of an order never gets a second sequence, whatever a gateway answers. The
//! ledger uses a sequence once, so a number pays at most once.
//!
//! Invariant: accepted payments ascend in the order of the ledger, which applies a body once.
//!
//! Left out on purpose: the content of an order, which the firmware passes again after a restart.

use weft_core::{digest::BodyId, keys::Signer, tx::Head, units::CommitIndex};

use super::{
    super::{
        Sealed,
        payload::Payload as _,
        payment::{Payment, PaymentOrder},
    },
    Journal, JournalError, JournalFlash, Refusal, Sender,
    delivery::skip_sequences,
    receipt::{Outcome, Receipt, hex, member},
    state::State,
};

/// Effect of an answer to a payment order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PaymentProgress {
    /// As [`Progress::Pending`](super::Progress::Pending).
    Pending(u64),
    /// The ledger has applied the transfer.
    Paid,
    /// The transfer took no effect and never will. Another try needs a higher number.
    Failed(PaymentFailure),
    /// This try took no effect, but the transfer stays valid. Seal the same order again later.
    Delayed(Refusal),
    /// The sequence is used, perhaps by an earlier try of this order. Only the history of the
    /// account shows whether it has paid.
    Unknown,
    /// The receipt belongs to another message, and has changed nothing.
    Unrelated,
}

/// Cause for which a transfer has failed for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PaymentFailure {
    /// The balance is too low.
    Insufficient,
    /// The receiver is retired, or has no account and gets less than a new account needs.
    Receiver,
    /// The order has expired before the ledger ordered it.
    Expired,
}

impl<F: JournalFlash> Journal<F> {
    /// Writes the transfer of `order` into `out`, and describes it. The readings need not be
    /// delivered first, but the registration must be.
    ///
    /// The same order gives the same bytes, also after a restart, until an order with a higher
    /// number is sealed. Of different orders with one number, at most one takes effect.
    pub fn seal_payment(
        &mut self,
        sender: &Sender<impl Signer>,
        order: &PaymentOrder<'_>,
        out: &mut [u8],
    ) -> Result<Sealed, JournalError> {
        let mut state = self.state;
        order.fits(&sender.head(0), sender.signer.scheme(), out)?;
        if order.number < state.order_number.max(1) {
            return Err(JournalError::OrderNumber {
                last: state.order_number,
                actual: order.number,
            });
        }
        if sender.registration().is_some() && !state.is_registered {
            return Err(JournalError::Unregistered);
        }
        if order.number > state.order_number {
            if state.sequence == 0 {
                // With its number, an order differs from an equal one before an erasure.
                state.sequence = skip_sequences(0, order.body_id(&sender.head(order.number)));
            }
            state.order_number = order.number;
            if state.has_round() {
                state.order_sequence = state.following_sequence();
            } else {
                state.order_sequence = state.sequence;
                state.sequence = state.following_sequence();
            }
            self.is_order_copied = false;
            self.save(&state)?;
        }
        // Damage to the newest record restores the one before, which must not free the number.
        if !self.is_order_copied {
            self.save(&state)?;
            self.is_order_copied = true;
        }
        Ok(order.seal(&self.order_head(sender, order), &sender.signer, out)?)
    }

    /// Takes the JSON of a delivery receipt for the last sealed order, as [`Self::handle_answer`]
    /// does for readings. Receipts are not signed, so the result is only the gateway's statement.
    pub fn handle_payment_answer(
        &mut self,
        sender: &Sender<impl Signer>,
        order: &PaymentOrder<'_>,
        answer: &[u8],
    ) -> Result<PaymentProgress, JournalError> {
        let own = order.body_id(&self.order_head(sender, order));
        let is_own = |body| body == own && order.number == self.state.order_number;
        if let Some((body, failure)) = parse_failure(answer) {
            let failed = PaymentProgress::Failed(failure);
            return Ok(if is_own(body) { failed } else { PaymentProgress::Unrelated });
        }
        let outcome = match Receipt::parse(answer).ok_or(JournalError::Answer)? {
            Receipt::Pending(number) => return Ok(PaymentProgress::Pending(number)),
            Receipt::Final(body, outcome) if is_own(body) => outcome,
            Receipt::Final(..) => return Ok(PaymentProgress::Unrelated),
        };
        let mut state = self.state;
        let progress = match outcome {
            Outcome::Applied => PaymentProgress::Paid,
            Outcome::BadSignature => PaymentProgress::Delayed(Refusal::Rejected),
            // The ledger can have used the sequence for this refusal.
            Outcome::Refused(Refusal::NotMember) => PaymentProgress::Unknown,
            Outcome::Refused(refusal) | Outcome::TryRefused(refusal) => {
                // The registration opens a missing account, and gives a node the key again.
                state.is_registered &= !matches!(refusal, Refusal::Rejected | Refusal::NotMember);
                PaymentProgress::Delayed(refusal)
            }
            Outcome::Pruned(next) | Outcome::SequenceUsed(next) => {
                leave_sequences(&mut state, next, own)
            }
        };
        if state != self.state {
            self.save(&state)?;
        }
        Ok(progress)
    }

    /// Number of the last sealed order, or 0.
    pub const fn last_order_number(&self) -> u64 {
        self.state.order_number
    }

    /// Stores that the firmware acts on `payment` now. Returns false for a repeat: this payment or
    /// a later one is accepted already.
    ///
    /// The call stores first, so a power cut can lose the action, but never repeats it.
    pub fn accept_payment(&mut self, payment: &Payment) -> Result<bool, JournalError> {
        let accepted = (payment.commit.0, payment.leaf);
        if accepted <= self.state.accepted {
            return Ok(false);
        }
        self.save_twice(&State { accepted, ..self.state }).map(|()| true)
    }

    /// Commit of the last accepted payment, or 0. Earlier commits have only repeats.
    pub const fn last_accepted_commit(&self) -> CommitIndex {
        CommitIndex(self.state.accepted.0)
    }

    fn order_head(&self, sender: &Sender<impl Signer>, order: &PaymentOrder<'_>) -> Head {
        Head { expires: order.expires, ..sender.head(self.state.order_sequence) }
    }

    /// Writes a state with a copy, because damage to the newest record restores the one before.
    fn save_twice(&mut self, state: &State) -> Result<(), JournalError> {
        self.save(state)?;
        // The state holds from the first record on, so the caller must learn of its success.
        self.save(state).or(Ok(()))
    }
}

/// Moves later messages out of the range in which the sequence of the last order was used.
fn leave_sequences(state: &mut State, next: Option<u64>, body: BodyId) -> PaymentProgress {
    // An open round keeps its sequence, and finds a new range by its own answer.
    if !state.has_round() && state.sequence == state.order_sequence.saturating_add(1) {
        // After a restart of sequences, the ledger refuses transfers below the earlier ones.
        let next = next.filter(|next| *next >= state.sequence);
        state.sequence = next.unwrap_or_else(|| skip_sequences(state.sequence, body));
        state.is_confirmed = false;
    }
    PaymentProgress::Unknown
}

/// Returns the body of a receipt with an outcome that ends a transfer.
fn parse_failure(json: &[u8]) -> Option<(BodyId, PaymentFailure)> {
    let failure = match (member(json, b"state")?, member(json, b"outcome")?) {
        (b"final", b"insufficient") => PaymentFailure::Insufficient,
        (b"final", b"dust" | b"no_device") => PaymentFailure::Receiver,
        (b"final" | b"refused", b"expired") => PaymentFailure::Expired,
        _ => return None,
    };
    Some((BodyId(hex(member(json, b"body")?)?), failure))
}
