//! Contract tests for all stores, and tests of the directory format.

use std::{assert_matches, fs, sync::Arc};

use bytes::Bytes;
use weft_core::{
    address::Address,
    digest::{BodyId, KeyId},
    market::terms::Unit,
    time::Time,
    tx::{NetworkId, StreamName},
    units::Amount,
};
use weft_market::{
    bill::{Entry, Month, Side, Trade},
    store::{MarketStore, MemoryStore, Store, StoreError, StoredBill, Table, WriteBatch},
};

/// Store under test that can be restarted.
trait Subject: Sized {
    fn new() -> Self;
    fn store(&self) -> Arc<dyn Store>;
    fn restart(self) -> Self;
}

struct Memory(Arc<MemoryStore>);

impl Subject for Memory {
    fn new() -> Self {
        Self(Arc::default())
    }

    fn store(&self) -> Arc<dyn Store> {
        self.0.clone()
    }

    fn restart(self) -> Self {
        self
    }
}

struct Disk(Arc<MarketStore>, tempfile::TempDir);

impl Subject for Disk {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self(Arc::new(MarketStore::open(dir.path()).unwrap()), dir)
    }

    fn store(&self) -> Arc<dyn Store> {
        self.0.clone()
    }

    fn restart(self) -> Self {
        let Self(store, dir) = self;
        drop(store);
        Self(Arc::new(MarketStore::open(dir.path()).unwrap()), dir)
    }
}

macro_rules! contract {
    ($($name:ident)*) => {
        mod memory {
            $(#[test] fn $name() { super::$name::<super::Memory>(); })*
        }
        mod disk {
            $(#[test] fn $name() { super::$name::<super::Disk>(); })*
        }
    };
}

contract! {
    an_empty_store_has_no_records
    a_written_record_is_readable_at_once_and_after_a_restart
    a_removed_record_is_not_readable
    the_last_write_of_a_key_wins
    no_read_sees_half_of_a_batch
    lists_are_ordered_limited_and_from_one_table
}

fn put(store: &dyn Store, records: &[(Table, &[u8], &'static [u8])]) {
    let mut batch = WriteBatch::default();
    records.iter().for_each(|(table, key, value)| batch.put(*table, key, *value));
    store.write(&batch).unwrap();
}

fn an_empty_store_has_no_records<S: Subject>() {
    let subject = S::new();
    assert_eq!(subject.store().read(Table::Counter, b"a").unwrap(), None);
    assert_eq!(subject.store().list(Table::Counter, b"", 9).unwrap(), []);
    subject.store().write(&WriteBatch::default()).unwrap();
}

fn a_written_record_is_readable_at_once_and_after_a_restart<S: Subject>() {
    let subject = S::new();
    let long = Bytes::from(vec![7; 200_000]);
    let mut batch = WriteBatch::default();
    batch.put(Table::Ciphertext, b"k", long.clone());
    batch.put(Table::Single, b"", &b"one"[..]);
    subject.store().write(&batch).unwrap();
    let holds = |store: &dyn Store| {
        assert_eq!(store.read(Table::Ciphertext, b"k").unwrap(), Some(long.clone()));
        assert_eq!(store.read(Table::Single, b"").unwrap().unwrap(), b"one"[..]);
        assert_eq!(store.read(Table::Chunk, b"k").unwrap(), None);
    };
    holds(&*subject.store());
    holds(&*subject.restart().store());
}

fn a_removed_record_is_not_readable<S: Subject>() {
    let subject = S::new();
    put(&*subject.store(), &[(Table::Counter, b"a", b"1"), (Table::Counter, b"b", b"2")]);
    let mut batch = WriteBatch::default();
    batch.remove(Table::Counter, b"a");
    batch.remove(Table::Counter, b"never there");
    subject.store().write(&batch).unwrap();
    let left = subject.restart().store().list(Table::Counter, b"", 9).unwrap();
    assert_eq!(left, [(b"b".to_vec(), Bytes::from_static(b"2"))]);
}

fn no_read_sees_half_of_a_batch<S: Subject>() {
    let subject = S::new();
    let store = subject.store();
    let mut batch = WriteBatch::default();
    (0..2_000_u16).for_each(|key| batch.put(Table::Counter, &key.to_be_bytes(), &b"1"[..]));
    let has = |key: u16| store.read(Table::Counter, &key.to_be_bytes()).unwrap().is_some();
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| store.write(&batch).unwrap());
        while !has(0) && !writer.is_finished() {}
        assert!(has(1_999));
    });
}

fn the_last_write_of_a_key_wins<S: Subject>() {
    let subject = S::new();
    let (mut first, mut later) = (WriteBatch::default(), WriteBatch::default());
    first.put(Table::Counter, b"a", &b"1"[..]);
    first.put(Table::Counter, b"b", &b"1"[..]);
    later.put(Table::Counter, b"a", &b"2"[..]);
    later.remove(Table::Counter, b"b");
    first.extend(later);
    subject.store().write(&first).unwrap();
    assert_eq!(subject.store().read(Table::Counter, b"a").unwrap().unwrap(), b"2"[..]);
    assert_eq!(subject.store().read(Table::Counter, b"b").unwrap(), None);
}

fn lists_are_ordered_limited_and_from_one_table<S: Subject>() {
    let subject = S::new();
    put(
        &*subject.store(),
        &[
            (Table::Ciphertext, b"\0\x03", b"c"),
            (Table::Chunk, b"\0\x02", b"b"),
            (Table::Chunk, b"\0\x01", b"a"),
            (Table::Chunk, b"\xff\xff", b"z"),
            (Table::Single, b"\0\x09", b"s"),
        ],
    );
    let keys = |from: &[u8], limit| {
        let found = subject.store().list(Table::Chunk, from, limit).unwrap();
        found.into_iter().map(|(key, _)| key).collect::<Vec<_>>()
    };
    assert_eq!(keys(b"", 9), [b"\0\x01", b"\0\x02", b"\xff\xff"]);
    assert_eq!(keys(b"\0\x02", 1), [b"\0\x02"]);
    assert_eq!(keys(b"\xff\xff\0", 9), [b""; 0]);
}

#[test]
fn a_directory_is_locked_and_has_one_format() {
    let dir = tempfile::tempdir().unwrap();
    let store = MarketStore::open(dir.path()).unwrap();
    assert_matches!(MarketStore::open(dir.path()), Err(StoreError::Locked { .. }));
    drop(store);
    fs::write(dir.path().join("format"), "weft-shelf 1\n").unwrap();
    drop(MarketStore::open(dir.path()).unwrap());
    assert_eq!(fs::read(dir.path().join("format")).unwrap(), b"weft-shelf 2\n");
    fs::write(dir.path().join("format"), "weft-shelf 9\n").unwrap();
    let refused = MarketStore::open(dir.path()).unwrap_err().to_string();
    assert!(refused.contains("weft-shelf 9") && refused.contains("weft-shelf 2"), "{refused}");
}

#[test]
fn a_directory_with_other_files_is_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("thesis.tex"), "..").unwrap();
    let refused = MarketStore::open(dir.path()).unwrap_err().to_string();
    assert!(refused.contains("thesis.tex"), "{refused}");
    assert!(!dir.path().join("format").exists() && !dir.path().join("data").exists());
}

#[test]
fn the_bill_file_stays_small_and_has_each_payment() {
    let dir = tempfile::tempdir().unwrap();
    let store = MarketStore::open(dir.path()).unwrap();
    let trade = Trade {
        network: NetworkId([1; 4]),
        side: Side::Seller,
        account: Address::of(KeyId::ZERO),
        partner: Address::of(KeyId::ZERO),
        stream: StreamName::parse("s").unwrap(),
        unit: Unit::Reading,
        is_net: false,
        price: Amount(2),
    };
    // Channel N makes its last payment in round N. Each second channel then ends.
    for round in 1..=100 {
        let mut batch = WriteBatch::default();
        for number in round..=100 {
            let channel = BodyId([number; 32]);
            let month = Month::of(Time::ZERO);
            batch.bill(channel, Entry::Opened { trade: trade.clone(), paid: 0 });
            batch.bill(channel, Entry::Paid { index: round.into(), chunks: Vec::new(), month });
            if number == round && number % 2 == 0 {
                batch.bill(channel, Entry::Ended(None));
            }
        }
        store.write(&batch).unwrap();
    }
    assert!(fs::metadata(dir.path().join("bill")).unwrap().len() < 300 << 10);
    let bill = StoredBill::read(dir.path()).unwrap().unwrap();
    assert!(bill.open.iter().map(|(_, tally)| tally.paid()).eq((1..100).step_by(2)));
    assert_eq!(bill.lines[0].ticks.paid, 2_550);
    drop(store);
    MarketStore::open(dir.path()).unwrap();
    assert_eq!(StoredBill::read(dir.path()).unwrap(), Some(bill), "the store has the same");
}
