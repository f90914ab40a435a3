//! Records of a buyer in the market store.
//!
//! ```text
//! Purchase   channel 32   secret 32 | sealed body that opens the channel
//! Progress   channel 32   `buyer::Counter`
//! Spent      offer 32     base units 8, spent through settled channels
//! Single     "seed"       32 secret bytes, from which the pay chains of new channels derive
//! Single     "found" | channel 32   channel of a newer copy of this store, as on the ledger
//! Single     "released" | channel 32   highest index that the buyer has taken back 4
//! ```
//!
//! `buyer_position` has the records of bought and missing chunks.
//!
//! Invariant: the secret of a pay chain is on disk before its channel is opened. Otherwise a crash
//! could lock a deposit that nobody can spend.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _, Reader},
    digest::BodyId,
    market::{chain::PayChain, objects::Channel},
    tx::{ChannelOpen, Payload, SealedBody},
    units::Amount,
};

use super::{
    Store, StoreError, Table, WriteBatch,
    buyer_position::{range_key, start_range},
};
use crate::{bill::Entry, buyer::Counter, purchase::Settled};

/// Prefix of the keys of found channels.
const FOUND: &[u8] = b"found";

/// Payment channel of a buyer.
#[derive(Clone)]
pub struct Purchase {
    /// Last element of the pay chain. Anyone who knows it can spend the deposit.
    pub secret: [u8; 32],
    /// Signed body that opens the channel.
    pub sealed: SealedBody,
}

impl Purchase {
    /// Id of the channel.
    pub fn channel(&self) -> BodyId {
        self.sealed.body.id()
    }

    /// Terms of the channel.
    pub const fn terms(&self) -> Option<&ChannelOpen> {
        match &self.sealed.body.payload {
            Payload::ChannelOpen(open) => Some(open),
            _ => None,
        }
    }

    /// Computes the pay chain, with one hash per tick.
    pub fn chain(&self) -> Option<PayChain> {
        let terms = self.terms()?;
        PayChain::new(terms.salt, self.secret, terms.length)
    }
}

/// Channel that is not known to be settled.
#[derive(Clone)]
pub(crate) struct StoredChannel {
    pub(crate) id: BodyId,
    pub(crate) payer: Address,
    /// Terms at the time of the record.
    pub(crate) terms: ChannelOpen,
    /// `None` if a newer copy of this store opened the channel.
    pub(crate) purchase: Option<Purchase>,
}

impl StoredChannel {
    fn of(purchase: Purchase) -> Option<Self> {
        let id = purchase.channel();
        let payer = purchase.sealed.body.issuer;
        Some(Self { id, payer, terms: purchase.terms()?.clone(), purchase: Some(purchase) })
    }
}

/// Typed access to the records of a buyer. All methods that read or write block.
#[derive(Clone)]
pub struct BuyerRecords {
    store: Arc<dyn Store>,
    pub(super) held: Arc<[Range<u64>]>,
}

impl BuyerRecords {
    /// Accesses the records in `store`.
    pub fn new(store: Arc<dyn Store>) -> Self {
        Self { store, held: Arc::default() }
    }

    /// Counts `chunks` as bought, because the buyer has them from another offer of the stream. The
    /// records must then serve one offer only.
    #[must_use]
    pub fn holding(self, chunks: Vec<Range<u64>>) -> Self {
        Self { held: chunks.into(), ..self }
    }

    /// The underlying store.
    pub fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// The underlying store, under the name of earlier versions.
    #[doc(hidden)]
    pub fn shelf(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Writes a channel before it is opened.
    pub fn put(&self, purchase: &Purchase, counter: &Counter) -> Result<(), StoreError> {
        let channel = purchase.channel();
        let mut record = purchase.secret.to_vec();
        purchase.sealed.encode(&mut record);
        let mut batch = progress(&channel, counter);
        batch.put(Table::Purchase, channel.as_bytes(), record);
        if let Some(terms) = purchase.terms() {
            start_range(&mut batch, &terms.offer, &channel, counter.next);
        }
        self.store.write(&batch)
    }

    /// Reads all channels, in the order of their ids.
    pub fn purchases(&self) -> Result<Vec<Purchase>, StoreError> {
        let invalid = || StoreError::Damaged { what: "a channel" };
        let records = self.records_below(Table::Purchase, &[])?;
        records.iter().map(|(_, value)| decode_purchase(value).ok_or_else(invalid)).collect()
    }

    /// Reads the channels of `offer`, oldest first.
    pub(crate) fn channels_of(&self, offer: &BodyId) -> Result<Vec<StoredChannel>, StoreError> {
        let mut all: Vec<_> = self.purchases()?.into_iter().filter_map(StoredChannel::of).collect();
        for (_, value) in self.records_below(Table::Single, FOUND)? {
            let Channel { id, payer, terms, .. } = Channel::from_bytes(&value)
                .map_err(|_| StoreError::Damaged { what: "a channel" })?;
            all.push(StoredChannel { id, payer, terms, purchase: None });
        }
        all.retain(|channel| channel.terms.offer == *offer);
        all.sort_by_key(|channel| channel.terms.expiry);
        Ok(all)
    }

    /// Writes a channel that a newer copy of this store has opened. `next` is the first chunk that
    /// this copy lacks.
    pub(crate) fn put_found(&self, channel: &Channel, next: u64) -> Result<(), StoreError> {
        let mut batch = progress(&channel.id, &Counter::starting_at(next));
        batch.put(Table::Single, &found_key(&channel.id), channel.to_bytes());
        start_range(&mut batch, &channel.terms.offer, &channel.id, next);
        self.store.write(&batch)
    }

    /// Reads the seed of pay chains, or stores `fresh` as the seed.
    pub(crate) fn seed(&self, fresh: [u8; 32]) -> Result<[u8; 32], StoreError> {
        if let Some(seed) = self.store.read(Table::Single, b"seed")? {
            let invalid = StoreError::Damaged { what: "the seed of pay chains" };
            return seed[..].try_into().map_err(|_| invalid);
        }
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, b"seed", fresh.to_vec());
        self.store.write(&batch).map(|()| fresh)
    }

    pub(super) fn records_below(
        &self,
        table: Table,
        prefix: &[u8],
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        super::records_below(&*self.store, table, prefix)
    }

    /// Reads the payment counter of a channel.
    pub fn counter(&self, channel: &BodyId) -> Result<Counter, StoreError> {
        let invalid = || StoreError::Damaged { what: "the payments of a channel" };
        let found = self.store.read(Table::Progress, channel.as_bytes())?;
        Counter::from_bytes(&found.ok_or_else(invalid)?).map_err(|_| invalid())
    }

    /// Writes the payments of a channel, for a driver without a writer of its own.
    #[doc(hidden)]
    pub fn put_counter(
        &self,
        channel: &BodyId,
        counter: &Counter,
        released: u32,
    ) -> Result<(), StoreError> {
        let mut batch = progress(channel, counter);
        put_released(&mut batch, channel, released);
        self.store.write(&batch)
    }

    /// Reads the value of [`Buyer::released`](crate::buyer::Buyer::released) for a channel.
    pub fn released(&self, channel: &BodyId) -> Result<u32, StoreError> {
        let found = self.store.read(Table::Single, &released_key(channel))?;
        let index = found.map_or(Ok(0), |bytes| Reader::new(&bytes).u32());
        index.map_err(|_| StoreError::Damaged { what: "the payments of a channel" })
    }

    /// Reads the amount spent on an offer through settled channels.
    pub fn spent(&self, offer: &BodyId) -> Result<Amount, StoreError> {
        let invalid = || StoreError::Damaged { what: "the amount spent" };
        match self.store.read(Table::Spent, offer.as_bytes())? {
            None => Ok(Amount::ZERO),
            Some(found) => Amount::from_bytes(&found).map_err(|_| invalid()),
        }
    }

    /// Deletes a settled or rejected channel, but keeps its amount spent and its range of chunks.
    pub fn forget(&self, purchase: &Purchase) -> Result<(), StoreError> {
        self.forget_claimed(purchase, None)
    }

    /// As [`Self::forget`], for a channel that paid out `claimed` ticks, if that is known.
    #[doc(hidden)]
    pub fn forget_claimed(
        &self,
        purchase: &Purchase,
        claimed: Option<u32>,
    ) -> Result<(), StoreError> {
        let channel = StoredChannel::of(purchase.clone());
        channel.map_or(Ok(()), |channel| self.settle(&channel, claimed, false))
    }

    /// Deletes a channel that never opened. The position stays as it was.
    pub(crate) fn remove_rejected(&self, purchase: &Purchase) -> Result<(), StoreError> {
        let id = purchase.channel();
        let mut batch = WriteBatch::default();
        if let Some(terms) = purchase.terms() {
            batch.remove(Table::Spent, &range_key(&terms.offer, &id));
        }
        batch.remove(Table::Purchase, id.as_bytes());
        batch.remove(Table::Progress, id.as_bytes());
        self.store.write(&batch)
    }

    /// As [`Self::forget`], by the rule of [`Settled::of`].
    pub(crate) fn settle(
        &self,
        channel: &StoredChannel,
        claimed: Option<u32>,
        is_per_chunk: bool,
    ) -> Result<(), StoreError> {
        let StoredChannel { id, terms, .. } = channel;
        let settled = Settled::of(&self.counter(id)?, self.released(id)?, claimed, is_per_chunk);
        let mut batch = self.close_range(channel, &settled)?;
        let Amount(before) = self.spent(&terms.offer)?;
        let spent = before.saturating_add(terms.price.0.saturating_mul(settled.ticks.into()));
        batch.put(Table::Spent, terms.offer.as_bytes(), Amount(spent).to_bytes());
        batch.remove(Table::Purchase, id.as_bytes());
        batch.remove(Table::Single, &found_key(id));
        batch.remove(Table::Single, &released_key(id));
        batch.remove(Table::Progress, id.as_bytes());
        batch.bill(*id, Entry::Ended(claimed));
        self.store.write(&batch)
    }
}

/// Creates the batch that writes the payment counter of a channel.
pub(crate) fn progress(channel: &BodyId, counter: &Counter) -> WriteBatch {
    let mut batch = WriteBatch::default();
    batch.put(Table::Progress, channel.as_bytes(), counter.to_bytes());
    batch
}

/// Adds the highest index that was taken back to the write of a counter.
pub(crate) fn put_released(batch: &mut WriteBatch, channel: &BodyId, index: u32) {
    if index > 0 {
        batch.put(Table::Single, &released_key(channel), index.to_le_bytes().to_vec());
    }
}

fn released_key(channel: &BodyId) -> Vec<u8> {
    [&b"released"[..], channel.as_bytes()].concat()
}

fn found_key(channel: &BodyId) -> Vec<u8> {
    [FOUND, channel.as_bytes()].concat()
}

fn decode_purchase(value: &Bytes) -> Option<Purchase> {
    let mut reader = Reader::new(value);
    let secret = reader.array().ok()?;
    let sealed = SealedBody::from_bytes(reader.rest()).ok()?;
    let purchase = Purchase { secret, sealed };
    purchase.terms().is_some().then_some(purchase)
}
