//! Market rules of the ledger: offers, channels, and their settlement when they are due.
//!
//! ```text
//! payload -> rules, first failure ends it -> MarketEffect -> Effect -> objects, accounts
//! time    -> due offers and channels      -> MarketEffect -> Effect -> objects, accounts
//! ```
//!
//! Invariants: value is locked in an offer or a channel and released completely. The rules treat an
//! expired channel as removed, whether it is settled or not. So no outcome depends on the number of
//! other due channels. An old claim never reduces a payout.
//!
//! Left out on purpose: sessions and all other data outside the ledger (`weft-market`).
//! docs/spec/market.md has the reasons for these rules.

mod channels;
pub(super) mod index;
mod offers;
pub(super) mod revisions;
mod settled;

use alloc::vec::Vec;

pub(super) use self::settled::write_settlement;
pub(crate) use self::{
    index::{channels_of, offers_from},
    settled::remove_settlements,
};

use super::{Moment, object};
use crate::{
    address::Address,
    digest::BodyId,
    epoch::{NetworkConfig, ProtocolRules},
    machine::interface::Tables,
    market::objects::{Channel, Listing, Settlement},
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::Payload,
    units::Amount,
};

/// Context of a market payload: its body, its issuer and its commit.
#[derive(Clone, Copy)]
pub(super) struct MarketContext<'a> {
    pub(super) at: Moment,
    /// Id of the body.
    pub(super) id: BodyId,
    pub(super) by: &'a Address,
    /// Minimum amount that opens an account.
    pub(super) dust: Amount,
    /// The rules of the protocol in force.
    pub(super) rules: ProtocolRules,
}

impl<'a> MarketContext<'a> {
    pub(super) const fn new(
        at: Moment,
        id: BodyId,
        by: &'a Address,
        config: &NetworkConfig,
    ) -> Self {
        Self { at, id, by, dust: config.params.dust, rules: config.rules() }
    }
}

/// Effect of a market payload, if its issuer can pay for it.
#[derive(Debug, Default)]
pub(super) struct MarketEffect {
    /// Amount that the issuer locks.
    pub(super) locks: Amount,
    /// Payments to accounts.
    pub(super) pays: Vec<(Address, Amount)>,
    pub(super) object: Option<ObjectChange>,
    pub(super) settled: Option<Settlement>,
}

/// Change of an object other than an account.
#[derive(Debug)]
pub(super) struct ObjectChange {
    pub(super) key: ObjectKey,
    pub(super) before: Option<Object>,
    pub(super) after: Option<Object>,
}

impl ObjectChange {
    fn listing(before: Option<Listing>, after: Option<Listing>) -> Option<Self> {
        let key = ObjectKey::listing(&before.as_ref().or(after.as_ref())?.id);
        Some(Self { key, before: before.map(Object::Listing), after: after.map(Object::Listing) })
    }

    pub(super) fn channel(before: Option<Channel>, after: Option<Channel>) -> Option<Self> {
        let key = ObjectKey::channel(&before.as_ref().or(after.as_ref())?.id);
        Some(Self { key, before: before.map(Object::Channel), after: after.map(Object::Channel) })
    }
}

/// Effect of a market payload. Empty for any other payload.
pub(super) fn effect(
    context: MarketContext<'_>,
    payload: &Payload,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    match payload {
        Payload::Data(_)
        | Payload::Transfer(_)
        | Payload::KeyRotate(_)
        | Payload::GovernanceProposal(_)
        | Payload::GovernanceApproval(_)
        | Payload::DeviceClaim(_)
        | Payload::DeviceUpdate(_)
        | Payload::DevicePurchase(_)
        | Payload::GrantRequest(_)
        | Payload::GrantIssuance(_)
        | Payload::GrantUpdate(_)
        | Payload::RecoveryPolicyUpdate(_)
        | Payload::RecoveryApproval(_)
        | Payload::ModulePublication(_)
        | Payload::AgreementProposal(_)
        | Payload::AgreementCall(_)
        | Payload::AgreementVote(_)
        | Payload::AgreementTopUp(_)
        | Payload::Bundle(_)
        | Payload::CountStart(_)
        | Payload::CountEnd(_)
        | Payload::DescribedOffer(_)
        | Payload::OfferUpdate(_)
        | Payload::SelectorPublication(_)
        | Payload::GrantConfirmation(_)
        | Payload::AgreementSettlement(_) => Ok(MarketEffect::default()),
        Payload::Offer(offer) => offers::list(context, offer),
        Payload::OfferEnd(end) => offers::end(context, end, tables),
        Payload::ChannelOpen(open) => channels::open(context, open, tables),
        Payload::ChannelTopUp(more) => channels::top_up(context, more, tables),
        Payload::ChannelClaim(claim) => channels::claim(context, claim, tables),
        Payload::ChannelClose(close) => channels::close(context, close, tables),
        Payload::ChannelWithdraw(request) => channels::withdraw(context, request, tables),
    }
}

/// An offer that is listed at this time.
fn listing(id: &BodyId, now: Time, tables: &Tables<'_>) -> Result<Listing, Outcome> {
    match object(&ObjectKey::listing(id), tables) {
        Some(Object::Listing(listing)) if !listing.is_over(now) => Ok(listing),
        _ => Err(Outcome::NoOffer),
    }
}

/// A channel that is open at this time.
fn channel(id: &BodyId, at: Moment, tables: &Tables<'_>) -> Result<Channel, Outcome> {
    match object(&ObjectKey::channel(id), tables) {
        Some(Object::Channel(channel)) if !channel.is_over(at.time) => Ok(channel),
        _ => Err(Outcome::NoChannel),
    }
}

fn owned(owner: &Address, context: MarketContext<'_>) -> Result<(), Outcome> {
    if owner == context.by { Ok(()) } else { Err(Outcome::NotYours) }
}
