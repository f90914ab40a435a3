//! Tests of the citation tracker: small graphs, and a comparison with a naive recomputation.

use alloc::{vec, vec::Vec};

use proptest::{collection::vec as many, prelude::*};

use super::*;
use crate::{digest::KeyId, params::ORDER_LAG};

const ANCHOR: Round = Round(100);
const CITE_LAG: u64 = ORDER_LAG - CITE_MARGIN;

/// An id that is assigned to validator `share`, for up to 256 validators.
fn id(share: u8, number: u8) -> TxId {
    let mut bytes = [0; 32];
    (bytes[0], bytes[4]) = (share, number + 1);
    TxId(bytes)
}

/// A transaction of issuer 0.
fn citable(id: TxId, parents: [TxId; 2], anchor: Round) -> Citable {
    Citable { id, parents, anchor, issuer: issuer(0), bytes: 1_000 }
}

fn issuer(number: u8) -> Address {
    Address::of(KeyId([number; 32]))
}

fn equal_weight(_: &Address) -> u64 {
    1
}

fn new_tracker(own: u16, validators: u16) -> CitationTracker {
    let mut tracker = CitationTracker::new(
        Author(own),
        validators,
        Horizon::default(),
        usize::MAX,
        IdHasher::from_seed([0; 32]),
    );
    tracker.enter_round(ANCHOR);
    tracker
}

#[test]
fn a_citation_of_a_tip_covers_all_its_ancestors() {
    let mut tracker = new_tracker(0, 1);
    let [a, b, c] = [0, 1, 2].map(|number| id(0, number));
    assert!(!tracker.has_citable_tips() && tracker.is_empty());
    tracker.add(citable(a, [TxId::ZERO; 2], ANCHOR));
    tracker.add(citable(b, [TxId::ZERO, a], ANCHOR));
    tracker.add(citable(c, [a, b], ANCHOR));
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [c]);
    assert_eq!(tracker.candidates(tracker.round, false, 0, &equal_weight), []);
    tracker.add_citations(Round(100), &[b]);
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [c]);
    tracker.add_citations(Round(101), &[c]);
    assert!(!tracker.has_citable_tips());
    [a, b, c].iter().for_each(|id| tracker.remove(id));
    assert!(tracker.is_empty());
}

#[test]
fn an_uncited_tip_is_overdue_until_it_is_cited() {
    let mut tracker = new_tracker(1, 4);
    let [a, b, c] = [0, 1, 2].map(|share| id(share, 0));
    tracker.add(citable(a, [TxId::ZERO; 2], ANCHOR));
    tracker.add(citable(b, [TxId::ZERO, a], ANCHOR));
    tracker.add(citable(c, [TxId::ZERO; 2], ANCHOR));
    tracker.enter_round(Round(ANCHOR.0 + OVERDUE_ROUNDS));
    assert_eq!(tracker.overdue(9), []);
    tracker.enter_round(Round(ANCHOR.0 + OVERDUE_ROUNDS + 1));
    assert_eq!(tracker.overdue(9), [b, c], "without its ancestor");
    assert_eq!(tracker.overdue(1), [b]);
    tracker.add_citations(tracker.round, &[b]);
    assert_eq!(tracker.overdue(9), [c]);
}

#[test]
fn assigned_tips_are_cited_at_once_and_others_after_two_rounds() {
    let mut tracker = new_tracker(1, 4);
    for share in 0..4 {
        tracker.add(citable(id(share, 0), [TxId::ZERO; 2], ANCHOR));
    }
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [id(1, 0)]);
    tracker.enter_round(Round(102));
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [id(1, 0)]);
    tracker.enter_round(Round(103));
    // Half of the room is for tips of other validators, nearest first.
    assert_eq!(tracker.candidates(tracker.round, false, 2, &equal_weight), [id(2, 0), id(1, 0)]);
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight).len(), 4);
    tracker.add_citations(Round(103), &[id(1, 0)]);
    assert!(tracker.has_citable_tips());
    assert_eq!(
        tracker.candidates(tracker.round, false, 3, &equal_weight),
        [id(2, 0), id(3, 0), id(0, 0)]
    );
}

#[test]
fn a_citation_expires_if_the_transaction_is_not_ordered() {
    let mut tracker = new_tracker(1, 4);
    let (a, b) = (id(0, 0), id(0, 1));
    tracker.add(citable(a, [TxId::ZERO; 2], ANCHOR));
    tracker.add(citable(b, [TxId::ZERO, a], ANCHOR));
    tracker.add_citations(Round(100), &[b]);
    tracker.enter_round(Round(107));
    assert!(!tracker.has_citable_tips());
    tracker.enter_round(Round(108));
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [b]);
    tracker.add_citations(Round(100), &[b]);
    assert_eq!(
        tracker.candidates(tracker.round, false, 9, &equal_weight),
        [b],
        "a late citation does not count"
    );
    tracker.add_citations(Round(108), &[b]);
    assert!(!tracker.has_citable_tips());
}

#[test]
fn the_leader_cites_the_tips_of_all_validators() {
    let mut tracker = new_tracker(0, 2);
    let (own, other) = (id(0, 0), id(1, 0));
    tracker.add(citable(own, [TxId::ZERO; 2], ANCHOR));
    tracker.add(citable(other, [TxId::ZERO; 2], ANCHOR));
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [own]);
    let mut chosen = tracker.candidates(tracker.round, true, 9, &equal_weight);
    chosen.sort_unstable();
    assert_eq!(chosen, [own, other]);
}

#[test]
fn a_child_with_a_future_anchor_does_not_hide_its_parent() {
    let mut tracker = new_tracker(0, 1);
    let (parent, ahead) = (id(0, 0), id(0, 1));
    tracker.add(citable(parent, [TxId::ZERO; 2], ANCHOR));
    tracker.add(citable(ahead, [TxId::ZERO, parent], Round(110)));
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [parent]);
    tracker.enter_round(Round(110));
    assert_eq!(tracker.candidates(tracker.round, false, 9, &equal_weight), [ahead]);
    assert_eq!(
        tracker.candidates(Round(109), false, 9, &equal_weight),
        [],
        "a checkpoint of an earlier round cites nothing"
    );
}

#[test]
fn an_old_transaction_is_no_longer_cited_and_later_dropped() {
    let mut tracker = new_tracker(0, 1);
    tracker.add(citable(id(0, 0), [TxId::ZERO; 2], ANCHOR));
    tracker.enter_round(Round(600));
    assert!(tracker.has_citable_tips());
    tracker.enter_round(Round(601));
    assert!(!tracker.has_citable_tips());
    assert_eq!(tracker.drop_stale(Round(700), Horizon::default()), []);
    assert_eq!(tracker.drop_stale(Round(701), Horizon::default()), [id(0, 0)]);
    assert!(tracker.is_empty());
}

/// Issuer 1 has a hundred tips, issuers 2 and 3 have few. Issuer 4 has one tip with many ancestors
/// of its own, and another tip.
#[test]
fn without_room_for_all_issuers_are_served_fairly_and_charged_for_cited_bytes() {
    let mut tracker = new_tracker(0, 1);
    let mut attach = |number, parents, by| {
        tracker.add(Citable { issuer: issuer(by), ..citable(id(0, number), parents, ANCHOR) });
    };
    (0..100).for_each(|number| attach(number, [TxId::ZERO; 2], 1));
    [200, 201].into_iter().for_each(|number| attach(number, [TxId::ZERO; 2], 2));
    attach(210, [TxId::ZERO; 2], 3);
    attach(110, [TxId::ZERO; 2], 4);
    (111..150).for_each(|number| attach(number, [TxId::ZERO, id(0, number - 1)], 4));
    attach(220, [TxId::ZERO; 2], 4);
    let count = |tracker: &CitationTracker, max, weigh: &dyn Fn(&Address) -> u64| {
        let chosen = tracker.candidates(tracker.round, false, max, weigh);
        assert_eq!(chosen.len(), max);
        [1, 2, 3, 4].map(|by| {
            chosen.iter().filter(|id| tracker.entries.get(id).unwrap().issuer == issuer(by)).count()
        })
    };
    assert_eq!(count(&tracker, 8, &equal_weight), [4, 2, 1, 1]);
    // Unfunded issuers share one part of five.
    let only_third = |by: &Address| u64::from(*by == issuer(3));
    assert_eq!(count(&tracker, 2, &only_third)[2], 1);
    let only_first = |by: &Address| u64::from(*by == issuer(1));
    assert!(count(&tracker, 20, &only_first)[0] >= 15);
}

/// A tracker that recomputes everything.
#[derive(Default)]
struct Naive {
    round: u64,
    known: Vec<NaiveEntry>,
}

struct NaiveEntry {
    id: TxId,
    parents: [TxId; 2],
    anchor: u64,
    since: u64,
    cited_in: Option<u64>,
}

impl Naive {
    fn enter(&mut self, round: u64) {
        self.round = round;
        for one in &mut self.known {
            if one.cited_in.is_some_and(|cited| cited + RECOVER_ROUNDS <= round) {
                one.since = one.cited_in.take().unwrap();
            }
        }
    }

    fn cited(&mut self, round: u64, tip: TxId) {
        let known = self.known.iter_mut().find(|one| one.id == tip && one.cited_in.is_none());
        let (Some(known), true) = (known, self.round < round + RECOVER_ROUNDS) else { return };
        known.cited_in = Some(round);
        let parents = known.parents;
        parents.iter().for_each(|parent| self.cited(round, *parent));
    }

    fn is_open(&self, one: &NaiveEntry) -> bool {
        let lag = self.round.checked_sub(one.anchor);
        one.cited_in.is_none() && lag.is_some_and(|lag| lag <= CITE_LAG)
    }

    /// The tips that validator `own` of `n` may cite, ascending.
    fn candidates(&self, own: u16, n: u16) -> Vec<TxId> {
        let open: Vec<&NaiveEntry> = self.known.iter().filter(|one| self.is_open(one)).collect();
        let is_tip = |id: &TxId| !open.iter().any(|child| child.parents.contains(id));
        let is_assigned = |one: &NaiveEntry| {
            let number = u32::from_le_bytes(one.id.0[..4].try_into().unwrap());
            number % u32::from(n) == u32::from(own) || one.since + ASSIGNED_ROUNDS < self.round
        };
        let found = open.iter().filter(|one| is_tip(&one.id) && is_assigned(one));
        let mut found: Vec<TxId> = found.map(|one| one.id).collect();
        found.sort_unstable();
        found
    }

    fn drop_stale(&mut self, leader: u64) -> Vec<TxId> {
        let is_stale = |one: &mut NaiveEntry| one.anchor + ORDER_LAG < leader;
        self.known.extract_if(.., is_stale).map(|one| one.id).collect()
    }
}

#[derive(Clone, Debug)]
enum Step {
    Attach { share: u8, parents: [usize; 2], ahead: u64 },
    Enter { by: u64 },
    Cite { behind: u64, tips: Vec<usize> },
    Order { which: usize },
    Drop { behind: u64 },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (any::<u8>(), any::<[usize; 2]>(), prop_oneof![4 => Just(0), 1 => 0_u64..12])
            .prop_map(|(share, parents, ahead)| Step::Attach { share, parents, ahead }),
        3 => prop_oneof![8 => 0_u64..4, 1 => 0_u64..300].prop_map(|by| Step::Enter { by }),
        2 => (0_u64..12, many(any::<usize>(), 0..4))
            .prop_map(|(behind, tips)| Step::Cite { behind, tips }),
        1 => any::<usize>().prop_map(|which| Step::Order { which }),
        1 => (0_u64..20).prop_map(|behind| Step::Drop { behind }),
    ]
}

fn apply(tracker: &mut CitationTracker, naive: &mut Naive, attached: &mut Vec<TxId>, step: Step) {
    let pick = |attached: &[TxId], at: usize| match attached.len() {
        0 => TxId::ZERO,
        // Prefers the newest, as tips are.
        count => attached[count - 1 - (at % count).min(at % 5)],
    };
    match step {
        Step::Attach { share, parents, ahead } => {
            let mut new = id(share, 0);
            new.0[8..16].copy_from_slice(&(attached.len() as u64).to_le_bytes());
            let mut parents = parents.map(|at| pick(attached, at));
            if parents[0] == parents[1] {
                parents[0] = TxId::ZERO;
            }
            let anchor = naive.round + ahead;
            tracker.add(citable(new, parents, Round(anchor)));
            let since = anchor.max(naive.round);
            naive.known.push(NaiveEntry { id: new, parents, anchor, since, cited_in: None });
            attached.push(new);
        }
        Step::Enter { by } => {
            naive.enter(naive.round + by);
            tracker.enter_round(Round(naive.round));
        }
        Step::Cite { behind, tips } => {
            let round = (naive.round + 3).saturating_sub(behind);
            let tips: Vec<TxId> = tips.iter().map(|at| pick(attached, *at)).collect();
            tracker.add_citations(Round(round), &tips);
            tips.iter().for_each(|tip| naive.cited(round, *tip));
        }
        Step::Order { which } => {
            let removed = pick(attached, which);
            tracker.remove(&removed);
            naive.known.retain(|one| one.id != removed);
        }
        Step::Drop { behind } => {
            let leader = naive.round.saturating_sub(behind);
            let mut dropped = tracker.drop_stale(Round(leader), Horizon::default());
            let mut stale = naive.drop_stale(leader);
            dropped.sort_unstable();
            stale.sort_unstable();
            assert_eq!(dropped, stale);
        }
    }
}

/// Anchors cost nothing to invent. The transactions with the highest anchors above the own round
/// are dropped first, and those at or below the own round never.
#[test]
fn transactions_with_future_anchors_are_limited() {
    let mut tracker =
        CitationTracker::new(Author(0), 1, Horizon::default(), 4, IdHasher::from_seed([0; 32]));
    tracker.enter_round(Round(10));
    for (byte, anchor) in [(1, 10), (2, 1 << 40), (3, 9), (4, 50), (5, 60), (6, 10), (7, 10)] {
        tracker.add(citable(TxId([byte; 32]), [TxId::ZERO; 2], Round(anchor)));
        let dropped = tracker.drop_far();
        let expected: &[u8] = match byte {
            5 => &[2],
            6 => &[5],
            7 => &[4],
            _ => &[],
        };
        assert_eq!(dropped, expected.iter().map(|byte| TxId([*byte; 32])).collect::<Vec<_>>());
    }
    tracker.add(citable(TxId([8; 32]), [TxId::ZERO; 2], Round(10)));
    assert_eq!((tracker.drop_far(), tracker.len()), (vec![], 5));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn equals_a_naive_recomputation(
        steps in many(step(), 1..120),
        (own, n) in (1_u16..6).prop_flat_map(|n| (0..n, Just(n))),
    ) {
        let hasher = IdHasher::from_seed([0; 32]);
        let horizon = Horizon::default();
        let mut tracker = CitationTracker::new(Author(own), n, horizon, usize::MAX, hasher);
        let mut naive = Naive::default();
        let mut attached = vec![];
        for step in steps {
            apply(&mut tracker, &mut naive, &mut attached, step);
            let mut found = tracker.candidates(tracker.round, false, TIPS_MAX, &equal_weight);
            found.sort_unstable();
            prop_assert_eq!(&found, &naive.candidates(own, n));
            prop_assert_eq!(tracker.has_citable_tips(), !found.is_empty());
            prop_assert_eq!(tracker.len(), naive.known.len());
            prop_assert_eq!(tracker.is_empty(), naive.known.is_empty());
            let few = tracker.candidates(tracker.round, false, 3, &equal_weight);
            prop_assert_eq!(few.len(), found.len().min(3));
            prop_assert!(few.iter().all(|id| found.contains(id)));
        }
    }
}
