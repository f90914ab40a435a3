//! Damaged and missing files: intact data is served, and the operator is informed.

use std::{assert_matches, fs, path::Path};

use weft_core::{admit::Verified, digest::TxId, machine::Reads as _};
use weft_storage::{Lost, Opened, Store as _, StoreError, read_for_client};

use super::{
    add,
    loss::{prefix, totals},
    opening::{self, open},
    support::{Model, STREAMS, attach, reading, small_world},
};

/// A store that synced all test transactions. The first `in_tables` of them are in tables, the
/// others only in the journal.
fn stored(in_tables: usize) -> (tempfile::TempDir, Model) {
    let (dir, mut model) = (tempfile::tempdir().unwrap(), Model::default());
    let (first, rest) = small_world().split_at(in_tables);
    for txs in [first, rest] {
        let store = open(dir.path()).unwrap().store;
        if txs.is_empty() {
            continue;
        }
        add(&store, &mut model, txs, true);
        drop(store);
        if txs.len() == in_tables {
            let (_database, records) = opening::database(dir.path());
            records.rotate_memtable_and_wait().unwrap();
        }
    }
    (dir, model)
}

/// Flips one bit in the middle of a stored body.
fn flip_bit(dir: &Path, tx: &Verified) {
    let sealed = tx.sealed_body();
    let part = &sealed[sealed.len() / 2..][..64];
    for file in fs::read_dir(dir.join("data/keyspaces/1/blobs")).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        if let Some(at) = bytes.windows(part.len()).position(|window| window == part) {
            bytes[at] ^= 1;
            fs::write(path, bytes).unwrap();
            return;
        }
    }
    panic!("no file holds the body");
}

#[test]
fn a_damaged_reading_fails_the_request_and_not_the_store() {
    let (dir, mut model) = stored(small_world().len());
    let damaged = &small_world()[7];
    flip_bit(dir.path(), damaged);
    let store = open(dir.path()).unwrap().store;
    assert!(store.warnings().is_empty());
    for tx in small_world() {
        let read = read_for_client(&store, |store| store.transaction(&tx.id()));
        if tx.body_id() == damaged.body_id() {
            assert_matches!(read, Err(StoreError::Unreadable { .. }));
        } else {
            assert_eq!(read.unwrap().as_ref(), Some(tx.bytes()));
        }
    }
    store.health().unwrap();
    let [warning] = &store.warnings()[..] else { panic!("{:?}", store.warnings()) };
    let next = warning.split_once("; ").unwrap().1;
    assert!(next.contains(dir.path().to_str().unwrap()), "{warning}");

    let after = attach(reading(0, 999, STREAMS[0], b"after".to_vec()), [TxId::ZERO; 2], 0);
    add(&store, &mut model, &[after], true);
    // Decisions of a request based on a failed read are not written.
    let refused = read_for_client(&store, |store| {
        store.sealed_body(&damaged.body_id());
        store.commit(&model.batch(&small_world()[..1]), true).unwrap_err().to_string()
    });
    assert!(refused.is_err());
    assert_eq!(store.totals(), totals(&model));

    // The node itself must stop after a failed read.
    assert_eq!(store.sealed_body(&damaged.body_id()), None);
    let stopped = store.health().unwrap_err().to_string();
    assert!(stopped.contains("move") && stopped.contains("peers"), "{stopped}");
}

#[test]
fn a_store_without_its_journal_continues_from_its_tables() {
    let all = small_world().len();
    for in_tables in [0, 45, all] {
        let (dir, full) = stored(in_tables);
        for file in fs::read_dir(dir.path().join("data")).unwrap() {
            let path = file.unwrap().path();
            if path.extension() == Some("jnl".as_ref()) {
                fs::remove_file(path).unwrap();
            }
        }
        let Opened { store, lost } = open(dir.path()).unwrap();
        let mut model = prefix(&full, in_tables as u64);
        let expected = Lost { expected: totals(&full), actual: totals(&model) };
        assert_eq!(lost, (in_tables < all).then_some(expected));
        model.check(&store);
        add(&store, &mut model, &small_world()[in_tables..], true);
        drop(store);
        let Opened { store, lost } = open(dir.path()).unwrap();
        assert_eq!(lost, None);
        full.check(&store);
    }
}

#[test]
fn a_missing_witness_is_reported_once_and_not_at_the_first_start() {
    let warnings = |dir: &Path| open(dir).unwrap().store.warnings().len();
    let (dir, _) = stored(0);
    assert_eq!(warnings(dir.path()), 0);
    let witness = dir.path().join("witness");
    for damage in [|path: &Path| fs::remove_file(path), |path: &Path| fs::write(path, "damaged")] {
        damage(&witness).unwrap();
        assert_eq!(warnings(dir.path()), 1);
        assert_eq!(warnings(dir.path()), 0, "the store has written a new one");
    }

    let dir = tempfile::tempdir().unwrap();
    assert_eq!(warnings(dir.path()), 0, "the store is empty");
}
