//! Tests of pruning, repair and limits of the broadcast tree.

use alloc::vec;

use super::*;
use crate::machine::interface::ToNet;

const ALICE: NodeId = NodeId([1; 32]);
const BOB: NodeId = NodeId([2; 32]);

fn at(ms: u64) -> Time {
    Time::from_millis(ms)
}

fn between_alice_and_bob() -> Gossip {
    let mut gossip = Gossip::new(&Limits::default());
    gossip.handle_connect(ALICE);
    gossip.handle_connect(BOB);
    gossip
}

fn sent(out: Outbox) -> Vec<(NodeId, &'static str)> {
    let sent = out.messages.into_iter().map(|message| match message {
        ToNet::Send { to, message } => (to, message.name()),
        other => panic!("{other:?}"),
    });
    sent.collect()
}

#[test]
fn a_redundant_link_is_pruned_after_a_backoff_and_the_last_link_stays() {
    let mut gossip = between_alice_and_bob();
    let mut out = Outbox::default();
    // Half of the longest backoff of 2 s.
    gossip.handle_repeated(at(0), ALICE, TxId::ZERO, Mesh::default(), 512, &mut out);
    gossip.handle_repeated(at(999), ALICE, TxId::ZERO, Mesh::default(), 0, &mut out);
    assert!(out.is_empty() && gossip.is_eager(&ALICE));
    gossip.handle_repeated(at(1_000), ALICE, TxId::ZERO, Mesh::default(), 0, &mut out);
    assert!(!gossip.is_eager(&ALICE));
    for ms in 2_000..9_000 {
        gossip.handle_repeated(at(ms), BOB, TxId::ZERO, Mesh::default(), 0, &mut out);
    }
    assert_eq!(sent(out), [(ALICE, "prune")]);
    assert!(gossip.is_eager(&BOB));
}

#[test]
fn a_cycle_that_another_node_cut_is_not_cut_again() {
    let mut gossip = between_alice_and_bob();
    gossip.handle_connect(NodeId([3; 32]));
    let mut out = Outbox::default();
    gossip.handle_repeated(at(0), ALICE, TxId::ZERO, Mesh::default(), 512, &mut out);
    gossip.handle_prune(at(900), &BOB);
    // In flight since before the cut, and then a new backoff.
    gossip.handle_repeated(at(1_000), ALICE, TxId::ZERO, Mesh::default(), 512, &mut out);
    gossip.handle_repeated(at(1_200), ALICE, TxId::ZERO, Mesh::default(), 512, &mut out);
    assert!(out.is_empty() && gossip.is_eager(&ALICE));
}

#[test]
fn missed_transactions_are_requested_and_an_outage_grafts_one_link() {
    let mut gossip = between_alice_and_bob();
    gossip.handle_prune(at(0), &ALICE);
    gossip.handle_prune(at(0), &BOB);
    let mut grafts = Vec::new();
    for second in 1..=3 {
        let (now, id) = (second * 1_000, TxId([u8::try_from(second).unwrap(); 32]));
        gossip.handle_announcement(at(now), BOB, id);
        gossip.handle_announcement(at(now), ALICE, id);
        let mut out = Outbox::default();
        assert!(gossip.take_missed(at(now + 249), 512, &mut out).is_empty());
        // Half of the longest backoff of 2 s.
        let missed = gossip.take_missed(at(now + 250), 512, &mut out);
        assert_eq!(missed[&id].0, [BOB, ALICE]);
        grafts.push(sent(out));
    }
    let [first, second, third] = &grafts[..] else { panic!("three seconds") };
    assert_eq!((first, third), (&vec![], &vec![]));
    let [(peer, "graft")] = second[..] else { panic!("{second:?}") };
    assert!(gossip.is_eager(&peer));
}

#[test]
fn announcements_are_limited_per_peer() {
    let limits = Limits { announced_per_peer: 2, announced_max: 3, ..Limits::default() };
    let mut gossip = Gossip::new(&limits);
    gossip.handle_connect(ALICE);
    gossip.handle_connect(BOB);
    let mut taken =
        |from, byte| gossip.handle_announcement(at(0), from, TxId([byte; 32])).is_some();
    assert_eq!([1, 2, 3].map(|byte| taken(ALICE, byte)), [true, true, false]);
    assert_eq!([4, 5].map(|byte| taken(BOB, byte)), [true, false]);
    gossip.handle_arrival(&TxId([1; 32]));
    assert!(gossip.handle_announcement(at(0), ALICE, TxId([6; 32])).is_some());
}

#[test]
fn mesh_of_any_size_delivers_once_within_two_hops() {
    for count in 1..=u8::try_from(crate::committee::VALIDATORS_MAX).unwrap() {
        let members: Vec<NodeId> = (0..count).map(|number| NodeId([number; 32])).collect();
        for (entry, are_relays_up) in [(0, true), (count - 1, true), (count / 2, false)] {
            let (entry, id) = (NodeId([entry; 32]), TxId([count ^ entry; 32]));
            let send = |own, from| {
                let all = Mesh { own, members: &members }.receivers(&id, from, |_| are_relays_up);
                Vec::from_iter(all.into_iter().filter(|to| *to != own).map(|to| (to, own)))
            };
            let hop = |arrived: &[(NodeId, NodeId)]| -> Vec<_> {
                arrived.iter().flat_map(|(own, from)| send(*own, Some(*from))).collect()
            };
            let first = send(entry, None);
            let second = if are_relays_up { hop(&first) } else { Vec::new() };
            assert!(first.len() <= 20 || !are_relays_up, "{count} validators");
            assert_eq!(hop(&second), []);
            let mut reached = vec![entry];
            reached.extend(first.iter().chain(&second).map(|(to, _)| *to));
            reached.sort();
            assert_eq!(reached, members);
        }
    }
}

#[test]
fn each_member_of_a_mesh_gets_three_announcements() {
    for count in 1..=u8::try_from(crate::committee::VALIDATORS_MAX).unwrap() {
        let members: Vec<NodeId> = (0..count).map(|number| NodeId([number; 32])).collect();
        let id = TxId([count.wrapping_mul(37); 32]);
        let mut announcers: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
        for own in members.iter().copied() {
            let mesh = Mesh { own, members: &members };
            assert_eq!(BTreeSet::from_iter(mesh.listeners(&id, true)).len(), members.len() - 1);
            for listener in mesh.listeners(&id, false) {
                assert!(listener != own && announcers.entry(listener).or_default().insert(own));
            }
        }
        let heard = |member| announcers.get(member).map_or(0, BTreeSet::len);
        assert!(members.iter().map(heard).all(|heard| heard == (members.len() - 1).min(3)));
    }
}
