//! A committee that certifies any bytes, so that each rule of a decoder is the only one in the way.
//!
//! A signature is a digest of key and message, because real ones would take most of the time.

use weft_core::{
    commit::merkle,
    digest::{Domain, Hasher, digest},
    keys::{Scheme, key_id},
};

pub(super) const NETWORK: [u8; 4] = [1, 2, 3, 4];
pub(super) const ACCOUNT: [u8; 32] = [0xaa; 32];

/// Parts that a test can change before they are hashed and signed.
pub(super) const PARTS: [&str; 10] = [
    "attachment",
    "body",
    "record",
    "later",
    "beacon",
    "core",
    "votes",
    "config",
    "last",
    "signers",
];

/// Number and weight of a validator. Each third key from the number 10 on has another scheme.
pub(super) type Validator = (u16, u32);

/// The content of a proof.
#[derive(Clone, Debug)]
pub(in crate::tiny) struct Case {
    /// Epoch and validators of the trusted committee, and of each handover.
    pub(super) trusted: (u32, Vec<Validator>),
    pub(super) handovers: Vec<(u32, Vec<Validator>)>,
    pub(super) governors: u16,
    /// Places of the validators that sign, as far as they exist.
    pub(super) signers: Vec<u16>,
    pub(super) votes: u16,
    pub(super) scheme: Scheme,
    pub(super) sequence: u64,
    pub(super) is_rotated: bool,
    /// 0 for the body, 1 with the seal, 2 with seal and key.
    pub(super) parts: u8,
    pub(super) outputs: Vec<([u8; 32], u64)>,
    pub(super) reference: Vec<u8>,
    pub(super) outcome: u8,
    pub(in crate::tiny) commit: u64,
    pub(in crate::tiny) leaf: u32,
    pub(super) leaves: u32,
    /// Commits up to the certified one.
    pub(super) distance: u64,
    pub(super) has_beacon: bool,
    /// A part, an offset in it, and a value for XOR.
    pub(super) change: Option<(&'static str, usize, u8)>,
}

impl Default for Case {
    fn default() -> Self {
        Self {
            trusted: (1, equal(0..4)),
            handovers: Vec::new(),
            governors: 1,
            signers: vec![0, 1, 3],
            votes: 2,
            scheme: Scheme::MlDsa44,
            sequence: 7,
            is_rotated: false,
            parts: 2,
            outputs: vec![(ACCOUNT, 500), ([0xbb; 32], 1), (ACCOUNT, 20)],
            reference: b"plug 2".to_vec(),
            outcome: 0,
            commit: 6,
            leaf: 4,
            leaves: 5,
            distance: 5,
            has_beacon: true,
            change: None,
        }
    }
}

pub(super) fn equal(numbers: core::ops::Range<u16>) -> Vec<Validator> {
    numbers.map(|number| (number, 1)).collect()
}

pub(super) fn sign(scheme: Scheme, key: &[u8], message: &[u8]) -> Vec<u8> {
    let mut signature = vec![0; scheme.signature_bytes()];
    let hasher = Hasher::new(Domain::Content).chain(&[scheme.tag()]).chain(key).chain(message);
    signature[..32].copy_from_slice(&hasher.finish());
    signature
}

fn key(scheme: Scheme, number: u16) -> Vec<u8> {
    let mut key = vec![0; scheme.public_key_bytes()];
    key[..2].copy_from_slice(&number.to_le_bytes());
    key
}

fn validator_key(number: u16) -> (Scheme, Vec<u8>) {
    let scheme = Scheme::ALL[if number < 10 { 0 } else { usize::from(number % 3) }];
    (scheme, key(scheme, number))
}

fn list(items: &[Vec<u8>]) -> Vec<u8> {
    [&u16::try_from(items.len()).unwrap().to_le_bytes()[..], &items.concat()].concat()
}

/// Returns the root over `leaves`, and the encoded path of each of `indexes`.
fn tree(mut level: Vec<[u8; 32]>, mut indexes: [usize; 2]) -> ([u8; 32], [Vec<u8>; 2]) {
    let mut paths = [vec![0], vec![0]];
    while level.len() > 1 {
        for (index, path) in indexes.iter_mut().zip(&mut paths) {
            if let Some(sibling) = level.get(*index ^ 1) {
                path[0] += 1;
                path.extend_from_slice(sibling);
            }
            *index /= 2;
        }
        let join = |pair: &[_]| pair.get(1).map_or(pair[0], |right| merkle::node(&pair[0], right));
        level = level.chunks(2).map(join).collect();
    }
    (level[0], paths)
}

impl Case {
    /// The encoded committee of `epoch`, which began at `since_ms`.
    pub(super) fn committee(&self, epoch: &(u32, Vec<Validator>), since_ms: u64) -> Vec<u8> {
        let genesis = [&NETWORK[..], &[9; 28]].concat();
        [&genesis[..], b"\x04test\x01", &since_ms.to_le_bytes(), &self.config(epoch)].concat()
    }

    pub(super) fn proof(&self) -> Vec<u8> {
        let (mut handovers, mut known) = (Vec::new(), &self.trusted);
        for next in &self.handovers {
            let config = self.part("config", &[&self.config(next)]);
            let last = self.record("last", 3, 0, [[0; 32]; 2]);
            let id = Hasher::personal(b"weft.cfg").chain(&last[1..5]).chain(&config).finish();
            let id = Hasher::personal(b"weft.hov").chain(&id).chain(&digest(Domain::Commit, &last));
            let epoch = u32::from_le_bytes([config[0], config[1], config[2], 0]);
            let signers =
                self.certify((1 << 63) + (1 << 33) + u64::from(epoch), id.finish(), known);
            handovers.push([config, last, signers].concat());
            known = if next.0 > self.trusted.0 { next } else { known };
        }
        let head = [&b"weft.prf\x02"[..], &list(&handovers)].concat();
        [if handovers.is_empty() { Vec::new() } else { head }, self.inclusion(known)].concat()
    }

    fn inclusion(&self, committee: &(u32, Vec<Validator>)) -> Vec<u8> {
        let attachment = self.part("attachment", &[&[1; 32], &[1; 31], &[2], &[3; 40]]);
        let (body, sealed) = self.sealed();
        let tx = Hasher::new(Domain::Transaction).chain(&attachment[..96]).chain(&body);
        let leaf = [&tx.chain(&attachment[96..]).finish()[..], &body, &[self.outcome]].concat();
        let mut leaves = vec![[8; 32]; self.leaves as usize];
        leaves[self.leaf as usize] = merkle::leaf(&leaf);
        let (order_root, [path, _]) = tree(leaves, [self.leaf as usize; 2]);

        let beacon = self.record("beacon", 1, 0, [[0; 32]; 2]);
        let index = self.commit + self.distance;
        let mut ids = vec![[7; 32]; usize::try_from(index).unwrap()];
        ids[1] = merkle::leaf(&digest(Domain::Commit, &beacon));
        let history = |ids: &[[u8; 32]]| {
            let (root, paths) = tree(ids.to_vec(), [usize::try_from(self.commit).unwrap(), 1]);
            (digest(Domain::Tree, &[&[2][..], &index.to_le_bytes(), &root].concat()), paths)
        };
        let own_root = if self.distance == 0 { history(&ids).0 } else { [0; 32] };
        let record = self.record("record", self.commit, self.leaves, [order_root, own_root]);
        let (mut later, mut certified) = (vec![0], record.clone());
        if self.distance > 0 {
            ids[usize::try_from(self.commit).unwrap()] =
                merkle::leaf(&digest(Domain::Commit, &record));
            let (root, [path, _]) = history(&ids);
            certified = self.record("later", index, 0, [[0; 32], root]);
            later = [&[1][..], &certified, &path].concat();
        }
        let id = digest(Domain::Commit, &certified);
        let certificate = [&index.to_le_bytes()[..], &id, &self.certify(index, id, committee)];
        let beacon = [&[1][..], &beacon, &history(&ids).1[1]].concat();
        let beacon = if self.has_beacon { beacon } else { vec![0] };
        let place = [&[self.outcome][..], &self.leaf.to_le_bytes(), &path].concat();
        let magic = b"weft.prf\x01".to_vec();
        [magic, attachment, sealed, place, record, later, certificate.concat(), beacon].concat()
    }

    /// Returns the id of the body, and the body with the selected parts.
    fn sealed(&self) -> ([u8; 32], Vec<u8>) {
        let (key, tag) = (key(self.scheme, 999), [self.scheme.tag()]);
        let id = key_id(self.scheme, &key).0;
        let rotated = [&[6; 32][..], &[1], &id].concat();
        let issuer = if self.is_rotated { rotated } else { [&id[..], &[0]].concat() };
        let output = |(to, amount): &([u8; 32], u64)| [&to[..], &amount.to_le_bytes()].concat();
        let outputs = list(&Vec::from_iter(self.outputs.iter().map(output)));
        let length = u32::try_from(outputs.len() + self.reference.len()).unwrap().to_le_bytes();
        let head = [&[1][..], &NETWORK, &issuer, &self.sequence.to_le_bytes(), &[0; 48]].concat();
        let body = self.part("body", &[&head, &[1], &length, &outputs, &self.reference]);
        let id = digest(Domain::Body, &body);
        let own_key = if self.sequence == 0 { &key[..] } else { &[] };
        let seal = [&tag[..], own_key, &sign(self.scheme, &key, &id)].concat();
        let parts = [body, seal, [&tag[..], &key].concat()];
        (id, [&[self.parts][..], &parts[..=usize::from(self.parts)].concat()].concat())
    }

    fn config(&self, (epoch, validators): &(u32, Vec<Validator>)) -> Vec<u8> {
        let validator = |&(number, weight): &Validator| {
            let (scheme, key) = validator_key(number);
            [&[scheme.tag()][..], &key, &weight.to_le_bytes()].concat()
        };
        let validators = list(&Vec::from_iter(validators.iter().map(validator)));
        let governors = list(&vec![vec![4; 32]; self.governors.into()]);
        // Round time, protocol, work and schemes; then dust and the interval of snapshots.
        let rules = [5, 4, 0, 16, 3, 0, 1, 2, 3];
        let rules = [&rules[..], &[1; 8], &[16, 0, 0, 0]].concat();
        let members = [1; 34];
        [&epoch.to_le_bytes()[..3], &rules, &validators, &[1, 1], &governors, &members].concat()
    }

    fn record(&self, part: &str, index: u64, leaves: u32, roots: [[u8; 32]; 2]) -> Vec<u8> {
        let head = [&[1][..], &NETWORK, &index.to_le_bytes(), &[0; 32]].concat();
        let leader = [&1_u64.to_le_bytes()[..], &[0; 34]].concat();
        let (time, leaves) = ((1_000 * index).to_le_bytes(), leaves.to_le_bytes());
        // Records differ in their optional roots.
        let optional = match part {
            "last" => vec![0, 0],
            "record" => [&[1][..], &[0; 32], &[0]].concat(),
            _ => [&[0, 1][..], &[0; 32]].concat(),
        };
        self.part(part, &[&head, &leader, &time, &[1], &leaves, roots.as_flattened(), &optional])
    }

    /// Returns the list of signers that vote for `index` and `id`.
    fn certify(
        &self,
        index: u64,
        id: [u8; 32],
        (_, validators): &(u32, Vec<Validator>),
    ) -> Vec<u8> {
        let indexes = (0..u64::from(self.votes) - 1).chain([index]);
        let votes = Vec::from_iter(indexes.map(|index| [&index.to_le_bytes()[..], &id].concat()));
        let votes = self.part("votes", &[&list(&votes)]);
        let signer = |place: &u16| {
            let (scheme, key) = validator_key(validators.get(usize::from(*place))?.0);
            let head = [&b"wcp1"[..], &NETWORK, &[0; 6], &1_u64.to_le_bytes()].concat();
            let named = digest(Domain::Checkpoint, &votes);
            let core =
                self.part("core", &[&head, &place.to_le_bytes(), &[0; 72], &named, &[0; 32]]);
            Some([&core[..], &votes, &[scheme.tag()], &sign(scheme, &key, &core)].concat())
        };
        self.part("signers", &[&list(&Vec::from_iter(self.signers.iter().filter_map(signer)))])
    }

    fn part(&self, name: &str, fields: &[&[u8]]) -> Vec<u8> {
        let mut bytes = fields.concat();
        if let Some((_, offset, mask)) = self.change.filter(|change| change.0 == name)
            && let Some(byte) = bytes.get_mut(offset)
        {
            *byte ^= mask;
        }
        bytes
    }
}
