//! Losses of a subscription: payments that have brought no new readings, over all offers.
//!
//! A purchase ends at its first loss, but the next offer gets a new purchase. An honest seller can
//! lose a key at a change of its price, so one loss per stream passes.
//!
//! Invariant: in one month of one run, a stream starts no purchase after its second loss.

use weft_core::{digest::BodyId, units::Amount};

use super::{Funds, OfferTerms};

/// Number of losses that suspends a stream.
const STREAM_LOSSES_MAX: usize = 2;

/// The losses beside the largest one suspend all streams above this part of the budget. Otherwise
/// a seller could go on under new names.
const BUDGET_DIVISOR: u64 = 10;

#[derive(Debug, Default)]
pub(super) struct Losses(Vec<Loss>);

#[derive(Debug)]
struct Loss {
    offer: OfferTerms,
    /// The funds at the end of the purchase.
    funds: Funds,
    kind: LossKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LossKind {
    /// The offer is followed, so its key can still arrive.
    Awaited,
    Unanswered,
    Repeated,
}

impl Losses {
    /// Notes the end of a purchase. One that `has_received` a chunk has had all earlier keys.
    pub(super) fn note_purchase(&mut self, offer: &OfferTerms, funds: Funds, has_received: bool) {
        let is_exposed = funds.exposed > Amount::ZERO;
        if has_received || is_exposed {
            self.0.retain(|loss| loss.offer.id != offer.id || loss.kind != LossKind::Awaited);
        }
        if is_exposed {
            self.0.push(Loss { offer: offer.clone(), funds, kind: LossKind::Awaited });
        }
    }

    pub(super) fn note_repeat(&mut self, offer: &OfferTerms) {
        let funds = Funds::default();
        self.0.push(Loss { offer: offer.clone(), funds, kind: LossKind::Repeated });
    }

    /// Forgets a payment that has returned with its deposit.
    pub(super) fn note_refund(&mut self, offer: BodyId, funds: Funds) {
        if funds.locked == Amount::ZERO {
            self.0.retain(|loss| loss.offer.id != offer || loss.funds.spent != funds.spent);
        }
    }

    /// Gives up the keys of the offers that the subscription has left.
    pub(super) fn give_up(&mut self, is_followed: impl Fn(BodyId) -> bool) {
        for loss in &mut self.0 {
            if loss.kind == LossKind::Awaited && !is_followed(loss.offer.id) {
                loss.kind = LossKind::Unanswered;
            }
        }
    }

    pub(super) fn suspends(&self, offer: &OfferTerms, budget: Amount) -> bool {
        let counted = self.0.iter().filter(|loss| loss.kind != LossKind::Awaited);
        let amounts = counted.clone().map(|loss| loss.funds.exposed.0);
        let further = amounts.clone().fold(0, u64::saturating_add) - amounts.max().unwrap_or(0);
        let of_stream = counted.filter(|loss| loss.offer.stream_key() == offer.stream_key());
        of_stream.count() >= STREAM_LOSSES_MAX || further > budget.0 / BUDGET_DIVISOR
    }
}
