//! Index of received transfers: receivers, order and removal.

use alloc::vec::Vec;

use super::{
    super::address_index::{insert, page, remove},
    Table, TestStore,
    pair::{address, body, data, pays},
};
use crate::{
    commit::Leaf,
    digest::{BodyId, TxId},
    machine::execution::chain::Place,
    outcome::Outcome,
    tx::{Body, Payload},
    units::CommitIndex,
};

fn place(index: u64, number: u32) -> Place {
    Place { index: CommitIndex(index), number }
}

/// A leaf of a commit with its position and body.
fn ordered(place: Place, payload: Payload, outcome: Outcome) -> (Place, Leaf, Body) {
    let [low, ..] = place.number.to_le_bytes();
    let (tx, one) = ([low; 32], [low; 32]);
    (place, Leaf { tx: TxId(tx), body: BodyId(one), outcome }, body(0, 0, payload))
}

fn store(all: &[(Place, Leaf, Body)]) -> TestStore {
    let mut store = TestStore::default();
    for (place, leaf, body) in all {
        insert(*place, leaf, body, &mut store.tables());
    }
    store.flush();
    store
}

fn received_places(account: u8, from: Place, limit: usize, store: &TestStore) -> Vec<Place> {
    let found = page(Table::Received, &address(account), from, limit, &store.written);
    found.into_iter().map(|(place, _)| place).collect()
}

#[test]
fn transfers_are_indexed_by_receiver_in_ledger_order() {
    let all = [
        ordered(place(256, 0), pays(&[(1, 5), (2, 7), (1, 6)]), Outcome::Applied),
        ordered(place(255, 9), pays(&[(1, 5)]), Outcome::Applied),
        ordered(place(255, 10), pays(&[(1, 5)]), Outcome::Insufficient),
        ordered(place(256, 300), pays(&[(1, 1)]), Outcome::Applied),
        ordered(place(257, 0), data(), Outcome::Applied),
    ];
    let mut store = store(&all);
    let start = place(0, 0);
    let to_one = [place(255, 9), place(256, 0), place(256, 300)];
    assert_eq!(received_places(1, start, 10, &store), to_one);
    assert_eq!(received_places(1, start, 2, &store), to_one[..2]);
    assert_eq!(received_places(1, place(256, 1), 10, &store), to_one[2..]);
    assert_eq!(received_places(2, start, 10, &store), [place(256, 0)]);
    assert_eq!(received_places(0, start, 10, &store), [], "the payer receives nothing");

    for (place, leaf, body) in &all {
        remove(*place, leaf, body, &mut store.tables());
    }
    store.flush();
    assert_eq!(store.all(Table::Received), []);
}
