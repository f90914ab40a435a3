//! Sequences after a change of the key, and refused registrations of outsiders.

use super::{
    super::super::{devices::issue, pair::pays},
    *,
};
use crate::{
    committee::Committee,
    device::{AccountRef, Actions, DisableReason, Receiver, Rights, Scope},
    params::GAPS_MAX,
    tx::DeviceOperation,
};

const NOW: u64 = 1_800_000_000_000;
const SENSOR: u8 = 9;

/// A body of the sensor without a beacon.
fn signed(signer: u8, sequence: u64, time: u64, payload: Payload) -> Body {
    let signer = (signer != SENSOR).then(|| key(signer).id());
    Body { signer, time: Time::from_millis(time), ..body(SENSOR, sequence, payload) }
}

fn reading() -> Payload {
    Payload::Data(data(""))
}

fn set_key(net: &mut Network, new: u8) {
    net.run(SELLER, update(SENSOR, None, DeviceOperation::SetKey(rotation(new)))).unwrap();
}

/// Stores the last record, begins the next one, and returns the reference to the stored one.
fn beacon(net: &mut Network) -> CommitRef {
    let last = evidence::record(net.index, crate::units::Round(1));
    evidence::store_recent(net, last.clone(), 0);
    net.wait(10);
    last.reference()
}

fn with_sensor(net: &mut Network) {
    net.wait(NOW - net.now);
    net.run(SELLER, claim(SENSOR, None)).unwrap();
    net.run(SELLER, pays(&[(SENSOR, 100)])).unwrap();
}

/// Uses the last sequence from `top` down, and so many others that no gap below them is left.
fn spoil(net: &mut Network, signer: u8, top: u64) {
    let spaced = (0..=GAPS_MAX as u64).rev().map(|at| top - 2 * at);
    for sequence in spaced.clone().chain(spaced.skip(1).map(|at| at - 1)) {
        assert_eq!(net.submit(&signed(signer, sequence, 0, reading())).1, Outcome::Applied);
    }
}

#[test]
fn a_small_device_continues_at_the_time_with_its_new_key() {
    for top in [Sequence::LIMIT - 1, NOW + DAY] {
        let outcomes = Network::under_7_and_8(|net| {
            with_sensor(net);
            spoil(net, SENSOR, top);
            net.run(SELLER, update(SENSOR, None, DeviceOperation::Disable(DisableReason::Stolen)))
                .unwrap();
            set_key(net, 100);
            [(0, net.now), (1, 0)]
                .map(|(at, time)| net.submit(&signed(100, net.now + at, time, reading())).1)
        });
        assert_eq!(outcomes, [[Outcome::SeqUsed; 2], [Outcome::Applied; 2]]);
    }
}

#[test]
fn no_earlier_body_is_valid_again_when_its_key_returns() {
    let mut net = Network::upgraded();
    with_sensor(&mut net);
    let mut earlier = Vec::new();
    // The state has no record of key 100, which is replaced before the upgrade.
    for (signer, next) in [(SENSOR, 100), (100, 101), (101, 102)] {
        let first = (1 << 50) + 10 * earlier.len() as u64;
        let payment = |at, time| signed(signer, first + at, time, pays(&[(BUYER, 1)]));
        let invented = CommitRef { index: CommitIndex(net.index + 20), ..CommitRef::NONE };
        let mut bodies = vec![
            Body { beacon: beacon(&mut net), ..payment(0, net.now) },
            Body { beacon: invented, ..payment(1, u64::MAX) },
            payment(2, 0),
            signed(signer, first + 3, net.now, reading()),
        ];
        bodies.extend((signer != 100).then(|| signed(signer, first + 4, 0, reading())));
        assert!(bodies.iter().all(|body| net.submit(body).1 == Outcome::Applied));
        earlier.extend(bodies.into_iter().map(|body| (signer, body)));
        if next == 102 {
            net.change_config(|config| config.protocol = PROTOCOL_BUNDLES);
        }
        set_key(&mut net, next);
    }
    assert!(net.sequence(SENSOR) <= net.now, "also an account that was spoiled before the upgrade");
    for (signer, body) in earlier {
        set_key(&mut net, signer);
        let beacon = beacon(&mut net);
        assert_eq!(net.submit(&body).1, Outcome::SeqUsed, "{body:?}");
        let new = signed(signer, net.sequence(SENSOR), 0, pays(&[(BUYER, 1)]));
        assert_eq!(net.submit(&Body { beacon, ..new }).1, Outcome::Applied);
    }
}

#[test]
fn ordinary_sequences_continue_after_a_change_of_the_key() {
    let mut net = Network::newest();
    with_sensor(&mut net);
    net.submit(&signed(SENSOR, NOW, 0, reading()));
    set_key(&mut net, 100);
    assert_eq!(net.sequence(SENSOR), NOW + 1);
    assert_eq!(net.archive().object(&ObjectKey::sequence_restart(&address(SENSOR))), None);
}

#[test]
fn a_refused_outsider_leaves_nothing_and_its_payment_never_takes_effect() {
    let results = Network::under_7_and_8(|net| {
        net.change_config(|config| {
            config.committee = Committee::of([key(200)]).unwrap();
            config.members = Some(address(SELLER));
        });
        let objects = net.store().all(Table::Object).len();
        let payment = signed(SENSOR, 0, net.now, pays(&[(BUYER, 50)]));
        let refused = net.submit(&payment).1;
        let other = Body { time: payment.time, ..body(8, 0, pays(&[(BUYER, 50)])) };
        net.submit(&other);
        let receiver = Receiver::Account(AccountRef { address: address(SENSOR), generation: 0 });
        net.run(SELLER, issue(Rights::new(receiver, Actions::MEMBER, Scope::all()), None)).unwrap();
        net.run(SELLER, pays(&[(SENSOR, 100)])).unwrap();
        for _ in 0..10 {
            assert_ne!(net.submit(&payment).1, Outcome::Applied);
            net.wait(DAY);
        }
        // The Grant and the account of the new member are wanted.
        (refused, net.store().all(Table::Object).len() - objects - 2)
    });
    assert_eq!(results, [(Outcome::NotMemberFinal, 1), (Outcome::NotMember, 0)]);
}
