//! Pending checkpoints: their dependencies, and the events that complete them.

use alloc::{vec, vec::Vec};
use core::assert_matches;

use super::{super::*, draw::*};
use crate::{digest::TxId, params::TIPS_MAX};

/// Missing checkpoints and missing transactions.
fn missing(node: &Engine) -> (Vec<CheckpointRef>, Vec<TxId>) {
    (node.missing(), node.missing_tips().copied().collect())
}

#[test]
fn early_checkpoint_waits_for_its_ancestors() {
    let drawing = Drawing::draw("ABCD1:\nABCD2: *\nA3: *");
    let mut node = fresh(&committee(4), None);
    let mut backwards = drawing.made.clone();
    backwards.reverse();
    let last = backwards.pop().unwrap();
    for one in &backwards {
        let added = add(&mut node, one);
        assert!(
            matches!(added.status, CheckpointStatus::Waiting { .. }) == (one.round() > Round(1))
        );
    }
    assert_eq!(missing(&node), (vec![last.reference()], vec![]));
    let accepted: Vec<CheckpointRef> =
        add(&mut node, &last).accepted.iter().map(|one| one.reference()).collect();
    assert_eq!(accepted.len(), 6, "the last one, round 2 and round 3");
    assert!(accepted.is_sorted_by_key(|one| one.round));
    assert_eq!(add(&mut node, &last).status, CheckpointStatus::Known);
}

#[test]
fn only_unreceived_checkpoints_are_missing() {
    let drawing = Drawing::draw("ABCD1:\nABCD2: *\nA3: *");
    let mut node = fresh(&committee(4), None);
    add(&mut node, &drawing.get("A3"));
    let CheckpointStatus::Waiting { refs, .. } = add(&mut node, &drawing.get("B2")).status else {
        panic!()
    };
    assert_eq!(refs.len(), 4);
    let refs = node.missing();
    assert!(!refs.contains(&drawing.reference("B2")) && refs.len() == 4 + 3);
}

#[test]
fn tips_must_be_attached_with_an_anchor_in_range() {
    let committee = committee(1);
    let tip = TxId([1; 32]);
    let one = make((1, 0), 1, vec![], vec![tip]);
    let waiting = CheckpointStatus::Waiting { refs: vec![], tips: vec![tip] };
    let mut node = fresh(&committee, None);
    assert_eq!(node.add(one.clone(), &|_| None).status, waiting);
    assert_eq!(missing(&node), (vec![], vec![tip]));
    assert_eq!(node.handle_tip(&tip, Round(1)).len(), 1);
    // The anchor lies above the round of the checkpoint, so no node may accept it.
    let mut node = fresh(&committee, None);
    node.add(one.clone(), &|_| None);
    assert_eq!(node.handle_tip(&tip, Round(2)).len(), 0);
    assert_eq!(missing(&node), (vec![], vec![]));
    let mut node = fresh(&committee, None);
    let added = node.add(one, &|_| Some(Round(2)));
    assert_eq!(added.status, CheckpointStatus::Waiting { refs: vec![], tips: vec![] });
}

#[test]
fn second_version_is_evidence_and_accepted_only_if_needed() {
    let drawing =
        Drawing::draw("ABCD1:\nD1':\nABC2: ABCD1\nD2: D1' ABC1\nABC3: ABCD2\nABC2': ABCD1");
    let mut node = fresh(&committee(4), None);
    for name in ["A1", "B1", "C1", "D1"] {
        add(&mut node, &drawing.get(name));
    }
    let added = add(&mut node, &drawing.get("D1'"));
    assert_eq!(added.status, CheckpointStatus::Redundant);
    assert_eq!(added.evidence, Some(["D1", "D1'"].map(|name| drawing.reference(name))));
    assert_eq!(missing(&node), (vec![], vec![]));
    let accepted = add(&mut node, &drawing.get("D2")).accepted;
    assert_eq!(accepted, ["D1'", "D2"].map(|name| drawing.get(name)));
    assert_eq!(node.dag.weight(Round(1)), 4, "an author counts once");
    // From here on, references leave out the convicted author.
    for name in ["A2", "B2", "C2"] {
        add(&mut node, &drawing.get(name));
    }
    let authors: Vec<u16> = node.references(Round(3)).iter().map(|one| one.author.0).collect();
    assert_eq!(authors, [0, 1, 2]);
}

#[test]
fn reference_with_a_wrong_id_is_never_resolved() {
    let drawing = Drawing::draw("ABCD1:");
    let mut node = fresh(&committee(4), None);
    for one in &drawing.made {
        add(&mut node, one);
    }
    let mut refs: Vec<CheckpointRef> = drawing.made.iter().map(|one| one.reference()).collect();
    refs[3].id = refs[2].id;
    let liar = make((2, 0), 200, refs, vec![]);
    assert_matches!(add(&mut node, &liar).status, CheckpointStatus::Waiting { .. });
}

#[test]
fn checkpoint_with_descending_time_waits_for_garbage_collection() {
    let committee = committee(1);
    let mut node = fresh(&committee, None);
    let first = make((1, 0), 50, vec![], vec![]);
    let second = make((2, 0), 50, vec![first.reference()], vec![]);
    add(&mut node, &first);
    assert_eq!(
        add(&mut node, &second).status,
        CheckpointStatus::Waiting { refs: vec![], tips: vec![] }
    );
    assert_eq!(missing(&node), (vec![], vec![]));
}

#[test]
fn author_above_its_limit_loses_its_highest_checkpoints() {
    let mut node = fresh(&committee(4), None);
    let gone = make((1, 0), 1, vec![], vec![]).reference();
    let mut statuses = Vec::new();
    for round in 2..200 {
        statuses.push(add(&mut node, &make((round, 1), round, vec![gone], vec![])).status);
    }
    assert_eq!(
        statuses.iter().filter(|status| **status == CheckpointStatus::Dropped).count(),
        198 - 128
    );
    assert_ne!(
        add(&mut node, &make((2, 2), 1, vec![gone], vec![])).status,
        CheckpointStatus::Dropped
    );
}

/// Honest validators never have so many pending checkpoints, but 99 faulty ones could.
#[test]
fn total_above_the_limit_evicts_the_highest_checkpoints() {
    let mut node = fresh(&committee(100), None);
    let gone = make((1, 0), 1, vec![], vec![]).reference();
    let tip = |number: usize| {
        let mut id = [0; 32];
        id[..8].copy_from_slice(&(number as u64).to_be_bytes());
        TxId(id)
    };
    let tips: Vec<TxId> = (1..=TIPS_MAX).map(tip).collect();
    let enough = (64 << 20) / (32 * TIPS_MAX) as u64 / 99 + 2;
    let mut statuses = Vec::new();
    for round in 2..2 + enough {
        for author in 1..100 {
            let one = make((round, author), round, vec![gone], tips.clone());
            statuses.push(add(&mut node, &one).status);
        }
    }
    let dropped = |status: &CheckpointStatus| *status == CheckpointStatus::Dropped;
    assert!(statuses.iter().any(dropped), "{} MiB wait", (statuses.len() * 32 * TIPS_MAX) >> 20);
    assert!(!statuses[..statuses.len() / 2].iter().any(dropped), "low checkpoints stay");
}

#[test]
fn lost_reference_blocks_only_until_garbage_collection() {
    // D makes one checkpoint that never arrives, and one that references it.
    let lost = make((1, 3), 1, vec![], vec![]);
    let mut node = fresh(&committee(4), None);
    let mut before: Vec<CheckpointRef> = Vec::new();
    let mut orphan = None;
    for round in 1..80 {
        if round == 2 {
            orphan = Some(make((60, 3), 60, vec![lost.reference()], vec![]));
            add(&mut node, orphan.as_ref().unwrap());
        }
        let now: Vec<_> =
            (0..3).map(|author| make((round, author), round, before.clone(), vec![])).collect();
        before = now.iter().map(|one| one.reference()).collect();
        for one in &now {
            add(&mut node, one);
            while let Ok(Some(leader)) = node.next_leader() {
                let set_free = node.sequence(&leader, &|_| None).accepted;
                assert_eq!(set_free.is_empty(), node.gc_round() != Round(1));
            }
        }
        let is_accepted = node.is_accepted(&orphan.as_ref().unwrap_or(&lost).reference());
        assert_eq!(is_accepted, node.gc_round() >= Round(1));
    }
    assert!(node.gc_round() > Round(1));
    let near: Vec<u64> = (0..200).filter(|round| node.is_near(Round(*round))).collect();
    let (lowest, highest) = (node.gc_round().0 + 1, node.quorum_round().0 + AHEAD_MAX);
    assert_eq!((near.first(), near.last()), (Some(&lowest), Some(&highest)));
}
