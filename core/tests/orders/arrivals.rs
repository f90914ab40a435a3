//! Arrival order: any order of transactions gives the same Tangle.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng as _};
use weft_core::{
    digest::TxId,
    machine::{Event, Input, Limits, Source, SubmitRefusal, ToNet},
    message::Message,
    time::Span,
    units::Position,
};

use crate::{
    drawing::{TestTangle, attach, body, drawn},
    node::{Node, PEER},
};

/// A random order of all transactions in `drawn`, with some repeated.
fn arrivals(drawn: &TestTangle, seed: u64) -> Vec<Input> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut inputs: Vec<Input> = drawn.transactions.iter().map(Node::gossip).collect();
    for tx in &drawn.transactions {
        if random.next_u64() % 3 == 0 {
            inputs.push(Node::gossip(tx));
        }
    }
    for last in (1..inputs.len()).rev() {
        inputs.swap(last, (random.next_u64() % (last as u64 + 1)) as usize);
    }
    inputs
}

/// The parents of all attached transactions. Checks that parents come first.
fn edges(node: &Node) -> BTreeMap<TxId, [TxId; 2]> {
    let mut seen = BTreeSet::new();
    for entry in &node.store.log {
        for parent in entry.attachment.transactions() {
            assert!(seen.contains(&parent), "{} is attached before its parent {parent}", entry.id);
        }
        assert!(seen.insert(entry.id), "{} is attached twice", entry.id);
    }
    node.store.log.iter().map(|entry| (entry.id, entry.attachment.parents)).collect()
}

fn check_orders(drawn: &TestTangle, orders: u64) {
    let expected: BTreeMap<TxId, [TxId; 2]> = drawn
        .transactions
        .iter()
        .map(|tx| (tx.id(), tx.transaction().attachment.parents))
        .collect();
    for seed in 0..orders {
        let mut node = Node::new(Limits::default());
        let inputs = arrivals(drawn, seed);
        if seed % 2 == 0 {
            inputs.into_iter().for_each(|input| drop(node.input(input)));
        } else {
            for group in inputs.chunks(1 + seed as usize % 7) {
                node.group(group.to_vec());
            }
        }
        assert_eq!(edges(&node), expected, "order {seed}");
        assert_eq!(node.status().waiting_count, 0);
        let reported = node.events.iter().filter(|event| matches!(event, Event::Attached { .. }));
        assert_eq!(reported.count(), expected.len(), "one event per transaction");
    }
}

#[test]
fn diamond_in_a_hundred_orders() {
    check_orders(&TestTangle::parse("a; b <- a; c <- a; d <- b c; e <- d; f <- a e"), 100);
}

#[test]
fn chain_in_a_hundred_orders() {
    let chain: String = (1..30).map(|at| format!("; {at} <- {}", at - 1)).collect();
    check_orders(&TestTangle::parse(&format!("0{chain}")), 100);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn random_tangle_in_a_hundred_orders(drawn in drawn(40)) {
        check_orders(&drawn, 100);
    }
}

/// One group attaches more transactions than the live DAG holds, and none of them twice.
#[test]
fn group_may_be_larger_than_the_live_dag() {
    let chain: String = (1..30).map(|at| format!("; {at} <- {}", at - 1)).collect();
    let drawn = TestTangle::parse(&format!("0{chain}"));
    let all: Vec<Input> = drawn.transactions.iter().map(Node::gossip).collect();
    for first_half in [0, 15] {
        let mut node = Node::new(Limits { live_count_max: 4, ..Limits::default() });
        let (one_by_one, group) = all.split_at(first_half);
        one_by_one.iter().for_each(|input| drop(node.input(input.clone())));
        node.group(group.iter().rev().chain(&all).cloned());
        assert_eq!(edges(&node).len(), 30);
        node.wait(Span::from_secs(1));
        assert!(node.status().live_count <= 4);
    }
}

/// A local submission with an unknown parent is refused at once, instead of waiting for `a`.
#[test]
fn local_submission_with_an_unknown_parent_is_refused() {
    let drawn = TestTangle::parse("a; b <- a");
    let mut node = Node::new(Limits::default());
    let local = |name: &str| Input::Admitted {
        source: Source::Local,
        tx: drawn.tx(name),
        absent_below: Position::ZERO,
    };
    let refusal = |node: &mut Node| match node.events.pop() {
        Some(Event::Refused { id, reason }) => Some((id, reason)),
        _ => None,
    };
    let reason = SubmitRefusal::UnknownParent { parent: drawn.id("a") };
    node.input(local("b"));
    assert_eq!(refusal(&mut node), Some((drawn.id("b"), reason.clone())));
    // The copy of a peer waits for the parent. A local submission is still refused.
    node.input(Node::gossip(&drawn.tx("b")));
    node.input(local("b"));
    assert_eq!(refusal(&mut node), Some((drawn.id("b"), reason)));
    assert_eq!(node.status().waiting_count, 1);
}

/// Without a request, four attachments of one body are accepted. The fifth needs a child that names
/// it.
#[test]
fn fifth_attachment_is_accepted_only_as_a_parent() {
    let drawn = TestTangle::parse("a");
    let mut node = Node::new(Limits::default());
    node.input(Node::gossip(&drawn.tx("a")));
    let again: Vec<_> =
        (0..6).map(|nonce| attach(body("again"), [TxId::ZERO, drawn.id("a")], nonce)).collect();
    for tx in &again {
        node.input(Node::gossip(tx));
    }
    assert_eq!(node.store.log.len(), 1 + 4);
    let child = attach(body("child"), [again[4].id(), drawn.id("a")], 0);
    node.input(Node::gossip(&child));
    assert_eq!(node.status().waiting_count, 1);
    node.input(Node::gossip(&again[4]));
    node.input(Node::gossip(&again[5]));
    let ids: Vec<TxId> = node.store.log.iter().map(|entry| entry.id).collect();
    assert_eq!(ids[5..], [again[4].id(), child.id()]);
}

/// `0` never arrives. Transactions that wait for it are evicted above the byte limit, the oldest
/// first, and all of them after the age limit. Evicted transactions can arrive again.
#[test]
fn waiting_transactions_are_limited_in_bytes_and_age() {
    let chain: String = (1..40).map(|at| format!("; {at} <- {}", at - 1)).collect();
    let drawn = TestTangle::parse(&format!("0{chain}"));
    let max = 10 * 2_800;
    for (per_peer, in_all) in [(max, 1 << 20), (1 << 20, max)] {
        let limits = Limits {
            waiting_bytes_per_peer: per_peer,
            waiting_bytes_max: in_all,
            ..Limits::default()
        };
        let mut node = Node::new(limits);
        for tx in &drawn.transactions[1..] {
            node.input(Node::gossip(tx));
            let status = node.status();
            assert!(status.waiting_bytes <= max && status.waiting_count <= 11);
        }
        assert!(node.status().waiting_count >= 10);
        node.wait(Span::from_secs(61));
        assert_eq!((node.status().waiting_count, node.status().waiting_bytes), (0, 0));
        for tx in &drawn.transactions {
            node.input(Node::gossip(tx));
        }
        assert_eq!(edges(&node).len(), 40);
    }
}

/// The answer to such a request would count against the peer.
#[test]
fn announced_transaction_is_not_requested_after_its_arrival() {
    let slow = Limits { take_bytes_per_s: 1, take_bytes_burst: 1, ..Limits::default() };
    // They are attached, rejected as redundant, or queued. The last one never arrives.
    let all: Vec<_> = (0..7).map(|nonce| attach(body("a"), [TxId::ZERO; 2], nonce)).collect();
    for limits in [Limits::default(), slow] {
        let mut node = Node::new(limits);
        let message = Message::Have(all.iter().map(|tx| tx.id()).collect());
        node.input(Input::Message { from: PEER, message });
        node.group(all[..6].iter().map(Node::gossip));
        let requested = node.wait(Span::from_secs(5)).into_iter().flat_map(|sent| match sent {
            ToNet::Ask { message: Message::GetTransactions(ids), .. } => ids,
            _ => Vec::new(),
        });
        assert_eq!(requested.collect::<Vec<_>>(), [all[6].id()]);
    }
}

#[test]
fn issuer_does_not_wait_behind_repeats_of_its_body() {
    let slow = Limits { take_bytes_per_s: 5_000, take_bytes_burst: 1, ..Limits::default() };
    let mut node = Node::new(slow);
    let attachment = |(content, nonce)| attach(body(content), [TxId::ZERO; 2], nonce);
    let all = [("a", 0), ("a", 1), ("a", 2), ("a", 3), ("b", 0)].map(attachment);
    node.group(all.iter().map(Node::gossip));
    node.wait(Span::from_secs(10));
    assert_eq!(node.store.log.len(), 5);
    assert!(node.store.log[..3].iter().any(|entry| entry.id == all[4].id()));
}
