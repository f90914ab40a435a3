//! A3: modules that fail, and the compute budget.

use super::*;
use crate::{
    agreement::{ComputeBudget, FUEL_MAX, RESULT_EXPIRED, RESULT_NOT_ACCEPTED},
    machine::execution::ledger::{market::ObjectChange, plan},
    market::terms::DUE_AT_ONCE,
    object::ObjectKey,
};

/// Faults of the module, and answers that do not fit the agreement.
fn invalid_answers() -> impl Iterator<Item = Bytes> {
    let lies = [
        proceed(&[pay(0, 1, 600), pay(0, 1, 401)]),
        end(1, &[pay(0, 2, 1)]),
        end(1, &[pay(2, 0, 0)]),
        proceed(&[pay(0, 1, 1), Effect::Transfer { device: 0, to: 1 }]),
    ];
    FAULTS.into_iter().map(Bytes::from_static).chain(lies)
}

#[test]
fn failed_module_changes_nothing_and_loses_no_reading() {
    let mut net = Network::new();
    let id = net.start(net.spec());
    let before = (net.agreement(id), net.gains());
    for answer in invalid_answers().chain([timer(1, vec![0; 101])]) {
        assert_eq!(net.run(SELLER, say(id, answer.clone())), Err(Outcome::ModuleFailed));
        net.run(CARRIER, call(id, CallInput::Reading(data(answer)))).unwrap();
        assert_eq!((net.agreement(id), net.gains()), before);
    }
    assert_eq!(net.run(SELLER, say(id, Answer::Reject(2).to_bytes())), Err(Outcome::Rejected));
}

#[test]
fn failed_timer_does_not_repeat_and_all_deposits_return() {
    for answer in invalid_answers().chain([Answer::Reject(2).to_bytes().into()]) {
        let mut net = Network::new();
        let id = net.start(Spec { terms: timer(net.now + DAY, answer), ..net.spec() });
        (0..3).for_each(|_| net.wait(DAY));
        let agreement = net.agreement(id).unwrap();
        assert_eq!((agreement.steps, agreement.timers_left), (5, 1));
        net.wait(7 * DAY);
        assert_eq!((net.result(id), net.gains()), (Some(RESULT_EXPIRED), [-110, 0]));
    }
}

#[test]
fn loops_use_up_the_budget_for_expensive_bodies_only() {
    let mut net = Network::new();
    let [looping, other] = [(); 2].map(|()| net.start(net.spec()));
    let input = CallInput::Statement(Bytes::from_static(&[254]));
    let dear =
        Payload::AgreementCall(AgreementCall { agreement: looping, fuel: FUEL_MAX, input }.into());
    net.wait(1_000);
    for _ in 0..8 {
        assert_eq!(net.run_now(LAB, dear.clone()), Err(Outcome::ModuleFailed));
    }
    assert_eq!(net.run_now(LAB, dear.clone()), Err(Outcome::ComputeLimit));
    net.run_now(SELLER, say(other, end(3, &[]))).unwrap();
    assert_eq!(net.run(LAB, dear), Err(Outcome::ModuleFailed), "the budget grows with time");
}

/// An agreement whose timer is due in the next record, on a ledger where timers have this debt.
fn with_late_timer(debt: u64) -> (Network, BodyId) {
    let mut net = Network::new();
    let at = net.now + DAY;
    let id = net.start(Spec { terms: timer(at, end(1, &[pay(0, 1, 5)])), ..net.spec() });
    net.wait(at - net.now);
    for (_, store) in &mut net.ledgers {
        let mut budget = ComputeBudget::default().at(Time::from_millis(at));
        budget.charge_timer(debt);
        let key = ObjectKey::compute_budget();
        store.tables().write(Table::Object, &key.0, &Object::ComputeBudget(budget));
    }
    (net, id)
}

#[test]
fn timers_beyond_their_budget_delay_neither_bodies_nor_other_due_objects() {
    let (mut net, late) = with_late_timer(24_000_000);
    let deadline = Time::from_millis(net.now + 100);
    let other = net.run(BUYER, proposal(Spec { deadline, ..net.spec() })).unwrap();
    net.start(net.spec());
    net.wait(900);
    assert_eq!([late, other].map(|id| net.result(id)), [None, Some(RESULT_NOT_ACCEPTED)]);
    net.wait(100);
    assert_eq!(net.result(late), Some(1));
}

#[test]
fn timer_after_the_end_ends_its_agreement_ahead_of_other_due_objects() {
    let mut net = Network::new();
    let timed = net.start(Spec { terms: timer(net.now + DAY, proceed(&[])), ..net.spec() });
    let plain = net.start(net.spec());
    let at = net.moment();
    let earlier = |number: usize| {
        let mut id = BodyId::ZERO;
        id.0[..8].copy_from_slice(&(number as u64).to_be_bytes());
        let after = Some(Object::RefusedBody { id, until: at.time });
        ObjectChange { key: ObjectKey::refused_body(&id), before: None, after }
    };
    for (ledger, store) in &mut net.ledgers {
        let objects = (0..DUE_AT_ONCE).map(earlier).collect();
        ledger.write(plan::Effect { objects, ..Default::default() }, at, &mut store.tables());
    }
    net.wait(20 * DAY);
    assert_eq!([timed, plain].map(|id| net.result(id)), [Some(RESULT_EXPIRED), None]);
    net.wait(1);
    assert_eq!(net.result(plain), Some(RESULT_EXPIRED));
}

#[test]
fn timer_that_outlasts_its_module_fails_on_every_node() {
    let (mut net, id) = with_late_timer(20_000 * 400 * DAY);
    net.wait(350 * DAY);
    net.wait(100 * DAY);
    assert_eq!((net.result(id), net.gains()), (Some(RESULT_EXPIRED), [-110, 0]));
}
