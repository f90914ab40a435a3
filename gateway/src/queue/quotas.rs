//! Quota records: the usage and the proof of work of each device on its last active day.
//!
//! Each message needs both records, so all of them are kept in memory too. The expiry of unused
//! names limits their number.

use std::collections::HashMap;

use fjall::Slice;
use weft_core::time::Time;
use weft_durable::Database;
use weft_registry::DeviceName;

use super::{
    Store, StoreError,
    store::{Usage, key, little},
};

pub(super) const USAGE: u8 = b'u';
pub(super) const WORK: u8 = b'v';

/// Key and new value of a quota record; `None` deletes the record.
pub(super) type QuotaChange = (Slice, Option<Slice>);

/// The numbers of each quota record, by its key. Includes the batches that wait for their sync.
#[derive(Default)]
pub(super) struct Quotas(HashMap<Slice, [u64; 4]>);

impl Quotas {
    pub(super) fn load(database: &Database) -> Result<Self, StoreError> {
        let mut quotas = Self::default();
        for item in database.prefix([USAGE]).chain(database.prefix([WORK])) {
            let (key, value) = item.into_inner()?;
            // A copy, because the key would keep its whole table block in memory.
            quotas.apply((Slice::new(&key), Some(value)));
        }
        Ok(quotas)
    }

    pub(super) const fn covers(key: &[u8]) -> bool {
        matches!(key.first(), Some(&(USAGE | WORK)))
    }

    pub(super) fn apply(&mut self, change: QuotaChange) {
        match change {
            (key, Some(value)) => {
                // Records of older versions end before the last number.
                let number = |at: usize| value.get(8 * at..8 * at + 8).and_then(little);
                self.0.insert(key, std::array::from_fn(|at| number(at).unwrap_or(0)))
            }
            (key, None) => self.0.remove(&key),
        };
    }
}

impl Store {
    /// Returns the usage of `device` on its last active day.
    pub(crate) fn usage(&self, device: &DeviceName) -> Usage {
        let [day, messages, bytes, last] = self.quota_record(USAGE, device);
        Usage { day, messages, bytes, last: Time::from_millis(last) }
    }

    /// Returns the proof of work for `device` on `day`, in tries.
    pub(crate) fn work(&self, device: &DeviceName, day: u64) -> u64 {
        let [last_day, work, ..] = self.quota_record(WORK, device);
        if last_day >= day { work } else { 0 }
    }

    fn quota_record(&self, kind: u8, device: &DeviceName) -> [u64; 4] {
        let key = Slice::from(key(kind, device.as_str().as_bytes()));
        self.quotas.lock().0.get(&key).copied().unwrap_or_default()
    }
}
