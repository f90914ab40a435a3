//! Grants: requests, delegation, and their end by sale, revocation and expiry.

use alloc::boxed::Box;

use super::{
    super::pair::{address, data},
    ANN, BOB, BOND, DAY, Fleet, LAB, ROBOT, SENSOR, approve, claim, issue, revoke, sale, update,
};
use crate::{
    device::{AccessError, Actions, DisableReason, Purpose, Rights, Scope},
    digest::BodyId,
    outcome::Outcome,
    time::Time,
    tx::{DeviceOperation, GrantRequest, GrantUpdate, Payload},
};

fn request(expiry: u64) -> Payload {
    Payload::GrantRequest(Box::new(GrantRequest {
        giver: address(ANN),
        device: Some(address(SENSOR)),
        actions: Actions::READ,
        scope: Scope::parse("a/*").unwrap(),
        purpose: Purpose::SERVICE,
        terms: [0; 32],
        expiry: Some(Time::from_millis(expiry)),
    }))
}

impl Fleet {
    /// Ann lets `delegate` read for ten days, and `delegate` lets the lab read. Returns both ids.
    fn delegate(&mut self, delegate: u8) -> [BodyId; 2] {
        let wide = Rights { may_delegate: true, ..self.rights(delegate, Actions::READ) };
        let parent = self.run(ANN, issue(wide, Some(10 * DAY))).unwrap();
        let derived = Rights { parent: Some(parent), ..self.rights(LAB, Actions::READ) };
        let child = self.run(delegate, issue(derived, Some(10 * DAY))).unwrap();
        assert_eq!(self.reads(LAB, SENSOR, child), Ok(()));
        [parent, child]
    }
}

/// D8
#[test]
fn the_requester_pays_the_bond_and_gets_it_back() {
    let mut fleet = Fleet::with_sensor();
    let [approved, ignored] = [0; 2].map(|_| fleet.run(LAB, request(90 * DAY)).unwrap());
    assert_eq!(fleet.reads(LAB, SENSOR, approved), Err(AccessError::Void));
    assert_eq!(fleet.run(LAB, approve(approved, Some(DAY))), Err(Outcome::NotYours));
    assert_eq!(fleet.run(ANN, approve(approved, None)), Err(Outcome::BadExpiry));
    fleet.run(ANN, approve(approved, Some(40 * DAY))).unwrap();
    assert_eq!(fleet.reads(BOB, SENSOR, approved), Err(AccessError::NotCovered));
    fleet.now = 40 * DAY;
    assert_eq!(fleet.run(ANN, approve(ignored, Some(50 * DAY))), Err(Outcome::NoGrant));
    assert_eq!(fleet.reads(LAB, SENSOR, approved), Ok(()));
    assert_eq!(fleet.pair.balance(LAB), Some(1_000 - BOND));
    fleet.now += 1;
    assert_eq!(fleet.reads(LAB, SENSOR, approved), Err(AccessError::Void), "before its removal");
    fleet.run(ANN, data()).unwrap();
    assert_eq!(fleet.pair.balance(LAB), Some(1_000));
    fleet.compare();
}

/// D3
#[test]
fn a_sale_voids_grants_on_the_device_also_after_a_sale_back() {
    let mut fleet = Fleet::with_sensor();
    let grant = fleet.run(ANN, issue(fleet.rights(LAB, Actions::READ), None)).unwrap();
    assert_eq!(fleet.reads(LAB, SENSOR, grant), Ok(()));
    for parties in [(ANN, BOB), (BOB, ANN)] {
        fleet.sell(SENSOR, parties, Some(100));
        assert_eq!(fleet.reads(LAB, SENSOR, grant), Err(AccessError::Void));
    }
    fleet.compare();
}

/// D3
#[test]
fn a_change_of_the_receiver_voids_its_grants_for_good() {
    let mut fleet = Fleet::with_sensor();
    fleet.run(LAB, claim(ROBOT, None)).unwrap();
    let grant = fleet.run(ANN, issue(fleet.rights(ROBOT, Actions::READ), None)).unwrap();
    assert_eq!(fleet.reads(ROBOT, SENSOR, grant), Ok(()));
    fleet.sell(ROBOT, (LAB, BOB), Some(100));
    assert_eq!(fleet.reads(ROBOT, SENSOR, grant), Err(AccessError::Void));
    // A retired account has no Device, like an account that was never claimed.
    let [_, derived] = fleet.delegate(BOB);
    for payload in [claim(BOB, None), update(BOB, None, DeviceOperation::Retire)] {
        fleet.run(LAB, payload).unwrap();
        assert_eq!(fleet.reads(LAB, SENSOR, derived), Err(AccessError::Void));
    }
    fleet.compare();
}

/// D4
#[test]
fn a_derived_grant_cannot_exceed_its_parent() {
    let mut fleet = Fleet::with_sensor();
    let [parent, child] = fleet.delegate(BOB);
    let derived = Rights { parent: Some(parent), ..fleet.rights(LAB, Actions::READ) };
    for wider in [
        Rights { actions: Actions::READ | Actions::COMMAND, ..derived.clone() },
        Rights { scope: Scope::parse("*").unwrap(), ..derived.clone() },
        Rights { purpose: Purpose::from_name("resale").unwrap(), ..derived.clone() },
        Rights { device: None, ..derived.clone() },
    ] {
        assert_eq!(fleet.run(BOB, issue(wider, Some(DAY))), Err(Outcome::NotAllowed));
    }
    assert_eq!(fleet.run(BOB, issue(derived.clone(), Some(11 * DAY))), Err(Outcome::BadExpiry));
    let further = Rights { parent: Some(child), ..derived };
    assert_eq!(fleet.run(LAB, issue(further, Some(DAY))), Err(Outcome::NotAllowed));
    fleet.compare();
}

/// D4
#[test]
fn a_derived_grant_ends_with_its_parent() {
    let mut fleet = Fleet::with_sensor();
    let ([revoked, first], [shortened, second]) = (fleet.delegate(BOB), fleet.delegate(BOB));
    fleet.run(ANN, revoke(revoked)).unwrap();
    assert_eq!(fleet.reads(LAB, SENSOR, first), Err(AccessError::Void));
    let expiry = Some(Time::from_millis(DAY));
    fleet
        .run(ANN, Payload::GrantUpdate(GrantUpdate::SetExpiry([shortened].into(), expiry)))
        .unwrap();
    fleet.compare();
    fleet.now = DAY + 1;
    assert_eq!(fleet.reads(LAB, SENSOR, second), Err(AccessError::Void));
}

#[test]
fn an_auditor_disables_and_an_installer_manages_but_neither_sells() {
    let mut fleet = Fleet::with_sensor();
    let mut give = |to, actions| fleet.run(ANN, issue(fleet.rights(to, actions), None)).ok();
    let (audit, install) = (give(LAB, Actions::DISABLE), give(BOB, Actions::MANAGE));
    let off = DeviceOperation::Disable(DisableReason::Maintenance);
    for (by, grant, operation, expected) in [
        (LAB, install, off.clone(), Err(Outcome::NotAllowed)),
        (LAB, audit, off, Ok(())),
        (LAB, audit, DeviceOperation::Enable, Err(Outcome::NotAllowed)),
        (BOB, install, DeviceOperation::Enable, Ok(())),
        (BOB, install, sale(None, 0, DAY), Err(Outcome::NotAllowed)),
        (BOB, install, DeviceOperation::Retire, Err(Outcome::NotAllowed)),
    ] {
        assert_eq!(fleet.run(by, update(SENSOR, grant, operation)).map(drop), expected);
    }
    fleet.compare();
}
