//! Checkpoints in pieces: readers see whole values, also beside those of earlier formats.

use std::{collections::BTreeMap, fs, path::Path};

use bytes::Bytes;
use proptest::{collection::vec, option, prelude::*, sample::select};
use weft_core::machine::{Batch, Reads as _, Table};
use weft_storage::{FjallStore, Store as _};

use super::opening::{database, open};

/// Keys that begin with each other, as the keys of pieces do.
const KEYS: [&[u8]; 4] = [&[], &[7], &[7, 0, 0, 0, 1], &[8; 42]];
/// Lengths around the limits of pieces and of blob files.
const LENGTHS: [usize; 10] = [0, 1, 999, 1_000, 1_001, 1_024, 2_000, 2_810, 3_000, 32_768];

fn value(length: usize, seed: usize) -> Bytes {
    (seed..seed + length).map(|at| (at % 251) as u8).collect()
}

fn set(store: &FjallStore, key: &[u8], value: Option<Bytes>) {
    let mut batch = Batch::default();
    batch.records.set(Table::Checkpoint, key, value);
    store.commit(&batch, false).unwrap();
}

/// Stores a checkpoint as formats 4 to 10 do.
fn set_whole(dir: &Path, key: &[u8], value: &[u8]) {
    database(dir).1.insert([b"r\x02", key].concat(), value).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, ..ProptestConfig::default() })]

    #[test]
    fn checkpoints_equal_a_map_and_leave_no_piece_behind(
        earlier in vec(select(&LENGTHS[..]), 2),
        steps in vec((select(&KEYS[..]), option::weighted(0.7, select(&LENGTHS[..]))), 60),
    ) {
        let (dir, mut model) = (tempfile::tempdir().unwrap(), BTreeMap::new());
        drop(open(dir.path()).unwrap());
        for (key, length) in KEYS[1..].iter().zip(earlier) {
            set_whole(dir.path(), key, &value(length, 0));
            model.insert(key.to_vec(), value(length, 0));
        }
        let store = open(dir.path()).unwrap().store;
        let removals = KEYS.map(|key| (key, None));
        for (seed, (key, length)) in steps.into_iter().chain(removals).enumerate() {
            for key in KEYS {
                prop_assert_eq!(store.record(Table::Checkpoint, key), model.get(key).cloned());
                let page = model.range(key.to_vec()..).take(2);
                let page = Vec::from_iter(page.map(|(key, value)| (key.clone(), value.clone())));
                prop_assert_eq!(store.records(Table::Checkpoint, key, 2), page);
            }
            let value = length.map(|length| value(length, seed));
            set(&store, key, value.clone());
            match value {
                Some(value) => model.insert(key.to_vec(), value),
                None => model.remove(key),
            };
        }
        drop(store);
        prop_assert!(database(dir.path()).1.is_empty().unwrap());
    }
}

#[test]
fn a_merged_table_counts_as_dead_once_all_its_checkpoints_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap().store;
    (0..100).for_each(|round| set(&store, &[round], Some(value(1_000, 0))));
    drop(store);
    let (database, records) = database(dir.path());
    records.rotate_memtable_and_wait().and_then(|()| records.major_compact()).unwrap();
    drop((database, records));
    let store = open(dir.path()).unwrap().store;
    (0..99).for_each(|round| set(&store, &[round], None));
    assert!(store.dead_space().dead_bytes < 10_000);
    set(&store, &[99], None);
    assert!(store.dead_space().dead_bytes > 100_000);
}

#[test]
fn blob_files_of_an_earlier_format_count_as_dead_until_one_compaction() {
    for (format, expected_kb) in [(10, 32), (11, 0)] {
        let dir = tempfile::tempdir().unwrap();
        drop(open(dir.path()).unwrap());
        fs::write(dir.path().join("format"), format!("weft-store {format}\n")).unwrap();
        set_whole(dir.path(), b"k", &value(32_768, 0));
        let (database, records) = database(dir.path());
        records.rotate_memtable_and_wait().unwrap();
        drop((database, records));
        let store = open(dir.path()).unwrap().store;
        assert_eq!(store.dead_space().dead_bytes / 1_000, expected_kb);
        store.compact().unwrap();
        assert!(store.dead_space().dead_bytes < 1_000);
        assert_eq!(store.record(Table::Checkpoint, b"k"), Some(value(32_768, 0)));
    }
}

#[test]
fn the_bytes_of_pieces_are_frozen() {
    let dir = tempfile::tempdir().unwrap();
    let long = value(2_001, 0);
    set(&open(dir.path()).unwrap().store, b"k", Some(long.clone()));
    assert_eq!(open(dir.path()).unwrap().store.record(Table::Checkpoint, b"k").unwrap(), long);
    let (_database, records) = database(dir.path());
    let keys = [&b"r\x02k"[..], b"c\x02k\0\0\0\x01", b"c\x02k\0\0\0\x02"];
    for (key, piece) in keys.into_iter().zip(long.chunks(1_000)) {
        assert_eq!(records.get(key).unwrap().unwrap(), piece);
    }
}
