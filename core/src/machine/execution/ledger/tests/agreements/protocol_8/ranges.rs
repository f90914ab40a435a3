//! Range proofs: each span of each count is provable, and no other list of readings is.

use super::{super::evidence::record, counts::counts, *};
use crate::{
    codec::encode_option,
    commit::{
        Certificate, CommitRecord, Path,
        certificate_tests::{NETWORK, certify, committee},
    },
    committee::Committee,
    count::{RangeError, RangePart, Tally},
    keys::DeviceVerifier,
    machine::{NoRange, RangeRequest, execution::ledger::counts::leaves, interface::StateKey},
    units::Round,
};

/// A counted stream whose reading `n` has the content `[n]`.
struct Log {
    net: Network,
    /// Commit, time and transaction of each reading.
    posted: Vec<(CommitIndex, u64, TxId)>,
    committee: Committee,
}

impl Log {
    fn new(readings: u8) -> Self {
        let mut log =
            Self { net: Network::newest(), posted: Vec::new(), committee: committee(1).0 };
        log.net.run(CARRIER, count(CARRIER)).unwrap();
        (0..readings).for_each(|_| log.post());
        log
    }

    fn post(&mut self) {
        let content = vec![u8::try_from(self.posted.len()).unwrap()];
        let id = self.net.post(if content[0] % 2 == 0 {
            Payload::Data(data(content))
        } else {
            bundle(vec![member("other", 0, "secret"), member("box/temp", 0, content)])
        });
        self.posted.push((CommitIndex(self.net.index), self.net.now, id));
    }

    /// Makes a record with a state root, and returns its certificate.
    fn certify(&mut self) -> Certificate {
        self.net.wait(10);
        let Moment { index, time } = self.net.moment();
        let mut tables = self.net.store().tables();
        let state_root = Some(Ledger::state_root(&mut tables));
        let record =
            CommitRecord { network: NETWORK, time, state_root, ..record(index.0, Round(1)) };
        tables.write(Table::Commit, &index.0.to_be_bytes(), &record);
        let (committee, keys) = committee(1);
        certify(record.vote(), &committee, &keys)
    }

    /// Gives each leaf a record of its own, as 0.3.0 has written them.
    fn store_as_released(&mut self) {
        let id = counts(&mut self.net).remove(0).id;
        let mut tables = self.net.store().tables();
        let mut tally = Tally::default();
        for (index, (_, _, tx)) in (0..).zip(&self.posted) {
            let record = leaves::record(&id, index, &tables).unwrap();
            let mut value = [record.leaf.to_bytes(), tx.to_bytes()].concat();
            encode_option(record.member.map(u16::to_le_bytes).as_ref(), &mut value);
            let nodes = tally.push(record.leaf).iter().map(|node| node.digest).collect();
            Path::of(nodes).encode(&mut value);
            tables.pending.set_state(StateKey::CountLeaf(id, index), Some(value.into()));
        }
        (0..3).for_each(|block| tables.remove_state(StateKey::CountBlock(id, block)));
    }

    fn prune(&mut self, reading: usize) {
        let (commit, _, tx) = self.posted[reading];
        let leaf = Leaf { tx, body: BodyId::ZERO, outcome: Outcome::Applied };
        leaves::prune(commit, &[leaf], &mut self.net.store().tables());
    }

    fn part(
        &mut self,
        [since, until]: [Option<u64>; 2],
        under: &Certificate,
    ) -> Result<RangePart, NoRange> {
        let count = counts(&mut self.net).remove(0);
        let request =
            RangeRequest::new(since.map(Time::from_millis), until.map(Time::from_millis), 1 << 20);
        self.net.archive().range_part(&count, request, under)
    }

    /// The contents of the proven readings, and the number of later ones.
    fn check(&self, part: &RangePart) -> Result<(Vec<u8>, u64), RangeError> {
        let proven = part.check(part.state.verify(&self.committee, NETWORK, &DeviceVerifier)?)?;
        Ok((proven.readings.iter().map(|reading| reading.bytes[0]).collect(), proven.later))
    }

    /// The span from reading `from` up to, but without, reading `to`.
    fn span(&self, from: u8, to: u8) -> [Option<u64>; 2] {
        let end = self.posted.last().map_or(self.net.now, |last| last.1 + 1);
        [from, to].map(|at| Some(self.posted.get(usize::from(at)).map_or(end, |one| one.1)))
    }
}

#[test]
fn each_span_is_provable_also_after_pruning() {
    for total in [0, 1, 2, 3, 4, 5, 9] {
        let mut log = Log::new(total);
        let certificate = log.certify();
        for pruned in 0..=total {
            for (from, to) in
                (pruned..=total).flat_map(|from| (from..=total).map(move |to| (from, to)))
            {
                let part = log.part(log.span(from, to), &certificate).unwrap();
                assert_eq!(RangePart::from_bytes(&part.to_bytes()).as_ref(), Ok(&part));
                assert_eq!(log.check(&part), Ok(((from..to).collect(), u64::from(total - to))));
            }
            if pruned < total {
                log.prune(pruned.into());
                let first = Time::from_millis(log.posted[usize::from(pruned)].1 + 1);
                assert_eq!(
                    log.part(log.span(pruned, total), &certificate),
                    Err(NoRange::Pruned(first))
                );
            }
        }
    }
}

#[test]
fn spans_cross_blocks_and_the_leaves_of_a_release_and_pruning_leaves_no_record() {
    const TOTAL: u8 = 41;
    for released in [0, 19] {
        let mut log = Log::new(released);
        log.store_as_released();
        (released..TOTAL).for_each(|_| log.post());
        let certificate = log.certify();
        for pruned in 0..TOTAL {
            for (from, to) in [(pruned, pruned + 1), (pruned.max(17), TOTAL), (TOTAL, TOTAL)] {
                let part = log.part(log.span(from, to), &certificate).unwrap();
                assert_eq!(log.check(&part), Ok(((from..to).collect(), u64::from(TOTAL - to))));
            }
            log.prune(pruned.into());
        }
        let tables = log.net.store().tables();
        for letter in [b"L", b"M", b"I"] {
            assert_eq!(tables.first_key(Table::State, letter), None);
        }
    }
}

#[test]
fn no_reading_can_be_removed_added_changed_or_swapped() {
    let mut log = Log::new(7);
    let certificate = log.certify();
    for (from, to) in [(0, 7), (2, 5)] {
        let part = log.part(log.span(from, to), &certificate).unwrap();
        let mut forged = Vec::new();
        for at in 0..part.readings.len() {
            let mut change = |change: &dyn Fn(&mut RangePart)| {
                forged.push(part.clone());
                change(forged.last_mut().unwrap());
            };
            change(&|part| drop(part.readings.remove(at)));
            change(&|part| part.readings.insert(at, part.readings[at].clone()));
            change(&|part| part.readings[at].bytes = vec![99].into());
            change(&|part| part.readings[at].time = Time::from_millis(1));
            change(&|part| part.readings.swap(at, (at + 1) % usize::from(to - from)));
        }
        // Valid proofs without the first or the last reading, which claim the whole span.
        for shorter in [log.span(from + 1, to), log.span(from, to - 1)] {
            let shorter = log.part(shorter, &certificate).unwrap();
            forged.push(RangePart {
                after: None,
                until: part.until,
                since: part.since,
                ..shorter.clone()
            });
            forged.push(RangePart { until: part.until, since: part.since, ..shorter });
        }
        assert!(forged.iter().all(|part| log.check(part) == Err(RangeError::Readings)));
    }
}

#[test]
fn a_span_lies_between_the_start_and_the_proven_state() {
    let mut log = Log::new(2);
    let certificate = log.certify();
    let part = log.part([None; 2], &certificate).unwrap();
    let step = crate::time::Span::from_millis(1);
    assert_eq!(part.until, Time::from_millis(log.net.now + 1));
    assert_eq!(
        log.check(&RangePart { until: part.until + step, ..part.clone() }),
        Err(RangeError::Span)
    );
    assert_eq!(
        log.check(&RangePart { since: part.since.before(step), ..part.clone() }),
        Err(RangeError::Span)
    );
    assert_eq!(log.part([Some(0), None], &certificate), Err(NoRange::BeforeStart(part.since)));
    assert_eq!(log.part([None, Some(log.net.now + 2)], &certificate), Err(NoRange::NotCertified));
    log.net.run(CARRIER, end_count(CARRIER)).unwrap();
    let end = Time::from_millis(log.net.now);
    log.post();
    let certificate = log.certify();
    let part = log.part([None; 2], &certificate).unwrap();
    assert_eq!((log.check(&part), part.until), (Ok((vec![0, 1], 0)), end));
    assert_eq!(log.check(&RangePart { until: end + step, ..part }), Err(RangeError::Span));
}

#[test]
fn a_busy_stream_is_provable_as_of_the_last_root() {
    let mut log = Log::new(3);
    let certificate = log.certify();
    (0..2).for_each(|_| log.post());
    let part = log.part([None; 2], &certificate).unwrap();
    assert_eq!(log.check(&part), Ok((vec![0, 1, 2], 0)));
}

#[test]
fn a_node_from_a_snapshot_proves_the_later_readings() {
    let mut log = Log::new(6);
    let stored = &mut log.net.store().written.0;
    stored.retain(|(table, key), _| *table != Table::State || key[0] == b'C');
    (0..3).for_each(|_| log.post());
    let certificate = log.certify();
    let part = log.part([None; 2], &certificate).unwrap();
    assert_eq!(log.check(&part), Ok((vec![6, 7, 8], 0)));
}

#[test]
fn a_long_span_ends_early_and_shows_no_other_stream() {
    let mut log = Log::new(4);
    let certificate = log.certify();
    let count = counts(&mut log.net).remove(0);
    let part =
        log.net.archive().range_part(&count, RangeRequest::new(None, None, 200), &certificate);
    let part = part.unwrap();
    assert_eq!((log.check(&part), part.until.as_millis()), (Ok((vec![0, 1], 2)), log.posted[2].1));
    assert!(!part.to_bytes().windows(6).any(|bytes| bytes == b"secret"));
}

#[test]
fn equal_readings_have_leaves_that_no_guess_finds() {
    let mut log = Log::new(0);
    log.net.post(bundle(vec![member("box/temp", 0, "21.4"); 2]));
    for _ in 0..2 {
        log.net.post(Payload::Data(data("21.4")));
    }
    let certificate = log.certify();
    let part = log.part([None; 2], &certificate).unwrap();
    let digests =
        alloc::collections::BTreeSet::from_iter(part.readings.iter().map(|one| one.leaf().digest));
    assert_eq!(digests.len(), 4);
}

#[test]
fn the_summary_names_the_longest_gap_the_largest_delay_and_the_halts() {
    let mut log = Log::new(1);
    let before = log.net.now;
    log.net.halt(HOUR);
    log.net.post(bundle(vec![member("box/temp", before + 1_000, "late")]));
    let certificate = log.certify();
    let part = log.part([None; 2], &certificate).unwrap();
    let proven = part.check(part.state.verify(&log.committee, NETWORK, &DeviceVerifier).unwrap());
    let proven = proven.unwrap();
    let summary = proven.summary();
    assert_eq!(summary.longest_gap, (Time::from_millis(before + 1_000), part.until));
    assert_eq!((summary.readings, summary.largest_delay.as_millis()), (2, HOUR + 10 - 1_000));
    assert_eq!(Vec::from_iter(proven.halts.iter().map(|halt| halt.span().as_millis())), [HOUR]);
}

#[test]
fn the_sample_of_format_14_opens() {
    let sample =
        include_bytes!("../../../../../../../../testing/compat/files/counted-leaves.record");
    let mut store = TestStore::default();
    store.pending.set_state(StateKey::CountBlock(BodyId::ZERO, 0), Some(sample.to_vec().into()));
    let leaf = |index| leaves::record(&BodyId::ZERO, index, &store.tables());
    let found = Vec::from_iter((0..16).map_while(leaf));
    let last = &found[10];
    assert_eq!((found.len(), last.leaf.time.as_millis()), (11, 1_799_106_010_255));
    assert_eq!([last.member, found[1].member], [None, Some(0)]);
    assert!(matches!(last.origin, leaves::Origin::Place(place) if place.index.0 == 476));
}
