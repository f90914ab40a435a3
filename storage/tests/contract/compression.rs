//! Compressed bundles (format 13): reads and pruning see the same bytes as without compression.

use std::sync::Arc;

use weft_core::{
    admit::Verified,
    digest::TxId,
    machine::Batch,
    time::Time,
    tx::{Body, Bundle, BundleMember, Payload},
    units::Position,
};
use weft_storage::Store as _;

use super::{
    opening::open,
    support::{Model, STREAMS, attach, reading, seal},
};

/// A plain bundle of 15 readings, a compressed one of 100, and a second attachment of each.
fn bundles() -> Vec<Arc<Verified>> {
    let bundle = |sequence, count| {
        let plain = reading(0, sequence, STREAMS[0], br#"{"temperature":21.5}"#.into()).body;
        let data = plain.payload.reading().unwrap().clone();
        let members = vec![BundleMember { time: Time::ZERO, data }; count];
        seal(0, Body { payload: Payload::Bundle(Bundle::new([7; 16], members).unwrap()), ..plain })
    };
    let bodies = [bundle(1, 15), bundle(2, 100)];
    (0..4).map(|turn| attach(bodies[turn % 2].clone(), [TxId::ZERO; 2], turn as u64)).collect()
}

#[test]
fn plain_and_compressed_bundles_share_a_store_and_survive_the_pruning_of_their_first_attachment() {
    let dir = tempfile::tempdir().unwrap();
    let world = bundles();
    let commit = |model: &mut Model, txs: &[_], drop_below| {
        let batch = Batch { drop_below, ..model.batch(txs) };
        model.apply(&batch);
        open(dir.path()).unwrap().store.commit(&batch, true).unwrap();
        // Opened again, so that no cache answers.
        model.check_of(&open(dir.path()).unwrap().store, &world);
    };
    let mut model = Model::default();
    commit(&mut model, &world[..1], None);
    commit(&mut model, &world[1..], None);
    let stored_bytes = open(dir.path()).unwrap().store.stored_bytes(&model.entries()[1]);
    assert!(model.entries()[1].bytes > 2 * stored_bytes);
    for below in 1..=4 {
        commit(&mut model, &[], Some(Position(below)));
    }
}
