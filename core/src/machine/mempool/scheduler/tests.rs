//! Tests of the admission queue: order, charges and limits.

mod fuel;

use alloc::{sync::Arc, vec, vec::Vec};

use bytes::Bytes;
use proptest::{collection::vec as many, prelude::*};

use super::*;
use crate::{
    address::Address,
    admit::{Rules, Verified, reattached},
    codec::Encode as _,
    digest::{KeyId, NodeId},
    epoch::{NetworkConfig, PROTOCOL_NEWEST},
    genesis::Genesis,
    keys::{Scheme, Signature},
    params::Params,
    tx::{Attachment, Body, CommitRef, ContentType, Data, Payload, Seal, SealedBody, StreamName},
    units::Sequence,
};

const PEER: Source = Source::Gossip(NodeId([9; 32]));

/// A transaction of about 2.7 kB.
fn tx(issuer: u8, number: u64, parents: [TxId; 2]) -> Arc<Verified> {
    let (stream, bytes) = (StreamName::parse("s").unwrap(), Bytes::from_static(b"x"));
    let payload = Payload::Data(Data { stream, content_type: ContentType::TEXT, bytes });
    tx_with(issuer, number, parents, payload)
}

fn tx_with(issuer: u8, number: u64, parents: [TxId; 2], payload: Payload) -> Arc<Verified> {
    let genesis = Genesis::without_finality("turns", Params { work_bits: 0, ..Params::dev() });
    let scheme = Scheme::MlDsa44;
    let body = Body {
        network: genesis.network(),
        issuer: Address::of(KeyId([issuer; 32])),
        signer: None,
        sequence: Sequence(number + 1),
        time: Time::ZERO,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload,
    };
    let signature = Signature::new(scheme, vec![0; scheme.signature_bytes()].into()).unwrap();
    let sealed = SealedBody { body, seal: Seal { key: None, signature } }.to_bytes();
    let attachment = Attachment::new(parents, genesis.commit());
    let config = NetworkConfig { protocol: PROTOCOL_NEWEST, ..NetworkConfig::genesis(&genesis) };
    Arc::new(reattached(&attachment, &sealed, &Rules::new(&genesis).under(&config)).unwrap())
}

fn ready(issuer: u8, number: u64) -> ReadyTx {
    authentic(tx(issuer, number, [TxId::ZERO; 2]))
}

fn id(issuer: u8, number: u64) -> TxId {
    tx(issuer, number, [TxId::ZERO; 2]).id()
}

fn at(ms: u64) -> Time {
    Time::from_millis(1_000 + ms)
}

/// 100 kB per second, without a burst.
fn slow() -> Limits {
    let (queue_bytes_max, queue_count_max) = (100_000, 30);
    Limits {
        take_bytes_per_s: 100_000,
        take_bytes_burst: 1,
        queue_bytes_max,
        queue_count_max,
        ..Limits::default()
    }
}

/// All queued transactions, in the order of their admission.
fn drained(scheduler: &mut Scheduler) -> Vec<TxId> {
    let mut taken = Vec::new();
    while let Some(due) = scheduler.due(Time::ZERO, 0) {
        taken.extend(scheduler.next(due.max(at(0)), 0).map(|ready| ready.tx.id()));
    }
    taken
}

fn authentic(tx: Arc<Verified>) -> ReadyTx {
    ReadyTx { flow: tx.transaction().body.issuer, ..ReadyTx::new(tx, PEER, Time::ZERO) }
}

#[test]
fn an_empty_queue_admits_at_the_configured_rate() {
    let mut scheduler = Scheduler::new(&slow());
    let admits = |scheduler: &mut Scheduler, ms| scheduler.try_admit(at(ms), 0, &ready(1, 0));
    assert!(admits(&mut scheduler, 0));
    // 2.7 kB take 27 ms; the debt is at most one burst.
    assert!(!admits(&mut scheduler, 0));
    assert!(admits(&mut scheduler, 1));
    scheduler.enqueue(at(0), ready(1, 1), 1);
    assert!(!admits(&mut scheduler, 500), "none overtakes a queued transaction");
    assert!(scheduler.next(at(500), 0).is_some() && scheduler.next(at(500), 0).is_none());
    assert_eq!((scheduler.count(), scheduler.bytes(), scheduler.due(Time::ZERO, 0)), (0, 0, None));
}

#[test]
fn an_issuer_keeps_its_order_and_others_are_interleaved() {
    let mut scheduler = Scheduler::new(&slow());
    for number in 0..6 {
        assert!(scheduler.enqueue(at(0), ready(1, number), 1).is_empty());
    }
    scheduler.enqueue(at(0), ready(2, 0), 1);
    let taken = drained(&mut scheduler);
    let of_one: Vec<TxId> = taken.iter().filter(|one| **one != id(2, 0)).copied().collect();
    assert_eq!(of_one, (0..6).map(|number| id(1, number)).collect::<Vec<_>>());
    assert!(taken.iter().position(|one| *one == id(2, 0)).unwrap() <= 2);
}

#[test]
fn parents_are_admitted_first_and_charged_to_the_issuer_of_the_child() {
    // A long queue of issuer 1, and a transaction of issuer 2 whose parent is at the end of it.
    let order = |weight| {
        let mut scheduler = Scheduler::new(&slow());
        (0..5).for_each(|number| drop(scheduler.enqueue(at(0), ready(1, number), weight)));
        let child = tx(2, 0, [TxId::ZERO, id(1, 4)]);
        scheduler.enqueue(at(0), authentic(child.clone()), 1);
        scheduler.enqueue(at(0), ready(3, 0), 1);
        let taken = drained(&mut scheduler);
        let place = |wanted: TxId| taken.iter().position(|one| *one == wanted).unwrap();
        assert!(place(id(1, 4)) < place(child.id()));
        assert!(place(id(1, 4)) < place(id(1, 3)), "admitted with its child, before its siblings");
        assert!(place(id(3, 0)) < place(child.id()), "the child was charged for it");
    };
    // The issuer of the parents is unfunded, or already in debt.
    [0, 1].into_iter().for_each(order);
}

#[test]
fn only_transactions_within_a_funded_share_may_become_tips() {
    let mut scheduler = Scheduler::new(&slow());
    scheduler.enqueue(at(0), ready(1, 0), 1);
    scheduler.enqueue(at(0), ready(1, 1), 1);
    scheduler.enqueue(at(0), ready(2, 0), 0);
    let mut offered = Vec::new();
    while let Some(due) = scheduler.due(Time::ZERO, 0) {
        let taken = scheduler.next(due.max(at(0)), 0);
        offered.extend(taken.filter(|one| one.is_offered).map(|one| one.tx.id()));
    }
    assert_eq!(offered, [id(1, 0)]);
}

#[test]
fn the_longest_queue_loses_its_end_with_a_retry_time() {
    let mut scheduler = Scheduler::new(&slow());
    scheduler.enqueue(at(0), ready(7, 0), 1);
    let mut rejected = Vec::new();
    for number in 0..40 {
        let local = ReadyTx { source: Source::Local, ..ready(1, number) };
        rejected.extend(scheduler.enqueue(at(0), local, 1));
    }
    assert!(scheduler.contains(&id(7, 0)) && scheduler.count() <= 30);
    assert!(scheduler.bytes() <= 100_000);
    assert_eq!(rejected.len(), 41 - scheduler.count());
    assert!(rejected.iter().all(|one| one.source == Source::Local));
    assert!(scheduler.has_rejected(&rejected[0].id) && !scheduler.contains(&rejected[0].id));
    // About 34 transactions of 2.7 kB, at half of 100 kB per second.
    let retry_after = rejected[0].retry_after.as_millis();
    assert!((1_000..2_500).contains(&retry_after), "{retry_after} ms");
    assert!(scheduler.enqueue(at(0), ready(8, 0), 1).iter().all(|one| one.id != id(8, 0)));
}

#[test]
fn cited_ancestors_are_taken_at_once_parents_first() {
    let mut scheduler = Scheduler::new(&slow());
    let a = tx(1, 0, [TxId::ZERO; 2]);
    let b = tx(2, 0, [TxId::ZERO, a.id()]);
    let c = tx(3, 0, [TxId::ZERO, b.id()]);
    for tx in [&a, &b, &c] {
        scheduler.enqueue(at(0), authentic(tx.clone()), 0);
    }
    scheduler.enqueue(at(0), ready(4, 0), 0);
    let ancestors = scheduler.take_with_ancestors(at(0), [c.id(), id(5, 5)]);
    let ancestors: Vec<TxId> = ancestors.iter().map(|ready| ready.tx.id()).collect();
    assert_eq!(ancestors, [a.id(), b.id(), c.id()]);
    assert_eq!(drained(&mut scheduler), [id(4, 0)]);
}

/// A chain that is deeper than the search for ancestors, below the head of every queue.
#[test]
fn a_chain_of_any_depth_is_admitted_parents_first() {
    let mut scheduler = Scheduler::new(&Limits { queue_count_max: 500, ..Limits::default() });
    let mut chain = vec![tx(1, 0, [TxId::ZERO; 2])];
    for number in 1..200 {
        let parent = chain[chain.len() - 1].id();
        chain.push(tx(1, number, [TxId::ZERO, parent]));
    }
    // Children are queued before their parents, which were rejected and arrived again.
    for tx in chain.iter().rev() {
        scheduler.enqueue(at(0), authentic(tx.clone()), 1);
    }
    let ids: Vec<TxId> = chain.iter().map(|tx| tx.id()).collect();
    assert_eq!(drained(&mut scheduler), ids);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    /// Compares the queue with a list of the transactions that were added and did not leave.
    #[test]
    fn limits_hold_and_each_transaction_leaves_once(
        steps in many((1_u8..6, 0_u64..4, any::<bool>()), 1..120),
    ) {
        let limits = slow();
        let mut scheduler = Scheduler::new(&limits);
        let mut naive: Vec<TxId> = Vec::new();
        let mut numbers = [0_u64; 6];
        let mut now = 0;
        for (issuer, weight, takes) in steps {
            now += 5;
            if takes {
                if let Some(ready) = scheduler.next(at(now), 0) {
                    let left = naive.extract_if(.., |one| *one == ready.tx.id()).count();
                    prop_assert_eq!(left, 1, "it was queued once");
                }
            } else {
                let number = &mut numbers[usize::from(issuer)];
                *number += 1;
                naive.push(id(issuer, *number));
                for rejected in scheduler.enqueue(at(0), ready(issuer, *number), weight) {
                    let left = naive.extract_if(.., |one| *one == rejected.id).count();
                    prop_assert_eq!(left, 1, "it was queued once");
                }
            }
            prop_assert!(scheduler.bytes() <= limits.queue_bytes_max);
            prop_assert!(scheduler.count() <= limits.queue_count_max);
            prop_assert_eq!(scheduler.count(), naive.len());
        }
        let mut taken = drained(&mut scheduler);
        taken.sort_unstable();
        naive.sort_unstable();
        prop_assert_eq!(taken, naive);
        prop_assert_eq!((scheduler.count(), scheduler.bytes()), (0, 0));
    }
}

#[test]
fn a_peer_that_overfills_the_queue_is_paused_until_half_is_admitted() {
    let peer = PEER.peer().unwrap();
    let mut scheduler = Scheduler::new(&slow());
    let changes = |scheduler: &mut Scheduler| scheduler.update_paused_peers(|_| true);
    // An eighth of the queue holds more than four transactions and less than five.
    for number in 0..4 {
        scheduler.enqueue(at(0), ready(1, number), 0);
        // Transactions of funded issuers do not count.
        scheduler.enqueue(at(0), ready(2, number), 1);
        assert_eq!(changes(&mut scheduler), []);
    }
    scheduler.enqueue(at(0), ready(1, 4), 0);
    assert_eq!(changes(&mut scheduler), [(peer, true)]);
    assert_eq!(changes(&mut scheduler), []);
    let unfunded = |number| id(1, number);
    let queued =
        |scheduler: &Scheduler| (0..5).filter(|n| scheduler.contains(&unfunded(*n))).count();
    while queued(&scheduler) > 3 {
        let due = scheduler.due(Time::ZERO, 0).unwrap();
        scheduler.next(due.max(at(0)), 0).unwrap();
        assert_eq!(changes(&mut scheduler), []);
    }
    while queued(&scheduler) > 2 {
        let due = scheduler.due(Time::ZERO, 0).unwrap();
        scheduler.next(due.max(at(0)), 0).unwrap();
    }
    assert_eq!(changes(&mut scheduler), [(peer, false)]);
}

#[test]
fn only_connected_peers_are_paused() {
    let peer = PEER.peer().unwrap();
    let mut scheduler = Scheduler::new(&slow());
    (0..6).for_each(|number| drop(scheduler.enqueue(at(0), ready(1, number), 0)));
    assert_eq!(scheduler.update_paused_peers(|_| false), []);
    assert_eq!(scheduler.update_paused_peers(|_| true), [(peer, true)]);
    assert_eq!(scheduler.update_paused_peers(|_| false), [(peer, false)]);
}
