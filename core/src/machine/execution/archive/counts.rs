//! Queries on counted streams, and the creation of range proofs.

use alloc::{collections::BTreeSet, vec::Vec};

use super::Archive;
use crate::{
    address::Address,
    codec::Decode as _,
    commit::{Certificate, Mountain, Path, merkle},
    count::{CountedReading, CountedStream, RangePart, Tally, later_nodes},
    digest::{BodyId, DIGEST_BYTES, StreamId, TxId},
    machine::{
        LogEntry,
        execution::ledger::{
            Ledger,
            counts::{
                self,
                leaves::{self, BLOCK_HEIGHT, LeafRecord, Origin},
            },
        },
    },
    object::{Object, ObjectKey},
    state_proof::StateProof,
    time::{Span, Time},
    tx::Body,
    units::CommitIndex,
};

/// Memory of a reading in a part besides its content, in bytes.
const READING_BYTES: usize = 128;

/// The span of a range proof.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RangeRequest {
    /// First ledger time of the span; `None` for the earliest that this node can prove.
    pub since: Option<Time>,
    /// First ledger time after the span; `None` for the latest that this node can prove.
    pub until: Option<Time>,
    /// Size of the readings from which the span ends earlier, after a whole commit.
    pub bytes_max: usize,
}

/// Reason why a node has no range proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NoRange {
    /// No certified state covers the span.
    #[error("no certified state covers the span yet; retry later")]
    NotCertified,
    /// The count began later. The value is the first time that it covers.
    #[error("the stream was not counted at the start of the span; choose a later start")]
    BeforeStart(Time),
    /// This node has pruned readings of the span. The value is the first time that it can prove.
    #[error("this node lacks the first readings of the span; choose a later start, or an archive")]
    Pruned(Time),
    /// The count has ended earlier. The value is the first time that it does not cover.
    #[error("the count of the stream ended within the span; choose an earlier end")]
    AfterEnd(Time),
}

/// The leaves of one count that a store has.
struct StoredLeaves<'a> {
    archive: Archive<'a>,
    id: BodyId,
    base: Tally,
    count: u64,
}

impl RangeRequest {
    /// Creates a request.
    pub const fn new(since: Option<Time>, until: Option<Time>, bytes_max: usize) -> Self {
        Self { since, until, bytes_max }
    }
}

impl Archive<'_> {
    /// The running and the ended counts of `issuer` from `from` on, by stream id and id.
    pub fn counts(
        &self,
        issuer: Address,
        from: (StreamId, BodyId),
    ) -> impl Iterator<Item = CountedStream> {
        let own = counts::listed(issuer, from, self.reads()).take_while(move |one| one.0 == issuer);
        own.filter_map(move |(_, stream, id)| {
            let keys = [ObjectKey::counted_stream(&issuer, &stream), ObjectKey::ended_count(&id)];
            let stored = |key| self.with_tables(|tables| counts::stored(key, tables));
            keys.iter().filter_map(stored).find(|count| count.id == id)
        })
    }

    /// The first account at or above `from` that has a running or an ended count.
    pub fn next_count_issuer(&self, from: Address) -> Option<Address> {
        let mut listed = counts::listed(from, (StreamId::ZERO, BodyId::ZERO), self.reads());
        listed.next().map(|(issuer, ..)| issuer)
    }

    /// The first ledger time of a span of `count` that this node can prove.
    pub fn provable_since(&self, count: &CountedStream) -> Time {
        first_time(count, &self.with_tables(|tables| leaves::base(count, tables)))
    }

    /// Proof of the readings of `count` in a span, under the newest state root that `certificate`
    /// covers. The part states its span, which can end before the requested one.
    pub fn range_part(
        &self,
        count: &CountedStream,
        request: RangeRequest,
        certificate: &Certificate,
    ) -> Result<RangePart, NoRange> {
        let (state, count) = self.prove_count(count, certificate).ok_or(NoRange::NotCertified)?;
        let base = self.with_tables(|tables| leaves::base(&count, tables));
        let first = first_time(&count, &base);
        let last = count.covered_until(state.record.time);
        let since = request.since.unwrap_or(first);
        let until = request.until.unwrap_or(last).max(since);
        if since <= count.start {
            return Err(NoRange::BeforeStart(count.start + Span::from_millis(1)));
        } else if since < first {
            return Err(NoRange::Pruned(first));
        } else if until > last {
            return Err(count.end.map_or(NoRange::NotCertified, NoRange::AfterEnd));
        }
        let leaves =
            StoredLeaves { archive: *self, id: count.id, base, count: count.tally.count() };
        // Pruning can remove records during the reads. The next request then learns the new base.
        leaves.part(state, since, until, request.bytes_max).ok_or(NoRange::NotCertified)
    }

    /// The state proof of a count and the halts, and the count as of that state.
    fn prove_count(
        &self,
        count: &CountedStream,
        certificate: &Certificate,
    ) -> Option<(StateProof, CountedStream)> {
        let key = counts::key_of(count);
        let keys = BTreeSet::from([key, ObjectKey::halts()]);
        let state = self.state_proof_with(&keys, certificate, |key| {
            let (value, path) = self.with_tables(|tables| Ledger::prove_kept(key, tables))?;
            Some((Object::from_bytes(&value).ok()?, path))
        })?;
        let proven = state.objects.iter().find_map(|one| match &one.object {
            Object::CountedStream(proven) if proven.id == count.id => Some((**proven).clone()),
            _ => None,
        })?;
        Some((state, proven))
    }
}

fn first_time(count: &CountedStream, base: &Tally) -> Time {
    base.last_time().unwrap_or(count.start) + Span::from_millis(1)
}

impl StoredLeaves<'_> {
    fn part(
        &self,
        state: StateProof,
        since: Time,
        mut until: Time,
        bytes_max: usize,
    ) -> Option<RangePart> {
        let first = self.first_from(since)?;
        let mut readings = Vec::<CountedReading>::new();
        let mut bytes = 0;
        let mut after = None;
        let mut loaded = None;
        for index in first..self.count {
            let record = self.record(index)?;
            let time = record.leaf.time;
            if bytes >= bytes_max && readings.last().is_some_and(|last| last.committed < time) {
                until = until.min(time);
            }
            if time >= until {
                after = Some(record.leaf);
                break;
            }
            let reading = self.reading(&record, &mut loaded)?;
            bytes += READING_BYTES + reading.bytes.len();
            readings.push(reading);
        }
        let later = later_nodes(first + readings.len() as u64 + 1, self.count);
        let later =
            later.map(|(height, number)| self.node(height, number)).collect::<Option<_>>()?;
        let before = self.tally(first)?;
        Some(RangePart { state, since, until, before, readings, after, later: Path::of(later) })
    }

    /// The index of the first leaf at or after `time`, or the number of leaves.
    fn first_from(&self, time: Time) -> Option<u64> {
        let mut low = self.base.count();
        let mut high = self.count;
        while low < high {
            let middle = low.midpoint(high);
            if self.record(middle)?.leaf.time < time { low = middle + 1 } else { high = middle }
        }
        Some(low)
    }

    /// The tally of the first `count` leaves.
    fn tally(&self, count: u64) -> Option<Tally> {
        if count == self.base.count() {
            return Some(self.base.clone());
        }
        let earlier =
            Mountain::at(CommitIndex(count - 1), |height, number| self.node(height, number))?;
        Some(Tally { earlier, last: Some(self.record(count - 1)?.leaf) })
    }

    fn node(&self, height: u8, number: u64) -> Option<[u8; DIGEST_BYTES]> {
        let next = (number + 1) << height;
        if next < self.base.count() {
            let mut peaks = self.base.earlier.placed();
            return Some(peaks.find(|peak| (peak.height, peak.number) == (height, number))?.digest);
        }
        match height {
            0 if next == self.base.count() => Some(self.base.last?.node()),
            0 => Some(self.record(number)?.leaf.node()),
            1..BLOCK_HEIGHT => {
                let left = self.node(height - 1, 2 * number)?;
                Some(merkle::node(&left, &self.node(height - 1, 2 * number + 1)?))
            }
            _ => {
                self.record(next)?.nodes.digests().get(usize::from(height - BLOCK_HEIGHT)).copied()
            }
        }
    }

    fn transaction(&self, origin: Origin) -> Option<TxId> {
        match origin {
            Origin::Id(id) => Some(id),
            Origin::Place(place) => {
                let number = usize::try_from(place.number).ok()?;
                Some(self.archive.leaves(place.index)?.get(number)?.tx)
            }
        }
    }

    /// The reading of a leaf. `loaded` keeps the last body, which can have further leaves.
    fn reading(
        &self,
        record: &LeafRecord,
        loaded: &mut Option<(Origin, (LogEntry, Body))>,
    ) -> Option<CountedReading> {
        if loaded.as_ref().is_none_or(|(origin, _)| *origin != record.origin) {
            let stored = self.archive.stored_body(&self.transaction(record.origin)?)?;
            *loaded = Some((record.origin, stored));
        }
        let (_, (entry, body)) = loaded.as_ref()?;
        let reading = body.readings().find(|reading| reading.member == record.member)?;
        let mut counted =
            CountedReading::new(record.leaf.time, &entry.attachment, (&entry.body, body), reading);
        // A slice would keep the whole bundle in memory.
        counted.bytes = counted.bytes.to_vec().into();
        Some(counted)
    }

    fn record(&self, index: u64) -> Option<LeafRecord> {
        self.archive.with_tables(|tables| leaves::record(&self.id, index, tables))
    }
}
