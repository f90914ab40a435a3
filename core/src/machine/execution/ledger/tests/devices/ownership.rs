//! Life cycle of a device: claim, disable, new key, sale, retirement and history.

use alloc::vec::Vec;

use super::{
    super::{
        super::address_index,
        Table,
        pair::{address, body, data, pays, rotates, rotation},
    },
    ANN, BOB, BOND, DAY, Fleet, LAB, ROBOT, SENSOR, claim, issue, purchase, revoke, sale, update,
};
use crate::{
    commit::Leaf,
    device::{Actions, BatchEntry, DisableReason, ManufacturerBatch, Rights, Scope},
    digest::TxId,
    machine::Place,
    outcome::Outcome,
    tx::DeviceOperation::{self, Disable, Enable, Retire, SetKey},
    units::CommitIndex,
};

impl Fleet {
    fn change(&mut self, by: u8, operation: DeviceOperation) -> Result<(), Outcome> {
        self.run(by, update(SENSOR, None, operation)).map(drop)
    }

    fn post(&mut self, signer: u8) -> Result<(), Outcome> {
        self.run_with(SENSOR, signer, data()).map(drop)
    }
}

/// D2
#[test]
fn a_disabled_device_has_no_effect_until_it_is_enabled() {
    let mut fleet = Fleet::with_sensor();
    fleet.post(SENSOR).unwrap();
    fleet.run(SENSOR, rotates(100)).unwrap();
    assert_eq!(fleet.change(BOB, Disable(DisableReason::Maintenance)), Err(Outcome::NotYours));
    fleet.change(ANN, Disable(DisableReason::Maintenance)).unwrap();
    assert_eq!([SENSOR, 100].map(|key| fleet.post(key)), [Err(Outcome::BadKey); 2]);
    fleet.change(ANN, Enable).unwrap();
    assert_eq!([SENSOR, 100].map(|key| fleet.post(key)), [Err(Outcome::BadKey), Ok(())]);
    fleet.compare();
}

#[test]
fn only_a_new_key_enables_a_stolen_device() {
    let mut fleet = Fleet::with_sensor();
    fleet.change(ANN, Disable(DisableReason::Stolen)).unwrap();
    fleet.change(ANN, Disable(DisableReason::Maintenance)).unwrap();
    assert_eq!(fleet.change(ANN, Enable), Err(Outcome::NotAllowed));
    fleet.change(ANN, SetKey(rotation(100))).unwrap();
    assert_eq!([SENSOR, 100].map(|key| fleet.post(key)), [Err(Outcome::BadKey), Ok(())]);
    assert_eq!(fleet.archive().account(&address(SENSOR)).unwrap().gaps().count(), 0);
    fleet.compare();
}

/// D1
#[test]
fn a_sale_moves_price_ownership_and_key_control_at_once() {
    let mut fleet = Fleet::with_sensor();
    assert_eq!(fleet.run(BOB, purchase(SENSOR, 300, None)), Err(Outcome::DeviceTaken));
    fleet.change(ANN, sale(Some(BOB), 300, DAY)).unwrap();
    assert_eq!(fleet.run(LAB, purchase(SENSOR, 300, None)), Err(Outcome::DeviceTaken));
    assert_eq!(fleet.run(BOB, purchase(SENSOR, 299, None)), Err(Outcome::OfferDiffers));
    fleet.now = DAY;
    fleet.run(BOB, purchase(SENSOR, 999, None)).unwrap();
    assert_eq!(fleet.run(BOB, purchase(SENSOR, 999, None)), Err(Outcome::DeviceTaken));
    assert_eq!([ANN, BOB].map(|one| fleet.pair.balance(one)), [Some(1_300 - BOND), Some(700)]);
    assert_eq!(fleet.post(SENSOR), Err(Outcome::BadKey));
    assert_eq!(fleet.change(ANN, Retire), Err(Outcome::NotYours));
    assert_eq!(fleet.change(BOB, Enable), Err(Outcome::NotAllowed));
    fleet.compare();
}

#[test]
fn retirement_pays_the_owner_and_is_final() {
    let mut fleet = Fleet::new(&[1_000; 3]);
    fleet.run(BOB, pays(&[(SENSOR, 250)])).unwrap();
    fleet.run(ANN, claim(SENSOR, None)).unwrap();
    assert_eq!(fleet.pair.balance(SENSOR), Some(250 - BOND), "a funded device pays its bond");
    fleet.change(ANN, Retire).unwrap();
    assert_eq!([ANN, SENSOR].map(|one| fleet.pair.balance(one)), [Some(1_250), Some(0)]);
    assert_eq!(fleet.run(BOB, claim(SENSOR, None)), Err(Outcome::DeviceTaken));
    assert_eq!(fleet.post(SENSOR), Err(Outcome::BadKey));
    fleet.compare();
}

#[test]
fn a_claim_copies_the_origin_from_a_batch_that_contains_the_device() {
    let mut fleet = Fleet::new(&[1_000; 3]);
    let entry = |device| BatchEntry { device: address(device), salt: [device; 16] };
    let batch = ManufacturerBatch::new([SENSOR, ROBOT].map(entry).into()).unwrap();
    let model = Scope::parse("acme/t100").unwrap();
    let rights = Rights::new(batch.receiver(), Actions::MANUFACTURED, model.clone());
    let id = fleet.run(LAB, issue(rights, None)).unwrap();
    let proof = |index| batch.proofs(id).nth(index).map(|(_, proof)| proof);
    fleet.now = DAY;
    assert_eq!(fleet.run(ANN, claim(SENSOR, proof(1))), Err(Outcome::NotAllowed));
    fleet.run(ANN, claim(SENSOR, proof(0))).unwrap();
    fleet.run(LAB, revoke(id)).unwrap();
    assert_eq!(fleet.run(ANN, claim(ROBOT, proof(1))), Err(Outcome::NoGrant));
    let origin = fleet.archive().device(&address(SENSOR)).unwrap().origin.unwrap();
    assert_eq!((origin.manufacturer, origin.made.as_millis()), (address(LAB), 1));
    assert_eq!(origin.model, model);
    fleet.compare();
}

#[test]
fn the_history_has_the_applied_changes_of_stored_commits() {
    let ordered = [
        (claim(SENSOR, None), Outcome::Applied),
        (data(), Outcome::Applied),
        (claim(ROBOT, None), Outcome::Applied),
        (update(SENSOR, None, Retire), Outcome::NotYours),
        (purchase(SENSOR, 1, None), Outcome::Applied),
    ];
    let (mut leaves, mut bodies) = (Vec::new(), Vec::new());
    for (number, (payload, outcome)) in (0..).zip(ordered) {
        let body = body(ANN, 0, payload);
        leaves.push(Leaf { tx: TxId([number; 32]), body: body.id(), outcome });
        bodies.push(body);
    }
    let (mut fleet, index) = (Fleet::new(&[]), CommitIndex(7));
    let place = |number| Place { index, number };
    address_index::insert_all(index, &leaves, bodies.iter(), &mut fleet.pair.store.tables());
    let entries = [(place(0), TxId([0; 32])), (place(4), TxId([4; 32]))];
    assert_eq!(fleet.archive().device_history(&address(SENSOR), place(0), 9), entries);
    assert_eq!(fleet.archive().device_history(&address(SENSOR), place(1), 9), entries[1..]);
    for ((number, leaf), body) in (0..).zip(&leaves).zip(&bodies) {
        address_index::remove(place(number), leaf, body, &mut fleet.pair.store.tables());
    }
    assert_eq!(fleet.pair.store.all(Table::DeviceHistory), []);
}
