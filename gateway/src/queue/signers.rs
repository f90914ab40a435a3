//! Stored signers of private devices, and the signed messages whose readings are in the queue.
//!
//! ```text
//! P | device 36             -> pin              the account that may sign under the present token
//! Q | issuer 32 | device 36 -> used sequences
//! R | issuer 32 | device 36 -> count 8          of those that were last seen on the ledger too
//! S | first id 8 BE         -> last id 8 | issuer 32 | sequence 8 | message, unless it is changed
//! T | issuer 32 | device 36 | end 8 BE -> start 8   a gap that the used sequences have given up
//! ```
//!
//! Invariant: one write stores a message, its readings, its sequence and its final receipt. The
//! write that removes its first reading removes the message.

use std::{
    collections::{HashMap, VecDeque},
    ops::{Range, RangeInclusive},
};

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    device::AccountRef,
};
use weft_durable::Database;
use weft_formats::signed::{Message, MessageCopy, Route};
use weft_series::KeptSequences;

use super::{
    Store, StoreError, WriteBatch,
    store::{counter, key, little},
};
use crate::{
    signed::{Pin, UsedSequences},
    upload::MessageId,
};

const PIN: u8 = b'P';
const USED: u8 = b'Q';
const DISCLOSURES: u8 = b'R';
const MESSAGE: u8 = b'S';
const CLOSED_GAP: u8 = b'T';

/// Signed messages that the store remembers for its followers. Beyond this limit it forgets the
/// oldest one, which a follower can then get from the ledger too.
const RECENT_MAX: usize = 65_536;

/// An account that signs, or has signed, for a private device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Signer {
    pub(crate) issuer: Address,
    pub(crate) device: AccountRef,
}

/// A message of a sensor whose readings are in the queue.
pub(crate) struct QueuedMessage {
    pub(crate) copy: MessageCopy,
    /// `None` if the gateway has changed the readings, so that the signature fits them no longer.
    pub(crate) signed: Option<Message>,
}

/// The number of the last reading of each stored message, by that of its first. In memory, so that
/// other private readings cost no read.
pub(super) type MessageEnds = HashMap<MessageId, MessageId>;

/// The signed messages since the store was opened, with the numbers of their readings, ascending.
#[derive(Default)]
pub(super) struct RecentMessages(VecDeque<(RangeInclusive<MessageId>, MessageCopy)>);

impl RecentMessages {
    pub(super) fn push(&mut self, numbers: RangeInclusive<MessageId>, copy: MessageCopy) {
        if self.0.len() >= RECENT_MAX {
            self.0.pop_front();
        }
        self.0.push_back((numbers, copy));
    }

    fn find(&self, id: MessageId) -> Option<MessageCopy> {
        let at = self.0.partition_point(|(numbers, _)| *numbers.end() < id);
        let (numbers, copy) = self.0.get(at)?;
        numbers.contains(&id).then_some(*copy)
    }
}

impl Encode for QueuedMessage {
    fn encode(&self, out: &mut Vec<u8>) {
        self.copy.issuer.encode(out);
        self.copy.sequence.to_le_bytes().encode(out);
        if let Some(message) = &self.signed {
            message.encode(out);
        }
    }
}

impl Decode for QueuedMessage {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let issuer = Address::decode(reader)?;
        let sequence = u64::from_le_bytes(reader.array()?);
        let signed = if reader.remaining() > 0 { Some(Message::decode(reader)?) } else { None };
        let route = if signed.is_some() { Route::Private } else { Route::Changed };
        Ok(Self { copy: MessageCopy { route, issuer, sequence }, signed })
    }
}

impl Signer {
    fn key(self, kind: u8) -> Vec<u8> {
        [vec![kind], self.issuer.to_bytes(), self.device.to_bytes()].concat()
    }

    fn gap_key(self, end: u64) -> Vec<u8> {
        [self.key(CLOSED_GAP), end.to_be_bytes().to_vec()].concat()
    }
}

impl Store {
    pub(super) fn pin(&self, device: AccountRef) -> Result<Option<Pin>, StoreError> {
        self.records.get(key(PIN, &device.to_bytes()))?.map(|value| decode(&value)).transpose()
    }

    /// Returns the address of the key that has last signed readings of `device`.
    pub(crate) fn sensor(&self, device: AccountRef) -> Result<Option<Address>, StoreError> {
        let Some(pin) = self.pin(device)? else { return Ok(None) };
        let used = self.used_sequences(Signer { issuer: pin.issuer(), device })?;
        Ok(used.map(|used| used.sensor()))
    }

    pub(crate) fn used_sequences(
        &self,
        signer: Signer,
    ) -> Result<Option<UsedSequences>, StoreError> {
        self.records.get(signer.key(USED))?.map(|value| decode(&value)).transpose()
    }

    /// Returns the sequences of the messages of `signer` from `first` on.
    pub(crate) fn kept_sequences(
        &self,
        signer: Signer,
        first: u64,
    ) -> Result<KeptSequences, StoreError> {
        // In this order, no gap is missed that a write closes meanwhile.
        let Some(used) = self.used_sequences(signer)? else { return Ok(KeptSequences::default()) };
        let mut closed = Vec::new();
        for item in self.database.range(signer.gap_key(first)..signer.gap_key(u64::MAX)) {
            let (key, value) = item.into_inner()?;
            let damaged = || StoreError::Record("a closed gap without its bounds".to_owned());
            let end = u64::from_be_bytes(*key.last_chunk().ok_or_else(damaged)?);
            closed.push(little(&value).ok_or_else(damaged)?..end);
        }
        Ok(used.kept(first, closed))
    }

    /// Returns the sequences that `issuer` has used for each private device.
    pub(super) fn sequences_of(&self, issuer: Address) -> Result<Vec<UsedSequences>, StoreError> {
        let records = self.database.prefix(key(USED, &issuer.to_bytes()));
        records.map(|item| decode(&item.value()?)).collect()
    }

    /// Returns the signer that follows `after` in the order of the records, or the first one.
    pub(crate) fn signer_after(&self, after: Option<Signer>) -> Result<Option<Signer>, StoreError> {
        let start = after.map_or(vec![USED], |signer| [signer.key(USED), vec![0]].concat());
        let Some(item) = self.database.range(start..vec![USED + 1]).next() else { return Ok(None) };
        let found = item.key()?;
        let issuer = decode(found.get(1..33).unwrap_or_default())?;
        Ok(Some(Signer { issuer, device: decode(found.get(33..).unwrap_or_default())? }))
    }

    /// Returns the number of private bodies of which the owner knows that the ledger has them.
    pub(crate) fn disclosures(&self, signer: Signer) -> Result<u64, StoreError> {
        counter(&self.records, &signer.key(DISCLOSURES))
    }

    /// Stores that number durably. Blocks.
    pub(crate) fn set_disclosures(&self, signer: Signer, count: u64) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        writes.insert(signer.key(DISCLOSURES), count.to_le_bytes());
        writes.commit(None)
    }

    /// Returns the last reading of the signed message that begins with the reading `first`.
    pub(crate) fn message_end(&self, first: MessageId) -> Option<MessageId> {
        self.message_ends.lock().get(&first).copied()
    }

    /// Returns the signed message of a recent reading, also one that has lost its signature.
    pub(crate) fn recent_message(&self, reading: MessageId) -> Option<MessageCopy> {
        self.recent_messages.lock().find(reading)
    }

    /// Returns the message of a sensor that begins with the reading `first`.
    pub(crate) fn message_at(&self, first: MessageId) -> Result<Option<QueuedMessage>, StoreError> {
        let value = self.records.get(message_key(first))?;
        value.map(|value| decode(value.get(8..).unwrap_or_default())).transpose()
    }

    /// Adds the removal of the message that begins with the reading `first`, if there is one.
    pub(super) fn remove_signed(&self, first: MessageId, writes: &mut WriteBatch<'_>) {
        if self.message_ends.lock().remove(&first).is_some() {
            writes.remove(message_key(first));
        }
    }

    /// Adds a message. Its readings are those of its stream from `first` to `last`.
    pub(super) fn add_signed(
        &self,
        first: MessageId,
        last: MessageId,
        message: &QueuedMessage,
        writes: &mut WriteBatch<'_>,
    ) {
        let value = [last.0.to_le_bytes().to_vec(), message.to_bytes()].concat();
        writes.insert(message_key(first), value);
        // A failed write ends the store, and this index with it.
        self.message_ends.lock().insert(first, last);
    }
}

impl WriteBatch<'_> {
    pub(super) fn set_signer(&mut self, signer: Signer, pin: Pin, used: &UsedSequences) {
        self.insert(key(PIN, &signer.device.to_bytes()), pin.to_bytes());
        self.insert(signer.key(USED), used.to_bytes());
    }

    /// A message closes at most one gap, so these records grow more slowly than the readings.
    pub(super) fn add_closed_gap(&mut self, signer: Signer, gap: &Range<u64>) {
        self.insert(signer.gap_key(gap.end), gap.start.to_le_bytes());
    }
}

pub(super) fn load_message_ends(database: &Database) -> Result<MessageEnds, StoreError> {
    let parse = |item: fjall::Guard| {
        let (key, value) = item.into_inner()?;
        let damaged = || StoreError::Record("a signed message without its number".to_owned());
        let first = u64::from_be_bytes(*key.last_chunk().ok_or_else(damaged)?);
        Ok((MessageId(first), decode(value.get(..8).unwrap_or_default())?))
    };
    database.prefix([MESSAGE]).map(parse).collect()
}

fn message_key(first: MessageId) -> Vec<u8> {
    key(MESSAGE, &first.0.to_be_bytes())
}

fn decode<T: Decode>(bytes: &[u8]) -> Result<T, StoreError> {
    T::from_bytes(bytes).map_err(|error| StoreError::Record(format!("a signer: {error}")))
}
