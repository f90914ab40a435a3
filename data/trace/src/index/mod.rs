//! The index of a trace store: for each key, the records in the order of their events.

mod keys;
mod memory;

use std::{collections::VecDeque, ops::RangeInclusive};

use serde::{Deserialize, Serialize};

pub(crate) use self::keys::Key;
pub use self::{
    keys::{INDEX_VERSION, IndexKey},
    memory::MemoryLookup,
};
use crate::Record;

/// Read access to the records of one company and of its sources.
pub trait Lookup {
    /// Failure of the store.
    type Error;

    /// The first `limit` records of `range` that have `key` among their [`Record::keys`]. The start
    /// of the range is never after its end.
    fn scan(
        &self,
        key: IndexKey,
        range: RangeInclusive<Order>,
        scan: Scan,
        limit: usize,
    ) -> Result<Vec<Order>, Self::Error>;

    /// The record at a position. `None` if the reader must not see the record.
    fn entry(&self, position: u64) -> Result<Option<Entry>, Self::Error>;
}

/// Direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scan {
    /// The earliest record first.
    Ascending,
    /// The latest record first.
    Descending,
}

/// Sort key of a record: by event time, then by capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Order {
    /// Time of the event, in ms since 1970.
    pub time: i64,
    /// Time of the capture, in ms since 1970.
    pub recorded: i64,
    /// Number of the record in its store, ascending by arrival.
    pub position: u64,
}

/// Stored record with its origin.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The record.
    pub record: Record,
    /// The company that captured the record.
    pub company: Company,
    /// Time of the capture, in ms since 1970.
    pub recorded: i64,
    /// Whether the batch of the record has a valid proof.
    pub proved: bool,
}

/// Author of records: a private device at a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Company {
    /// Unique within a store. A trace file has `GATEWAY/DEVICE`, since a proof shows both parts.
    pub id: String,
    /// Name for people, which need not be unique.
    pub name: String,
}

impl Order {
    /// Before all records.
    pub const MIN: Self = Self::first_at(i64::MIN);
    /// After all records.
    pub const MAX: Self = Self::last_at(i64::MAX);

    /// Bytes that sort like the value.
    pub fn to_bytes(self) -> [u8; 24] {
        let biased = |time: i64| (time ^ i64::MIN).to_be_bytes();
        let words = [biased(self.time), biased(self.recorded), self.position.to_be_bytes()];
        words.as_flattened().try_into().expect("3 words have 24 bytes")
    }

    /// The inverse of [`Self::to_bytes`].
    pub fn from_bytes(bytes: [u8; 24]) -> Self {
        let words: [[u8; 8]; 3] = bytes.as_chunks().0.try_into().expect("24 bytes are 3 words");
        let [time, recorded, position] = words.map(i64::from_be_bytes);
        let position = position.cast_unsigned();
        Self { time: time ^ i64::MIN, recorded: recorded ^ i64::MIN, position }
    }

    pub(crate) const fn first_at(time: i64) -> Self {
        Self { time, recorded: i64::MIN, position: 0 }
    }

    pub(crate) const fn last_at(time: i64) -> Self {
        Self { time, recorded: i64::MAX, position: u64::MAX }
    }
}

/// Part of the order of events, with both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Window {
    pub(crate) from: Order,
    pub(crate) until: Order,
}

impl Window {
    pub(crate) const ALL: Self = Self { from: Order::MIN, until: Order::MAX };

    /// All records from one time to another, both in ms since 1970.
    pub(crate) const fn between(from: i64, until: i64) -> Self {
        Self { from: Order::first_at(from), until: Order::last_at(until) }
    }

    /// The common part. Two windows that only touch have none.
    pub(crate) fn overlap(self, other: Self) -> Option<Self> {
        let from = self.from.max(other.from);
        let until = self.until.min(other.until);
        (self.from < other.until && other.from < self.until).then_some(Self { from, until })
    }

    pub(crate) fn contains(self, order: Order) -> bool {
        (self.from..=self.until).contains(&order)
    }
}

/// Scan that reads the index in growing pages, so that a short search reads little.
pub(crate) struct Cursor<'a, L> {
    lookup: &'a L,
    key: IndexKey,
    scan: Scan,
    start: Order,
    unread: Option<Window>,
    page: VecDeque<Order>,
    page_size: usize,
}

impl<'a, L: Lookup> Cursor<'a, L> {
    const PAGE_MIN: usize = 8;
    const PAGE_MAX: usize = 2_048;

    pub(crate) fn new(lookup: &'a L, key: IndexKey, window: Window, scan: Scan) -> Self {
        let unread = (window.from <= window.until).then_some(window);
        Self {
            lookup,
            key,
            scan,
            start: window.from,
            unread,
            page: VecDeque::new(),
            page_size: Self::PAGE_MIN,
        }
    }

    pub(crate) const fn key(&self) -> IndexKey {
        self.key
    }

    /// Whether the scan returns all records with this event time, in the order of their capture.
    pub(crate) fn is_in_order_at(&self, time: i64) -> bool {
        self.scan == Scan::Ascending && self.start <= Order::first_at(time)
    }

    pub(crate) fn advance(&mut self) -> Result<Option<Order>, L::Error> {
        if let Some(Window { from, until }) = self.unread.take_if(|_| self.page.is_empty()) {
            self.page = self.lookup.scan(self.key, from..=until, self.scan, self.page_size)?.into();
            if self.page.len() >= self.page_size {
                // The last record of a full page begins the next page.
                self.unread = self.page.pop_back().map(|next| match self.scan {
                    Scan::Ascending => Window { from: next, until },
                    Scan::Descending => Window { from, until: next },
                });
                self.page_size = Self::PAGE_MAX.min(self.page_size * 4);
            }
        }
        Ok(self.page.pop_front())
    }
}
