//! Disk space of pruned transactions returns to the file system.

use weft_core::{digest::TxId, machine::Batch, units::Position};
use weft_storage::{Config, FjallStore, Store as _};

use super::{
    add, commit,
    support::{Model, STREAMS, attach, reading},
};

const CONTENT_BYTES: usize = 20_000;

#[test]
fn compaction_frees_the_space_of_pruned_bodies_and_keeps_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let open = || FjallStore::open(dir.path(), Config::default()).unwrap();
    let (store, mut model) = (open().store, Model::default());
    let sealed = (1..=120).map(|at| reading(0, at, STREAMS[0], vec![7; CONTENT_BYTES]));
    let txs: Vec<_> = sealed.map(|sealed| attach(sealed, [TxId::ZERO; 2], 0)).collect();
    // Three blob files.
    for part in txs.chunks(40) {
        add(&store, &mut model, part, true);
        store.compact().unwrap();
    }
    let used = || store.space().unwrap().used_bytes;
    let before = used();
    commit(&store, &mut model, &Batch { drop_below: Some(Position(90)), ..Batch::default() }, true);
    assert!(used() >= before, "pruning alone frees nothing");
    store.compact().unwrap();
    assert!(used() + 80 * CONTENT_BYTES as u64 <= before, "{} of {before} bytes remain", used());
    let needed = store.space().unwrap().compaction_bytes;
    assert!((1..CONTENT_BYTES as u64).contains(&needed), "{needed}: only keys would be copied");
    model.check_of(&store, &txs);
    drop(store);
    let opened = open();
    assert_eq!(opened.lost, None);
    model.check_of(&opened.store, &txs);
}
