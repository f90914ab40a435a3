//! Bounded concurrent map that evicts the oldest entries, in two generations over `dashmap`.
//!
//! New entries go into the young generation. Once it is full, the old one is cleared and the two
//! change places, so an entry lives for one to two fillings. All methods are safe to call from any
//! thread.
//!
//! Invariant: the map holds at most `2 * max` entries, plus a few per inserting thread.

use std::{
    hash::Hash,
    sync::atomic::{AtomicUsize, Ordering},
};

use dashmap::DashMap;
use parking_lot::Mutex;

/// Map of the newest entries.
pub(crate) struct Recent<K, V> {
    generations: [DashMap<K, V>; 2],
    /// The young generation: the lowest bit is its index.
    young_index: AtomicUsize,
    young: AtomicUsize,
    /// Held while the generations change places.
    rotation: Mutex<()>,
    max: usize,
}

impl<K: Eq + Hash, V: Clone> Recent<K, V> {
    /// Creates an empty map of `max` entries per generation.
    pub(crate) fn new(max: usize) -> Self {
        let generations = [DashMap::new(), DashMap::new()];
        Self {
            generations,
            young_index: AtomicUsize::new(0),
            young: AtomicUsize::new(0),
            rotation: Mutex::new(()),
            max,
        }
    }

    /// Returns the value of `key`.
    pub(crate) fn find(&self, key: &K) -> Option<V> {
        self.generations.iter().find_map(|map| map.get(key).map(|entry| entry.value().clone()))
    }

    /// Inserts a value.
    pub(crate) fn insert(&self, key: K, value: V) {
        let (young, _) = self.ordered(self.young_index.load(Ordering::Acquire));
        if young.insert(key, value).is_some() {
            return;
        }
        if self.young.fetch_add(1, Ordering::AcqRel) + 1 >= self.max {
            self.rotate();
        }
    }

    /// Removes the value of `key`.
    pub(crate) fn remove(&self, key: &K) {
        self.generations.iter().for_each(|map| drop(map.remove(key)));
    }

    /// Number of entries.
    pub(crate) fn len(&self) -> usize {
        self.generations.iter().map(DashMap::len).sum()
    }

    /// Each thread that finds the young generation full waits here. Otherwise the map would grow
    /// for as long as the rotating thread is preempted.
    fn rotate(&self) {
        let _rotation = self.rotation.lock();
        if self.young.load(Ordering::Acquire) < self.max {
            return;
        }
        let (_, old) = self.ordered(self.young_index.load(Ordering::Acquire));
        old.clear();
        self.young_index.fetch_add(1, Ordering::AcqRel);
        self.young.store(0, Ordering::Release);
    }

    const fn ordered(&self, young_index: usize) -> (&DashMap<K, V>, &DashMap<K, V>) {
        let [first, second] = &self.generations;
        if young_index & 1 == 0 { (first, second) } else { (second, first) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lives_for_one_filling_and_not_for_three() {
        let recent = Recent::new(10);
        recent.insert(0, 'a');
        for key in 1..=10 {
            recent.insert(key, 'b');
            assert_eq!(recent.find(&0), Some('a'), "after {key} more");
        }
        for key in 11..=30 {
            recent.insert(key, 'c');
            assert!(recent.len() <= 20);
            assert_eq!(recent.find(&key), Some('c'));
        }
        assert_eq!(recent.find(&0), None);
    }

    #[test]
    fn a_repeated_key_takes_no_room() {
        let recent = Recent::new(2);
        for _ in 0..100 {
            recent.insert(1, 'a');
        }
        recent.insert(2, 'b');
        assert_eq!(recent.find(&1), Some('a'));
        assert_eq!(recent.len(), 2);
    }

    #[test]
    fn threads_may_insert_at_once() {
        let recent = Recent::new(64);
        std::thread::scope(|scope| {
            for thread in 0..4_u64 {
                let recent = &recent;
                scope.spawn(move || (0..10_000).for_each(|n| recent.insert(thread << 32 | n, n)));
            }
        });
        assert!(recent.len() <= 2 * 64 + 4 * 64, "{}", recent.len());
    }
}
