//! Cases that the campaign in `simulations/tests/delivery` meets rarely, or cannot tell apart.

use core::assert_matches;

use Outcome::{Applied, BadKey, Expired, NotMember, SeqUsed};

use super::*;

const NOW: Time = Time::from_millis(1_800_000_000_000);
const COMMIT: CommitIndex = CommitIndex(9);
const HIGH: Sequence = Sequence(1 << 50);

const NEW: Origin = Origin::Call { age: Span::from_secs(1) };
const QUEUE: Origin = Origin::Queue { after: CommitIndex(3), signer: Signer::Ready };

/// The answers of a node about one body.
#[derive(Clone, Copy)]
struct Node {
    sequence: Sequence,
    /// The state in the first answer about the account, and in each later one.
    states: [SequenceState; 2],
    account_commit: CommitIndex,
    status: BodyStatus,
    consumer: Consumer,
    probe: Probe,
    oldest: CommitIndex,
}

/// A node that has pruned the consumer of the sequence.
const USED: Node = Node {
    sequence: Sequence(5),
    states: [SequenceState::Used; 2],
    account_commit: COMMIT,
    status: BodyStatus::Pruned,
    consumer: Consumer::Missing,
    probe: Probe::Inconclusive,
    oldest: CommitIndex(5),
};
const UNUSED: Node = Node { states: [SequenceState::Unused; 2], ..USED };
const WITHHELD: Node = Node { consumer: Consumer::Withheld, ..USED };

const BEATEN: BodyStatus =
    BodyStatus::Ordered { outcome: SeqUsed, commit: COMMIT, has_winner: true };

const fn ordered(outcome: Outcome) -> BodyStatus {
    BodyStatus::Ordered { outcome, commit: COMMIT, has_winner: false }
}

fn decide(origin: Origin, node: Node) -> Verdict {
    let mut delivery = Delivery::new(node.sequence, Time::ZERO, origin);
    let [mut state, later] = node.states;
    loop {
        delivery.handle(match delivery.next_verdict() {
            Ok(verdict) => return verdict,
            Err(Question::LastCommit) => {
                Answer::LastCommit(LastCommit { index: COMMIT, time: NOW })
            }
            Err(Question::Account) => Answer::Account(AccountView {
                commit: node.account_commit,
                next: Sequence(6),
                sequence: core::mem::replace(&mut state, later),
            }),
            Err(Question::Body) => Answer::Body(node.status),
            Err(Question::Consumer) => Answer::Consumer(node.consumer),
            Err(Question::Probe) => Answer::Probe(node.probe),
            Err(Question::OldestCommit) => Answer::OldestCommit(node.oldest),
        });
    }
}

#[test]
fn a_refusal_without_a_consumer_counts_only_if_no_outcome_can_be_pruned() {
    let node = Node { status: ordered(SeqUsed), ..USED };
    assert_eq!(decide(NEW, node), Verdict::Refused(SeqUsed));
    assert_eq!(decide(Origin::Call { age: PRUNED_AGE_MIN }, node), Verdict::Pruned);
    assert_eq!(decide(Origin::Journal, node), Verdict::Pruned);
    assert_eq!(decide(QUEUE, node), Verdict::Pruned);
    assert_eq!(decide(QUEUE, Node { oldest: CommitIndex(4), ..node }), Verdict::Refused(SeqUsed));
}

#[test]
fn a_missing_body_proves_nothing() {
    assert_eq!(decide(NEW, Node { status: BodyStatus::Missing, ..USED }), Verdict::Open);
    assert_eq!(decide(NEW, USED), Verdict::Pruned);
    assert_eq!(decide(NEW, UNUSED), Verdict::Open);
}

#[test]
fn the_consumer_of_a_reopened_sequence_proves_nothing() {
    let node = Node { sequence: HIGH, status: ordered(BadKey), consumer: Consumer::Other, ..USED };
    assert_eq!(decide(Origin::Journal, node), Verdict::Refused(SeqUsed));
    assert_eq!(decide(NEW, node), Verdict::Refused(BadKey));
    for first in [SequenceState::Used, SequenceState::Reopened] {
        let states = [first, SequenceState::Reopened];
        assert_eq!(decide(Origin::Journal, Node { states, ..node }), Verdict::Pruned);
    }
}

#[test]
fn an_account_from_before_the_outcome_proves_nothing() {
    let status =
        BodyStatus::Ordered { outcome: SeqUsed, commit: CommitIndex(10), has_winner: false };
    let node = Node { status, ..UNUSED };
    assert_eq!(decide(NEW, node), Verdict::Open);
    let current = Node { account_commit: CommitIndex(10), ..node };
    assert_eq!(decide(NEW, current), Verdict::Refused(SeqUsed));
}

#[test]
fn a_refusal_with_an_unused_sequence_lasts_unless_its_cause_can_pass() {
    let verdict = |outcome| decide(NEW, Node { status: ordered(outcome), ..UNUSED });
    assert_eq!([BadKey, NotMember].map(verdict), [Verdict::Obstructed; 2]);
    assert_eq!(verdict(Expired), Verdict::Refused(Expired));
    let obstructed = Origin::Queue { after: COMMIT, signer: Signer::Obstructed };
    assert_eq!(decide(obstructed, UNUSED), Verdict::Obstructed);
    assert_eq!(decide(obstructed, WITHHELD), Verdict::Obstructed);
}

#[test]
fn outcomes_and_probes_replace_a_withheld_history() {
    let shown = |status| decide(Origin::Journal, Node { status, ..WITHHELD });
    assert_eq!(shown(BEATEN), Verdict::Refused(SeqUsed));
    assert_eq!(shown(ordered(NotMember)), Verdict::Refused(NotMember));
    assert_eq!(shown(ordered(BadKey)), Verdict::Pruned);
    let probed = |probe| decide(QUEUE, Node { probe, ..WITHHELD });
    assert_eq!(probed(Probe::Accepted), Verdict::Refused(SeqUsed));
    assert_eq!(probed(Probe::Stored(BEATEN)), Verdict::Refused(SeqUsed));
    assert_eq!(probed(Probe::Stored(ordered(Applied))), Verdict::Applied);
    assert_eq!(probed(Probe::Stored(BodyStatus::Pending)), Verdict::Open);
    assert_eq!(probed(Probe::Stored(ordered(SeqUsed))), Verdict::Pruned);
}

#[test]
fn a_sequence_from_before_a_restart_is_not_used_again() {
    assert_eq!(decide(QUEUE, Node { sequence: HIGH, ..UNUSED }), Verdict::Outdated);
    assert!(!is_outdated(HIGH, HIGH, NOW));
    assert!(!is_outdated(Sequence(NOW.as_millis() + 1_000), Sequence(1), NOW));
    assert_eq!(next_sequence(Sequence(5), HIGH, true), Sequence(5));
    assert_eq!(next_sequence(Sequence(5), HIGH, false), HIGH);
    assert_eq!(next_sequence(Sequence(5), Sequence(8), true), Sequence(8));
}

#[test]
fn without_the_body_each_sequence_of_a_restart_counts_as_reopened() {
    let restart = SequenceRestart::after(None, HIGH, (COMMIT, NOW), core::iter::empty());
    let state = |sequence| SequenceState::without_body(true, Some(&restart), sequence);
    assert_eq!(state(restart.floor), SequenceState::Reopened);
    assert_eq!([Sequence(5), HIGH].map(state), [SequenceState::Used; 2]);
}

#[test]
fn a_stale_or_void_attachment_needs_another_one() {
    let void = ordered(Outcome::BadAnchor);
    assert!(BodyStatus::Stale.needs_attachment() && void.needs_attachment());
    assert!(!BodyStatus::Pending.needs_attachment() && !ordered(BadKey).needs_attachment());
}

#[test]
fn the_outcome_of_a_later_protocol_is_a_refusal() {
    assert_matches!(Verdict::of_outcome(parse_outcome("later")), Some(Verdict::Refused(_)));
}
