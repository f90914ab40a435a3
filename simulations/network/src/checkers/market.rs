//! Market of the reference ledger: recomputes payments from the shown claims.

use std::collections::BTreeMap;

use bytes::Bytes;
use weft_core::{
    address::Address,
    digest::BodyId,
    halt::Halt,
    machine::Archive,
    market::{
        chain::claim_holds,
        terms::{DUE_AT_ONCE, WITHDRAW_DELAY, may_expire, offer_bond},
    },
    outcome::Outcome,
    time::{Span, Time},
    tx::{Body, ChannelOpen, Claim, Offer, OfferUpdate, Payload},
    units::Amount,
};

use super::{Rule, Violation, expect};

/// Time before its expiry in which a halt extends an offer.
const RENEWAL_PERIOD: Span = Span::from_secs(3_600);

/// Amounts taken from the issuer and given to others.
#[derive(Debug, Default)]
pub(super) struct Moves {
    pub(super) take: u64,
    pub(super) give: Vec<(Address, u64)>,
}

#[derive(Clone, Debug)]
struct Channel {
    payer: Address,
    terms: ChannelOpen,
    ticks: u32,
    paid: u64,
}

impl Channel {
    fn due(&self) -> Time {
        self.terms.expiry + self.terms.grace
    }

    fn claim(&mut self, claim: &Claim) -> Result<(), Outcome> {
        let ChannelOpen { root, salt, length, .. } = &self.terms;
        if claim.index > self.ticks {
            if !claim_holds(root, salt, *length, claim.index, &claim.word, &claim.path) {
                return Err(Outcome::BadClaim);
            }
            self.ticks = claim.index;
        }
        Ok(())
    }

    /// Pays the amount that is owed and not yet paid.
    fn pay(&mut self, give: &mut Vec<(Address, u64)>) {
        let owed = u128::from(self.terms.price.0) * u128::from(self.ticks);
        let owed = u64::try_from(owed).unwrap_or(u64::MAX).min(self.terms.deposit.0);
        give.push((self.terms.payee, owed - self.paid));
        self.paid = owed;
    }
}

/// The dust of a later epoch does not change the bonds of an offer.
#[derive(Debug)]
struct Listing {
    seller: Address,
    offer: Offer,
    /// The sum of both bonds.
    bond: u64,
    revision: u32,
    description: Bytes,
    description_bond: u64,
}

impl Listing {
    /// Executes an update by a seller with this `balance`.
    fn update(
        &mut self,
        update: &OfferUpdate,
        time: Time,
        dust: Amount,
        balance: u64,
    ) -> Result<Moves, Outcome> {
        unless(update.revision == self.revision, Outcome::OfferDiffers)?;
        unless(may_expire(update.expiry, time), Outcome::BadExpiry)?;
        let old = self.description_bond;
        let is_same = update.description == self.description;
        let new = if is_same { old } else { description_bond(dust, &update.description) };
        unless(new <= balance + old, Outcome::Insufficient)?;
        self.bond = self.bond - old + new;
        self.revision += 1;
        self.description = update.description.clone();
        self.description_bond = new;
        self.offer.title = update.title.clone();
        self.offer.expiry = update.expiry;
        Ok(Moves {
            take: new.saturating_sub(old),
            give: vec![(self.seller, old.saturating_sub(new))],
        })
    }
}

/// Offers and channels.
#[derive(Debug, Default)]
pub(super) struct Market {
    offers: BTreeMap<BodyId, Listing>,
    channels: BTreeMap<BodyId, Channel>,
}

impl Market {
    /// Executes refunds that are due in a record with this time.
    pub(super) fn execute_due(&mut self, time: Time) -> Vec<(Address, u64)> {
        let offers = self.offers.iter().map(|(id, one)| (one.offer.expiry, *id));
        let channels = self.channels.iter().map(|(id, channel)| (channel.due(), *id));
        let mut due: Vec<_> = offers.chain(channels).filter(|(due, _)| *due < time).collect();
        due.sort_unstable();
        let mut back = Vec::new();
        for (_, id) in due.into_iter().take(DUE_AT_ONCE) {
            back.extend(self.offers.remove(&id).map(|one| (one.seller, one.bond)));
            let ended = self.channels.remove(&id);
            back.extend(ended.map(|one| (one.payer, one.terms.deposit.0 - one.paid)));
        }
        back
    }

    /// Extends the last hour of each offer, and the grace of each channel, by what `halt` covers.
    pub(super) fn extend(&mut self, halt: Halt) {
        let covered = |start: Time| halt.to.since(start.max(halt.from));
        for Listing { offer, .. } in self.offers.values_mut() {
            offer.expiry = offer.expiry + covered(offer.expiry.before(RENEWAL_PERIOD));
        }
        for Channel { terms, .. } in self.channels.values_mut() {
            terms.expiry = terms.expiry + covered(terms.expiry);
        }
    }

    /// C3: `archive` has the same offers and channels.
    pub(super) fn compare(&self, archive: Archive<'_>) -> Result<(), Violation> {
        for (id, Listing { offer, bond, revision, description, .. }) in &self.offers {
            let details = archive.offer_details(id);
            let kept = archive.listing(id);
            let is_same = kept.as_ref().is_some_and(|it| it.offer == *offer && it.bond.0 == *bond)
                && (details.revision, &details.description) == (*revision, description);
            expect(Rule::C3Conservation, is_same, || {
                format!("{kept:?} with {details:?} should be {:?}", self.offers.get(id))
            })?;
        }
        for (id, channel) in &self.channels {
            let expected = (channel.terms.deposit.0 - channel.paid, channel.due());
            let kept = archive.channel(id).map(|kept| (kept.rest().0, kept.due()));
            expect(Rule::C3Conservation, kept == Some(expected), || {
                format!("channel {id} has the rest and the end {kept:?} instead of {expected:?}")
            })?;
        }
        Ok(())
    }

    fn listed(&mut self, id: &BodyId, time: Time) -> Result<&mut Listing, Outcome> {
        let found = self.offers.get_mut(id).filter(|one| time <= one.offer.expiry);
        found.ok_or(Outcome::NoOffer)
    }

    /// Lists the offer of `body`. Returns its bonds.
    fn list(
        &mut self,
        body: &Body,
        offer: &Offer,
        time: Time,
        dust: Amount,
        balance: u64,
    ) -> Result<u64, Outcome> {
        let description = match &body.payload {
            Payload::DescribedOffer(described) => described.description.clone(),
            _ => Bytes::new(),
        };
        let description_bond = description_bond(dust, &description);
        let bond = offer_bond(dust).0 + description_bond;
        unless(may_expire(offer.expiry, time), Outcome::BadExpiry)?;
        unless(bond <= balance, Outcome::Insufficient)?;
        let offer = offer.clone();
        let listing = Listing {
            seller: body.issuer,
            offer,
            bond,
            revision: 0,
            description,
            description_bond,
        };
        self.offers.insert(body.id(), listing);
        Ok(bond)
    }

    fn channel(&self, id: &BodyId, time: Time) -> Result<Channel, Outcome> {
        let found = self.channels.get(id).filter(|channel| time <= channel.due());
        found.cloned().ok_or(Outcome::NoChannel)
    }

    fn withdraw(&mut self, id: BodyId, time: Time) {
        if let Some(channel) = self.channels.get_mut(&id) {
            channel.terms.expiry = channel.terms.expiry.min(time + WITHDRAW_DELAY);
        }
    }

    /// Executes a market payload of an issuer with this `balance`.
    pub(super) fn trade(
        &mut self,
        body: &Body,
        time: Time,
        dust: Amount,
        balance: u64,
    ) -> Result<Moves, Outcome> {
        let id = body.id();
        let from = body.issuer;
        let in_time = |expiry| unless(may_expire(expiry, time), Outcome::BadExpiry);
        let has = |Amount(sum)| unless(sum <= balance, Outcome::Insufficient).map(|()| sum);
        let is = |owner: Address| unless(from == owner, Outcome::NotYours);
        let mut moves = Moves::default();
        match &body.payload {
            listed if let Some(offer) = listed.offer() => {
                moves.take = self.list(body, offer, time, dust, balance)?;
            }
            Payload::OfferUpdate(update) => {
                let listing = self.listed(&update.offer, time)?;
                return is(listing.seller)
                    .and_then(|()| listing.update(update, time, dust, balance));
            }
            Payload::OfferEnd(end) => {
                is(self.listed(&end.offer, time)?.seller)?;
                moves.give.extend(self.offers.remove(&end.offer).map(|one| (from, one.bond)));
            }
            Payload::ChannelOpen(open) => {
                let Listing { seller, offer, .. } = self.listed(&open.offer, time)?;
                let same = open.payee == *seller && open.price == offer.price;
                unless(same, Outcome::OfferDiffers)?;
                in_time(open.expiry)?;
                unless(open.deposit >= dust, Outcome::SmallDeposit)?;
                moves.take = has(open.deposit)?;
                let opened = Channel { payer: from, terms: open.clone(), ticks: 0, paid: 0 };
                self.channels.insert(id, opened);
            }
            Payload::ChannelTopUp(more) => {
                let mut channel = self.channel(&more.channel, time)?;
                is(channel.payer)?;
                if more.expiry > channel.terms.expiry {
                    in_time(more.expiry)?;
                    channel.terms.expiry = more.expiry;
                }
                has(more.amount)?;
                moves.take = more.amount.0;
                channel.terms.deposit.0 += more.amount.0;
                channel.pay(&mut moves.give);
                self.channels.insert(more.channel, channel);
            }
            Payload::ChannelClaim(claim) => {
                let mut channel = self.channel(&claim.channel, time)?;
                channel.claim(&claim.claim)?;
                channel.pay(&mut moves.give);
                self.channels.insert(claim.channel, channel);
            }
            Payload::ChannelClose(close) => {
                let mut channel = self.channel(&close.channel, time)?;
                is(channel.terms.payee)?;
                close.claim.iter().try_for_each(|claim| channel.claim(claim))?;
                channel.pay(&mut moves.give);
                moves.give.push((channel.payer, channel.terms.deposit.0 - channel.paid));
                self.channels.remove(&close.channel);
            }
            Payload::ChannelWithdraw(wish) => {
                is(self.channel(&wish.channel, time)?.payer)?;
                self.withdraw(wish.channel, time);
            }
            _ => {}
        }
        Ok(moves)
    }
}

/// 1 dust for each 256 bytes.
const fn description_bond(dust: Amount, description: &[u8]) -> u64 {
    dust.0 * description.len().div_ceil(256) as u64
}

fn unless(holds: bool, outcome: Outcome) -> Result<(), Outcome> {
    if holds { Ok(()) } else { Err(outcome) }
}
