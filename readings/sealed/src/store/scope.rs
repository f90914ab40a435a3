//! Scopes: the records of many streams in one store, each below a prefix of its keys.

use std::sync::Arc;

use bytes::Bytes;
use weft_core::{digest::BodyId, tx::StreamName};

use super::{Store, StoreError, Table, WriteBatch};

/// Records of a first read. The neighbouring scope follows, so a list reads in growing pages.
const PAGE_MIN: usize = 8;

/// Prefix of the keys of one stream or offer: the first bytes of its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope(pub [u8; 16]);

/// The records of one scope.
struct ScopedStore {
    store: Arc<dyn Store>,
    scope: Scope,
}

impl Scope {
    /// The scope of a stream.
    pub fn of(stream: &StreamName) -> Self {
        Self(*stream.id().0.first_chunk().expect("16 of 32 bytes"))
    }

    /// The scope of an offer.
    pub fn of_offer(offer: BodyId) -> Self {
        Self(*offer.0.first_chunk().expect("16 of 32 bytes"))
    }

    /// The part of `store` in this scope.
    pub fn view(self, store: Arc<dyn Store>) -> Arc<dyn Store> {
        Arc::new(ScopedStore { store, scope: self })
    }

    /// Moves the writes of `batch` into this scope.
    pub fn apply(self, batch: WriteBatch) -> WriteBatch {
        let scoped = |((table, key), value): ((_, Vec<u8>), _)| ((table, self.key(&key)), value);
        let records = batch.records.into_iter().map(scoped).collect();
        WriteBatch { records, entries: batch.entries }
    }

    fn key(self, key: &[u8]) -> Vec<u8> {
        [&self.0, key].concat()
    }
}

impl Store for ScopedStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        self.store.write(&self.scope.apply(batch.clone()))
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.read(table, &self.scope.key(key))
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        let mut found = Vec::new();
        let mut next = self.scope.key(from);
        while found.len() < limit {
            let size = found.len().max(PAGE_MIN).min(limit - found.len());
            let page = self.store.list(table, &next, size)?;
            let before = found.len();
            found.extend(page.into_iter().map_while(|(key, value)| {
                next = [&key[..], &[0]].concat();
                Some((key.strip_prefix(&self.scope.0)?.to_vec(), value))
            }));
            if found.len() < before + size {
                break;
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryStore;

    #[test]
    fn a_scope_lists_its_own_records_only() {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::default());
        let views = [1, 2, 3].map(|byte| Scope([byte; 16]).view(store.clone()));
        for (view, count) in views.iter().zip([3_u8, 40, 5]) {
            let mut batch = WriteBatch::default();
            (0..count).for_each(|key| batch.put(Table::Chunk, &[key], vec![count]));
            view.write(&batch).unwrap();
        }
        for (from, limit) in [(0, 100), (0, 8), (7, 33), (39, 9), (40, 1), (0, 0)] {
            let found = views[1].list(Table::Chunk, &[from], limit).unwrap();
            let expected = (from..40).take(limit).map(|key| (vec![key], Bytes::from(vec![40])));
            assert_eq!(found, Vec::from_iter(expected));
        }
    }
}
