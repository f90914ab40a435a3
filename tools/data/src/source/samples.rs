//! Records for tests: commits that are 17 minutes apart, with rows for each table.

use weft_core::{
    address::Address,
    checkpoint::{CheckpointRef, Vote},
    commit::{Certificate, CommitRecord, Leaf, Path},
    committee::Author,
    digest::{BodyId, CheckpointId, CommitId, KeyId, TxId},
    market::batch::Reading,
    outcome::Outcome,
    time::Time,
    tx::{
        Body, Bundle, BundleMember, CommitRef, ContentType, Data, NetworkId, Output, Payload,
        StreamName, Transfer,
    },
    units::{Amount, CommitIndex, Round, Sequence},
};
use weft_formats::{
    batch,
    history::{
        Beacons, CertifiedCommit, CommitLink, HistoryCommit, HistoryPage, HistoryTransaction,
    },
};

use super::{Record, commit::CommitBuffer};

const TIME: Time = Time::from_millis(1_790_000_000_000);

/// A reading, or a batch of `count` readings.
pub(crate) fn data(count: usize) -> Data {
    let reading = Reading { time: TIME, content_type: ContentType::TEXT, bytes: b"7".into() };
    let packed = batch::pack(vec![reading; count]).pop().unwrap().content;
    let stream = StreamName::parse("a/b").unwrap();
    Data { stream, content_type: packed.content_type, bytes: packed.bytes.into() }
}

pub(crate) fn bundle(counts: &[usize]) -> Payload {
    let members = counts.iter().map(|count| BundleMember { time: TIME, data: data(*count) });
    Payload::Bundle(Bundle::new([0; 16], members.collect()).unwrap())
}

/// The records of the commits from 1 to `last`. Each fourth commit is empty.
pub(crate) fn ledger(last: u64) -> Vec<Record> {
    let payloads = |index| {
        let output = Output { to: Address::of(KeyId::ZERO), amount: Amount(index) };
        let transfer = Payload::Transfer(Transfer::new(vec![output], Vec::new().into()).unwrap());
        match index % 4 {
            1 => vec![Payload::Data(data(1)), transfer],
            2 => vec![bundle(&[1, 2, 1]), Payload::Data(data(1))],
            3 => vec![transfer],
            _ => Vec::new(),
        }
    };
    (1..=last).flat_map(|index| commit(index, payloads(index))).collect()
}

/// The records of a commit, which arrives in one page per transaction.
pub(crate) fn commit(index: u64, payloads: Vec<Payload>) -> Vec<Record> {
    let record = CommitRecord { leaves: payloads.len().try_into().unwrap(), ..empty_commit(index) };
    let vote = Vote { index: record.index, id: record.id() };
    let certificate = Certificate { vote, signers: Vec::new() };
    let certified = vec![CertifiedCommit { record: record.clone(), certificate }];
    let link =
        CommitLink { certified: record.index, path: Path::default(), beacons: Beacons::default() };
    let mut parts = Vec::from_iter(payloads.into_iter().map(|it| vec![transaction(it)]));
    parts.resize(parts.len().max(1), Vec::new());
    let mut buffer = CommitBuffer::default();
    let add = |(first_leaf, transactions)| {
        let record = record.clone();
        let link = (first_leaf == 0).then(|| link.clone());
        let commits =
            vec![HistoryCommit { record, confirmed: None, first_leaf, link, transactions }];
        buffer.add(HistoryPage { commits, certified: certified.clone(), ..HistoryPage::default() })
    };
    (0..).zip(parts).flat_map(add).collect()
}

pub(crate) fn empty_commit(index: u64) -> CommitRecord {
    CommitRecord {
        network: NetworkId([0; 4]),
        index: CommitIndex(index),
        previous: CommitId::ZERO,
        leader: CheckpointRef { round: Round(1), author: Author(0), id: CheckpointId::ZERO },
        time: Time::from_millis(TIME.as_millis() + index * 1_020_000),
        last: true,
        leaves: 0,
        order_root: [0; 32],
        history_root: [0; 32],
        state_root: None,
        window_root: None,
    }
}

fn transaction(payload: Payload) -> HistoryTransaction {
    let body = Body {
        network: NetworkId([0; 4]),
        issuer: Address::of(KeyId::ZERO),
        signer: None,
        sequence: Sequence(1),
        time: TIME,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload,
    };
    let leaf = Leaf { tx: TxId::ZERO, body: BodyId::ZERO, outcome: Outcome::Applied };
    HistoryTransaction { leaf, body: Some(body), sealed: None }
}
