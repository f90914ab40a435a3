//! Store in memory, for tests and for programs without durable records.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Store, StoreError, Table, WriteBatch};

/// Store whose records are lost at the end of the process.
#[derive(Debug, Default)]
pub struct MemoryStore(Mutex<BTreeMap<(Table, Vec<u8>), Bytes>>);

impl Store for MemoryStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        let mut records = self.0.lock();
        for (table, key, value) in batch.iter() {
            match value {
                Some(value) => records.insert((table, key.to_vec()), value.clone()),
                None => records.remove(&(table, key.to_vec())),
            };
        }
        Ok(())
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let records = self.0.lock();
        Ok(records.get(&(table, key.to_vec())).cloned())
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        let records = self.0.lock();
        let found = records.range((table, from.to_vec())..);
        let found = found.take_while(|((other, _), _)| *other == table).take(limit);
        Ok(found.map(|((_, key), value)| (key.clone(), value.clone())).collect())
    }
}
