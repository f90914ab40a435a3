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
//! The position in an offer, over all of its channels:
//!
//! ```text
//! Spent    offer 32 | channel 32             first chunk 8 | end of the chunks 8, once settled
//! Single   "position" | offer 32             next chunk 8 | 1 if outdated, of a settled channel
//! Single   "return" | offer 32               next live chunk 8, or nothing, after a period
//! Single   "gap" | offer 32 | first chunk 8  first chunk 8 | end 8, until the gap is reported
//! ```
//!
//! Invariant: the secret of a pay chain is on disk before its channel is opened. Otherwise a crash
//! could lock a deposit that nobody can spend.
//!
//! Invariant: a write that moves the position over missing chunks also stores their gap.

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

use super::{Store, StoreError, Table, WriteBatch};
use crate::{
    bill::Entry,
    buyer::Counter,
    purchase::{Change, ChannelRecord, ChunkSet, LiveStart, Records, Settled, skip_chunks},
};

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
pub struct StoredChannel {
    /// The body that opened the channel.
    pub id: BodyId,
    /// The account that deposited.
    pub payer: Address,
    /// Terms at the time of the record.
    pub terms: ChannelOpen,
    /// `None` if a newer copy of this store opened the channel.
    pub purchase: Option<Purchase>,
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
    pub fn channels_of(&self, offer: &BodyId) -> Result<Vec<StoredChannel>, StoreError> {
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
    pub fn put_found(&self, channel: &Channel, next: u64) -> Result<(), StoreError> {
        let mut batch = progress(&channel.id, &Counter::starting_at(next));
        batch.put(Table::Single, &found_key(&channel.id), channel.to_bytes());
        start_range(&mut batch, &channel.terms.offer, &channel.id, next);
        self.store.write(&batch)
    }

    /// Reads the seed of pay chains, or stores `fresh` as the seed.
    pub fn seed(&self, fresh: [u8; 32]) -> Result<[u8; 32], StoreError> {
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
    pub fn forget_claimed(
        &self,
        purchase: &Purchase,
        claimed: Option<u32>,
    ) -> Result<(), StoreError> {
        let channel = StoredChannel::of(purchase.clone());
        channel.map_or(Ok(()), |channel| self.settle(&channel, claimed, false))
    }

    /// Deletes a channel that never opened. The position stays as it was.
    pub fn remove_rejected(&self, purchase: &Purchase) -> Result<(), StoreError> {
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
    pub fn settle(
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

/// Place at which a purchase continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// First chunk that is not paid.
    pub next: u64,
    /// First paid chunk whose readings are not recorded as received; otherwise `next`.
    pub lacking: u64,
    /// Whether a newer copy of the store has bought an unknown number of further chunks.
    pub is_outdated: bool,
}

impl BuyerRecords {
    /// Reads the records of `offer` for the purchase machine. `open` are its stored channels as the
    /// ledger has them, the newest last.
    pub fn view(&self, offer: &BodyId, open: &[Channel]) -> Result<Records, StoreError> {
        let mut channels = Vec::new();
        for channel in open {
            let counter = self.counter(&channel.id)?;
            channels.push(ChannelRecord::new(channel, counter, self.released(&channel.id)?));
        }
        let position = self.position(offer)?;
        let kept = self.kept_position(offer)?;
        Ok(Records {
            settled: self.spent(offer)?,
            channels,
            bought: self.bought(offer)?,
            position: position.map(|position| position.next),
            is_outdated: position.is_some_and(|position| position.is_outdated),
            interrupted: kept.map(|kept| kept.map_or(LiveStart::Next, LiveStart::At)),
            gaps: self.gaps(offer)?,
        })
    }

    /// Writes a change of the purchase machine.
    pub fn apply(&self, offer: &BodyId, change: Change) -> Result<(), StoreError> {
        match change {
            Change::Skip { channel, to } => self.skip_to(offer, &channel, to),
            Change::Pass { channel, chunk } => {
                self.skip_to(offer, &channel, chunk)?;
                let counter = Counter { next: chunk.saturating_add(1), ..self.counter(&channel)? };
                self.store().write(&progress(&channel, &counter))
            }
            Change::Move { channel, first, is_live } => {
                let has_moved = self.move_to(offer, &channel, first)?;
                if has_moved && is_live { self.forget_position(offer) } else { Ok(()) }
            }
            Change::KeepPosition => self.keep_position(offer),
        }
    }

    /// The chunks that an ended `offer` leaves missing: its gaps, and paid chunks without keys.
    pub fn missing(&self, offer: &BodyId) -> Result<ChunkSet, StoreError> {
        let awaited = self.awaited(offer)?.into_iter().map(|(_, chunks)| chunks);
        Ok(awaited.chain(self.gaps(offer)?).collect())
    }

    /// The paid chunks without keys of each stored channel of `offer` that has some.
    pub fn awaited(&self, offer: &BodyId) -> Result<Vec<(BodyId, Range<u64>)>, StoreError> {
        let mut awaited = Vec::new();
        for channel in self.channels_of(offer)? {
            let counter = self.counter(&channel.id)?;
            awaited.push((channel.id, counter.lacking()..counter.next));
        }
        awaited.retain(|(_, chunks)| !chunks.is_empty());
        Ok(awaited)
    }

    /// The first chunk of `offer`, at or after `from`, that no open or settled channel has bought.
    pub fn first_unbought(&self, offer: &BodyId, from: u64) -> Result<u64, StoreError> {
        Ok(self.bought(offer)?.first_absent(from))
    }

    /// The first bought chunk of `offer` after the unbought chunk `from`.
    pub fn next_bought(&self, offer: &BodyId, from: u64) -> Result<Option<u64>, StoreError> {
        Ok(self.bought(offer)?.ranges().iter().map(|range| range.start).find(|start| *start > from))
    }

    /// Reads the position in `offer`; `None` before its first channel.
    pub fn position(&self, offer: &BodyId) -> Result<Option<Position>, StoreError> {
        let settled = self.settled_position(offer)?;
        let counter = match (self.channels_of(offer)?.last(), settled) {
            (Some(newest), _) => self.counter(&newest.id)?,
            (None, Some((next, _))) => Counter::starting_at(next),
            (None, None) => return Ok(None),
        };
        let next = self.first_unbought(offer, counter.next)?;
        let lacking = if counter.unkeyed.is_empty() { next } else { counter.lacking() };
        Ok(Some(Position { next, lacking, is_outdated: settled == Some((next, true)) }))
    }

    /// The chunk from which a live purchase of `offer` continues, before it passes bought ones.
    pub fn live_position(&self, offer: &BodyId) -> Result<Option<u64>, StoreError> {
        match self.kept_position(offer)? {
            Some(kept) => Ok(kept),
            None => Ok(self.position(offer)?.map(|position| position.lacking)),
        }
    }

    /// Gives up the chunks below `to` that `channel` lacks, paid or not, and stores their gap. No
    /// session may use the channel meanwhile.
    pub fn skip_to(&self, offer: &BodyId, channel: &BodyId, to: u64) -> Result<(), StoreError> {
        let mut counter = self.counter(channel)?;
        let gap = skip_chunks(&mut counter, to);
        let mut batch = progress(channel, &counter);
        put_gap(&mut batch, offer, &gap);
        self.store().write(&batch)
    }

    /// Lets an open channel continue at chunk `first`, and keeps its bought chunks. Returns false
    /// if the channel waits for a key. No session may use the channel meanwhile.
    pub fn move_to(
        &self,
        offer: &BodyId,
        channel: &BodyId,
        first: u64,
    ) -> Result<bool, StoreError> {
        let counter = self.counter(channel)?;
        let stored = self.channels_of(offer)?.into_iter().find(|one| one.id == *channel);
        let Some(stored) = stored.filter(|_| counter.unkeyed.is_empty()) else { return Ok(false) };
        let bought = self.range_of(&stored, &counter)?;
        let mut batch = progress(channel, &Counter { next: first, ..counter });
        if !bought.is_empty() {
            // No channel has this id, so the range counts as that of a settled one.
            let mut id = BodyId::ZERO;
            id.0[..16].copy_from_slice(&encode_range(&bought));
            batch.put(Table::Spent, &range_key(offer, &id), encode_range(&bought));
        }
        start_range(&mut batch, offer, channel, first);
        self.store().write(&batch).map(|()| true)
    }

    /// Keeps the position in `offer` before the purchase of a period moves it, unless it is kept.
    pub fn keep_position(&self, offer: &BodyId) -> Result<(), StoreError> {
        if self.kept_position(offer)?.is_some() {
            return Ok(());
        }
        let mut awaited = Vec::new();
        for channel in self.channels_of(offer)? {
            awaited.extend(self.counter(&channel.id)?.unkeyed.iter().map(|paid| paid.sequence));
        }
        // Only a live purchase reports the held chunks that it passes.
        let position = self.clone().holding(Vec::new()).position(offer)?;
        // A chunk without its key is bought again if its payment comes back.
        let next = position.map(|it| awaited.into_iter().fold(it.next, u64::min));
        let next = next.map(|next| next.to_le_bytes().to_vec());
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, &return_key(offer), next.unwrap_or_default());
        self.store().write(&batch)
    }

    /// Reads the kept position. The inner `None` stands for an offer that had no position.
    pub fn kept_position(&self, offer: &BodyId) -> Result<Option<Option<u64>>, StoreError> {
        let found = self.store().read(Table::Single, &return_key(offer))?;
        Ok(found.map(|bytes| Reader::new(&bytes).u64().ok()))
    }

    /// Deletes the kept position, once a channel continues there.
    pub fn forget_position(&self, offer: &BodyId) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.remove(Table::Single, &return_key(offer));
        self.store().write(&batch)
    }

    /// The parts of `chunks` that no channel has bought or given up, ascending.
    pub fn unbought(
        &self,
        offer: &BodyId,
        chunks: Range<u64>,
    ) -> Result<Vec<Range<u64>>, StoreError> {
        Ok(self.bought(offer)?.absent(chunks))
    }

    /// Reads the gaps of `offer` that are not reported yet, ascending.
    pub fn gaps(&self, offer: &BodyId) -> Result<Vec<Range<u64>>, StoreError> {
        let records = self.records_below(Table::Single, &gap_prefix(offer))?;
        records.iter().map(|(_, value)| decode_range(value)).collect()
    }

    /// Deletes the gaps of `offer` after their report.
    pub fn forget_gaps(&self, offer: &BodyId) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        for (key, _) in self.records_below(Table::Single, &gap_prefix(offer))? {
            batch.remove(Table::Single, &key);
        }
        self.store().write(&batch)
    }

    /// Creates the writes that keep the chunks of a settled channel. Adjacent ranges become one, so
    /// their number does not grow with the channels.
    fn close_range(
        &self,
        channel: &StoredChannel,
        settled: &Settled,
    ) -> Result<WriteBatch, StoreError> {
        let offer = &channel.terms.offer;
        let counter = Counter { paid: settled.ticks, ..Counter::starting_at(settled.gap.end) };
        let mut batch = WriteBatch::default();
        put_gap(&mut batch, offer, &settled.gap);
        let is_outdated =
            settled.is_outdated || self.settled_position(offer)? == Some((counter.next, true));
        put_position(&mut batch, offer, counter.next, is_outdated);
        let mut chunks = self.range_of(channel, &counter)?;
        let open = self.channels_of(offer)?;
        for (key, value) in self.records_below(Table::Spent, offer.as_bytes())? {
            let other = decode_range(&value)?;
            let is_settled = open.iter().all(|one| range_key(offer, &one.id) != key);
            if is_settled && other.start <= chunks.end && chunks.start <= other.end {
                chunks = chunks.start.min(other.start)..chunks.end.max(other.end);
                batch.remove(Table::Spent, &key);
            }
        }
        batch.put(Table::Spent, &range_key(offer, &channel.id), encode_range(&chunks));
        Ok(batch)
    }

    /// The chunks that are bought, held or given up.
    fn bought(&self, offer: &BodyId) -> Result<ChunkSet, StoreError> {
        Ok(self.held.iter().cloned().chain(self.paid(offer)?).collect())
    }

    /// The ranges of chunks that the channels of `offer` have bought or given up.
    fn paid(&self, offer: &BodyId) -> Result<Vec<Range<u64>>, StoreError> {
        let mut ranges = Vec::new();
        for (_, value) in self.records_below(Table::Spent, offer.as_bytes())? {
            ranges.push(decode_range(&value)?);
        }
        for channel in self.channels_of(offer)? {
            ranges.push(self.range_of(&channel, &self.counter(&channel.id)?)?);
        }
        ranges.retain(|range| !range.is_empty());
        Ok(ranges)
    }

    fn range_of(&self, channel: &StoredChannel, to: &Counter) -> Result<Range<u64>, StoreError> {
        let key = range_key(&channel.terms.offer, &channel.id);
        let value = self.store().read(Table::Spent, &key)?;
        let value = value.ok_or(StoreError::Damaged { what: "the chunks of a channel" })?;
        Ok(decode_range(&value)?.start..to.next)
    }

    fn settled_position(&self, offer: &BodyId) -> Result<Option<(u64, bool)>, StoreError> {
        let Some(value) = self.store().read(Table::Single, &position_key(offer))? else {
            return Ok(None);
        };
        let mut reader = Reader::new(&value);
        match (reader.u64(), reader.u8()) {
            (Ok(next), Ok(is_outdated)) => Ok(Some((next, is_outdated == 1))),
            _ => Err(StoreError::Damaged { what: "the position of a purchase" }),
        }
    }
}

/// Creates the batch that writes the payment counter of a channel.
pub fn progress(channel: &BodyId, counter: &Counter) -> WriteBatch {
    let mut batch = WriteBatch::default();
    batch.put(Table::Progress, channel.as_bytes(), counter.to_bytes());
    batch
}

/// Adds the highest index that was taken back to the write of a counter.
pub fn put_released(batch: &mut WriteBatch, channel: &BodyId, index: u32) {
    if index > 0 {
        batch.put(Table::Single, &released_key(channel), index.to_le_bytes().to_vec());
    }
}

/// Writes the place at which `offer` continues once it has no channel.
pub(super) fn put_position(batch: &mut WriteBatch, offer: &BodyId, next: u64, is_outdated: bool) {
    let value = [&next.to_le_bytes()[..], &[is_outdated.into()]].concat();
    batch.put(Table::Single, &position_key(offer), value);
}

/// Writes the first chunk of a new channel.
pub(super) fn start_range(batch: &mut WriteBatch, offer: &BodyId, channel: &BodyId, first: u64) {
    batch.put(Table::Spent, &range_key(offer, channel), encode_range(&(first..first)));
}

pub(super) fn range_key(offer: &BodyId, channel: &BodyId) -> Vec<u8> {
    [&offer.as_bytes()[..], channel.as_bytes()].concat()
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

fn put_gap(batch: &mut WriteBatch, offer: &BodyId, gap: &Range<u64>) {
    if !gap.is_empty() {
        let key = [&gap_prefix(offer), &gap.start.to_be_bytes()[..]].concat();
        batch.put(Table::Single, &key, encode_range(gap));
    }
}

fn gap_prefix(offer: &BodyId) -> Vec<u8> {
    [&b"gap"[..], offer.as_bytes()].concat()
}

fn return_key(offer: &BodyId) -> Vec<u8> {
    [&b"return"[..], offer.as_bytes()].concat()
}

pub(super) fn position_key(offer: &BodyId) -> Vec<u8> {
    [&b"position"[..], offer.as_bytes()].concat()
}

fn encode_range(chunks: &Range<u64>) -> Vec<u8> {
    [chunks.start.to_le_bytes(), chunks.end.to_le_bytes()].concat()
}

pub(super) fn decode_range(value: &Bytes) -> Result<Range<u64>, StoreError> {
    let mut reader = Reader::new(value);
    match (reader.u64(), reader.u64()) {
        (Ok(start), Ok(end)) => Ok(start..end),
        _ => Err(StoreError::Damaged { what: "the chunks of a channel" }),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weft_core::units::Amount;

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
        let unbought = |chunks| records.unbought(&BodyId([1; 32]), chunks).unwrap();
        assert_eq!(unbought(1..10), [1..2, 6..7, 8..10]);
        assert_eq!(unbought(3..6), []);
    }
}
