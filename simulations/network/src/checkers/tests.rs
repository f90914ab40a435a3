//! Tests of the checkers: each checker must detect the violation that it exists for.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test may panic")]

mod epochs;

use weft_core::{
    checkpoint::{Checkpoint, Content},
    codec::Encode as _,
    commit::Leaf,
    committee::Author,
    digest::{NodeId, TxId},
    machine::{DropReason, Signing, ToNet},
    message::Message,
    time::{Span, Time},
    tx::NetworkId,
    units::{Position, Round},
};

use super::{
    Rule,
    bounds::bounds,
    causality::parents_first,
    convergence::same_transactions,
    determinism::same_run,
    durability::acknowledged_kept,
    integrity::store_in_order,
    ledger,
    losses::{Stakes, closed_as_paid, within_limits},
    outcomes::one_outcome,
    signing::no_honest_peer_dropped,
};
use crate::{
    dst::probe,
    world::{Node, Posting, Settings, World, faults::Fault, outgoing::SignedCheckpoints},
};

/// A checker that never fails proves nothing, so each violation is simulated.
#[test]
fn checkers_of_running_nodes_detect_violations() {
    let mut world = World::new(Settings::new(1));
    let (one, other) = (world.add_node(), world.add_node());
    world.add_poster(one, Posting::default(), Span::from_secs(2));
    world.run(Span::from_secs(3)).unwrap();
    world.check_safety().unwrap();

    assert!(same_transactions(world.live()).is_err(), "two nodes without a connection");
    assert!(world.run_until_settled(Span::from_secs(3)).is_err());
    let other = world.node(other).id();
    let node = world.node_mut(one).unwrap();

    node.events.acknowledged.insert(TxId::ZERO);
    assert!(acknowledged_kept(node).is_err());
    node.events.stale.push(TxId::ZERO);
    assert!(acknowledged_kept(node).is_err(), "a node that never pruned keeps stale transactions");

    node.events.dropped.push((other, DropReason::Banned));
    assert!(no_honest_peer_dropped(node, &|id| *id == other).is_err());
    assert!(no_honest_peer_dropped(node, &|_| false).is_ok());

    assert!(bounds(node).is_ok());
    let now = Time::from_millis(9_000_000);
    (0..100).for_each(|_| node.step_stats.step(now, 0, true));
    assert!(bounds(node).is_err(), "a hundred pointless deadlines");
}

/// Four validators with five seconds of correct commits.
fn final_world() -> World {
    let mut world =
        World::new(Settings { validators: 4, clients: 2, copies: true, ..Settings::new(3) });
    world.mesh(4);
    (0..2).for_each(|_| world.add_client(Span::from_millis(200), Span::from_secs(5)));
    world.run(Span::from_secs(5)).unwrap();
    world.run_until_final(Span::from_secs(5)).unwrap();
    world.check_final_state().unwrap();
    world
}

/// Applies `change` and checks that the violation of `rule` is detected.
fn assert_detected(world: &mut World, rule: Rule, change: impl FnOnce(&mut Node)) {
    change(world.node_mut(0).unwrap());
    let broken = world.check_final_state().unwrap_err();
    assert_eq!(broken.rule, rule, "{broken}");
}

/// Index of the first commit with at least two transactions.
fn filled(node: &Node) -> usize {
    let is_filled = |commit: &crate::world::events::Commit| commit.leaves.len() > 1;
    node.events.commits.iter().position(is_filled).unwrap()
}

#[test]
fn fork_is_detected() {
    assert_detected(&mut final_world(), Rule::C1Agreement, |node| {
        let at = filled(node);
        let commit = &mut node.events.commits[at];
        let mut leaves = commit.leaves.to_vec();
        leaves.swap(0, 1);
        commit.leaves = leaves.into();
    });
}

#[test]
fn repeated_and_lost_commits_are_detected() {
    let mut world = final_world();
    // Some nodes may be one commit ahead. All are truncated to the common length, so that only the
    // repeated commit is wrong.
    let common = (0..4).map(|number| world.node(number).events.commits.len()).min().unwrap();
    for number in 0..4 {
        let commits = &mut world.node_mut(number).unwrap().events.commits;
        commits.truncate(common);
        commits.extend(commits.last().cloned());
    }
    assert_detected(&mut world, Rule::C13Monotonicity, |_| {});
    assert_detected(&mut final_world(), Rule::C2Durability, |node| {
        node.crash(0);
        node.go_back(Vec::new());
    });
}

#[test]
fn wrong_outcome_and_balance_are_detected() {
    let world = final_world();
    let (node, genesis) = (world.node(0), world.genesis().clone());
    let chain = &node.events.commits;
    let ledger = |chain: &[crate::world::events::Commit]| ledger::replay(node, &genesis, chain);
    ledger(chain).unwrap();
    assert!(ledger(&chain[..filled(node)]).is_err(), "balances without the last commits");
    let mut other = chain.clone();
    let at = filled(node);
    let mut leaves = other[at].leaves.to_vec();
    leaves[0].outcome = weft_core::outcome::Outcome::Expired;
    other[at].leaves = leaves.into();
    assert!(ledger(&other).is_err(), "an unexplained outcome");
    let rich = weft_core::genesis::Genesis { accounts: Vec::new(), ..genesis.clone() };
    assert!(ledger::replay(node, &rich, chain).is_err(), "another supply");
}

#[test]
fn child_before_its_parent_is_detected() {
    let mut world = final_world();
    for number in 0..4 {
        let commits = &mut world.node_mut(number).unwrap().events.commits;
        let filled: Vec<usize> =
            (0..commits.len()).filter(|at| !commits[*at].leaves.is_empty()).collect();
        let (first, last) = (filled[0], filled[filled.len() - 1]);
        let leaves = commits[first].leaves.clone();
        commits[first].leaves = commits[last].leaves.clone();
        commits[last].leaves = leaves;
    }
    let broken = parents_first(world.node(0)).unwrap_err();
    assert!(broken.what.contains("before its parent"), "{broken}");
}

#[test]
fn unordered_acknowledged_transaction_is_detected() {
    assert_detected(&mut final_world(), Rule::C7Liveness, |node| {
        node.events.acknowledged.insert(TxId::ZERO);
    });
}

#[test]
fn two_checkpoints_of_a_round_are_detected() {
    let key = crate::world::toy::ToyKey::from_seed(&[1; 32]);
    let signed_at = |ms: u64| {
        let (slot, time) = ((Round(1), Author(0)), Time::from_millis(ms));
        let made =
            Checkpoint::sign(NetworkId([0; 4]), slot, time, Content::default(), &key).unwrap();
        let message = Message::Checkpoint(made.to_bytes().into());
        [ToNet::Send { to: NodeId::ZERO, message }]
    };
    assert_detected(&mut final_world(), Rule::C11SignedOnce, |node| {
        node.signed = SignedCheckpoints::default();
        node.signed.record(node.id(), &node.epochs, &signed_at(1));
        node.signed.record(node.id(), &node.epochs, &signed_at(1));
        assert_eq!(node.signed.twice, None);
        node.signed.record(node.id(), &node.epochs, &signed_at(2));
    });
}

#[test]
fn validator_that_lost_its_signatures_is_detected() {
    assert_detected(&mut final_world(), Rule::C11SignedOnce, |node| {
        let mut status = node.status().unwrap().clone();
        status.signing = Signing::Observer;
        node.override_status(status);
    });
}

#[test]
fn descending_commit_time_is_detected() {
    let mut world = final_world();
    for number in 0..4 {
        let commits = &mut world.node_mut(number).unwrap().events.commits;
        let mut record = (*commits[5].record).clone();
        record.time = commits[4].record.time;
        commits[5].record = record.into();
    }
    assert_detected(&mut world, Rule::C13Monotonicity, |_| {});
}

#[test]
fn false_conviction_and_alarm_are_detected() {
    assert_detected(&mut final_world(), Rule::C12Accountability, |node| {
        node.events.convicted.insert(node.genesis.committee.node(Author(2)).unwrap());
    });
    assert_detected(&mut final_world(), Rule::C12Accountability, |node| {
        node.events.alarms.push("test".into())
    });
}

#[test]
fn second_outcome_of_a_body_is_detected() {
    let mut world = final_world();
    let node = world.node_mut(0).unwrap();
    let at = filled(node);
    let applied = node.events.commits[at].leaves.to_vec();
    let ended = applied.into_iter().find(|leaf| leaf.outcome.consumes_sequence()).unwrap();
    let again = Leaf { tx: TxId::ZERO, ..ended };
    let last = node.events.commits.last_mut().unwrap();
    last.leaves = last.leaves.iter().copied().chain([again]).collect();
    assert_eq!(one_outcome(node).unwrap_err().rule, Rule::C9Answers);
}

#[test]
fn gap_in_the_log_is_detected() {
    let mut world = final_world();
    let node = world.node_mut(0).unwrap();
    store_in_order(node).unwrap();
    let mut batches = node.copy();
    batches.remove(batches.iter().position(|batch| batch.attached.len() == 1).unwrap());
    let shifted = batches.iter_mut().flat_map(|batch| &mut batch.attached);
    (0..).map(Position).zip(shifted).for_each(|(at, attached)| attached.position = at);
    node.go_back(batches);
    assert_eq!(store_in_order(node).unwrap_err().rule, Rule::C5Integrity);
}

#[test]
fn restart_with_lost_state_is_detected() {
    assert_detected(&mut final_world(), Rule::C16Recovery, |node| {
        let mut status = node.status().unwrap().clone();
        status.round = Round(status.round.0 + 1);
        node.override_status(status);
    });
}

/// An unordered map or a host clock has this effect: one run draws a random number that the other
/// does not.
#[test]
fn irreproducible_run_is_detected() {
    let trace = |draws: u64| {
        let mut world = World::new(Settings::new(5));
        for node in world.mesh(3) {
            world.add_poster(node, Posting::default(), Span::from_secs(2));
        }
        world.run(Span::from_secs(1)).unwrap();
        for _ in 0..draws {
            world.steps.draw();
        }
        world.run(Span::from_secs(1)).unwrap();
        world.trace().0
    };
    same_run(5, &trace(0), &trace(0)).unwrap();
    assert_eq!(same_run(5, &trace(0), &trace(1)).unwrap_err().rule, Rule::C6Determinism);
}

/// A gap in gossip has this effect: one of two nodes lacks the last transaction of the other, and
/// no message would change that.
#[test]
fn missing_transaction_of_an_idle_node_is_detected() {
    let mut world = World::new(Settings { copies: true, ..Settings::new(6) });
    let nodes = world.mesh(2);
    world.add_poster(nodes[0], Posting::default(), Span::from_secs(2));
    world.run(Span::from_secs(2)).unwrap();
    world.run_until_settled(Span::from_secs(3)).unwrap();
    world.check_convergence().unwrap();
    let now = world.now();
    let node = world.node_mut(nodes[1]).unwrap();
    let mut batches = node.copy();
    batches.truncate(batches.iter().rposition(|batch| !batch.attached.is_empty()).unwrap());
    node.crash(0);
    node.go_back(batches);
    node.start(now);
    assert_eq!(world.check_convergence().unwrap_err().rule, Rule::C8Convergence);
}

/// ```text
/// a - b
/// | x |      d hears all others, and no other node hears d
/// c - d
/// ```
#[test]
fn isolated_validator_is_detected() {
    let mut world = final_world();
    probe(&mut world).unwrap();
    (0..3).for_each(|other| world.fault(&Fault::Block(3, other)));
    assert_eq!(probe(&mut world).unwrap_err().rule, Rule::C15Censorship);
}

/// One of four nodes takes three seconds to answer submissions.
#[test]
fn starved_issuer_is_detected() {
    let mut world = final_world();
    world.fault(&Fault::SlowDisk(3, Span::from_secs(3)));
    world.plan_fault(Span::from_millis(2_900), Fault::SlowDisk(3, Span::default()));
    assert_eq!(probe(&mut world).unwrap_err().rule, Rule::C14Fairness);
}

/// Each entry of the table, exceeded by one tick.
#[test]
fn loss_beyond_the_limits_is_detected() {
    let fair = Stakes { sent: 10, paid: 14, written: 7, opened: 7, risk: 4 };
    within_limits(&fair).unwrap();
    for unfair in [
        Stakes { opened: 5, ..fair },
        Stakes { written: 5, opened: 5, ..fair },
        Stakes { opened: 8, ..fair },
        Stakes { paid: 9, ..fair },
        Stakes { risk: 2, ..fair },
    ] {
        assert_eq!(within_limits(&unfair).unwrap_err().rule, Rule::C17Losses, "{unfair:?}");
    }
    for (claimed, holds) in [(6, false), (7, true), (10, true), (11, false)] {
        assert_eq!(closed_as_paid(&fair, claimed).is_ok(), holds, "{claimed}");
    }
}
