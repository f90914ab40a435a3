//! Held bodies: bodies of disabled devices, which wait on disk until their device is enabled.
//!
//! Invariant: a held message stays in `w`, and is neither waiting nor in flight. An older program
//! posts such a message once more and leaves its record behind, which this module then ignores.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode as _, Reader, encode_text},
    digest::TxId,
};
use weft_registry::DeviceName;

use super::{
    Entry, Store, StoreError, WriteBatch,
    entry::device,
    store::{key, waiting},
};
use crate::upload::MessageId;

/// Record of a held body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeldRecord {
    pub(crate) issuer: Address,
    pub(crate) message: MessageId,
    pub(crate) device: DeviceName,
    /// Transaction with the outcome `bad_key`.
    pub(crate) tx: TxId,
}

impl HeldRecord {
    fn key(&self) -> Vec<u8> {
        [&prefix(&self.issuer)[..], &self.message.0.to_be_bytes()].concat()
    }
}

impl Decode for HeldRecord {
    /// Decodes the key without its first byte, followed by the value.
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let issuer = Address::decode(reader)?;
        let message = MessageId(u64::from_be_bytes(reader.array()?));
        Ok(Self { issuer, message, device: device(reader)?, tx: TxId::decode(reader)? })
    }
}

impl Store {
    /// Returns the number of held bodies of each issuer.
    pub(crate) fn held_counts(&self) -> Result<BTreeMap<Address, usize>, StoreError> {
        let mut counts = BTreeMap::new();
        for record in self.held_records(b"h") {
            let HeldRecord { issuer, message, device, .. } = record?;
            if self.records.contains_key(waiting(&device, message))? {
                *counts.entry(issuer).or_default() += 1;
            }
        }
        Ok(counts)
    }

    /// Returns the oldest `limit` held bodies of `issuer`, with their messages.
    pub(crate) fn held(
        &self,
        issuer: &Address,
        limit: usize,
    ) -> Result<Vec<(HeldRecord, Entry)>, StoreError> {
        let with_entry = |record: Result<HeldRecord, StoreError>| {
            let record = record?;
            let entry = self.entries(&record.device, &[record.message])?.pop();
            Ok(entry.map(|entry| (record, entry)))
        };
        let found = self.held_records(&prefix(issuer)).map(with_entry);
        found.filter_map(Result::transpose).take(limit).collect()
    }

    pub(super) fn held_records(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<HeldRecord, StoreError>> + use<> {
        self.database.prefix(prefix).map(|item| {
            let (key, value) = item.into_inner()?;
            let bytes = [key.get(1..).unwrap_or_default(), &value].concat();
            HeldRecord::from_bytes(&bytes).map_err(|error| StoreError::Record(error.to_string()))
        })
    }
}

impl WriteBatch<'_> {
    /// Marks a message as held.
    pub(crate) fn add_held(&mut self, record: &HeldRecord) {
        let mut value = Vec::new();
        encode_text(record.device.as_str(), &mut value);
        record.tx.encode(&mut value);
        self.insert(record.key(), value);
    }

    /// Removes the mark of a held message.
    pub(crate) fn remove_held(&mut self, record: &HeldRecord) {
        self.remove(record.key());
    }
}

fn prefix(issuer: &Address) -> Vec<u8> {
    key(b'h', issuer.first_key().as_bytes())
}
