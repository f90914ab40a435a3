//! Checkpoint graphs, drawn in strings.
//!
//! A line is `authors: references`. `ABC3: *` makes checkpoints of A, B and C in round 3. Each
//! references the first version of every author in round 2. `D3': A2 BD2` makes a second version of
//! D3 with these three references. Signatures are zeros, because the engine does not check them.

use alloc::{collections::BTreeMap, string::String, vec};

use bytes::Bytes;

use super::super::*;
use crate::{
    checkpoint::{Checkpoint, Content},
    keys::{KeyError, PublicKey, Scheme, Sign, Signature},
};

pub(super) const NETWORK: NetworkId = NetworkId([7; 4]);

/// A key whose signatures are zeros.
struct ZeroKey(PublicKey, Signature);

impl Sign for ZeroKey {
    fn public_key(&self) -> &PublicKey {
        &self.0
    }

    fn sign(&self, _: &[u8]) -> Result<Signature, KeyError> {
        Ok(self.1.clone())
    }
}

fn key(byte: u8) -> PublicKey {
    PublicKey::new(Scheme::MlDsa44, Bytes::from(vec![byte; 1_312])).unwrap()
}

std::thread_local! {
    static ZERO_KEY: ZeroKey = ZeroKey(
        key(0),
        Signature::new(Scheme::MlDsa44, Bytes::from_static(&[0; 2_420])).unwrap(),
    );
}

/// The key of validator 0.
pub(crate) fn first_key() -> Arc<dyn Sign> {
    let signature = Signature::new(Scheme::MlDsa44, Bytes::from_static(&[0; 2_420]));
    Arc::new(ZeroKey(key(0), signature.unwrap()))
}

pub(crate) fn committee(count: u8) -> Arc<Committee> {
    Arc::new(Committee::of((0..count).map(key)).unwrap())
}

pub(crate) fn make(
    (round, author): (u64, u16),
    time_ms: u64,
    refs: Vec<CheckpointRef>,
    tips: Vec<TxId>,
) -> Arc<VerifiedCheckpoint> {
    let content = Content { refs, tips, votes: Vec::new() };
    let (slot, time) = ((Round(round), Author(author)), Time::from_millis(time_ms));
    let made = ZERO_KEY.with(|key| Checkpoint::sign(NETWORK, slot, time, content, key)).unwrap();
    Arc::new(VerifiedCheckpoint::own(made))
}

pub(crate) fn fresh(committee: &Arc<Committee>, own: Option<Author>) -> Engine {
    let state = ConsensusState::genesis(Time::from_millis(1));
    let limits = RoundLimits::default();
    let horizon = Horizon::default();
    Engine::restore(committee.clone(), own, NETWORK, limits, horizon, state, Vec::new())
}

/// Drawn checkpoints, by name.
#[derive(Default)]
pub(super) struct Drawing {
    pub(super) names: BTreeMap<String, Arc<VerifiedCheckpoint>>,
    pub(super) made: Vec<Arc<VerifiedCheckpoint>>,
}

impl Drawing {
    pub(super) fn draw(lines: &str) -> Self {
        let mut drawing = Self::default();
        for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (authors, refs) = line.split_once(':').unwrap();
            for name in names(authors) {
                drawing.add(&name, refs.trim());
            }
        }
        drawing
    }

    fn add(&mut self, name: &str, references: &str) {
        let (author, round, version) = slot(name);
        let refs: Vec<CheckpointRef> = match references {
            "*" => {
                let before = |one: &&Arc<VerifiedCheckpoint>| one.round().0 + 1 == round;
                let mut refs = BTreeMap::new();
                for one in self.made.iter().filter(before) {
                    refs.entry(one.author()).or_insert(one.reference());
                }
                refs.into_values().collect()
            }
            _ => references
                .split_whitespace()
                .flat_map(names)
                .map(|to| self.reference(&to))
                .collect(),
        };
        let made = make((round, author), round * 100 + version, refs, Vec::new());
        assert!(self.names.insert(name.into(), made.clone()).is_none(), "{name} twice");
        self.made.push(made);
    }

    pub(super) fn get(&self, name: &str) -> Arc<VerifiedCheckpoint> {
        self.names[name].clone()
    }

    pub(super) fn reference(&self, name: &str) -> CheckpointRef {
        self.names.get(name).unwrap_or_else(|| panic!("{name} is not drawn")).reference()
    }
}

/// Splits `AB3'` into `A3'` and `B3'`.
fn names(text: &str) -> Vec<String> {
    let text = text.trim();
    let split = text.find(|sign: char| !sign.is_ascii_uppercase()).unwrap();
    text[..split].chars().map(|letter| alloc::format!("{letter}{}", &text[split..])).collect()
}

fn slot(name: &str) -> (u16, u64, u64) {
    let author = u16::from(name.as_bytes()[0] - b'A');
    let number = name[1..].trim_end_matches('\'');
    (author, number.parse().unwrap(), (name.len() - 1 - number.len()) as u64)
}

/// Decisions and order of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Log {
    pub(super) leaders: Vec<(CheckpointRef, Time)>,
    pub(super) order: Vec<CheckpointRef>,
    pub(super) transactions: Vec<TxId>,
    pub(super) alarm: Option<Alarm>,
}

impl Log {
    /// Takes all leaders that are committed so far.
    pub(super) fn drain(&mut self, node: &mut Engine) {
        self.drain_with(node, &|_| None);
    }

    pub(super) fn drain_with(
        &mut self,
        node: &mut Engine,
        lookup: &dyn Fn(&TxId) -> Option<Orderable>,
    ) {
        loop {
            match node.next_leader() {
                Ok(None) => break,
                Err(alarm) => {
                    self.alarm = Some(alarm);
                    break;
                }
                Ok(Some(leader)) => {
                    assert_eq!(
                        node.next_leader(),
                        Ok(Some(leader.clone())),
                        "next_leader is idempotent"
                    );
                    let ordered = node.sequence(&leader, lookup);
                    self.leaders.push((leader.reference(), ordered.time));
                    self.order.extend(ordered.checkpoints.iter().map(|one| one.reference()));
                    self.transactions.extend(ordered.transactions);
                }
            }
        }
    }
}

/// Adds a checkpoint whose tips are all attached.
pub(crate) fn add(node: &mut Engine, checkpoint: &Arc<VerifiedCheckpoint>) -> Added {
    node.add(checkpoint.clone(), &|_| Some(Round::ZERO))
}

/// Pseudorandom numbers (SplitMix64), the same on all platforms.
pub(super) struct Rng(pub(super) u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut word = self.0;
        word = (word ^ word >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ word >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ word >> 31
    }

    pub(super) fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.next() % limit as u64).unwrap()
    }

    pub(super) fn pick<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.below(of.len())]
    }

    pub(super) fn shuffle<T>(&mut self, list: &mut [T]) {
        for last in (1..list.len()).rev() {
            list.swap(last, self.below(last + 1));
        }
    }
}
