//! Signers of a sale: the sensor that its offer names, and whether that sensor has signed all.
//!
//! Invariant: the store has a changed statement before the reading that changes it. The offer
//! follows seconds later, and a buyer loses a chunk to a promise that a crash has left there.

use tokio::sync::Mutex;
use weft_api::content::offer::Sensor;
use weft_market::store::SellerRecords;

use crate::{MarketError, blocking};

pub(crate) struct Signers {
    records: SellerRecords,
    /// Locked during a write, so that no other reading passes it.
    state: Mutex<SignerState>,
}

struct SignerState {
    /// The sensor of the newest signed message.
    sensor: Option<Sensor>,
    has_readings: bool,
}

impl Signers {
    /// `sensor` is the statement for the readings so far.
    pub(crate) fn new(records: SellerRecords, sensor: Option<Sensor>, has_readings: bool) -> Self {
        Self { records, state: Mutex::new(SignerState { sensor, has_readings }) }
    }

    /// Notes the address of the sensor that has signed the next readings; `None` for unsigned ones.
    /// Returns the statement if it has changed.
    pub(crate) async fn add(&self, address: Option<String>) -> Result<Option<Sensor>, MarketError> {
        let mut state = self.state.lock().await;
        let changed = state.change_by(address);
        if let Some(sensor) = &changed {
            let stored = sensor.clone();
            blocking(&self.records, move |records| records.put_sensor(&stored)).await?;
            state.sensor = Some(sensor.clone());
        }
        state.has_readings = true;
        Ok(changed)
    }
}

impl SignerState {
    fn change_by(&self, address: Option<String>) -> Option<Sensor> {
        match (&self.sensor, address) {
            (None, None) => None,
            (None, Some(address)) => Some(Sensor::new(address, self.has_readings)),
            (Some(known), Some(address)) if known.address == address => None,
            (Some(_), Some(address)) => Some(Sensor::new(address, true)),
            (Some(known), None) if known.partial => None,
            (Some(known), None) => Some(Sensor::new(known.address.clone(), true)),
        }
    }
}

/// Returns the statement that promises no more than either one. After a crash the store is ahead of
/// the offer, and after a restore it is behind.
pub(crate) fn join_statements(stored: Option<Sensor>, listed: Option<Sensor>) -> Option<Sensor> {
    match (stored, listed) {
        (Some(stored), Some(listed)) if stored != listed => Some(Sensor::new(stored.address, true)),
        (stored, listed) => stored.or(listed),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weft_market::store::{MemoryStore, Store as _, Table, WriteBatch};

    use super::*;

    fn sensor(address: &str, partial: bool) -> Option<Sensor> {
        Some(Sensor::new(address.to_owned(), partial))
    }

    /// Returns the stored statement after `readings`, in which a dash is an unsigned reading.
    async fn stored_after(readings: &str) -> Option<Sensor> {
        let records = SellerRecords::new(Arc::new(MemoryStore::default()));
        let signers = Signers::new(records.clone(), None, false);
        let mut reported = None;
        for signer in readings.chars() {
            let address = (signer != '-').then(|| signer.to_string());
            reported = signers.add(address).await.unwrap().or(reported);
            assert_eq!(records.sensor().unwrap(), reported);
        }
        reported
    }

    #[tokio::test]
    async fn an_offer_promises_signatures_only_if_one_sensor_has_signed_all() {
        assert_eq!(stored_after("--").await, None);
        assert_eq!(stored_after("aa").await, sensor("a", false));
        for readings in ["-a", "a-", "a-a", "ba", "aba"] {
            assert_eq!(stored_after(readings).await, sensor("a", true), "{readings}");
        }
    }

    #[test]
    fn neither_a_crash_nor_a_restore_leaves_a_broken_promise() {
        for (stored, listed, expected) in [
            (sensor("a", true), sensor("a", false), sensor("a", true)),
            (sensor("a", false), sensor("a", true), sensor("a", true)),
            (sensor("b", false), sensor("a", false), sensor("b", true)),
            (sensor("a", false), sensor("a", false), sensor("a", false)),
            (sensor("a", false), None, sensor("a", false)),
            (None, sensor("a", true), sensor("a", true)),
        ] {
            assert_eq!(join_statements(stored, listed), expected);
        }
    }

    #[test]
    fn the_sample_of_a_sensor_is_read() {
        let sample = include_bytes!("../../../../testing/compat/files/seller-sensor.record");
        let mut writes = WriteBatch::default();
        writes.put(Table::Single, b"sensor", sample.to_vec());
        let store = MemoryStore::default();
        store.write(&writes).unwrap();
        let stored = SellerRecords::new(Arc::new(store)).sensor().unwrap().unwrap();
        assert!(stored.partial && stored.account().is_some(), "{stored:?}");
    }
}
