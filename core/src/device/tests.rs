//! Admission of device payloads: protocol version, work, schemes and signatures.

use alloc::{boxed::Box, vec, vec::Vec};
use std::sync::LazyLock;

use proptest::prelude::*;

use super::{Actions, BatchEntry, ManufacturerBatch, Receiver, Rights, Scope};
use crate::{
    address::Address,
    admit::{Candidate, Refusal, Rules},
    codec::{Decode as _, Encode as _},
    commit::certificate_tests::key,
    digest::{BodyId, KeyId, TxId},
    epoch::{ConfigChange, NetworkConfig, NodePolicy},
    genesis::Genesis,
    keys::{DeviceKey, DeviceVerifier, Scheme, Sign as _},
    params::Params,
    pow::Search,
    time::Time,
    tx::{
        Attachment, Body, CommitRef, DeviceClaim, DeviceOperation, DevicePurchase, DeviceUpdate,
        GovernanceProposal, GrantIssuance, GrantUpdate, KeyRotate, Payload, RecoveryApproval,
        RecoveryPolicyUpdate, RecoveryStep, Seal, SealedBody, Transaction,
    },
    units::{Amount, Sequence},
};

/// The keys of two owners, and of a device.
static KEYS: LazyLock<[DeviceKey; 3]> = LazyLock::new(|| [0, 1, 2].map(key));

fn address(number: usize) -> Address {
    Address::of(KEYS[number].public_key().id())
}

fn genesis() -> Genesis {
    let schemes = vec![Scheme::MlDsa44];
    Genesis::without_finality("t", Params { work_bits: 0, schemes, ..Params::dev() })
}

fn config(protocol: u16) -> NetworkConfig {
    NetworkConfig { protocol, ..NetworkConfig::genesis(&genesis()) }
}

fn rules(protocol: u16) -> Rules {
    Rules::new(&genesis()).under(&config(protocol))
}

/// A transaction of the first owner, with enough work.
fn transaction(sequence: u64, payload: Payload) -> Transaction {
    let body = Body {
        network: genesis().network(),
        issuer: address(0),
        signer: None,
        sequence: Sequence(sequence),
        time: Time::ZERO,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload,
    };
    let seal = Seal::new(&body, &KEYS[0]).unwrap();
    let attachment = Attachment::new([TxId::ZERO; 2], genesis().commit());
    let mut tx = SealedBody { body, seal }.attach(attachment);
    let mut search =
        Search::new(&attachment.work_prefix(&tx.body_id()), rules(4).work_bits(&tx), 0);
    tx.attachment.nonce = search.step(u32::MAX).unwrap();
    tx
}

fn admit(tx: &Transaction, protocol: u16) -> Result<(), &'static str> {
    let candidate = Candidate::parse(tx.to_bytes().into(), &rules(protocol));
    let verified = candidate.and_then(|one| one.verify(KEYS[0].public_key(), &DeviceVerifier));
    verified.as_ref().map(drop).map_err(Refusal::code)
}

fn claim(sequence: u64, key: &DeviceKey) -> Payload {
    let claim = DeviceClaim::new(&genesis().id(), &address(0), Sequence(sequence), address(2), key);
    Payload::DeviceClaim(Box::new(claim.unwrap()))
}

/// The two payloads that give a device the key `key`, which signs for `sequence`.
fn with_new_key(sequence: u64, key: &DeviceKey) -> [Payload; 2] {
    let key = KeyRotate::new(genesis().network(), &address(0), Sequence(sequence), key).unwrap();
    let (device, operation) = (address(2), DeviceOperation::SetKey(key.clone()));
    [
        Payload::DeviceUpdate(Box::new(DeviceUpdate { device, grant: None, operation })),
        Payload::DevicePurchase(Box::new(DevicePurchase {
            device,
            limit: Amount(1),
            key: Some(key),
        })),
    ]
}

/// The activation of a recovered key, which signs for `sequence`.
fn activation(sequence: u64) -> Payload {
    let key = KeyRotate::new(genesis().network(), &address(0), Sequence(sequence), &KEYS[1]);
    let step = RecoveryStep::Activate(key.unwrap());
    Payload::RecoveryApproval(Box::new(RecoveryApproval { account: address(2), step }))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// D6. The other genesis id has the same network number.
    #[test]
    fn a_claim_signature_is_valid_for_one_owner_body_network_and_device(
        sequence in 0_u64..1_000,
        distance in 1_u64..1_000,
        byte in 4_usize..32,
    ) {
        let (own, mut other) = (genesis().id(), genesis().id());
        other.0[byte] ^= 1;
        for (id, owner, signed, device, expected) in [
            (own, 0, sequence, 2, Ok(())),
            (other, 0, sequence, 2, Err("proof")),
            (own, 1, sequence, 2, Err("proof")),
            (own, 0, sequence + distance, 2, Err("proof")),
            (own, 0, sequence, 1, Err("proof")),
        ] {
            let (owner, device) = (address(owner), address(device));
            let claim = DeviceClaim::new(&id, &owner, Sequence(signed), device, &KEYS[2]).unwrap();
            let claim = Box::new(DeviceClaim { device: address(2), ..claim });
            let tx = transaction(sequence, Payload::DeviceClaim(claim));
            prop_assert_eq!(admit(&tx, 4), expected);
        }
    }
}

#[test]
fn a_new_device_key_signs_for_one_body() {
    for payload in with_new_key(5, &KEYS[1]) {
        assert_eq!(admit(&transaction(5, payload.clone()), 4), Ok(()));
        assert_eq!(admit(&transaction(6, payload), 4), Err("proof"));
    }
}

#[cfg(feature = "machine")]
#[test]
fn a_first_body_can_introduce_two_keys() {
    for payload in with_new_key(0, &KEYS[1]) {
        let tx = transaction(0, payload);
        assert!(tx.new_keys().eq([KEYS[0].public_key(), KEYS[1].public_key()]));
    }
}

#[test]
fn a_device_key_needs_an_allowed_scheme() {
    let other = DeviceKey::from_seed(Scheme::MlDsa65, &[9; 32]).unwrap();
    for payload in with_new_key(5, &other).into_iter().chain([claim(5, &other)]) {
        assert_eq!(admit(&transaction(5, payload), 4), Err("scheme"));
    }
}

#[test]
fn a_claim_needs_the_work_of_one_registration() {
    let bits = |sequence, payload| rules(4).work_bits(&transaction(sequence, payload));
    let [update, _] = with_new_key(5, &KEYS[1]);
    assert_eq!([0, 5].map(|sequence| bits(sequence, claim(sequence, &KEYS[2]))), [10, 10]);
    assert_eq!(bits(5, update), 0);
}

/// Programs of protocol 3 cannot decode these payloads, so no node may relay one to them.
#[test]
fn payloads_of_protocol_4_need_an_anchor_of_protocol_4() {
    let changes = vec![ConfigChange::Members(None)];
    let mut payloads = Vec::from(with_new_key(5, &KEYS[1]));
    payloads.extend([
        claim(5, &KEYS[2]),
        Payload::GovernanceProposal(GovernanceProposal {
            deadline: Time::ZERO,
            changes: vec![ConfigChange::Nodes(NodePolicy::All)],
        }),
        Payload::GrantUpdate(GrantUpdate::Revoke(vec![BodyId::ZERO])),
        Payload::GovernanceProposal(GovernanceProposal { deadline: Time::ZERO, changes }),
    ]);
    for tx in payloads.into_iter().map(|payload| transaction(5, payload)) {
        assert_eq!([1, 3, 4].map(|one| admit(&tx, one)), [Err("anchor"), Err("anchor"), Ok(())]);
    }
}

#[test]
fn payloads_of_protocol_5_need_an_anchor_of_protocol_5() {
    let set =
        ManufacturerBatch::new(vec![BatchEntry { device: address(0), salt: [0; 16] }]).unwrap();
    let new = |receiver, actions| GrantIssuance::New {
        rights: Rights::new(receiver, actions, Scope::default()),
        expiry: None,
    };
    let issuances = [
        new(Receiver::Anyone, Actions::INSTALL),
        new(set.receiver(), Actions::MEMBER),
        GrantIssuance::Join(set.proofs(BodyId::ZERO).next().unwrap().1),
    ];
    let payloads = issuances.map(|issuance| Payload::GrantIssuance(Box::new(issuance)));
    let recovery = [Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::End), activation(5)];
    for tx in payloads.into_iter().chain(recovery).map(|payload| transaction(5, payload)) {
        assert_eq!([4, 5].map(|one| admit(&tx, one)), [Err("anchor"), Ok(())]);
    }
}

#[test]
fn a_recovered_key_signs_for_one_body() {
    assert_eq!(admit(&transaction(6, activation(5)), 5), Err("proof"));
}

#[test]
fn the_node_policy_needs_an_organisation() {
    let mut open = config(4);
    open.committee = crate::commit::certificate_tests::committee(1).0;
    let nodes = ConfigChange::Nodes(NodePolicy::Members);
    assert!(open.changed(None, core::slice::from_ref(&nodes)).is_err());
    let closed = open.changed(None, &[ConfigChange::Members(Some(address(0))), nodes]).unwrap();
    assert_eq!(NetworkConfig::from_bytes(&closed.to_bytes()).as_ref(), Ok(&closed));
    assert!(closed.changed(None, &[ConfigChange::Members(None)]).is_err());
    assert!(
        NetworkConfig::from_bytes(&NetworkConfig { members: None, ..closed }.to_bytes()).is_err()
    );
}

#[test]
fn members_changes_the_config_only_under_protocol_4() {
    let set = [ConfigChange::Members(Some(Address::of(KeyId([7; 32]))))];
    let mut old = config(3);
    old.committee = crate::commit::certificate_tests::committee(1).0;
    let upgraded = old.changed(None, &[ConfigChange::Protocol(4)]).unwrap();
    assert!(old.changed(Some(&upgraded), &set).is_err(), "protocol 4 is not in force");
    assert_eq!(upgraded.to_bytes()[6..], old.to_bytes()[6..]);
    let closed = upgraded.changed(None, &set).unwrap();
    assert!(closed.to_bytes().ends_with(&[[1].as_slice(), &[7; 32], &[0]].concat()));
    assert_eq!(NetworkConfig::from_bytes(&closed.to_bytes()).as_ref(), Ok(&closed));
    assert_eq!(closed.changed(None, &[ConfigChange::Members(None)]).unwrap().members, None);
    assert!(
        NetworkConfig::from_bytes(&NetworkConfig { protocol: 3, ..closed }.to_bytes()).is_err()
    );
}
