//! Protocol 7: no role and no vote passes to the buyer of a device.

use super::*;
use crate::{
    agreement::RESULT_SETTLED,
    outcome::Outcome::{Applied, NoDevice, NotYours},
    recovery::RecoveryTerms,
    time::Span,
    tx::{RecoveryApproval, RecoveryPolicyUpdate, RecoveryStep},
};

#[test]
fn sold_source_causes_no_event() {
    let results = Network::under_both(|net| {
        net.run(LAB, claim(CARRIER, None)).unwrap();
        net.sell(CARRIER, (LAB, AUTHOR));
        let id = net.start(net.spec());
        let report = || call(id, CallInput::Reading(data(proceed(&[pay(0, 1, 1)]))));
        net.run(CARRIER, report()).unwrap();
        net.sell(CARRIER, (AUTHOR, SELLER));
        net.run(CARRIER, report()).unwrap();
        net.agreement(id).unwrap().deposits[0]
    });
    assert_eq!(results, [Some(Amount(998)), Some(Amount(999))]);
}

#[test]
fn sale_of_a_source_or_an_arbiter_after_the_proposal_prevents_the_start() {
    for device in [CARRIER, LAB] {
        let outcomes = Network::under_both(|net| {
            net.run(AUTHOR, claim(device, None)).unwrap();
            let id = net.run(BUYER, proposal(net.spec())).unwrap();
            net.sell(device, (AUTHOR, SELLER));
            net.outcome(SELLER, call(id, CallInput::Acceptance))
        });
        assert_eq!(outcomes, [Applied, NoDevice]);
    }
}

#[test]
fn sold_arbiter_decides_nothing() {
    let outcomes = Network::under_both(|net| {
        net.run(AUTHOR, claim(LAB, None)).unwrap();
        let id = net.start(net.spec());
        net.sell(LAB, (AUTHOR, SELLER));
        [say(id, proceed(&[])), vote(id, &[])].map(|payload| net.outcome(LAB, payload))
    });
    assert_eq!(outcomes, [[Applied; 2], [NotYours; 2]]);
}

#[test]
fn vote_of_a_party_ends_with_its_sale() {
    let results = Network::under_both(|net| {
        net.run(SELLER, claim(BUYER, None)).unwrap();
        let id = net.start(net.spec());
        net.run(BUYER, vote(id, &[pay(0, 1, 1_000)])).unwrap();
        net.sell(BUYER, (SELLER, AUTHOR));
        net.run(SELLER, vote(id, &[pay(0, 1, 1_000)])).unwrap();
        net.result(id)
    });
    assert_eq!(results, [Some(RESULT_SETTLED), None]);
}

#[test]
fn claimed_guardian_withdraws_its_approval() {
    let approve = |key| {
        Payload::RecoveryApproval(
            RecoveryApproval { account: address(BUYER), step: RecoveryStep::Approve(key) }.into(),
        )
    };
    let outcomes = Network::under_both(|net| {
        let terms =
            RecoveryTerms::new(vec![address(LAB)], 1, Span::from_millis(DAY), true).unwrap();
        net.run(BUYER, Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::Set(terms))).unwrap();
        net.run(LAB, approve(Some(address(9).first_key()))).unwrap();
        net.run(AUTHOR, claim(LAB, None)).unwrap();
        net.outcome(LAB, approve(None))
    });
    assert_eq!(outcomes, [Outcome::RecoveryRefused, Applied]);
}
