//! Model of a network for tests, fuzz bodies and benchmarks: a committee that certifies any state.
//!
//! The keys derive from public numbers, so nothing here is of use on a real network.

use alloc::{collections::BTreeMap, vec, vec::Vec};

use weft_core::{
    address::Address,
    checkpoint::{Checkpoint, CheckpointRef, Content, Vote},
    codec::{Decode as _, Encode as _, encode_blob},
    commit::{Certificate, CommitRecord, Signer},
    committee::{Author, Committee},
    device::Device,
    digest::{CheckpointId, CommitId, DIGEST_BYTES, Domain, GenesisId, digest},
    epoch::{Handover, Trust},
    genesis::Genesis,
    keys::{DeviceKey, Scheme, Sign as _},
    object::{Object, ObjectKey},
    params::Params,
    state_proof::StateProof,
    time::Time,
    trie::{self, Step, TrieProof},
    units::{Amount, CommitIndex, Round},
};

/// A network in one epoch.
pub struct ModelNetwork {
    /// The committee of the epoch.
    pub trust: Trust,
    keys: Vec<DeviceKey>,
}

/// The key of account `number`.
pub fn key(number: u8) -> DeviceKey {
    seeded_key(0, number)
}

/// The address of the account whose first key is `key`.
pub fn address(key: &DeviceKey) -> Address {
    Address::of(key.public_key().id())
}

/// An enabled Device of `owner`.
pub fn device(key: &DeviceKey, owner: Address) -> Device {
    Device::new(address(key), owner, key.public_key().id(), Time::ZERO, Amount::ZERO)
}

impl ModelNetwork {
    /// Creates a network with at least one validator.
    pub fn new(label: &str, validators: u8) -> Self {
        let (committee, keys) = committee(0, validators);
        let genesis = Genesis { committee, ..Genesis::without_finality(label, Params::dev()) };
        let mut trust = Trust::from(&genesis);
        // Golden bytes contain the id, and must not change with the default parameters.
        trust.genesis = GenesisId(digest(Domain::Genesis, label.as_bytes()));
        Self { trust, keys }
    }

    /// A proof of 1 to 8 Devices and Grants at `time`.
    ///
    /// # Panics
    /// On other objects, and on another number of objects.
    pub fn prove(&self, objects: &[Object], time: Time) -> StateProof {
        let by_key = |object: &Object| match object {
            Object::Device(device) => (ObjectKey::device(&device.id), object.to_bytes()),
            Object::Grant(grant) => (ObjectKey::grant(&grant.id), object.to_bytes()),
            _ => panic!("the model has Devices and Grants only"),
        };
        let objects: BTreeMap<_, _> = objects.iter().map(by_key).collect();
        let leaves: Vec<_> = objects.iter().map(|(at, one)| (*at, trie::leaf(at, one))).collect();
        let record = CommitRecord { state_root: Some(trie::root(&leaves)), ..self.record(time) };
        let mut bytes = b"weft.obj\x01".to_vec();
        record.encode(&mut bytes);
        bytes.push(0);
        let vote = record.vote();
        Certificate { vote, signers: self.sign(vote, time) }.encode(&mut bytes);
        u16::try_from(objects.len()).expect("few objects").to_le_bytes().encode(&mut bytes);
        for (key, object) in &objects {
            key.0.encode(&mut bytes);
            encode_blob(object, &mut bytes);
            TrieProof::new(path(key, &leaves)).expect("depths descend").encode(&mut bytes);
        }
        StateProof::from_bytes(&bytes).expect("1 to 8 objects")
    }

    /// The next epoch, which begins at `time` with other validators, and its handover.
    pub fn next_epoch(&self, time: Time) -> (Self, Handover) {
        let mut config = self.trust.config.clone();
        config.number += 1;
        let (committee, keys) = committee(config.number, self.keys.len().try_into().unwrap_or(1));
        config.committee = committee;
        let mut handover = Handover { config, last: self.record(time), signers: Vec::new() };
        handover.signers = self.sign(handover.vote(), time);
        let mut trust = self.trust.clone();
        trust.assume(&handover);
        (Self { trust, keys }, handover)
    }

    fn record(&self, time: Time) -> CommitRecord {
        CommitRecord {
            network: self.trust.network(),
            index: CommitIndex(time.as_millis() + 1),
            previous: CommitId::ZERO,
            leader: CheckpointRef {
                round: self.round(),
                author: Author(0),
                id: CheckpointId::ZERO,
            },
            time,
            last: true,
            leaves: 0,
            order_root: [0; DIGEST_BYTES],
            history_root: [0; DIGEST_BYTES],
            state_root: None,
            window_root: None,
        }
    }

    /// The votes of exactly a quorum.
    fn sign(&self, vote: Vote, time: Time) -> Vec<Signer> {
        let quorum = (0..self.trust.config.committee.quorum()).zip(0..).zip(&self.keys);
        let sign = |((_, author), key): (_, &DeviceKey)| {
            let content = Content { votes: vec![vote], ..Content::default() };
            let slot = (self.round(), Author(author));
            let checkpoint = Checkpoint::sign(self.trust.network(), slot, time, content, key);
            Signer::from(&checkpoint.expect("a key from a seed signs"))
        };
        quorum.map(sign).collect()
    }

    const fn round(&self) -> Round {
        Round::new(self.trust.config.number, 1)
    }
}

fn committee(epoch: u32, validators: u8) -> (Committee, Vec<DeviceKey>) {
    let keys: Vec<_> = (0..validators).map(|number| seeded_key(epoch + 1, number)).collect();
    let committee = Committee::of(keys.iter().map(|key| key.public_key().clone()));
    (committee.expect("1 to 100 validators"), keys)
}

fn seeded_key(group: u32, number: u8) -> DeviceKey {
    let mut seed = [number; Scheme::SEED_BYTES];
    seed.iter_mut().zip(group.to_le_bytes()).for_each(|(byte, group)| *byte = group);
    DeviceKey::from_seed(Scheme::MlDsa44, &seed).expect("ML-DSA-44 has keys from seeds")
}

/// The steps from the leaf of `key` to the root over `leaves`.
fn path(key: &ObjectKey, leaves: &[(ObjectKey, [u8; DIGEST_BYTES])]) -> Vec<Step> {
    let [(first, _), .., (last, _)] = leaves else { return Vec::new() };
    let depth = first.common_bits(last);
    let (left, right) = leaves.split_at(leaves.partition_point(|(key, _)| !key.bit(depth)));
    let (own, other) = if key.bit(depth) { (right, left) } else { (left, right) };
    let mut steps = path(key, own);
    steps.push(Step { depth, sibling: trie::root(other) });
    steps
}
