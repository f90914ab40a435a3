//! Offers: a change of any byte invalidates an offer.

use alloc::vec;

use super::*;
use crate::{
    checkpoint::CheckpointRef,
    commit::certificate_tests::{NETWORK, certify, committee, key},
    committee::Author,
    digest::{CheckpointId, CommitId},
    keys::DeviceVerifier,
    time::Time,
};

fn record(index: u64, round: u64, mountain: &Mountain) -> CommitRecord {
    CommitRecord {
        network: NETWORK,
        index: CommitIndex(index),
        previous: CommitId([6; 32]),
        leader: CheckpointRef { round: Round(round), author: Author(1), id: CheckpointId([9; 32]) },
        time: Time::from_millis(10),
        last: true,
        leaves: 0,
        order_root: [12; 32],
        history_root: mountain.root(),
        state_root: None,
        window_root: None,
    }
}

/// The first commit of the window, and an offer that a later commit certifies.
pub(crate) fn offer() -> (CommitRecord, Offer, Committee) {
    let (committee, keys) = committee(4);
    let mut mountain = Mountain::default();
    let mut ids = vec![CommitId([1; 32]), CommitId([2; 32]), CommitId([3; 32])];
    ids.iter().for_each(|id| drop(mountain.append(id)));
    let first = record(3, 100, &mountain);
    let before = mountain.clone();
    ids.push(first.id());
    mountain.append(&first.id());
    let leader = CheckpointRef { round: Round(1_400), ..first.leader };
    let consensus = ConsensusState {
        decided: leader.round,
        leaders: vec![leader],
        count: 4,
        time: first.time,
        ..ConsensusState::default()
    };
    let mut parts = vec![PartRoot(trie::EMPTY); PARTS];
    (parts[3], parts[200]) = (PartRoot([7; 32]), PartRoot([8; 32]));
    let roots: Vec<_> = parts.iter().map(|part| part.0).collect();
    let snapshot = CommitRecord {
        state_root: Some(trie::join(&roots)),
        window_root: Some(consensus.window_root()),
        ..record(4, 1_400, &mountain)
    };
    ids.push(snapshot.id());
    mountain.append(&snapshot.id());
    let certified = record(5, 1_401, &mountain);
    let path = crate::commit::Path::to(&ids, 4).unwrap();
    let offer = Offer {
        lowest: CommitIndex(1),
        certificate: certify(certified.vote(), &committee, &keys),
        later: Some(Linked { record: certified, path }),
        record: snapshot,
        state: SnapshotState { consensus, parts, window: CommitIndex(3) },
        mountain: before,
    };
    (first, offer, committee)
}

fn is_valid(offer: &Offer, first: &CommitRecord, committee: &Committee) -> bool {
    offer.is_certified(committee, NETWORK, &DeviceVerifier)
        && offer.begins_at(first, Horizon::default())
}

#[test]
fn changing_any_byte_invalidates_an_offer() {
    let (first, offer, committee) = offer();
    assert!(is_valid(&offer, &first, &committee));
    let bytes = offer.to_bytes();
    assert_eq!(Offer::from_bytes(&bytes).as_ref(), Ok(&offer));
    // The first field, the lowest commit, is a claim of the peer that nothing certifies.
    for at in 8..bytes.len() {
        let mut bent = bytes.clone();
        bent[at] ^= 1;
        let taken =
            Offer::from_bytes(&bent).is_ok_and(|offer| is_valid(&offer, &first, &committee));
        assert!(!taken, "byte {at} of {}", bytes.len());
    }
}

#[test]
fn foreign_committee_and_short_window_are_rejected() {
    let (first, offer, _) = offer();
    let foreign = Committee::of([key(9)].map(|key| {
        use crate::keys::Sign as _;
        key.public_key().clone()
    }));
    assert!(!offer.is_certified(&foreign.unwrap(), NETWORK, &DeviceVerifier));
    // The leader of the offer can still reach this commit.
    let late = CommitRecord {
        leader: CheckpointRef { round: Round(1_400 - crate::params::KEEP_ROUNDS), ..first.leader },
        ..first.clone()
    };
    assert!(
        offer.begins_at(&first, Horizon::default()) && !offer.begins_at(&late, Horizon::default())
    );
}
