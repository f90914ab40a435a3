//! Protocol 7: a Device owns no devices, and a retirement loses no value.

use super::{
    super::{
        devices::{issue, revoke},
        pair::{pays, rotation},
    },
    *,
};
use crate::{
    agreement::Pledge,
    device::{Actions, Receiver, Rights, Scope},
    outcome::Outcome::{Applied, DeviceTaken, NoDevice, NoGrant, NotAllowed, NotYours},
    tx::DeviceOperation::{Retire, SetKey},
};

const HUB: u8 = CARRIER;
const SENSOR: u8 = 6;

fn manage_all() -> Payload {
    issue(Rights::new(Receiver::Anyone, Actions::MANAGE, Scope::all()), None)
}

/// Protocol 6, where the seller owns the hub, and the hub owns the sensor.
fn nested() -> Network {
    let mut net = Network::new();
    net.run(SELLER, claim(HUB, None)).unwrap();
    net.run(HUB, claim(SENSOR, None)).unwrap();
    net
}

#[test]
fn device_neither_claims_nor_buys_and_an_owner_is_not_claimed() {
    let outcomes = Network::under_both(|net| {
        net.run(SELLER, claim(HUB, None)).unwrap();
        net.run(LAB, claim(7, None)).unwrap();
        [
            net.outcome(HUB, claim(SENSOR, None)),
            net.sell(7, (LAB, HUB)),
            net.outcome(BUYER, claim(SELLER, None)),
        ]
    });
    assert_eq!(outcomes, [[Applied; 3], [NotAllowed; 3]]);
}

#[test]
fn upgrade_voids_the_grants_of_a_hub_and_holds_the_hub_until_it_owns_nothing() {
    let mut net = nested();
    let grant = net.run(HUB, manage_all()).unwrap();
    assert_eq!(net.sell(HUB, (SELLER, BUYER)), Applied);
    let takeover = || update(SENSOR, Some(grant), SetKey(rotation(9)));
    assert_eq!(net.outcome(SELLER, takeover()), Applied);
    net.upgrade();
    assert_eq!(net.outcome(SELLER, takeover()), NoGrant);
    assert_eq!(net.sell(HUB, (BUYER, LAB)), NotAllowed);
    assert_eq!(net.outcome(BUYER, update(HUB, None, Retire)), NotAllowed);
    let devices = vec![Pledge { device: address(HUB), party: 0 }];
    assert_eq!(net.outcome(BUYER, proposal(Spec { devices, ..net.spec() })), NotAllowed);
    assert_eq!(net.sell(SENSOR, (HUB, BUYER)), Applied);
    assert_eq!(net.outcome(BUYER, update(HUB, None, Retire)), Applied);
}

#[test]
fn upgrade_frees_the_devices_of_a_retired_owner() {
    let mut net = nested();
    net.run(SELLER, update(HUB, None, Retire)).unwrap();
    assert_eq!(net.outcome(BUYER, claim(SENSOR, None)), DeviceTaken);
    net.upgrade();
    net.run(BUYER, claim(SENSOR, None)).unwrap();
    assert_eq!(net.outcome(LAB, claim(SENSOR, None)), DeviceTaken);
    net.run(BUYER, update(SENSOR, None, Retire)).unwrap();
    assert_eq!(net.gains()[0], 100, "the bond");
}

#[test]
fn circle_of_owners_ends_by_a_sale() {
    let mut net = nested();
    net.run(HUB, claim(SELLER, None)).unwrap();
    net.upgrade();
    assert_eq!(net.sell(HUB, (SELLER, BUYER)), Applied);
}

#[test]
fn deposits_and_bonds_of_a_retired_device_reach_its_last_owner() {
    let results = Network::under_both(|net| {
        net.start(net.spec());
        let grant = net.run(BUYER, manage_all()).unwrap();
        for (owner, device) in [(HUB, BUYER), (LAB, HUB)] {
            net.run(owner, claim(device, None)).unwrap();
            net.run(owner, update(device, None, Retire)).unwrap();
        }
        let outcomes = [net.outcome(LAB, revoke(grant)), net.outcome(LAB, pays(&[(BUYER, 5)]))];
        net.wait(11 * DAY);
        net.wait(31 * DAY);
        (outcomes, 3 * START - net.balance(LAB))
    });
    assert_eq!(results, [([NotYours, Applied], 1_000 + BOND + 100 + 5), ([Applied, NoDevice], 0)]);
}
