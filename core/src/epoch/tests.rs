//! Tests of configs and of proofs across epochs, over random sequences of committee changes.

use alloc::{string::ToString as _, vec, vec::Vec};
use std::{assert_matches, sync::LazyLock};

use proptest::{collection, prelude::*, sample::Index};

use super::*;
use crate::{
    address::Address,
    admit::{Candidate, Refusal, Rules},
    checkpoint::Vote,
    codec::{Decode as _, Encode as _},
    commit::{
        Certificate, CommitRecord, Signer,
        certificate_tests::{NETWORK, key, signer},
    },
    committee::{Committee, Validator},
    digest::NodeId,
    genesis::Genesis,
    keys::{DeviceKey, DeviceVerifier, PublicKey, Scheme, Sign as _},
    params::{Params, RoundTime, WORK_BITS_MAX},
    proof::{Proof, tests::proof},
    time::Time,
    tx::{Body, GovernanceProposal, Payload, SealedBody},
    units::{CommitIndex, Round},
};

static KEYS: LazyLock<Vec<DeviceKey>> = LazyLock::new(|| (0..10).map(key).collect());
static PROOF: LazyLock<Proof> = LazyLock::new(|| proof(4, 5, 9, None).0);

fn public(number: usize) -> PublicKey {
    KEYS[number].public_key().clone()
}

fn node(number: usize) -> NodeId {
    public(number).id().into()
}

fn replace(old: usize, new: usize) -> ConfigChange {
    ConfigChange::Replace { node: node(old), key: public(new) }
}

fn genesis() -> Genesis {
    let without = Genesis::without_finality("t", Params { work_bits: 0, ..Params::dev() });
    Genesis { committee: Committee::of((0..4).map(public)).unwrap(), ..without }
}

fn changes() -> impl Strategy<Value = Vec<ConfigChange>> {
    let change = (0..3, 0..KEYS.len(), 0..KEYS.len(), 0..3_u32).prop_map(|drawn| match drawn {
        (0, new, _, weight) => ConfigChange::Add(Validator { key: public(new), weight }),
        (1, old, _, weight) => ConfigChange::Weight { node: node(old), weight },
        (_, old, new, _) => replace(old, new),
    });
    collection::vec(change, 0..16)
}

/// The genesis config, and one more for each valid change.
fn configs(changes: Vec<ConfigChange>) -> Vec<NetworkConfig> {
    let mut configs = vec![NetworkConfig::genesis(&genesis())];
    for change in changes {
        configs.extend(configs.last().unwrap().changed(None, &[change]));
    }
    configs
}

fn signers(committee: &Committee, vote: Vote) -> Vec<Signer> {
    let key = |one: &Validator| KEYS.iter().find(|key| *key.public_key() == one.key).unwrap();
    (0..).zip(committee.validators()).map(|(at, one)| signer(at, key(one), &[vote])).collect()
}

/// The handovers between `configs`, and a proof under the last one. All validators sign.
fn history(configs: &[NetworkConfig]) -> (Vec<Handover>, Proof) {
    let handover = |[before, config]: &[NetworkConfig; 2]| {
        let (config, last) = (config.clone(), PROOF.record.clone());
        let unsigned = Handover { config, last, signers: Vec::new() };
        Handover { signers: signers(&before.committee, unsigned.vote()), ..unsigned }
    };
    let vote = PROOF.certificate.vote;
    let signers = signers(&configs.last().unwrap().committee, vote);
    let proof = Proof { certificate: Certificate { vote, signers }, ..PROOF.clone() };
    (configs.array_windows().map(handover).collect(), proof)
}

fn is_valid(bytes: &[u8], trusted: &NetworkConfig) -> bool {
    let proof = EpochProof::from_bytes(bytes);
    proof.is_ok_and(|proof| proof.verify(trusted, NETWORK, &DeviceVerifier, None).is_ok())
}

proptest! {
    #[test]
    fn remaining_validators_keep_their_places(changes in changes()) {
        let in_force = NetworkConfig::genesis(&genesis());
        let mut pending = None;
        for change in changes {
            let Ok(next) = in_force.changed(pending.as_ref(), &[change]) else { continue };
            for (place, node) in in_force.committee.authors().zip(in_force.committee.nodes()) {
                let now = next.committee.author_of(node).unwrap_or(place);
                prop_assert!(now == place || place.index() >= next.committee.len());
            }
            pending = Some(next);
        }
    }

    #[test]
    fn round_distances_ignore_the_epochs_between(
        epochs in [0..3_u32, 0..3_u32],
        counts in [0..20_u64, 0..20_u64],
        lag in 0..20_u64,
    ) {
        let [earlier, later] = [0, 1].map(|at| Round::new(epochs[at], counts[at]));
        let is_before = epochs[0] <= epochs[1] && counts[0] <= counts[1];
        prop_assert_eq!((later.epoch(), later.count()), (epochs[1], counts[1]));
        prop_assert_eq!(earlier.is_older(lag, later), is_before && counts[0] + lag < counts[1]);
        prop_assert_eq!(earlier.is_within(lag, later), is_before && counts[0] + lag >= counts[1]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn proofs_hold_for_each_earlier_committee_unless_a_bit_changes(
        changes in changes(),
        bits in any::<[Index; 8]>(),
    ) {
        let configs = configs(changes);
        let (handovers, proof) = history(&configs);
        for (at, trusted) in configs.iter().enumerate() {
            let linked = EpochProof::link(proof.clone(), trusted, &handovers[at..]).unwrap();
            let bytes = linked.to_bytes();
            prop_assert!(is_valid(&bytes, trusted));
            for bit in bits.map(|bit| bit.index(8 * bytes.len())) {
                let mut changed = bytes.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                prop_assert!(!is_valid(&changed, trusted), "bit {bit}");
            }
        }
    }
}

#[test]
fn one_replacement_needs_no_handover_and_one_handover_spans_two() {
    let configs = configs((0..5).map(|old| replace(old, old + 4)).collect());
    for (replaced, expected) in [(1, vec![]), (2, vec![2]), (3, vec![2]), (5, vec![2, 4])] {
        let (handovers, proof) = history(&configs[..=replaced]);
        let linked = EpochProof::link(proof, &configs[0], &handovers).unwrap();
        let epochs: Vec<u32> = linked.handovers.iter().map(|one| one.config.number).collect();
        assert_eq!(epochs, expected);
        assert!(is_valid(&linked.to_bytes(), &configs[0]));
        assert_eq!(Proof::from_bytes(&linked.to_bytes()).is_ok(), expected.is_empty());
    }
}

#[test]
fn a_handover_needs_the_signatures_of_the_committee_before() {
    let first = NetworkConfig::genesis(&genesis());
    let second = first.changed(None, &[replace(0, 4), replace(1, 5)]).unwrap();
    let (mut handovers, proof) = history(&[first.clone(), second.clone()]);
    for forged in [signers(&second.committee, handovers[0].vote()), Vec::new()] {
        handovers[0].signers = forged;
        let bytes = EpochProof { handovers: handovers.clone(), proof: proof.clone() }.to_bytes();
        assert!(!is_valid(&bytes, &first) && is_valid(&bytes, &second));
    }
    assert_eq!(EpochProof::link(proof, &first, &handovers), None);
}

#[test]
fn invalid_changes_name_their_cause() {
    let config = NetworkConfig { protocol: 3, ..NetworkConfig::genesis(&genesis()) };
    let remove = |number| ConfigChange::Weight { node: node(number), weight: 0 };
    let governors = |required, count| {
        let accounts = vec![Address::of(public(9).id()); count];
        vec![ConfigChange::Governors(Governors::Accounts { required, accounts })]
    };
    let schemes = Params { schemes: vec![Scheme::MlDsa65], ..Params::dev() };
    for (changes, cause) in [
        (vec![remove(7)], "is not a validator"),
        (vec![replace(0, 1)], "is a validator already"),
        ((0..4).map(remove).collect(), "validators is 0, allowed is 1 to 100"),
        (vec![ConfigChange::Protocol(2)], "protocol is 2, allowed is 3 to"),
        (vec![ConfigChange::Params(schemes)], "which a validator uses"),
        (governors(0, 1), "approvals is 0, allowed is 1 to 1"),
        (governors(2, 1), "approvals is 2, allowed is 1 to 1"),
        (governors(1, 0), "governors is 0"),
        (governors(2, 2), "none twice"),
    ] {
        let error = config.changed(None, &changes).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert!(config.successor(Round::EPOCH_MAX).changed(None, &[]).is_err());
}

#[test]
fn governors_pass_admission_under_all_parameters() {
    let genesis = genesis();
    let body = Body { network: genesis.network(), ..PROOF.body.clone() };
    let governors = Governors::Accounts { required: 1, accounts: vec![body.issuer] };
    let seal = PROOF.signed.clone().unwrap().seal;
    let tx = SealedBody { body, seal }.attach(PROOF.attachment);
    let work = Params { work_bits: WORK_BITS_MAX, ..Params::dev() };
    let schemes = Params { schemes: vec![Scheme::MlDsa65], ..work.clone() };
    for (params, code) in [(work, "work"), (schemes, "scheme")] {
        let config = NetworkConfig { params, ..NetworkConfig::genesis(&genesis).successor(1) };
        let refusal = |config: &NetworkConfig| {
            let rules = Rules::new(&genesis).under(config);
            Candidate::parse(tx.to_bytes().into(), &rules).as_ref().err().map(Refusal::code)
        };
        assert_eq!(refusal(&config), Some(code));
        assert_eq!(refusal(&NetworkConfig { governors: governors.clone(), ..config }), None);
    }
}

#[test]
fn round_time_changes_one_byte_and_only_if_a_proposal_sets_it() {
    let first = NetworkConfig::genesis(&genesis());
    let set = [ConfigChange::RoundTime(RoundTime::from_millis(20))];
    let upgraded = first.changed(None, &[ConfigChange::Protocol(3)]).unwrap();
    assert!(first.changed(Some(&upgraded), &set).is_err(), "protocol 3 is not in force");
    let fixed = upgraded.changed(None, &set).unwrap();
    assert_eq!([&first, &upgraded, &fixed].map(|one| one.round_time().as_millis()), [50, 5, 20]);
    assert_eq!(upgraded.to_bytes(), [&[1, 0, 0, 0, 3, 0], &first.to_bytes()[6..]].concat());
    let mut bytes = fixed.to_bytes();
    assert_eq!(bytes, [&[2, 0, 0, 20, 3, 0], &first.to_bytes()[6..]].concat());
    assert_eq!(set[0].to_bytes(), [6, 20]);
    for (millis, protocol) in (0..=u8::MAX).flat_map(|millis| [(millis, 2), (millis, 3)]) {
        (bytes[3], bytes[4]) = (millis, protocol);
        let is_valid = millis == 0 || (protocol == 3 && (5..=50).contains(&millis));
        let again = NetworkConfig::from_bytes(&bytes).map(|config| config.to_bytes());
        assert_eq!(again.ok(), is_valid.then(|| bytes.clone()));
    }
}

#[test]
fn large_committee_needs_a_longer_round_time() {
    let config = NetworkConfig { protocol: 3, ..NetworkConfig::genesis(&genesis()) };
    let add = |byte| {
        let key = PublicKey::new(Scheme::MlDsa44, vec![byte; 1_312].into()).unwrap();
        ConfigChange::Add(Validator { key, weight: 1 })
    };
    let large = config.changed(None, &Vec::from_iter((0..7).map(add))).unwrap();
    let error = large.changed(None, &[ConfigChange::RoundTime(Some(RoundTime::MIN))]).unwrap_err();
    assert_eq!(error.to_string(), "round_ms is 5, allowed is 6 to 50");
}

/// Programs of protocol 2 cannot decode the change, so no node may relay it to them.
#[test]
fn proposal_of_a_round_time_needs_an_anchor_of_protocol_3() {
    let genesis = genesis();
    let changes = vec![ConfigChange::RoundTime(None)];
    let payload = Payload::GovernanceProposal(GovernanceProposal { deadline: Time::ZERO, changes });
    let body = Body { network: genesis.network(), payload, ..PROOF.body.clone() };
    let tx = SealedBody { body, seal: PROOF.signed.clone().unwrap().seal }.attach(PROOF.attachment);
    for protocol in 1..=3 {
        let config = NetworkConfig { protocol, ..NetworkConfig::genesis(&genesis) };
        let parsed = Candidate::parse(tx.to_bytes().into(), &Rules::new(&genesis).under(&config));
        assert_eq!(matches!(parsed, Err(Refusal::Anchor { .. })), protocol < 3);
    }
}

#[test]
fn replaced_committee_proves_the_commits_up_to_the_recovery_only() {
    let configs = configs(vec![replace(0, 4), replace(1, 5)]);
    let (_, proof) = history(&configs[..1]);
    let certified = proof.later.clone().unwrap().record;
    let proof = EpochProof { handovers: Vec::new(), proof };
    let recovered = |last: &CommitRecord| {
        let mut trust = Trust::from(&genesis());
        trust.genesis.0[..4].copy_from_slice(&NETWORK.0);
        let (config, last) = (configs[2].clone(), last.clone());
        trust.recover(&Handover { config, last, signers: Vec::new() });
        assert_eq!(trust.to_string().parse(), Ok(trust.clone()));
        trust
    };
    let verdict = |last| recovered(&last).verify_proof(&proof, &DeviceVerifier).map(drop);
    let at = |index| CommitRecord { index: CommitIndex(index), ..certified.clone() };
    assert_eq!(verdict(at(9)), Ok(()));
    assert_eq!(verdict(at(10)), Ok(()));
    for last in [at(8), CommitRecord { time: Time::ZERO, ..at(9) }] {
        assert_matches!(verdict(last), Err(EpochProofError::Replaced { .. }));
    }
    let file = recovered(&at(9)).to_string();
    let edited = file.replace("recovered_after = [9]", "recovered_after = [99]");
    assert_eq!(edited.parse::<Trust>(), Err(TrustFileError::Damaged));
    let id = |file: &str| file.lines().find(|line| line.starts_with("id =")).unwrap().to_string();
    assert_ne!(id(&file), id(&recovered(&at(10)).to_string()));
}
