//! Evidence of earlier readings.

use super::*;
use crate::{
    agreement::ReadingEvidence,
    checkpoint::CheckpointRef,
    commit::{CommitRecord, Leaf, Mountain, Path, merkle, mountain},
    committee::Author,
    digest::{CheckpointId, CommitId},
    market::batch::{Chunk, Reading, SealLevel, SealedBatch},
    params::ORDER_LAG,
    time::Span,
    tx::{Body, DeviceOperation, NetworkId},
    units::Round,
};

pub(super) fn record(index: u64, round: Round) -> CommitRecord {
    CommitRecord {
        network: NetworkId([0; 4]),
        index: CommitIndex(index),
        previous: CommitId::ZERO,
        leader: CheckpointRef { round, author: Author(0), id: CheckpointId::ZERO },
        time: Time::ZERO + Span::from_millis(index),
        last: true,
        leaves: 1,
        order_root: [0; 32],
        history_root: [0; 32],
        state_root: None,
        window_root: None,
    }
}

/// Evidence of a body of `by` in commit 1, and the record of commit 2 in `round`.
fn evidence(by: u8, data: Data, outcome: Outcome, round: Round) -> (ReadingEvidence, CommitRecord) {
    evidence_of(&body(by, 0, Payload::Data(data)), Time::from_millis(1), outcome, round)
}

/// The same for any body, in a commit with this `time`.
pub(super) fn evidence_of(
    body: &Body,
    time: Time,
    outcome: Outcome,
    round: Round,
) -> (ReadingEvidence, CommitRecord) {
    let leaves = [Leaf { tx: TxId([1; 32]), body: body.id(), outcome }];
    let posted = CommitRecord { order_root: merkle::root(&leaves), time, ..record(1, Round(1)) };
    let mut range = Mountain::default();
    let nodes = [range.append(&CommitId::ZERO), range.append(&posted.id())].concat();
    let node = |height, number| {
        nodes.iter().find(|one| (one.height, one.number) == (height, number)).map(|one| one.digest)
    };
    let evidence = ReadingEvidence {
        body: body.to_bytes().into(),
        tx: leaves[0].tx,
        leaf: 0,
        order_path: Path::to(&leaves, 0).unwrap(),
        record: posted,
        recent: CommitIndex(2),
        history_path: mountain::path(CommitIndex(1), CommitIndex(2), node).unwrap(),
        chunk: None,
    };
    (evidence, CommitRecord { history_root: range.root(), ..record(2, round) })
}

/// Presents evidence to a new agreement, `lag` rounds after the recent commit.
fn present(evidence: (ReadingEvidence, CommitRecord), lag: u64) -> Result<u16, Outcome> {
    let mut net = Network::new();
    let id = net.start(net.spec());
    present_to(&mut net, id, evidence, lag)
}

fn present_to(
    net: &mut Network,
    id: BodyId,
    (evidence, recent): (ReadingEvidence, CommitRecord),
    lag: u64,
) -> Result<u16, Outcome> {
    store_recent(net, recent, lag);
    net.run(LAB, call(id, CallInput::Evidence(evidence.into())))?;
    Ok(net.result(id).unwrap())
}

/// Stores `recent`, and a last commit that is `lag` rounds later.
pub(super) fn store_recent(net: &mut Network, recent: CommitRecord, lag: u64) {
    for one in [record(net.index, Round(recent.leader.round.0 + lag)), recent] {
        for (_, store) in &mut net.ledgers {
            store.tables().write(Table::Commit, &one.index.0.to_be_bytes(), &one);
        }
    }
}

#[test]
fn evidence_needs_an_applied_reading_of_a_source_and_a_recent_commit() {
    let of = |by, outcome, round| evidence(by, data(end(4, &[])), outcome, round);
    let valid = || of(CARRIER, Outcome::Applied, Round(2));
    let lag = Network::new().ledgers[0].0.config.round_time().scale(ORDER_LAG);
    assert_eq!(present(valid(), lag), Ok(4));
    assert_eq!(present(valid(), lag + 1), Err(Outcome::BadEvidence));
    let (evidence, recent) = valid();
    let forged = body(CARRIER, 0, Payload::Data(data(end(5, &[])))).to_bytes().into();
    let earlier = CommitRecord { time: Time::ZERO, ..evidence.record.clone() };
    for invalid in [
        of(SELLER, Outcome::Applied, Round(2)),
        of(CARRIER, Outcome::BadKey, Round(2)),
        of(CARRIER, Outcome::Applied, Round::new(1, 2)),
        (ReadingEvidence { body: forged, ..evidence.clone() }, recent.clone()),
        (ReadingEvidence { record: earlier, ..evidence.clone() }, recent.clone()),
        (ReadingEvidence { recent: CommitIndex(99), ..evidence }, recent),
    ] {
        assert_eq!(present(invalid, 0), Err(Outcome::BadEvidence));
    }
}

#[test]
fn evidence_of_a_sealed_batch_shows_the_whole_chunk() {
    let time = Time::from_millis(1);
    let reading =
        |result| Reading { time, content_type: ContentType::RAW, bytes: end(result, &[]).to_vec() };
    let chunk = |results: &[u16]| Chunk::new(results.iter().copied().map(reading).collect()).ok();
    let batch = SealedBatch {
        level: SealLevel::Gateway,
        chunk: 0,
        first: time,
        last: time,
        count: 2,
        plain_root: chunk(&[4, 5]).unwrap().root(),
        ciphertext: [0; 32],
        key_commitment: [0; 32],
    };
    let sealed = Data { content_type: ContentType::SEALED_BATCH, ..data(batch.to_bytes()) };
    let (evidence, recent) = evidence(CARRIER, sealed, Outcome::Applied, Round(2));
    let shown = |chunk| present((ReadingEvidence { chunk, ..evidence.clone() }, recent.clone()), 0);
    assert_eq!(shown(chunk(&[4, 5])), Ok(4));
    for incomplete in [chunk(&[5]), chunk(&[5, 4]), None] {
        assert_eq!(shown(incomplete), Err(Outcome::BadEvidence));
    }
}

#[test]
fn evidence_counts_only_if_no_buyer_of_the_source_can_have_posted_it() {
    for (sales, expected) in [(1, Ok(4)), (2, Err(Outcome::BadEvidence))] {
        let results = Network::under_both(|net| {
            net.run(SELLER, claim(CARRIER, None)).unwrap();
            let (id, owners) = (net.start(net.spec()), [SELLER, BUYER, AUTHOR]);
            for sale in 0..sales {
                net.sell(CARRIER, (owners[sale], owners[sale + 1]));
            }
            net.run(owners[sales], update(CARRIER, None, DeviceOperation::Retire)).unwrap();
            present_to(net, id, evidence(CARRIER, data(end(4, &[])), Outcome::Applied, Round(2)), 0)
        });
        assert_eq!(results, [Ok(4), expected]);
    }
}
