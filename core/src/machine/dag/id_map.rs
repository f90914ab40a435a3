//! Maps by id, with a keyed hash function for frequent look-ups.
//!
//! An id costs little to grind, so an attacker who knew the hash function could put thousands of
//! ids into one bucket. SipHash under a key of this node prevents that (Aumasson and Bernstein,
//! "SipHash: a fast short-input PRF", 2012).
//!
//! Invariant: nothing depends on the order inside, since the map cannot be iterated. Data that
//! needs an order is kept in a `BTreeMap`.

#![expect(clippy::disallowed_types, reason = "this wrapper hides the order")]

use core::hash::{BuildHasher, Hash};

use hashbrown::HashMap;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};
use siphasher::sip::SipHasher13;

/// The keyed hash function of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdHasher(SipHasher13);

impl IdHasher {
    /// Derives the key from the seed of the node, by a random stream of its own, so that no other
    /// random choice of the node reveals it.
    pub(crate) fn from_seed(seed: [u8; 32]) -> Self {
        let mut random = ChaCha8Rng::from_seed(seed);
        random.set_stream(1);
        Self(SipHasher13::new_with_keys(random.next_u64(), random.next_u64()))
    }
}

impl BuildHasher for IdHasher {
    type Hasher = SipHasher13;

    fn build_hasher(&self) -> SipHasher13 {
        self.0
    }
}

/// A map without iteration.
#[derive(Debug)]
pub(crate) struct IdMap<K, V>(HashMap<K, V, IdHasher>);

impl<K: Eq + Hash, V> IdMap<K, V> {
    /// An empty map.
    pub(crate) const fn new(hasher: IdHasher) -> Self {
        Self(HashMap::with_hasher(hasher))
    }

    pub(crate) fn hasher(&self) -> IdHasher {
        *self.0.hasher()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, id: &K) -> Option<&V> {
        self.0.get(id)
    }

    pub(crate) fn get_mut(&mut self, id: &K) -> Option<&mut V> {
        self.0.get_mut(id)
    }

    /// Returns the previous value.
    pub(crate) fn insert(&mut self, id: K, value: V) -> Option<V> {
        self.0.insert(id, value)
    }

    pub(crate) fn remove(&mut self, id: &K) -> Option<V> {
        self.0.remove(id)
    }
}

impl<K: Eq + Hash, V: Default> IdMap<K, V> {
    /// The value of `id`, inserted if it is missing.
    pub(crate) fn or_default(&mut self, id: K) -> &mut V {
        self.0.entry(id).or_default()
    }
}
