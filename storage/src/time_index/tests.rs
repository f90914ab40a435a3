//! The time index against a sorted list, and its recovery.

use proptest::prelude::*;
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::{CommitId, KeyId, TxId},
    time::Time,
    tx::StreamName,
    units::CommitIndex,
};

use super::*;
use crate::MemoryStore;

const STREAMS: [&str; 3] = ["a", "a/b", "ä"];

/// Progress that every store accepts, because commit 0 is below its lowest commit.
const START: Progress =
    Progress { next: LedgerPosition(7), commit: CommitIndex(0), id: CommitId([0; 32]) };

fn open(dir: &Path) -> TimeIndex {
    TimeIndex::open(dir, &MemoryStore::default()).unwrap()
}

fn at(ms: u64) -> RowOrder {
    RowOrder::at(Time::from_millis(ms))
}

fn compare(index: &TimeIndex, model: &[(&str, Address, Row)], since: u64, until: u64) {
    let mut names = Vec::new();
    for name in STREAMS {
        let of_stream = || model.iter().filter(|(stream, ..)| *stream == name);
        names.extend(of_stream().next().map(|_| name));
        let all = index.issuers(name, usize::MAX).unwrap();
        assert_eq!(index.issuer_count(name).unwrap(), all.len() as u64);
        for series in &all {
            let own = of_stream().filter(|(_, issuer, _)| *issuer == series.issuer);
            let times: Vec<_> = own.map(|(.., row)| row.order.time).collect();
            let expected = (times.len() as u64, times[0], times[times.len() - 1]);
            assert_eq!((series.rows, series.first, series.last), expected);
        }
        let range = at(since)..at(until);
        let rows = || of_stream().map(|(.., row)| *row).filter(|row| range.contains(&row.order));
        assert!(index.rows(&all, &range, false).map(Result::unwrap).eq(rows()));
        assert!(index.rows(&all, &range, true).map(Result::unwrap).eq(rows().rev()));
    }
    for (prefix, after) in [("", ""), ("a", ""), ("a", "a"), ("a/", "z"), ("", "a/b")] {
        let expected = names.iter().filter(|name| name.starts_with(prefix) && **name > after);
        assert!(index.streams(prefix, after).map(Result::unwrap).eq(expected.copied()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn agrees_with_a_sorted_list_across_sweeps_and_a_restart(
        commits in prop::collection::vec(
            (
                prop::collection::vec((0..3_usize, 0..3_u8, any::<[u8; 2]>()), 0..5),
                prop::option::weighted(0.3, (0..4_u64, 1..5_usize)),
                (0..8_u64, 0..20_u64),
            ),
            40,
        ),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let (index, mut model) = (open(dir.path()), Vec::new());
        for (commit, (transactions, pruning, (since, until))) in (4..).zip(commits) {
            let mut batch = IndexBatch::default();
            for (member, (stream, issuer, times)) in (0_u16..).zip(transactions) {
                // The readings of one issuer are the members of a bundle.
                let position = LedgerPosition::new(CommitIndex(commit), issuer.into());
                let rows = (2 * member..).zip(times).map(|(item, ms)| Row {
                    order: RowOrder { position, item, ..at(u64::from(ms) % 16) },
                    tx: TxId([ms % 4; 32]),
                });
                let (name, issuer) = (STREAMS[stream], Address::of(KeyId([issuer; 32])));
                model.extend(rows.clone().map(|row| (name, issuer, row)));
                batch.add(StreamName::parse(name).unwrap(), issuer, rows);
            }
            index.write(&batch, START).unwrap();
            if let Some((kept, limit)) = pruning {
                let lowest = CommitIndex(commit + 1 - kept);
                let mut sweep = Some(Sweep::new(lowest, Time::from_millis(16)));
                while let Some(open) = sweep {
                    sweep = index.sweep(open, limit).unwrap();
                }
                model.retain(|(.., row)| row.order.position.commit() >= lowest);
            }
            model.sort_by_key(|(.., row)| row.order);
            compare(&index, &model, since, until);
        }
        drop(index);
        compare(&open(dir.path()), &model, 0, 16);
    }
}

#[test]
fn unusable_index_is_replaced_by_an_empty_index() {
    let faults: [fn(&TimeIndex, &Path); 4] = [
        |index, _| {
            let ahead = Progress { commit: CommitIndex(5), ..START };
            index.write(&IndexBatch::default(), ahead).unwrap();
        },
        |index, _| drop(index.database.inner().keyspace("time-index-2", Default::default).unwrap()),
        |index, _| index.records.insert(record::PROGRESS, [1]).unwrap(),
        |_, dir| fs::write(dir.join("index/version"), "damaged").unwrap(),
    ];
    for fault in faults {
        let dir = tempfile::tempdir().unwrap();
        open(dir.path()).write(&IndexBatch::default(), START).unwrap();
        let index = open(dir.path());
        assert_eq!(index.progress().unwrap(), Some(START));
        fault(&index, dir.path());
        drop(index);
        assert_eq!(open(dir.path()).progress().unwrap(), None);
    }
}

#[test]
fn records_have_frozen_bytes() {
    let position = LedgerPosition::new(CommitIndex(1), 3);
    let order = RowOrder { position, item: 4, part: 5, ..at(2) };
    let expected = b"t\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\x10\x03\0\x04\0\x05";
    assert_eq!(record::row(LedgerPosition(1), order), expected);
    assert_eq!(record::listed("a", position), b"na\0\0\0\0\0\0\0\x10\x03");
    assert_eq!(START.to_bytes(), [&[7][..], &[0; 47]].concat());
}

#[test]
fn index_of_version_1_continues_and_remembers_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let later = Progress { next: LedgerPosition(9), ..START };
    open(dir.path()).records.insert(record::PROGRESS, START.to_bytes()).unwrap();
    for expected in [START, later, later] {
        let index = open(dir.path());
        assert_eq!(index.progress().unwrap(), Some(expected));
        assert_eq!(index.version_1_end().unwrap(), START.next);
        index.write(&IndexBatch::default(), later).unwrap();
        assert!(index.read::<Progress>(&record::PROGRESS).is_err(), "version 1 must rebuild");
    }
}
