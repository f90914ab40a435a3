//! Cache of public keys in front of the store.
//!
//! Invariant: the store holds every cached key. An entry cannot be wrong, since the id of a key is
//! the digest of the key.

use std::sync::Arc;

use weft_core::{digest::KeyId, keys::PublicKey, machine::Reads};

use crate::recent::Recent;

/// The most recently used keys.
pub(crate) struct KeyCache {
    keys: Recent<KeyId, Arc<PublicKey>>,
}

impl KeyCache {
    /// Creates an empty cache of `max` keys per generation.
    pub(crate) fn new(max: usize) -> Self {
        Self { keys: Recent::new(max) }
    }

    /// Returns the key with this id, from the cache or the store.
    pub(crate) fn find(&self, id: &KeyId, reads: &dyn Reads) -> Option<Arc<PublicKey>> {
        if let Some(key) = self.keys.find(id) {
            return Some(key);
        }
        let key = Arc::new(reads.key(id)?);
        self.keys.insert(*id, key.clone());
        // The writer can have deleted and evicted the key since the first read.
        if reads.key(id).is_none() {
            self.remove(id);
        }
        Some(key)
    }

    /// Evicts a key that the store has deleted.
    pub(crate) fn remove(&self, id: &KeyId) {
        self.keys.remove(id);
    }

    /// Number of cached keys.
    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }
}
