//! Proposal, acceptance, events, settlement, expiry, and the bonds.

use super::*;
use crate::agreement::{RESULT_EXPIRED, RESULT_NOT_ACCEPTED, RESULT_SETTLED};

#[test]
fn reading_decides_the_payment_and_the_bond_returns_after_30_days() {
    let mut net = Network::new();
    let id = net.start(net.spec());
    assert_eq!(net.gains(), [-1_110, -100]);
    let decides = || call(id, CallInput::Reading(data(end(7, &[pay(0, 1, 600)]))));
    net.run(LAB, decides()).unwrap();
    assert_eq!(net.result(id), None, "the lab is no source");
    net.run(CARRIER, decides()).unwrap();
    assert_eq!((net.result(id), net.gains()), (Some(7), [-710, 600]));
    net.run(CARRIER, decides()).expect("a reading for an ended agreement is applied");
    assert_eq!(net.run(BUYER, say(id, proceed(&[]))), Err(Outcome::NoAgreement));
    net.wait(30 * DAY);
    assert_eq!((net.agreement(id), net.gains()), (None, [-600, 600]));
    assert!(net.store().all(Table::Agreements).is_empty());
}

#[test]
fn proposal_checks_run_in_order() {
    let mut net = Network::new();
    let mut spec = net.spec();
    let valid = spec.clone();
    (spec.module, spec.parties[1].address) = (ModuleId::ZERO, address(9));
    (spec.end, spec.parties[0].deposit) = (Time::from_millis(400 * DAY), Amount(START - BOND + 1));
    assert_eq!(net.run(BUYER, proposal(spec.clone())), Err(Outcome::NoModule));
    spec.module = valid.module;
    assert_eq!(net.run(BUYER, proposal(spec.clone())), Err(Outcome::NoParty));
    spec.parties[1] = valid.parties[1];
    assert_eq!(net.run(BUYER, proposal(spec.clone())), Err(Outcome::BadExpiry));
    spec.end = valid.end;
    assert_eq!(net.run(SELLER, proposal(spec.clone())), Err(Outcome::NotYours));
    assert_eq!(net.run(BUYER, proposal(spec)), Err(Outcome::Insufficient));
    assert_eq!(net.gains(), [0, 0]);
}

#[test]
fn proposal_without_acceptance_ends_at_its_deadline_or_by_cancellation() {
    let mut net = Network::new();
    let [late, cancelled] = [(); 2].map(|()| net.run(BUYER, proposal(net.spec())).unwrap());
    assert_eq!(net.run(BUYER, say(late, proceed(&[]))), Err(Outcome::NoAgreement));
    assert_eq!(net.run(LAB, vote(late, &[])), Err(Outcome::NoAgreement));
    assert_eq!(net.run(SELLER, vote(late, &[])), Err(Outcome::NotYours));
    for other in [BUYER, LAB, CARRIER] {
        assert_eq!(net.run(other, call(late, CallInput::Acceptance)), Err(Outcome::NotYours));
    }
    net.run(BUYER, vote(cancelled, &[])).unwrap();
    net.wait(DAY);
    assert_eq!(net.run(SELLER, call(late, CallInput::Acceptance)), Err(Outcome::NoAgreement));
    let results = [late, cancelled].map(|id| net.result(id));
    assert_eq!(results, [Some(RESULT_NOT_ACCEPTED), Some(RESULT_SETTLED)]);
    assert_eq!(net.gains(), [-220, 0]);
}

#[test]
fn rejected_start_refuses_the_acceptance() {
    let mut net = Network::new();
    let terms = Answer::Reject(1).to_bytes().into();
    let id = net.run(BUYER, proposal(Spec { terms, ..net.spec() })).unwrap();
    assert_eq!(net.run(SELLER, call(id, CallInput::Acceptance)), Err(Outcome::Rejected));
    assert_eq!((net.agreement(id).unwrap().status, net.gains()[1]), (Status::Proposed, 0));
}

#[test]
fn settlement_needs_equal_votes_of_all_parties_or_of_the_arbiters() {
    let mut net = Network::new();
    let id = net.start(net.spec());
    assert_eq!(net.run(CARRIER, vote(id, &[])), Err(Outcome::NotYours));
    assert_eq!(net.run(BUYER, vote(id, &[pay(1, 0, 101)])), Err(Outcome::Insufficient));
    for (by, amount) in [(BUYER, 300), (BUYER, 300), (SELLER, 500), (BUYER, 400)] {
        net.run(by, vote(id, &[pay(0, 1, amount)])).unwrap();
        assert_eq!(net.result(id), None);
    }
    net.run(SELLER, vote(id, &[pay(0, 1, 400)])).unwrap();
    assert_eq!((net.result(id), net.gains()), (Some(RESULT_SETTLED), [-510, 400]));

    let arbiters = vec![address(LAB), address(CARRIER), address(AUTHOR)];
    let id = net.start(Spec { arbiters, arbiters_required: 2, ..net.spec() });
    for by in [LAB, BUYER, LAB] {
        net.run(by, vote(id, &[pay(1, 0, 100)])).unwrap();
        assert_eq!(net.result(id), None, "votes of parties and arbiters do not add up");
    }
    net.run(AUTHOR, vote(id, &[pay(1, 0, 100)])).unwrap();
    assert_eq!((net.result(id), net.gains()), (Some(RESULT_SETTLED), [-520, 300]));
}

#[test]
fn depositor_cannot_settle_without_a_party_that_need_not_accept() {
    let mut net = Network::new();
    let mut spec = net.spec();
    spec.parties[1].must_accept = false;
    let id = net.run(BUYER, proposal(spec)).unwrap();
    net.run(BUYER, vote(id, &[])).unwrap();
    assert_eq!(net.result(id), None);
    net.run(SELLER, vote(id, &[])).unwrap();
    assert_eq!((net.result(id), net.gains()), (Some(RESULT_SETTLED), [-110, 0]));
}

#[test]
fn vote_to_cancel_a_proposal_does_not_count_after_the_start() {
    let mut net = Network::new();
    let mut spec = net.spec();
    spec.parties.push(Party { address: address(CARRIER), ..spec.parties[1] });
    let id = net.start(spec);
    net.run(SELLER, vote(id, &[])).unwrap();
    net.run(CARRIER, call(id, CallInput::Acceptance)).unwrap();
    net.run(BUYER, vote(id, &[])).unwrap();
    net.run(CARRIER, vote(id, &[])).unwrap();
    assert_eq!(net.result(id), None);
}

#[test]
fn timer_runs_after_its_time_and_also_after_a_pause_beyond_the_end() {
    let mut net = Network::new();
    let at = net.now + DAY;
    let id = net.start(Spec { terms: timer(at, proceed(&[pay(0, 1, 5)])), ..net.spec() });
    net.wait(at - net.now);
    assert_eq!(net.gains()[1], -100);
    net.wait(1);
    assert_eq!(net.gains()[1], -95);
    net.run(BUYER, say(id, timer(at + DAY, proceed(&[pay(0, 1, 7)])))).unwrap();
    net.wait(20 * DAY);
    assert_eq!((net.result(id), net.gains()), (Some(RESULT_EXPIRED), [-122, 12]));
}

#[test]
fn timer_that_runs_after_the_end_is_the_last_one() {
    let mut net = Network::new();
    let at = net.now + DAY;
    let terms = timer(at, timer(at + 1, proceed(&[pay(0, 1, 5)])));
    let id = net.start(Spec { terms, ..net.spec() });
    net.wait(20 * DAY);
    assert_eq!((net.result(id), net.gains()[1]), (Some(RESULT_EXPIRED), 0));
}

#[test]
fn timers_end_at_their_limit() {
    let mut net = Network::new();
    let terms = timer(1, timer(1, timer(1, end(1, &[]))));
    let id = net.start(Spec { terms, ..net.spec() });
    (0..5).for_each(|_| net.wait(1));
    let agreement = net.agreement(id).unwrap();
    assert_eq!((agreement.status, agreement.timer, agreement.steps), (Status::Active, None, 6));
}

#[test]
fn account_that_needs_a_module_longest_holds_its_bond() {
    let mut net = Network::new();
    let bond = net.module_bond();
    assert_eq!(net.run(LAB, publication(code().slice(1..), DAY)), Err(Outcome::NoModule));
    assert_eq!(net.run(LAB, publication(code(), 1)), Err(Outcome::BadExpiry));
    net.run(LAB, publication(code(), DAY)).unwrap();
    assert_eq!([LAB, AUTHOR].map(|of| net.balance(of)), [START, START - bond]);
    net.start(Spec { end: Time::from_millis(280 * DAY), ..net.spec() });
    assert_eq!([BUYER, AUTHOR].map(|of| net.balance(of)), [START - 1_000 - BOND - bond, START]);
    net.wait(281 * DAY);
    net.wait(32 * DAY);
    assert_eq!(net.gains(), [0, 0]);
    assert_eq!(net.run(BUYER, proposal(net.spec())), Err(Outcome::NoModule));
    assert!(net.store().all(Table::Due).is_empty());
}

#[test]
fn steps_are_removed_with_their_commit() {
    let mut net = Network::new();
    let id = net.start(net.spec());
    let (index, store) = (CommitIndex(net.index), net.store());
    assert_eq!(agreements::steps::of_commit(index, &store.written), [(id, 2), (id, 3)]);
    agreements::steps::remove(index, &mut store.tables());
    assert_eq!([Table::Steps, Table::CommitSteps].map(|table| store.all(table).len()), [2, 2]);
}
