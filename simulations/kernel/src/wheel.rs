//! Event queue ordered by time and then by insertion: a timing wheel (Varghese and Lauck 1987,
//! scheme 6 with an overflow list).
//!
//! Near events are in a ring of buckets, each a power of two of ticks wide. Later events wait in a
//! tree and move into the ring when their bucket comes into range. A bucket is sorted when it is
//! opened; most are already in order. The owner defines the length of a tick.
//!
//! Invariant: items leave in the order (tick, insertion number), as from a heap over these pairs. A
//! property test below compares both.

use std::collections::{BTreeMap, VecDeque};

/// Number of buckets of the ring, a power of two.
const BUCKETS: usize = 4_096;

/// Buckets per word of the occupancy bitmap.
const WORD: usize = 64;

/// Largest buffer that an empty bucket keeps. Otherwise each bucket would grow to the busiest tick.
const KEPT_BYTES_MAX: usize = 4_096;

#[derive(Clone, Debug)]
struct Item<T> {
    at: u64,
    sequence: u64,
    what: T,
}

impl<T> Item<T> {
    const fn key(&self) -> (u64, u64) {
        (self.at, self.sequence)
    }
}

/// A queue of `T`, ordered by tick.
#[derive(Clone, Debug)]
pub struct Wheel<T> {
    /// A bucket is 2^`bits` ticks wide.
    bits: u32,
    /// The open bucket, counted from tick 0. All earlier buckets are empty.
    cursor: u64,
    /// Remaining items of the open bucket, in order.
    open: VecDeque<Item<T>>,
    ring: Vec<Vec<Item<T>>>,
    /// Occupancy bitmap: one bit per bucket.
    filled: [u64; BUCKETS / WORD],
    far: BTreeMap<(u64, u64), T>,
    sequence: u64,
    /// Tick of the item that was removed last.
    now: u64,
    len: usize,
}

impl<T> Wheel<T> {
    /// An empty queue that starts at tick 0, with buckets of 2^`bits` ticks (0 to 16).
    pub fn new(bits: u32) -> Self {
        let ring = std::iter::repeat_with(Vec::new).take(BUCKETS).collect();
        Self {
            bits: bits.min(16),
            cursor: 0,
            open: VecDeque::new(),
            ring,
            filled: [0; BUCKETS / WORD],
            far: BTreeMap::new(),
            sequence: 0,
            now: 0,
            len: 0,
        }
    }

    /// The number of items.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether the queue is empty.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Inserts `what` at tick `at`. An `at` before the current tick counts as the current tick.
    pub fn put(&mut self, at: u64, what: T) {
        let at = at.max(self.now);
        let item = Item { at, sequence: self.sequence, what };
        self.sequence += 1;
        self.len += 1;
        let bucket = at >> self.bits;
        if bucket <= self.cursor {
            // Usually the last index, because the new item has the highest number.
            let place = self.open.partition_point(|other| other.key() < item.key());
            self.open.insert(place, item);
        } else if bucket - self.cursor < BUCKETS as u64 {
            self.shelve(bucket, item);
        } else {
            self.far.insert(item.key(), item.what);
        }
    }

    /// Removes the next item and returns it with its tick, unless the tick is after `until`.
    pub fn next(&mut self, until: u64) -> Option<(u64, T)> {
        while self.open.is_empty() {
            let bucket = self.first_filled()?;
            if bucket > until >> self.bits {
                return None;
            }
            self.open_bucket(bucket);
        }
        if self.open.front()?.at > until {
            return None;
        }
        let Item { at, what, .. } = self.open.pop_front()?;
        self.len -= 1;
        self.now = at;
        Some((at, what))
    }

    fn shelve(&mut self, bucket: u64, item: Item<T>) {
        let place = place_of(bucket);
        if let (Some(shelf), Some(word)) =
            (self.ring.get_mut(place), self.filled.get_mut(place / WORD))
        {
            shelf.push(item);
            *word |= 1 << (place % WORD);
        }
    }

    /// The first non-empty bucket after the open one.
    fn first_filled(&self) -> Option<u64> {
        let far = self.far.first_key_value().map(|((at, _), _)| at >> self.bits);
        let start = place_of(self.cursor + 1);
        let near = (0..=BUCKETS / WORD).find_map(|step| {
            let index = (start / WORD + step) % (BUCKETS / WORD);
            let word = self.filled.get(index)?;
            // Only the bits from the start on in the first word, and only the bits before the start
            // in the last.
            let mask = match step {
                0 => u64::MAX << (start % WORD),
                _ if step == BUCKETS / WORD => !(u64::MAX << (start % WORD)),
                _ => u64::MAX,
            };
            let found = word & mask;
            let place = index * WORD + found.trailing_zeros() as usize;
            (found != 0).then(|| self.cursor + 1 + ((place + BUCKETS - start) % BUCKETS) as u64)
        });
        near.into_iter().chain(far).min()
    }

    /// Opens `bucket`, which must be the first non-empty one.
    fn open_bucket(&mut self, bucket: u64) {
        self.cursor = bucket;
        // The range of the ring has moved. Items that come into range have lower insertion numbers
        // than later ones, and are sorted with the bucket.
        while let Some(first) = self.far.first_entry() {
            let (at, sequence) = *first.key();
            let reached = at >> self.bits;
            if reached - self.cursor >= BUCKETS as u64 {
                break;
            }
            let item = Item { at, sequence, what: first.remove() };
            self.shelve(reached, item);
        }
        let place = place_of(bucket);
        if let (Some(shelf), Some(word)) =
            (self.ring.get_mut(place), self.filled.get_mut(place / WORD))
        {
            self.open.extend(shelf.drain(..));
            if shelf.capacity() * size_of::<Item<T>>() > KEPT_BYTES_MAX {
                *shelf = Vec::new();
            }
            *word &= !(1 << (place % WORD));
        }
        self.open.make_contiguous().sort_by_key(Item::key);
    }
}

/// The index of a bucket in the ring.
fn place_of(bucket: u64) -> usize {
    usize::try_from(bucket % BUCKETS as u64).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Reference implementation: an ordered map.
    #[derive(Default)]
    struct Naive {
        items: BTreeMap<(u64, u64), u64>,
        sequence: u64,
        now: u64,
    }

    impl Naive {
        fn put(&mut self, at: u64, what: u64) {
            self.items.insert((at.max(self.now), self.sequence), what);
            self.sequence += 1;
        }

        fn next(&mut self, until: u64) -> Option<(u64, u64)> {
            let first = self.items.first_entry()?;
            let (at, _) = *first.key();
            if at > until {
                return None;
            }
            self.now = at;
            Some((at, first.remove()))
        }
    }

    /// Steps of the test: insert ahead by a number of ticks, or remove everything that is due by
    /// then.
    fn steps() -> impl Strategy<Value = Vec<(bool, u64)>> {
        let ahead = prop_oneof![0..4_u64, 0..300_u64, 3_000..6_000_u64, 0..5_000_000_u64];
        prop::collection::vec((prop::bool::weighted(0.8), ahead), 1..300)
    }

    proptest! {
        #[test]
        fn order_equals_that_of_a_heap(bits in 0..9_u32, steps in steps()) {
            let (mut wheel, mut naive) = (Wheel::new(bits), Naive::default());
            let mut now = 0;
            for (number, (puts, ahead)) in (0..).zip(steps) {
                if puts {
                    wheel.put(now + ahead, number);
                    naive.put(now + ahead, number);
                    continue;
                }
                let until = now + ahead;
                while let Some(next) = naive.next(until) {
                    prop_assert_eq!(wheel.next(until), Some(next));
                    // Events cause further events, at the same tick and later.
                    if number % 7 == 0 && next.1 != u64::MAX {
                        wheel.put(next.0 + ahead % 5, u64::MAX);
                        naive.put(next.0 + ahead % 5, u64::MAX);
                    }
                }
                prop_assert_eq!(wheel.next(until), None);
                now = until;
            }
            while let Some(next) = naive.next(u64::MAX) {
                prop_assert_eq!(wheel.next(u64::MAX), Some(next));
            }
            prop_assert_eq!(wheel.next(u64::MAX), None);
            prop_assert!(wheel.is_empty());
        }
    }

    #[test]
    fn items_of_one_tick_keep_the_order_of_insertion() {
        let mut wheel = Wheel::new(0);
        for number in 0..10 {
            wheel.put(1_000_000, number);
        }
        assert_eq!(wheel.next(999_999), None);
        let left: Vec<u64> = std::iter::from_fn(|| wheel.next(1_000_000)).map(|(_, n)| n).collect();
        assert_eq!(left, (0..10).collect::<Vec<u64>>());
    }

    #[test]
    fn item_before_the_current_tick_is_next() {
        let mut wheel = Wheel::new(3);
        wheel.put(100, 'a');
        assert_eq!(wheel.next(100), Some((100, 'a')));
        wheel.put(200, 'c');
        wheel.put(50, 'b');
        assert_eq!(wheel.next(300), Some((100, 'b')));
        assert_eq!(wheel.next(300), Some((200, 'c')));
    }
}
