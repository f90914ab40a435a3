//! Waiting messages of a restored queue, which the restore check finds in the account's history.
//!
//! A stream keeps the order of its messages, so a lost run has posted the waiting ones first.

use std::collections::{BTreeMap, VecDeque};

use weft_core::{market::batch::SealedBatch, time::Time, tx::StreamName};
use weft_sealed::access::PrivateStream;

use crate::{
    clock::Clock,
    private::chunk_stream,
    queue::{Content, Entry, Store, StoreError},
    upload::delivery_key,
};

/// Maximum difference between the times that two runs give to one message, in ms. Each run has
/// its own measurement of the network's time.
const DATING_MS: u64 = 5_000;

/// Messages of a stream that are compared with one reading. A requeued body changes their order.
const SEARCH_MAX: usize = 256;

/// The messages that another copy of the queue can have posted, by stream and in order.
#[derive(Default)]
pub(super) struct WaitingMessages {
    public: BTreeMap<String, VecDeque<Candidate>>,
    sealed: BTreeMap<StreamName, VecDeque<Candidate>>,
}

struct Candidate {
    /// The message without its bytes.
    entry: Entry,
    digest: [u8; 32],
    /// The times that the lost run can have given, each with its tolerance in ms: the clock of
    /// that run was as wrong as the one of this run, or it was right.
    times: [(Time, u64); 2],
}

impl WaitingMessages {
    /// Reads the queue. Blocks.
    pub(super) fn load(store: &Store, clock: &Clock) -> Result<Self, StoreError> {
        let mut all = Self::default();
        let end = store.copied_end()?;
        for entry in store.waiting()? {
            let Some(candidate) = Candidate::of(entry?, clock).filter(|it| it.entry.id.0 < end)
            else {
                continue;
            };
            let queue = match (chunk_stream(&candidate.entry), &candidate.entry.content) {
                (Some(stream), _) => all.sealed.entry(stream.name).or_default(),
                (None, Content::Reading { stream, .. }) => {
                    all.public.entry(stream.clone()).or_default()
                }
                (None, _) => continue,
            };
            queue.push_back(candidate);
        }
        Ok(all)
    }

    /// Whether a public reading still waits.
    pub(super) fn has_public(&self) -> bool {
        self.public.values().any(|queue| !queue.is_empty())
    }

    /// Takes the message of a public reading.
    pub(super) fn take_reading(
        &mut self,
        stream: &StreamName,
        time_ms: u64,
        bytes: &[u8],
    ) -> Option<Entry> {
        let queue = self.public.get_mut(stream.as_str())?;
        let digest = delivery_key(&[bytes]);
        let is_same = |one: &Candidate| one.digest == digest && one.is_between(time_ms, time_ms);
        let at = queue.iter().take(SEARCH_MAX).position(is_same)?;
        Some(queue.remove(at)?.entry)
    }

    /// Returns the stream and the number of the first message for a chunk of `name`.
    pub(super) fn first_sealed(&self, name: &StreamName) -> Option<(PrivateStream, u64)> {
        let first = &self.sealed.get(name)?.front()?.entry;
        Some((chunk_stream(first)?, first.id.0))
    }

    /// Takes the first messages of `name` that have one of the ascending `numbers`.
    pub(super) fn take_messages(&mut self, name: &StreamName, numbers: &[u64]) -> Vec<Entry> {
        self.take_first(name, numbers.len(), |one| numbers.binary_search(&one.entry.id.0).is_ok())
    }

    /// Takes the first messages of `name` that fit the count and the times of `batch`.
    pub(super) fn take_batch(&mut self, name: &StreamName, batch: &SealedBatch) -> Vec<Entry> {
        let first = batch.first.as_millis();
        let last = batch.last.as_millis();
        // The last reading of a chunk is its blinding.
        let readings = usize::from(batch.count).saturating_sub(1);
        // The message of an import is a chunk of its own.
        let oldest = self.sealed.get(name).and_then(VecDeque::front);
        let is_import = oldest.is_some_and(|one| one.entry.content.is_history());
        let count = if is_import { 1 } else { readings };
        self.take_first(name, count, |one| {
            one.entry.content.is_history() == is_import && one.is_between(first, last)
        })
    }

    fn take_first(
        &mut self,
        name: &StreamName,
        most: usize,
        fits: impl Fn(&Candidate) -> bool,
    ) -> Vec<Entry> {
        let Some(queue) = self.sealed.get_mut(name) else { return Vec::new() };
        let count = queue.iter().take(most).take_while(|one| fits(one)).count();
        queue.drain(..count).map(|one| one.entry).collect()
    }
}

impl Candidate {
    /// `None` for a body that a device signed: the ledger recognises a repeat by its sequence.
    fn of(mut entry: Entry, clock: &Clock) -> Option<Self> {
        let (stated, bytes) = match &mut entry.content {
            Content::Reading { time, bytes, .. } => (*time, bytes),
            Content::Private { reading, .. } => (reading.time, &mut reading.bytes),
            Content::Fleet(fleet) => (fleet.reading.time, &mut fleet.reading.bytes),
            Content::History { readings, .. } => {
                readings.truncate(1);
                let first = readings.first_mut()?;
                (first.time, &mut first.bytes)
            }
            Content::Sealed(_) => return None,
        };
        let digest = delivery_key(&[&std::mem::take(bytes)]);
        let times = [clock.date(entry.received), entry.received].map(|arrival| {
            if Clock::is_wrong(stated, arrival) { (arrival, DATING_MS) } else { (stated, 0) }
        });
        Some(Self { entry, digest, times })
    }

    fn is_between(&self, first_ms: u64, last_ms: u64) -> bool {
        self.times.iter().any(|(time, tolerance_ms)| {
            let first = first_ms.saturating_sub(*tolerance_ms);
            (first..=last_ms.saturating_add(*tolerance_ms)).contains(&time.as_millis())
        })
    }
}
