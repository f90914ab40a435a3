//! Protocol 7: votes that end, and top-ups.

use super::*;
use crate::{
    agreement::RESULT_SETTLED,
    tx::{AgreementTopUp, AgreementVote},
};

fn vote_until(agreement: BodyId, expiry: u64) -> Payload {
    let settlement = AgreementSettlement { agreement, effects: Vec::new() };
    let (expiry, deposits) = (Time::from_millis(expiry), vec![Amount(1_000), Amount(100)]);
    Payload::AgreementVote(AgreementVote { settlement, expiry, deposits }.into())
}

const fn top_up(agreement: BodyId, amount: u64) -> Payload {
    Payload::AgreementTopUp(AgreementTopUp { agreement, amount: Amount(amount) })
}

/// Whether two votes of the old kind settle an agreement, if `between` happens between them.
fn settles(net: &mut Network, between: impl Fn(&mut Network, BodyId)) -> bool {
    let id = net.start(net.spec());
    net.run(BUYER, vote(id, &[])).unwrap();
    between(net, id);
    net.run(SELLER, vote(id, &[])).unwrap();
    net.result(id) == Some(RESULT_SETTLED)
}

#[test]
fn vote_ends_after_a_day_a_payment_or_a_statement_of_its_voter() {
    for (wait, by, effects, lasts) in [
        (DAY - 20, SELLER, vec![], true),
        (DAY - 19, SELLER, vec![], false),
        (0, SELLER, vec![pay(0, 1, 30)], false),
        (0, BUYER, vec![], false),
    ] {
        let between = |net: &mut Network, id| {
            net.wait(wait);
            net.run(by, say(id, proceed(&effects))).unwrap();
        };
        assert_eq!(Network::under_both(|net| settles(net, between)), [true, lasts]);
    }
}

#[test]
fn upgrade_voids_stored_votes() {
    assert!(!settles(&mut Network::new(), |net, _| net.upgrade()));
}

#[test]
fn vote_lasts_until_its_expiry_and_a_past_one_withdraws_it() {
    for (expiry, wait, lasts) in
        [(5 * DAY, 4 * DAY, true), (5 * DAY, 5 * DAY, false), (0, 0, false)]
    {
        let between = |net: &mut Network, id| {
            net.run(BUYER, vote_until(id, expiry)).unwrap();
            net.wait(wait);
        };
        assert_eq!(settles(&mut Network::upgraded(), between), lasts);
    }
    let mut net = Network::upgraded();
    let id = net.start(net.spec());
    net.run(LAB, vote_until(id, 0)).unwrap();
    assert_eq!(net.result(id), None, "the withdrawal of the only arbiter settles nothing");
}

#[test]
fn top_up_neither_ends_nor_revives_a_vote() {
    for (paid, lasts) in [(0, true), (30, false)] {
        let between = |net: &mut Network, id| {
            net.run(LAB, say(id, proceed(&[pay(0, 1, paid)]))).unwrap();
            net.run(BUYER, top_up(id, 30)).unwrap();
        };
        assert_eq!(settles(&mut Network::upgraded(), between), lasts);
    }
}

#[test]
fn vote_that_a_payment_overtook_is_refused() {
    let mut net = Network::upgraded();
    let id = net.start(net.spec());
    net.run(LAB, say(id, proceed(&[pay(0, 1, 30)]))).unwrap();
    assert_eq!(net.outcome(BUYER, vote_until(id, DAY)), Outcome::OutdatedVote);
}

#[test]
fn accepted_party_tops_up_and_gets_the_remainder_back() {
    let mut net = Network::upgraded();
    let id = net.run(BUYER, proposal(net.spec())).unwrap();
    for by in [SELLER, LAB, AUTHOR] {
        assert_eq!(net.outcome(by, top_up(id, 1)), Outcome::NotYours);
    }
    for amount in [START, u64::MAX - 1_000, u64::MAX] {
        assert_eq!(net.outcome(BUYER, top_up(id, amount)), Outcome::Insufficient);
    }
    net.run(SELLER, call(id, CallInput::Acceptance)).unwrap();
    net.run(BUYER, top_up(id, 500)).unwrap();
    net.run(SELLER, say(id, end(1, &[pay(0, 1, 1_200)]))).unwrap();
    assert_eq!(net.gains(), [-1_310, 1_200]);
    assert_eq!(net.outcome(BUYER, top_up(id, 1)), Outcome::NoAgreement);
}
