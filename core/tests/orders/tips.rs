//! Tip selection: transactions that a new one may approve (docs/spec/transactions.md, "Tips").

use std::collections::{BTreeMap, BTreeSet};

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};
use weft_core::{digest::TxId, machine::Limits, time::Span, tx::choose_parents};

use crate::{
    drawing::{TestTangle, attach, body},
    node::Node,
};

fn ms(ms: u64) -> Span {
    Span::from_millis(ms)
}

fn tips(node: &mut Node) -> BTreeSet<TxId> {
    node.status().tips.into_iter().collect()
}

fn named(drawn: &TestTangle, names: &str) -> BTreeSet<TxId> {
    names.split_whitespace().map(|name| drawn.id(name)).collect()
}

fn node_with(drawn: &TestTangle, names: &str) -> Node {
    let mut node = Node::new(Limits::default());
    for name in names.split_whitespace() {
        node.input(Node::gossip(&drawn.tx(name)));
    }
    node
}

/// `a` stays a tip for 200 ms after its first child. A second child does not extend this time.
#[test]
fn tip_stays_briefly_after_its_first_child() {
    let drawn = TestTangle::parse("a; b <- a; c <- a");
    let mut node = node_with(&drawn, "a");
    node.wait(ms(1_000));
    node.input(Node::gossip(&drawn.tx("b")));
    assert_eq!(tips(&mut node), named(&drawn, "a b"));
    node.wait(ms(150));
    node.input(Node::gossip(&drawn.tx("c")));
    assert_eq!(tips(&mut node), named(&drawn, "a b c"));
    node.wait(ms(49));
    assert_eq!(tips(&mut node), named(&drawn, "a b c"));
    node.wait(ms(1));
    assert_eq!(tips(&mut node), named(&drawn, "b c"));
}

/// No transaction approves `a` to `d`. They stop being tips after 60 s, except for the two newest.
#[test]
fn tips_expire_by_age_except_for_the_two_newest() {
    let drawn = TestTangle::parse("a; b; c; d; e <- c");
    let mut node = node_with(&drawn, "a b");
    node.wait(ms(30_000));
    node.input(Node::gossip(&drawn.tx("c")));
    node.wait(ms(30_000));
    assert_eq!(tips(&mut node), named(&drawn, "b c"), "a has expired");
    node.input(Node::gossip(&drawn.tx("d")));
    node.wait(ms(1_000));
    assert_eq!(tips(&mut node), named(&drawn, "c d"), "b is no longer among the two newest");
    node.wait(ms(3_600_000));
    assert_eq!(tips(&mut node), named(&drawn, "c d"), "the two newest do not expire");
    node.input(Node::gossip(&drawn.tx("e")));
    node.wait(ms(1_000));
    assert_eq!(tips(&mut node), named(&drawn, "d e"));
}

/// Only the first attachment of a body becomes a tip. Other attachments do not replace their
/// parents as tips.
#[test]
fn only_the_first_attachment_of_a_body_is_a_tip() {
    let drawn = TestTangle::parse("a; b");
    let mut node = node_with(&drawn, "a b");
    let first = attach(body("twice"), [TxId::ZERO, drawn.id("a")], 1);
    let second = attach(body("twice"), [TxId::ZERO, drawn.id("b")], 2);
    node.input(Node::gossip(&first));
    node.input(Node::gossip(&second));
    node.wait(ms(1_000));
    let expected: BTreeSet<TxId> = [first.id(), drawn.id("b")].into();
    assert_eq!(tips(&mut node), expected);
}

#[test]
fn number_of_tips_is_limited() {
    let many: String = (0..50).map(|at| format!("{at}; ")).collect();
    let drawn = TestTangle::parse(&many);
    let limits = Limits { tips_max: 20, tips_shown: 8, ..Limits::default() };
    let mut node = Node::new(limits);
    for tx in &drawn.transactions {
        node.input(Node::gossip(tx));
        assert!(node.status().tip_count <= 20);
    }
    let newest: BTreeSet<TxId> = drawn.ids()[30..].iter().copied().collect();
    assert_eq!(node.status().tips.len(), 8);
    assert!((0..50).all(|_| tips(&mut node).is_subset(&newest)), "the oldest tips are evicted");
}

/// After a restart the tips are the transactions without children.
#[test]
fn tips_are_restored_after_a_restart() {
    let drawn = TestTangle::parse("a; b <- a; c <- a; d <- b");
    let mut node = node_with(&drawn, "a b c d");
    node.restart(Limits::default());
    assert_eq!(tips(&mut node), named(&drawn, "c d"));
    assert_eq!(node.status().next.0, 4);
}

/// There are 30 tips, of which a query returns 20. In 1,500 queries each tip is returned and chosen
/// about equally often. Random deviations reach the limit on the sum of squares very rarely (29
/// degrees of freedom: 1 in 10^6 above 80).
#[test]
fn tips_are_returned_and_chosen_evenly() {
    let many: String = (0..30).map(|at| format!("{at}; ")).collect();
    let drawn = TestTangle::parse(&many);
    let mut node = Node::new(Limits { tips_shown: 20, ..Limits::default() });
    for tx in &drawn.transactions {
        node.input(Node::gossip(tx));
    }
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let (mut shown, mut chosen, mut firsts) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for _ in 0..1_500 {
        let tips = node.status().tips;
        assert_eq!(tips.iter().collect::<BTreeSet<_>>().len(), 20, "no tip is returned twice");
        *firsts.entry(tips[0]).or_insert(0_u64) += 1;
        tips.iter().for_each(|tip| *shown.entry(*tip).or_insert(0_u64) += 1);
        let parents = choose_parents(&tips, [random.next_u64(), random.next_u64()]);
        assert_ne!(parents[0], parents[1]);
        parents.iter().for_each(|tip| *chosen.entry(*tip).or_insert(0_u64) += 1);
    }
    for (name, counts, total) in
        [("returned", shown, 30_000), ("chosen", chosen, 3_000), ("first", firsts, 1_500)]
    {
        let expected = total / 30;
        let squares: u64 = drawn
            .ids()
            .iter()
            .map(|id| counts.get(id).copied().unwrap_or(0).abs_diff(expected).pow(2))
            .sum();
        assert!(squares < 80 * expected, "{name}: {squares} over {expected}");
    }
}

#[test]
fn parents_are_distinct_and_zero_fills_up_missing_tips() {
    let ids: Vec<TxId> = (1..=3).map(|byte| TxId([byte; 32])).collect();
    assert_eq!(choose_parents(&[], [5, 7]), [TxId::ZERO; 2]);
    assert_eq!(choose_parents(&ids[..1], [5, 7]), [TxId::ZERO, ids[0]]);
    let mut pairs = BTreeSet::new();
    for first in 0..6 {
        for second in 0..6 {
            let [a, b] = choose_parents(&ids, [first, second]);
            assert_ne!(a, b);
            pairs.insert((a, b));
        }
    }
    assert_eq!(pairs.len(), 6, "every pair in every order");
}
