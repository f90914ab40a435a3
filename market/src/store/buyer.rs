//! Records of a buyer in the market store.
//!
//! ```text
//! Purchase   channel 32   secret 32 | sealed body that opens the channel
//! Progress   channel 32   `buyer::Counter`
//! Spent      offer 32     base units 8, spent through settled channels
//! Spent      offer 32 | channel 32   first chunk 8 | end of the received chunks 8, once settled
//! ```
//!
//! Invariant: the secret of a pay chain is on disk before its channel is opened. Otherwise a crash
//! could lock a deposit that nobody can spend.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use weft_core::{
    codec::{Decode as _, Encode as _, Reader},
    digest::BodyId,
    market::chain::PayChain,
    tx::{ChannelOpen, Payload, SealedBody},
    units::Amount,
};

use super::{Store, StoreError, Table, WriteBatch};
use crate::buyer::Counter;

/// Number of records per read.
const PAGE: usize = 256;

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

/// Typed access to the records of a buyer. All methods that read or write block.
#[derive(Clone)]
pub struct BuyerRecords {
    store: Arc<dyn Store>,
}

impl BuyerRecords {
    /// Accesses the records in `store`.
    pub fn new(store: Arc<dyn Store>) -> Self {
        Self { store }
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
            let chunks = encode_range(&(counter.next..counter.next));
            batch.put(Table::Spent, &range_key(&terms.offer, &channel), chunks);
        }
        self.store.write(&batch)
    }

    /// Reads all channels, in the order of their ids.
    pub fn purchases(&self) -> Result<Vec<Purchase>, StoreError> {
        let invalid = || StoreError::Damaged { what: "a channel" };
        let values = self.values_below(Table::Purchase, &[])?;
        values.iter().map(|value| decode_purchase(value).ok_or_else(invalid)).collect()
    }

    /// The first chunk of `offer`, at or after `from`, that no open or settled channel has bought.
    pub fn first_unbought(&self, offer: &BodyId, from: u64) -> Result<u64, StoreError> {
        let mut ranges = Vec::new();
        for value in self.values_below(Table::Spent, offer.as_bytes())? {
            ranges.push(decode_range(&value)?);
        }
        for purchase in self.purchases()? {
            if purchase.terms().is_some_and(|terms| terms.offer == *offer) {
                ranges.extend(self.bought(offer, &purchase.channel())?);
            }
        }
        ranges.sort_by_key(|range| range.start);
        let skip =
            |next: u64, range: &Range<u64>| if range.contains(&next) { range.end } else { next };
        Ok(ranges.iter().fold(from, skip))
    }

    /// The chunks that a stored channel has received; `None` without a payment.
    fn bought(&self, offer: &BodyId, channel: &BodyId) -> Result<Option<Range<u64>>, StoreError> {
        let counter = self.counter(channel)?;
        let first = match self.store.read(Table::Spent, &range_key(offer, channel))? {
            Some(value) => decode_range(&value)?.start,
            // An earlier program opened the channel.
            None => 0,
        };
        Ok((counter.paid > 0).then(|| first..counter.lacking()))
    }

    /// The values of all keys that extend `prefix`, in the order of the keys.
    fn values_below(&self, table: Table, prefix: &[u8]) -> Result<Vec<Bytes>, StoreError> {
        let (mut values, mut from) = (Vec::new(), prefix.to_vec());
        loop {
            from.push(0);
            let mut page = self.store.list(table, &from, PAGE)?;
            page.retain(|(key, _)| key.starts_with(prefix));
            let is_last = page.len() < PAGE;
            for (key, value) in page {
                values.push(value);
                from = key;
            }
            if is_last {
                return Ok(values);
            }
        }
    }

    /// Reads the payment counter of a channel.
    pub fn counter(&self, channel: &BodyId) -> Result<Counter, StoreError> {
        let invalid = || StoreError::Damaged { what: "the payments of a channel" };
        let found = self.store.read(Table::Progress, channel.as_bytes())?;
        Counter::from_bytes(&found.ok_or_else(invalid)?).map_err(|_| invalid())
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
        let channel = purchase.channel();
        let mut batch = WriteBatch::default();
        if let Some(terms) = purchase.terms() {
            let paid = self.counter(&channel)?.paid;
            let Amount(before) = self.spent(&terms.offer)?;
            let spent = terms.price.0.saturating_mul(paid.into());
            let spent = Amount(before.saturating_add(spent));
            batch.put(Table::Spent, terms.offer.as_bytes(), spent.to_bytes());
            let key = range_key(&terms.offer, &channel);
            match self.bought(&terms.offer, &channel)? {
                Some(chunks) => batch.put(Table::Spent, &key, encode_range(&chunks)),
                None => batch.remove(Table::Spent, &key),
            }
        }
        batch.remove(Table::Purchase, channel.as_bytes());
        batch.remove(Table::Progress, channel.as_bytes());
        self.store.write(&batch)
    }
}

/// Creates the batch that writes the payment counter of a channel.
pub(crate) fn progress(channel: &BodyId, counter: &Counter) -> WriteBatch {
    let mut batch = WriteBatch::default();
    batch.put(Table::Progress, channel.as_bytes(), counter.to_bytes());
    batch
}

fn range_key(offer: &BodyId, channel: &BodyId) -> Vec<u8> {
    [offer.to_bytes(), channel.to_bytes()].concat()
}

fn encode_range(chunks: &Range<u64>) -> Vec<u8> {
    [chunks.start.to_le_bytes(), chunks.end.to_le_bytes()].concat()
}

fn decode_range(value: &Bytes) -> Result<Range<u64>, StoreError> {
    let mut reader = Reader::new(value);
    match (reader.u64(), reader.u64()) {
        (Ok(start), Ok(end)) => Ok(start..end),
        _ => Err(StoreError::Damaged { what: "the chunks of a channel" }),
    }
}

fn decode_purchase(value: &Bytes) -> Option<Purchase> {
    let mut reader = Reader::new(value);
    let secret = reader.array().ok()?;
    let sealed = SealedBody::from_bytes(reader.rest()).ok()?;
    let purchase = Purchase { secret, sealed };
    purchase.terms().is_some().then_some(purchase)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryStore;

    #[test]
    fn stored_ranges_skip_only_the_bought_chunks_of_their_offer() {
        let mut batch = WriteBatch::default();
        batch.put(Table::Spent, &[1; 32], Amount(7).to_bytes());
        for [offer, channel, first, end] in
            [[1_u8, 0, 4, 6], [1, 1, 2, 4], [1, 2, 7, 8], [2, 3, 0, 9]]
        {
            let value = vec![first, 0, 0, 0, 0, 0, 0, 0, end, 0, 0, 0, 0, 0, 0, 0];
            batch.put(Table::Spent, &[[offer; 32], [channel; 32]].concat(), value);
        }
        let records = BuyerRecords::new(Arc::new(MemoryStore::default()));
        records.store().write(&batch).unwrap();
        let first = |from| records.first_unbought(&BodyId([1; 32]), from).unwrap();
        assert_eq!([0, 2, 5, 6, 7, 8].map(first), [0, 6, 6, 6, 8, 8]);
    }
}
