//! Pledged devices: locks, transfers and Grants.

use super::{
    super::{
        super::devices::{self, index},
        devices::{claim, purchase, revoke, sale, update},
    },
    *,
};
use crate::{
    agreement::Pledge,
    device::{Actions, Device, DeviceState, DisableReason, Grant, check_access},
    tx::{DeviceOperation, GrantUpdate},
};

const GOODS: u8 = 6;

impl Network {
    /// The seller has claimed the goods, and the specification pledges them.
    fn with_goods() -> (Self, Spec) {
        let mut net = Self::new();
        net.run(SELLER, claim(GOODS, None)).unwrap();
        let devices = vec![Pledge { device: address(GOODS), party: 1 }];
        let spec = Spec { devices, ..net.spec() };
        (net, spec)
    }

    fn goods(&mut self) -> Device {
        devices::device(&address(GOODS), &self.store().tables()).unwrap()
    }

    /// The Grants to the buyer.
    fn grants(&mut self) -> Vec<Grant> {
        let ids = index::grants_to(&address(BUYER)).page(None, 9, &self.store().written);
        let tables = self.store().tables();
        ids.into_iter().map(|id| devices::stored_grant(&BodyId(id), &tables).unwrap()).collect()
    }
}

fn grant(expiry: u64) -> Effect {
    Effect::Grant { device: 0, to: 0, actions: Actions::COMMAND, expiry: Time::from_millis(expiry) }
}

#[test]
fn locked_device_is_not_sold_retired_or_pledged_again_until_the_end() {
    let (mut net, spec) = Network::with_goods();
    let offer = || update(GOODS, None, sale(None, 1, 20 * DAY));
    net.run(SELLER, offer()).unwrap();
    net.start(spec.clone());
    assert_eq!(net.run(LAB, purchase(GOODS, 1, None)), Err(Outcome::DeviceTaken));
    for refused in [offer(), update(GOODS, None, DeviceOperation::Retire)] {
        assert_eq!(net.run(SELLER, refused), Err(Outcome::DeviceLocked));
    }
    net.run(SELLER, update(GOODS, None, DeviceOperation::Disable(DisableReason::Stolen))).unwrap();
    let second = net.run(BUYER, proposal(spec)).unwrap();
    assert_eq!(net.run(SELLER, call(second, CallInput::Acceptance)), Err(Outcome::DeviceLocked));
    net.wait(10 * DAY);
    net.run(SELLER, offer()).unwrap();
}

#[test]
fn only_the_owner_pledges_a_device() {
    let (mut net, mut spec) = Network::with_goods();
    spec.devices[0].party = 0;
    assert_eq!(net.run(BUYER, proposal(spec.clone())), Err(Outcome::NotYours));
    spec.devices[0].device = address(9);
    assert_eq!(net.run(BUYER, proposal(spec)), Err(Outcome::NoDevice));
}

#[test]
fn retired_device_is_no_party() {
    let (mut net, _) = Network::with_goods();
    net.run(SELLER, update(GOODS, None, DeviceOperation::Retire)).unwrap();
    let mut spec = net.spec();
    spec.parties[1].address = address(GOODS);
    assert_eq!(net.run(BUYER, proposal(spec)), Err(Outcome::NoParty));
}

#[test]
fn payment_and_transfer_are_atomic() {
    let (mut net, spec) = Network::with_goods();
    let id = net.start(spec);
    let deal = |price| end(1, &[Effect::Transfer { device: 0, to: 0 }, pay(0, 1, price)]);
    assert_eq!(net.run(BUYER, say(id, deal(1_001))), Err(Outcome::ModuleFailed));
    assert_eq!((net.goods().owner, net.goods().lock), (address(SELLER), Some(id)));
    net.run(BUYER, say(id, deal(1_000))).unwrap();
    let Device { owner, generation, lock, state, .. } = net.goods();
    assert_eq!((owner, generation, lock), (address(BUYER), 2, None));
    assert_eq!((state, net.gains()), (DeviceState::Disabled(DisableReason::Sold), [-1_110, 900]));
    assert_eq!(net.run(GOODS, Payload::Data(data(""))), Err(Outcome::BadKey));
}

#[test]
fn grant_ends_with_the_agreement_and_is_replaced_or_revoked() {
    let (mut net, spec) = Network::with_goods();
    let id = net.start(spec.clone());
    net.run(BUYER, say(id, proceed(&[grant(DAY), grant(100 * DAY)]))).unwrap();
    let [given] = &net.grants()[..] else { panic!("one grant per device and receiver") };
    assert_eq!(given.expiry, Some(spec.end));
    let chain = devices::chain(&given.id, &net.store().tables());
    let now = Time::from_millis(net.now);
    check_access(&net.goods(), &chain, &address(BUYER), Actions::COMMAND, "open", now).unwrap();
    let shorter = GrantUpdate::SetExpiry([given.id].into(), Some(Time::from_millis(DAY)));
    for by_owner in [revoke(given.id), Payload::GrantUpdate(shorter)] {
        assert_eq!(net.run(SELLER, by_owner), Err(Outcome::DeviceLocked));
    }
    net.run(BUYER, say(id, proceed(&[grant(0)]))).unwrap();
    assert_eq!(net.grants(), []);
}

#[test]
fn timer_may_replace_a_grant_that_is_due_in_the_same_record() {
    for (expiry, left) in [(0, 0), (5 * DAY, 1)] {
        let (mut net, spec) = Network::with_goods();
        let id = net.start(spec);
        net.run(BUYER, say(id, proceed(&[grant(2 * DAY)]))).unwrap();
        net.run(BUYER, say(id, timer(DAY, proceed(&[grant(expiry)])))).unwrap();
        net.wait(3 * DAY);
        assert_eq!(net.grants().len(), left);
    }
}

#[test]
fn owner_pays_the_bond_for_a_grant_with_a_new_expiry() {
    let (mut net, spec) = Network::with_goods();
    let id = net.start(spec);
    net.run(BUYER, say(id, end(1, &[grant(DAY)]))).unwrap();
    let (id, before) = (net.grants()[0].id, net.balance(SELLER));
    net.run(SELLER, Payload::GrantUpdate(GrantUpdate::SetExpiry([id].into(), None))).unwrap();
    assert_eq!(net.balance(SELLER), before - 100);
    net.run(BUYER, revoke(id)).unwrap();
    assert_eq!(net.balance(SELLER), before);
}

#[test]
fn settlement_removes_the_grants_and_other_grants_keep_the_bond() {
    for is_upgraded in [false, true] {
        let (mut net, spec) = Network::with_goods();
        if is_upgraded {
            net.upgrade();
        }
        let spec = Spec { end: Time::from_millis(200 * DAY), ..spec };
        let id = net.start(Spec { terms: proceed(&[grant(DAY)]), ..spec.clone() });
        net.run(LAB, vote(id, &[])).unwrap();
        assert_eq!(net.grants().is_empty(), is_upgraded);

        let id = net.start(Spec { terms: end(1, &[grant(90 * DAY)]), ..spec });
        net.wait(89 * DAY);
        assert_eq!((net.grants().len(), net.agreement(id).is_some()), (1, is_upgraded));
        net.wait(DAY);
        assert_eq!((net.grants().len(), net.agreement(id), net.gains()[0]), (0, None, 0));
    }
}

#[test]
fn transfer_to_a_claimed_or_retired_party_reaches_its_owner() {
    for (is_upgraded, is_retired, owner) in
        [(false, false, BUYER), (false, true, BUYER), (true, false, AUTHOR), (true, true, AUTHOR)]
    {
        let (mut net, spec) = Network::with_goods();
        if is_upgraded {
            net.upgrade();
        }
        let id = net.start(spec);
        net.run(AUTHOR, claim(BUYER, None)).unwrap();
        if is_retired {
            net.run(AUTHOR, update(BUYER, None, DeviceOperation::Retire)).unwrap();
        }
        let deal = [Effect::Transfer { device: 0, to: 0 }, pay(0, 1, 1_000)];
        net.run(SELLER, say(id, end(1, &deal))).unwrap();
        assert_eq!((net.goods().owner, net.gains()[1]), (address(owner), 900));
    }
}
