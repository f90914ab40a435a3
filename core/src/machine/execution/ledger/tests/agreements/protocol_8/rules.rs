//! Rules for names, Grants and agreements, and three uses that need no rule.

use super::{
    super::super::devices::{issue, revoke},
    *,
};
use crate::{
    agreement::{CODE_BYTES_MAX, LONG_CODE_BYTES_MAX, Pledge, RESULT_NOT_ACCEPTED, Selector},
    codec::Reader,
    device::{AccountRef, Actions, Receiver, Rights, Scope, check_access},
    digest::Hasher,
    trie,
    tx::{GrantConfirmation, GrantUpdate, SelectorPublication},
};

/// The Grant by which the seller names its device, with the lab as the signer.
pub(super) fn published_name(net: &mut Network, expiry: Option<u64>) -> BodyId {
    net.run(SELLER, claim(CARRIER, None)).unwrap();
    let device = AccountRef { address: address(CARRIER), generation: 1 };
    let rights =
        Rights::new(Receiver::Account(device), Actions::COMMAND, Scope::parse("name:box").unwrap());
    let rights = Rights { device: Some(device), terms: address(LAB).first_key().0, ..rights };
    net.run(SELLER, issue(rights, expiry)).unwrap()
}

pub(super) fn confirm(grant: BodyId) -> Payload {
    Payload::GrantConfirmation(GrantConfirmation { grants: vec![grant] })
}

pub(super) fn selector(text: &str, expiry: u64) -> Payload {
    let selector = Selector::parse(text).unwrap();
    Payload::SelectorPublication(SelectorPublication {
        expiry: Time::from_millis(expiry),
        selector,
    })
}

#[test]
fn only_the_stated_signer_confirms_a_name() {
    let mut net = Network::newest();
    let grant = published_name(&mut net, None);
    assert_eq!(net.outcome(SELLER, confirm(grant)), Outcome::NotYours);
    net.run(LAB, confirm(grant)).unwrap();
    let first = Time::from_millis(net.now);
    net.run(LAB, confirm(grant)).unwrap();
    assert_eq!(net.archive().confirmation(&grant), Some(first));
    net.run(SELLER, revoke(grant)).unwrap();
    assert_eq!(net.archive().confirmation(&grant), None);
}

#[test]
fn a_name_is_as_old_as_its_publication() {
    let is_new = Network::under_7_and_8(|net| {
        let grant = published_name(net, Some(DAY));
        net.run(SELLER, Payload::GrantUpdate(GrantUpdate::SetExpiry(vec![grant], None))).unwrap();
        net.archive().grant(&grant).unwrap().created.as_millis() == net.now
    });
    assert_eq!(is_new, [false, true]);
}

#[test]
fn an_invited_party_declines_and_the_bond_of_the_proposal_returns_at_once() {
    let outcomes = Network::under_7_and_8(|net| {
        let id = net.run(BUYER, proposal(net.spec())).unwrap();
        assert_ne!(net.outcome(LAB, vote(id, &[])), Outcome::Applied);
        let outcome = net.outcome(SELLER, vote(id, &[]));
        let result = net.result(id);
        net.wait(1);
        (outcome, result, net.gains()[0])
    });
    let declined = (Outcome::Applied, Some(RESULT_NOT_ACCEPTED), 0);
    assert_eq!(outcomes, [(Outcome::NotYours, None, -1_110), declined]);
}

#[test]
fn a_cancelled_proposal_keeps_the_bond_of_its_module_locked() {
    let mut net = Network::newest();
    let id =
        net.run(BUYER, proposal(Spec { end: Time::from_millis(360 * DAY), ..net.spec() })).unwrap();
    net.run(BUYER, vote(id, &[])).unwrap();
    net.wait(1);
    assert_eq!((net.agreement(id), START - net.balance(BUYER)), (None, net.module_bond()));
}

#[test]
fn an_only_party_and_its_arbiter_cannot_settle() {
    for by in [BUYER, LAB] {
        let outcomes = Network::under_7_and_8(|net| {
            let mut spec = net.spec();
            spec.parties.truncate(1);
            let id = net.run(BUYER, proposal(spec)).unwrap();
            net.outcome(by, vote(id, &[]))
        });
        assert_eq!(outcomes, [Outcome::Applied, Outcome::NotAllowed]);
    }
}

#[test]
fn a_report_with_too_little_fuel_is_refused() {
    let outcomes = Network::under_7_and_8(|net| {
        let agreement = net.start(net.spec());
        let starved =
            AgreementCall { agreement, fuel: 1, input: CallInput::Reading(data(end(4, &[]))) };
        let trapping = call(agreement, CallInput::Reading(data(FAULTS[0])));
        [Payload::AgreementCall(starved.into()), trapping]
            .map(|report| net.outcome(CARRIER, report))
    });
    assert_eq!(outcomes, [[Outcome::Applied; 2], [Outcome::ModuleFailed, Outcome::Applied]]);
}

#[test]
fn longer_code_needs_protocol_8() {
    let mut long = code().to_vec();
    // A custom section without a name fills the code.
    let padding = u32::try_from(LONG_CODE_BYTES_MAX - long.len() - 4).unwrap();
    let [low, middle, high] = [0, 7, 14].map(|shift| u8::try_from(padding >> shift & 127).unwrap());
    long.extend([0, low | 128, middle | 128, high]);
    long.resize(LONG_CODE_BYTES_MAX, 0);
    let payload = publication(long.into(), DAY);
    assert_eq!([7, 8].map(|protocol| payload.is_known_in(protocol)), [false, true]);
    assert!(publication(vec![0; CODE_BYTES_MAX].into(), DAY).is_known_in(7));
    assert_eq!(Network::newest().outcome(AUTHOR, payload), Outcome::Applied);
}

#[test]
fn a_source_names_a_selector_that_the_ledger_keeps() {
    let mut net = Network::newest();
    let text = "a-long-name-of-a-site/a-long-name-of-a-device#temperature,room=freezer,floor=2";
    net.run(BUYER, selector(text, DAY)).unwrap();
    net.run(SELLER, selector(text, 2 * DAY)).unwrap();
    assert_eq!(net.gains(), [0, -110]);
    let stream = Selector::parse(text).unwrap().stream();
    assert!(!stream.as_str().contains('#'));
    let sources = vec![Source { account: address(CARRIER), stream: stream.clone() }];
    let id = net.start(Spec { sources, ..net.spec() });
    let Some(Object::Selector(stored)) = net.archive().object(&ObjectKey::selector(&stream)) else {
        panic!()
    };
    assert_eq!(stored.selector.as_str(), text);
    net.run(CARRIER, call(id, CallInput::Reading(Data { stream, ..data(end(4, &[])) }))).unwrap();
    net.wait(2 * DAY);
    assert_eq!((net.result(id), net.gains()[1]), (Some(4), 0));
}

#[test]
fn a_scope_can_state_an_earliest_time_that_opens_nothing_for_released_gateways() {
    let mut net = Network::newest();
    net.run(SELLER, claim(CARRIER, None)).unwrap();
    let scope = Scope::parse(">1800000000:box/*").unwrap();
    let grant =
        net.run(SELLER, issue(Rights::new(Receiver::Anyone, Actions::READ, scope), None)).unwrap();
    let archive = net.archive();
    let (device, chain) = (archive.device(&address(CARRIER)).unwrap(), archive.grant_chain(&grant));
    let opens = |name| {
        check_access(&device, &chain, &address(BUYER), Actions::READ, name, Time::ZERO).is_ok()
    };
    assert_eq!(
        ["box/temp", ">1700000000:box/temp", ">1800000000:box/temp"].map(opens),
        [false, false, true]
    );
}

#[test]
fn the_id_of_a_grant_shows_that_an_agreement_gave_it() {
    let mut net = Network::newest();
    net.run(SELLER, claim(CARRIER, None)).unwrap();
    let id = net
        .start(Spec { devices: vec![Pledge { device: address(CARRIER), party: 1 }], ..net.spec() });
    let effect = Effect::Grant {
        device: 0,
        to: 0,
        actions: Actions::COMMAND,
        expiry: Time::from_millis(DAY),
    };
    net.run(SELLER, say(id, proceed(&[effect]))).unwrap();
    let archive = net.archive();
    let grant = archive.grant(&archive.grants_to(&address(BUYER), None, 1)[0]).unwrap();
    let named = [grant.rights.device, grant.rights.receiver.account()]
        .map(|one| one.unwrap().address.to_bytes());
    assert_eq!(
        Hasher::personal(b"weft.agg").chain(&grant.rights.terms).chain(&named.concat()).finish(),
        grant.id.0
    );
}

#[test]
fn the_path_of_a_neighbour_shows_that_an_account_is_no_device() {
    let mut net = Network::newest();
    net.run(SELLER, claim(CARRIER, None)).unwrap();
    let root = Ledger::state_root(&mut net.store().tables());
    let objects = net.store().all(Table::Object);
    let archive = net.archive();
    // The search for the key ends at the leaf of another key.
    let is_absent = |wanted: ObjectKey| {
        objects.iter().any(|(key, value)| {
            let key = ObjectKey(key.as_slice().try_into().unwrap());
            let path = archive.prove(&key).unwrap();
            let steps: Vec<trie::Step> = Reader::new(&path.to_bytes()).list("steps", 256).unwrap();
            let same_turns = steps.iter().all(|step| key.bit(step.depth) == wanted.bit(step.depth));
            key != wanted && same_turns && path.verify(&root, &key, value)
        })
    };
    assert_eq!(
        [BUYER, CARRIER].map(|one| is_absent(ObjectKey::device(&address(one)))),
        [true, false]
    );
}
