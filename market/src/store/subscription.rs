//! Records of a subscription: its month, its offers, and the purchase of each in its own scope.
//!
//! ```text
//! in the scope of 16 zeros:
//! Single   "state"                                  start 8 | end of the month 8 | spent before 8
//! Single   "offer" | stream 32 | source | number 8  the listing, which the ledger can forget
//! Single   "seed"                                   as for a buyer; each new offer gets a copy
//! ```
//!
//! Invariant: an offer is on disk before its first channel, so each deposit counts after a crash.

use std::sync::Arc;

use weft_core::{
    codec::{Decode as _, DecodeError, Encode as _, Reader},
    digest::BodyId,
    market::objects::Listing,
    time::Time,
    units::Amount,
};

use super::{BuyerRecords, Position, Scope, Store, StoreError, Table, WriteBatch, records_below};
use crate::{
    purchase::{Predecessor, Subscribed},
    seal::random,
    subscription::{BudgetMonth, Funds},
};

const STATE: &[u8] = b"state";
const OFFER: &[u8] = b"offer";

/// The state that all streams of a subscription share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscriptionState {
    /// Time of the first wanted measurement.
    pub since: Time,
    /// The current month.
    pub month: BudgetMonth,
}

/// Typed access to the records of a subscription. All methods that read or write block.
#[derive(Clone)]
pub struct SubscriptionRecords {
    store: Arc<dyn Store>,
    own: Arc<dyn Store>,
}

impl SubscriptionRecords {
    /// Accesses the records in `store`.
    pub fn new(store: Arc<dyn Store>) -> Self {
        Self { own: Scope([0; 16]).view(store.clone()), store }
    }

    /// The records of the purchase of `offer`.
    pub fn of_offer(&self, offer: BodyId) -> BuyerRecords {
        BuyerRecords::new(Scope::of_offer(offer).view(self.store.clone()))
    }

    /// Reads the state; `None` before the first run.
    pub fn state(&self) -> Result<Option<SubscriptionState>, StoreError> {
        let state = self.own.read(Table::Single, STATE)?.map(|value| decode_state(&value));
        state.transpose().map_err(|_| StoreError::Damaged { what: "a subscription" })
    }

    /// Writes the state.
    pub fn put_state(&self, state: SubscriptionState) -> Result<(), StoreError> {
        // A backup from before the first offer needs the seed too.
        self.seed()?;
        let mut value = state.since.to_bytes();
        state.month.end.encode(&mut value);
        state.month.spent_before.encode(&mut value);
        self.put(STATE, value)
    }

    /// Reads all stored offers. One that was followed several times appears as often.
    pub fn offers(&self) -> Result<Vec<Listing>, StoreError> {
        self.offers_below(OFFER)
    }

    /// Reads the offers with the stream and the source of `listing`, the latest one last.
    pub fn offers_of_stream(&self, listing: &Listing) -> Result<Vec<Listing>, StoreError> {
        self.offers_below(&stream_prefix(listing))
    }

    /// Makes `listing` the latest offer of its stream.
    pub fn put_offer(&self, listing: &Listing) -> Result<(), StoreError> {
        // With one seed for all offers, a restored copy recognises the channels of later offers.
        self.of_offer(listing.id).seed(self.seed()?)?;
        let earlier = self.offers_of_stream(listing)?;
        if earlier.last().is_some_and(|latest| latest.id == listing.id) {
            return Ok(());
        }
        let number = (earlier.len() as u64).to_be_bytes();
        self.put(&[&stream_prefix(listing)[..], &number].concat(), listing.to_bytes())
    }

    /// Reads the progress in the stream of `listing`. `index_of` finds the chunks of another offer
    /// among the holdings.
    pub fn progress(
        &self,
        listing: &Listing,
        since: Time,
        index_of: impl Fn(&Listing) -> Option<usize>,
    ) -> Result<Subscribed, StoreError> {
        let offers = self.offers_of_stream(listing)?;
        for offer @ Listing { id, .. } in offers.iter().rev() {
            let records = self.of_offer(*id);
            let Some(Position { next, is_outdated, .. }) = records.position(id)? else { continue };
            if *id == listing.id {
                return Ok(Subscribed::At(next));
            }
            let missing = records.missing(id)?;
            let index = index_of(offer);
            let kept = offers.iter().filter_map(index_of).collect();
            return Ok(Subscribed::After(Predecessor {
                since,
                next,
                is_outdated,
                missing,
                index,
                kept,
            }));
        }
        Ok(Subscribed::Since(since))
    }

    /// The chunk to request for a purchase from `start` on. `None` for an open channel in that
    /// place, whose settlement can still move the position.
    pub fn first_chunk(&self, offer: BodyId, start: u64) -> Result<Option<u64>, StoreError> {
        let is_resumed = self.funds(offer)?.locked > Amount::ZERO
            && self.of_offer(offer).position(&offer)?.is_some_and(|it| it.next == start);
        Ok((!is_resumed).then_some(start))
    }

    /// Reads the funds of `offer`. A payment without its key counts as locked, as it can return.
    pub fn funds(&self, offer: BodyId) -> Result<Funds, StoreError> {
        let records = self.of_offer(offer);
        let Amount(mut spent) = records.spent(&offer)?;
        let mut locked = 0_u64;
        let mut exposed = 0_u64;
        for channel in records.channels_of(&offer)? {
            let counter = records.counter(&channel.id)?;
            let ticks = counter.keyed();
            let unanswered = counter.paid.max(records.released(&channel.id)?).saturating_sub(ticks);
            exposed =
                exposed.saturating_add(channel.terms.price.0.saturating_mul(unanswered.into()));
            let paid = channel.terms.price.0.saturating_mul(ticks.into());
            spent = spent.saturating_add(paid);
            locked = locked.saturating_add(channel.terms.deposit.0.saturating_sub(paid));
        }
        Ok(Funds { spent: Amount(spent), locked: Amount(locked), exposed: Amount(exposed) })
    }

    fn seed(&self) -> Result<[u8; 32], StoreError> {
        BuyerRecords::new(self.own.clone()).seed(random())
    }

    fn offers_below(&self, prefix: &[u8]) -> Result<Vec<Listing>, StoreError> {
        let invalid = |_| StoreError::Damaged { what: "an offer of a subscription" };
        let records = records_below(&*self.own, Table::Single, prefix)?;
        records.iter().map(|(_, value)| Listing::from_bytes(value).map_err(invalid)).collect()
    }

    fn put(&self, key: &[u8], value: Vec<u8>) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, key, value);
        self.own.write(&batch)
    }
}

fn stream_prefix(Listing { offer, .. }: &Listing) -> Vec<u8> {
    [OFFER, &offer.stream.id().0, &offer.source.to_bytes()].concat()
}

fn decode_state(value: &[u8]) -> Result<SubscriptionState, DecodeError> {
    let mut reader = Reader::new(value);
    let since = Time::decode(&mut reader)?;
    let end = Time::decode(&mut reader)?;
    let spent_before = Amount::decode(&mut reader)?;
    Ok(SubscriptionState { since, month: BudgetMonth { end, spent_before } })
}
