//! Halts: each period for a reaction is extended, and nothing else is.

use super::{
    super::{
        super::{devices::issue, market},
        evidence::{evidence_of, store_recent},
    },
    offers::{plain, revised},
    *,
};
use crate::{
    agreement::{Action, Event},
    device::{Actions, Receiver, Rights, Scope},
    halt::{ALLOWANCE_MAX, GAP_MAX},
    recovery::RecoveryTerms,
    time::Span,
    tx::{ChannelClaim, ChannelOpen, RecoveryApproval, RecoveryPolicyUpdate, RecoveryStep},
    units::Round,
};

/// Opens a channel that expires after a day, with a grace period of an hour.
fn open_channel(net: &mut Network) -> BodyId {
    let offer = net.run(SELLER, Payload::Offer(plain(DAY))).unwrap();
    let terms = market::terms(offer, SELLER, 5, 1_000);
    let terms =
        ChannelOpen { expiry: Time::from_millis(DAY), grace: Span::from_millis(HOUR), ..terms };
    net.run(BUYER, Payload::ChannelOpen(terms)).unwrap()
}

/// The time in the input of the module now.
fn clock(net: &mut Network, id: BodyId) -> u64 {
    let input = net.agreement(id).unwrap().input(Time::from_millis(net.now), &Event::Timer);
    u64::from_le_bytes(*input.first_chunk().unwrap())
}

#[test]
fn a_seller_claims_and_renews_after_a_halt() {
    let outcomes = Network::under_7_and_8(|net| {
        let channel = open_channel(net);
        net.halt(2 * DAY);
        let claim = Payload::ChannelClaim(ChannelClaim { channel, claim: market::claim(2, 30) });
        net.outcome(SELLER, claim)
    });
    assert_eq!(outcomes, [Outcome::NoChannel, Outcome::Applied]);
    let mut net = Network::newest();
    let offer = net.run(SELLER, Payload::Offer(plain(DAY))).unwrap();
    net.halt(2 * DAY);
    net.run(SELLER, revised(offer, 0, 5 * DAY, 0)).unwrap();
}

#[test]
fn a_period_grows_by_the_part_that_halts_cover() {
    let mut net = Network::newest();
    let channel = open_channel(&mut net);
    let due = |net: &mut Network| net.archive().channel(&channel).map(|one| one.due().as_millis());
    net.halt(HOUR);
    net.wait(DAY - HOUR / 2 - net.now);
    assert_eq!(due(&mut net), Some(DAY + HOUR));
    net.halt(HOUR);
    assert_eq!(due(&mut net), Some(DAY + HOUR + HOUR / 2));
    net.halt(GAP_MAX.as_millis());
    net.halt(DAY);
    assert_eq!(due(&mut net), Some(2 * DAY + HOUR + HOUR / 2));
    net.wait(HOUR - GAP_MAX.as_millis() + 1);
    assert_eq!(due(&mut net), None);
}

#[test]
fn endless_halts_lock_no_deposit_for_ever() {
    let mut net = Network::newest();
    let channel = open_channel(&mut net);
    while net.archive().channel(&channel).is_some() {
        assert!(net.now < 2 * ALLOWANCE_MAX.as_millis());
        net.halt(5 * DAY);
    }
    assert!(net.now > ALLOWANCE_MAX.as_millis());
    assert_eq!(net.gains(), [0, 0]);
}

#[test]
fn a_halt_extends_no_right_and_no_body() {
    let mut net = Network::newest();
    let rights = Rights::new(Receiver::Anyone, Actions::READ, Scope::all());
    let grant = net.run(SELLER, issue(rights, Some(DAY))).unwrap();
    net.halt(DAY);
    assert_eq!(net.archive().grant(&grant), None);
    let late = Body { expires: Time::from_millis(DAY), ..body(LAB, 0, Payload::Data(data(""))) };
    assert_eq!(net.submit(&late).1, Outcome::Expired);
}

#[test]
fn the_clock_of_a_released_module_stays_below_its_timer() {
    let results = Network::under_7_and_8(|net| {
        let id = net.start(net.spec());
        net.run(SELLER, say(id, timer(HOUR, end(1, &[])))).unwrap();
        net.wait(HOUR / 2 - net.now);
        net.halt(20 * DAY);
        if net.result(id).is_none() {
            assert_eq!(clock(net, id), HOUR - 1);
            net.wait(HOUR / 2 - 10);
            net.run(BUYER, say(id, end(2, &[]))).unwrap();
        }
        net.result(id)
    });
    assert_eq!(results, [Some(1), Some(2)], "the objection comes in time, also after the end");
}

#[test]
fn a_period_that_begins_under_a_held_clock_has_its_length() {
    let mut net = Network::newest();
    let id = net.start(net.spec());
    net.run(SELLER, say(id, timer(HOUR, end(1, &[])))).unwrap();
    net.halt(2 * DAY);
    net.run(SELLER, say(id, timer(HOUR - 1 + 3 * HOUR, end(3, &[])))).unwrap();
    net.wait(3 * HOUR);
    assert_eq!(net.result(id), None);
    net.wait(1);
    assert_eq!(net.result(id), Some(3));
}

#[test]
fn the_clock_stays_below_the_first_timer_after_the_module_has_set_a_later_one() {
    let mut net = Network::newest();
    let id = net.start(net.spec());
    net.run(SELLER, say(id, timer(2 * DAY, end(1, &[])))).unwrap();
    net.halt(3 * DAY);
    net.run(SELLER, say(id, timer(4 * DAY, end(1, &[])))).unwrap();
    net.wait(DAY);
    assert_eq!(clock(&mut net, id), 2 * DAY - 1);
}

#[test]
fn the_period_after_a_held_timer_has_its_length() {
    let mut net = Network::newest();
    let id = net.start(net.spec());
    net.run(SELLER, say(id, timer(HOUR, timer(3 * HOUR, end(1, &[]))))).unwrap();
    net.halt(20 * DAY);
    net.wait(HOUR);
    net.wait(2 * HOUR - 1);
    assert_eq!((net.result(id), clock(&mut net, id)), (None, 3 * HOUR - 1));
    net.wait(1);
    assert_eq!(net.result(id), Some(1));
}

#[test]
fn a_hold_that_ends_as_the_next_halt_begins_is_kept() {
    let mut net = Network::newest();
    let id = net.start(net.spec());
    net.run(SELLER, say(id, timer(HOUR, end(1, &[])))).unwrap();
    net.halt(DAY);
    net.run(SELLER, say(id, timer(1, end(2, &[])))).unwrap();
    net.halt(DAY);
    net.wait(1);
    assert_eq!(net.result(id), Some(2));
}

#[test]
fn a_halt_far_from_the_timer_leaves_no_step() {
    let mut net = Network::newest();
    let id = net.start(net.spec());
    let before = net.agreement(id);
    net.halt(DAY);
    assert_eq!(net.agreement(id), before);
}

#[test]
fn a_module_that_reads_halts_gets_them_and_the_true_time() {
    // Ends with the first byte after its state as the result, unless that byte is a start.
    let text = r#"(module (memory (export "memory") 1)
        (func (export "room") (param i32) (result i32) (i32.const 0))
        (func (export "describe") (export "halts") (result i64) (i64.const 0))
        (data (i32.const 1024) "\02\00\00\00\01\00\00\00\00\00\00\00\00\00\00\00")
        (func (export "step") (result i64)
          (i32.store8 (i32.const 1025) (i32.load8_u (i32.const 47)))
          (select (i64.const 0x40000000004) (i64.const 0x4040000000c)
            (i32.load8_u (i32.const 47)))))"#;
    let text = parser::ParseBuffer::new(text).unwrap();
    let code = parser::parse::<Wat<'_>>(&text).unwrap().encode().unwrap();
    let results = Network::under_7_and_8(|net| {
        net.run(AUTHOR, publication(code.clone().into(), DAY)).unwrap();
        let id = net.start(Spec { module: ModuleId::of(&code), terms: Bytes::new(), ..net.spec() });
        net.halt(DAY);
        assert_eq!(clock(net, id), net.now);
        net.run(BUYER, say(id, "")).unwrap();
        net.result(id)
    });
    assert_eq!(results, [Some(2), Some(255)]);
}

#[test]
fn evidence_from_the_first_commits_after_a_halt_is_posted_at_the_restart() {
    let posted = |measured: u64| {
        Network::under_7_and_8(|net| {
            let id = net.start(net.spec());
            let time = Time::from_millis(measured);
            let reading = Body { time, ..body(CARRIER, 0, Payload::Data(data(proceed(&[])))) };
            let stale = Time::from_millis(net.now);
            let (evidence, recent) = evidence_of(&reading, stale, Outcome::Applied, Round(2));
            net.halt(2 * HOUR);
            store_recent(net, recent, 0);
            net.run(LAB, call(id, CallInput::Evidence(evidence.into()))).unwrap();
            match net.archive().steps(&id, 0, 10).pop().unwrap().1.action {
                Action::Run { event: Event::Readings { posted, .. }, .. } => {
                    posted.since(stale).as_millis()
                }
                other => panic!("{other:?}"),
            }
        })
    };
    assert_eq!((posted(HOUR), posted(1_000)), ([0, 2 * HOUR], [0, 0]));
}

#[test]
fn a_halt_uses_up_no_time_to_object_to_a_recovery() {
    for is_ending in [false, true] {
        let outcomes = Network::under_7_and_8(|net| {
            let terms = RecoveryTerms::new(vec![address(LAB)], 1, Span::from_millis(DAY), true);
            let step = |step| {
                Payload::RecoveryApproval(RecoveryApproval { account: address(BUYER), step }.into())
            };
            net.run(
                BUYER,
                Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::Set(terms.unwrap())),
            )
            .unwrap();
            net.run(LAB, step(RecoveryStep::Approve(Some(key(100).id())))).unwrap();
            if is_ending {
                net.run(BUYER, Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::End)).unwrap();
            }
            net.halt(DAY + HOUR);
            [DAY - HOUR, 2 * HOUR].map(|wait| {
                let outcome = net.outcome(LAB, step(RecoveryStep::Activate(rotation(100))));
                net.wait(wait + HOUR);
                outcome == Outcome::Applied
            })
        });
        assert_eq!(outcomes, [[true, false], [false, true]]);
    }
}
