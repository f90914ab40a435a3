//! The format mark: raised before the first data of a newer protocol, and not earlier.

use std::{fs, path::Path};

use weft_core::{
    codec::Encode,
    digest::{BodyId, TxId},
    epoch::{NetworkConfig, NetworkState},
    genesis::Genesis,
    machine::{Batch, Reads as _, Table},
    object::Object,
    params::Params,
    tx::{Body, GovernanceApproval, Payload},
    units::Amount,
};
use weft_storage::Store as _;

use super::{
    opening::open,
    support::{Model, attach, reading, seal, small_world},
};

fn format(dir: &Path) -> String {
    fs::read_to_string(dir.join("format")).unwrap()
}

fn record(table: Table, key: &[u8], value: &impl Encode) -> Batch {
    let mut batch = Batch::default();
    batch.records.set(table, key, Some(value.to_bytes().into()));
    batch
}

#[test]
fn data_of_protocol_1_keeps_the_released_format() {
    let dir = tempfile::tempdir().unwrap();
    let mut batch = record(Table::Object, b"k", &Object::Supply(Amount(23)));
    batch.records.set(Table::State, b"e", None);
    batch.attached = Model::default().batch(&small_world()[..5]).attached;
    open(dir.path()).unwrap().store.commit(&batch, true).unwrap();
    assert_eq!(format(dir.path()), "weft-store 4\n");
}

#[test]
fn each_kind_of_governance_data_raises_the_format() {
    let payload = Payload::GovernanceApproval(GovernanceApproval { proposal: BodyId([1; 32]) });
    let approval = seal(0, Body { payload, ..reading(0, 1, "hot", vec![1]).body });
    for batch in [
        Model::default().batch(&[attach(approval, [TxId::ZERO; 2], 0)]),
        record(Table::Object, b"k", &Object::NetworkState(NetworkState::default())),
        record(Table::Handover, b"k", b"handover"),
        record(Table::State, b"e", b"recovery vote"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        open(dir.path()).unwrap().store.commit(&batch, true).unwrap();
        let opened = open(dir.path()).unwrap();
        assert_eq!((format(dir.path()).as_str(), opened.lost), ("weft-store 5\n", None));
        assert_eq!(opened.store.next_position().0, batch.attached.len() as u64);
        for (table, key, value) in batch.records.iter() {
            assert_eq!(opened.store.record(table, key).as_ref(), value);
        }
    }
}

/// A handover begins with its config.
#[test]
fn a_handover_to_a_newer_protocol_raises_the_format_whichever_program_stored_it() {
    let mut config = NetworkConfig::genesis(&Genesis::without_finality("format", Params::dev()));
    let dir = tempfile::tempdir().unwrap();
    for (protocol, expected) in [
        (2, "weft-store 5\n"),
        (3, "weft-store 6\n"),
        (4, "weft-store 7\n"),
        (5, "weft-store 8\n"),
        (6, "weft-store 9\n"),
        (7, "weft-store 10\n"),
        (8, "weft-store 12\n"),
    ] {
        config.protocol = protocol;
        let batch = record(Table::Handover, &protocol.to_be_bytes(), &config);
        open(dir.path()).unwrap().store.commit(&batch, true).unwrap();
        assert_eq!(format(dir.path()), expected);
        fs::write(dir.path().join("format"), "weft-store 5\n").unwrap();
        open(dir.path()).unwrap();
        assert_eq!(format(dir.path()), expected);
    }
}

#[test]
fn the_first_block_of_counted_leaves_raises_the_format() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap().store;
    for (key, expected) in [(b"L", 4), (b"O", 4), (b"M", 14)] {
        store.commit(&record(Table::State, key, b"leaf"), true).unwrap();
        assert_eq!(format(dir.path()), format!("weft-store {expected}\n"));
    }
}

#[test]
fn a_batch_is_not_written_without_its_format() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap().store;
    // No file can replace a folder.
    let file = dir.path().join("format");
    fs::remove_file(&file).and_then(|()| fs::create_dir(&file)).unwrap();
    let error = store.commit(&record(Table::Handover, b"k", b"handover"), true).unwrap_err();
    assert!(error.to_string().contains("the format file was not written"), "{error}");
    drop(store);
    fs::remove_dir(&file).and_then(|()| fs::write(&file, "weft-store 4\n")).unwrap();
    assert_eq!(open(dir.path()).unwrap().store.record(Table::Handover, b"k"), None);
    assert_eq!(format(dir.path()), "weft-store 4\n");
}
