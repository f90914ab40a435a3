//! Resume rule: all paths from a start to the next own checkpoint.

use alloc::{vec, vec::Vec};

use super::*;
use crate::{
    digest::CheckpointId,
    machine::{
        consensus::engine_tests::draw::{add, committee, first_key, fresh, make},
        execution::ledger_tests::TestStore,
    },
};

const OWN: Author = Author(0);

/// Validator 0 of a committee, with the input of its resume rule.
struct TestNode {
    validator: Validator,
    committee: Arc<Committee>,
    engine: Engine,
    reached: ReachedRounds,
    store: TestStore,
    now: Time,
    before: Vec<CheckpointRef>,
}

impl TestNode {
    fn new(count: u8) -> Self {
        let (committee, mut store) = (committee(count), TestStore::default());
        let validator = Validator::find(&committee, 0, first_key(), &store.tables()).unwrap();
        let (engine, reached) = (fresh(&committee, Some(OWN)), ReachedRounds::new(committee.len()));
        let (now, before) = (Time::from_millis(1_000), Vec::new());
        Self { validator, committee, engine, reached, store, now, before }
    }

    /// Restarts the process with the stored data.
    fn restart(&mut self) {
        self.store.flush();
        let tables = self.store.tables();
        self.validator = Validator::find(&self.committee, 0, first_key(), &tables).unwrap();
        self.reached = ReachedRounds::new(self.committee.len());
    }

    /// Accepts checkpoints of `authors` up to round `up_to`.
    fn rounds(&mut self, authors: core::ops::Range<u16>, up_to: u64) {
        for round in self.before.first().map_or(1, |before| before.round.0 + 1)..=up_to {
            let refs = self.before.clone();
            let made: Vec<_> = authors
                .clone()
                .map(|author| make((round, author), round, refs.clone(), vec![]))
                .collect();
            self.before = made.iter().map(|one| one.reference()).collect();
            for one in &made {
                add(&mut self.engine, one);
                self.reached.note(one.reference());
            }
        }
        self.wait(0);
    }

    fn wait(&mut self, ms: u64) {
        self.now = self.now + Span::from_millis(ms);
        let Self { committee, engine, reached, now, .. } = self;
        let input = ResumeInput { now: *now, committee, engine, reached };
        self.validator.advance(&input, &mut self.store.pending);
    }

    fn answer(&mut self, others: core::ops::Range<u16>) {
        let is_whole = true;
        for other in others {
            for ticket in self.validator.ask(Author(other)) {
                assert!(self.validator.handle_answer(self.now, ticket, is_whole, &self.reached));
            }
        }
        self.wait(0);
    }

    /// Handles an own checkpoint that a peer sent.
    fn recall(&mut self, round: u64) -> bool {
        let found = CheckpointRef { round: Round(round), author: OWN, id: CheckpointId([1; 32]) };
        self.validator.recall(&found, &mut self.store.pending)
    }

    fn sign(&mut self, round: u64) {
        assert!(self.validator.key().is_some());
        let reference =
            CheckpointRef { round: Round(round), author: OWN, id: CheckpointId([2; 32]) };
        let signed = Signed { reference, time: self.now };
        self.validator.remember(&signed, &mut self.store.pending);
    }

    fn signing(&self) -> Signing {
        self.validator.signing(&self.committee)
    }

    fn signs_from(&self) -> Option<u64> {
        self.validator.signs_from().map(|round| round.0)
    }
}

#[test]
fn single_validator_signs_at_once() {
    assert_eq!(TestNode::new(1).signing(), Signing::Active);
}

#[test]
fn start_waits_for_all_answers_or_for_a_quorum_and_the_grace_period() {
    let mut node = TestNode::new(4);
    node.answer(1..2);
    assert_eq!(node.signing(), Signing::Asking { answered: 2, quorum: 3 });
    node.answer(2..3);
    assert!(node.validator.key().is_none(), "the last validator may know a newer checkpoint");
    assert_eq!(node.validator.deadline(), Some(node.now + GRACE));
    node.wait(500);
    assert_eq!(node.signing(), Signing::Active);
    let mut node = TestNode::new(4);
    node.answer(1..4);
    assert_eq!(node.signing(), Signing::Active);
}

#[test]
fn request_without_an_answer_is_repeated() {
    let mut node = TestNode::new(4);
    let [first, second] = node.validator.ask(Author(1));
    assert_eq!(node.validator.to_ask(&node.committee), [Author(2), Author(3)]);
    let is_whole = false;
    assert!(node.validator.handle_answer(node.now, first, is_whole, &node.reached));
    let is_whole = true;
    assert!(
        !node.validator.handle_answer(node.now, second, is_whole, &node.reached),
        "half an answer"
    );
    assert_eq!(node.validator.to_ask(&node.committee), [1, 2, 3].map(Author));
    node.answer(1..4);
    assert!(node.validator.to_ask(&node.committee).is_empty());
}

#[test]
fn stored_checkpoint_is_no_loss() {
    let mut node = TestNode::new(4);
    node.answer(1..4);
    node.sign(5);
    node.restart();
    assert!(!node.recall(4));
    node.answer(1..4);
    assert_eq!(node.signing(), Signing::Active);
    assert!(node.recall(5), "another checkpoint of the same round");
}

#[test]
fn lost_disk_skips_the_possibly_signed_rounds_and_a_jump() {
    let mut node = TestNode::new(4);
    assert!(node.recall(6) && !node.recall(7));
    assert_eq!(node.signing(), Signing::Observer);
    node.rounds(1..4, 7);
    node.answer(1..3);
    // Round 8 may have been signed, because a quorum of round 7 exists.
    assert_eq!(node.signs_from(), Some(8 + JUMP_MIN + 1));
    node.answer(3..4);
    node.rounds(1..4, 8 + JUMP_MIN - 1);
    assert!(node.validator.key().is_none());
    node.rounds(1..4, 8 + JUMP_MIN);
    assert_eq!(node.signing(), Signing::Active);
    node.sign(8 + JUMP_MIN + 1);
    assert!(!node.recall(8), "the loss is over, so this round is irrelevant");
}

/// A faulty validator can sign a checkpoint of any round.
#[test]
fn answer_counts_after_its_checkpoint_is_accepted() {
    let mut node = TestNode::new(4);
    node.recall(3);
    node.rounds(1..4, 3);
    let far = CheckpointRef { round: Round(1 << 40), author: Author(1), id: CheckpointId::ZERO };
    node.reached.note(far);
    node.answer(1..3);
    assert_eq!(node.signing(), Signing::Observer);
    node.answer(3..4);
    assert_eq!(node.signs_from(), Some(4 + JUMP_MIN + 1));
}

#[test]
fn restart_keeps_a_loss_and_its_end() {
    let mut node = TestNode::new(4);
    node.recall(3);
    node.restart();
    node.rounds(1..4, 3);
    assert_eq!(node.signing(), Signing::Observer, "without another report of the loss");
    node.answer(1..4);
    let until = Some(4 + JUMP_MIN + 1);
    assert_eq!((node.signing(), node.signs_from()), (Signing::Observer, until));
    for _ in 0..3 {
        node.restart();
        node.rounds(1..4, node.before[0].round.0 + 20);
        assert!(!node.recall(4), "part of the loss");
        node.answer(1..4);
        let is_over = node.engine.quorum_round().0 >= 4 + JUMP_MIN;
        assert_eq!(node.signing() == Signing::Active, is_over);
        assert_eq!(node.signs_from(), until.filter(|_| !is_over));
    }
    node.restart();
    assert!(node.recall(80), "signed since, and lost when an old copy of the disk was restored");
    assert_eq!(node.signing(), Signing::Observer);
}

#[test]
fn unknown_own_checkpoint_stops_a_signing_validator() {
    let mut node = TestNode::new(4);
    node.rounds(0..4, 5);
    node.answer(1..4);
    node.sign(6);
    assert!(node.recall(7));
    assert!(node.validator.key().is_none());
    assert_eq!(
        node.validator.to_ask(&node.committee),
        [1, 2, 3].map(Author),
        "all validators are asked again"
    );
    node.rounds(1..4, 9);
    node.answer(1..4);
    assert_eq!(node.signs_from(), Some(10 + JUMP_MIN + 1));
    // Another machine continues to sign with the same key.
    assert!(!node.recall(20));
    assert_eq!(node.signs_from(), Some(20 + JUMP_MIN + 1));
}

/// With more than f disks lost, no later round can exist, so the validator must not wait for one.
#[test]
fn stalled_committee_lets_its_validator_sign_again() {
    let mut node = TestNode::new(3);
    node.recall(5);
    node.rounds(0..3, 5);
    node.answer(1..3);
    assert!(node.signs_from().is_some());
    node.wait(29_000);
    node.answer(1..2);
    node.wait(1_000);
    assert!(node.validator.key().is_none(), "one validator stopped answering");
    node.answer(2..3);
    assert_eq!(node.signing(), Signing::Active);
    node.sign(6);
    node.restart();
    node.answer(1..3);
    assert_eq!(node.signing(), Signing::Active);
}

#[test]
fn alarm_is_final() {
    let mut node = TestNode::new(4);
    node.validator.alarm();
    assert!(!node.recall(9));
    node.answer(1..4);
    assert_eq!(node.signing(), Signing::Alarmed);
    node.store.pending.set_state(StateKey::Alarm, Some(bytes::Bytes::new()));
    node.restart();
    assert_eq!(node.signing(), Signing::Alarmed);
}
