//! Proof interval: gathers the private readings of all streams, and schedules their shared bundles.
//!
//! Invariants: with an interval, each private reading other than an EPCIS event passes here, so the
//! chunks of a stream keep the order of its messages. A bundle has at most one chunk of a stream,
//! on which the restore check relies. One such bundle is sealed and submitted at a time.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use weft_core::{
    market::batch::{CHUNK_BYTES_MAX, SealedBatch},
    time::Time,
    tx::{Bundle, StreamName},
};
use weft_registry::{DeviceName, EventStream};

use super::{Backlog, DeviceQueue, Packing, ScheduledBatch, Waiting};
use crate::{
    live::journal_stream,
    queue::{Content, Entry, entry::BODY_MESSAGES_MAX},
    upload::MessageId,
};

/// Maximum messages of a chunk. A stream with so many does not wait for the end of the interval.
const CHUNK_MESSAGES_MAX: usize = 1_024;

/// Upper bound of the length of a member without the name of its stream, in bytes.
const MEMBER_BYTES: usize = SealedBatch::BYTES + 24;

/// The private readings that wait for a bundle.
#[derive(Debug)]
pub(super) struct Gathered {
    streams: BTreeMap<StreamName, StreamQueue>,
    /// The number of streams of each device that has some.
    devices: BTreeMap<DeviceName, usize>,
    /// The streams that wait no longer, each with its last message for which that holds.
    due: BTreeMap<StreamName, MessageId>,
    /// Arrival of the oldest message that is not due.
    opened: Option<Time>,
    /// The devices of the bundle that is being submitted.
    pub(super) sending: BTreeSet<DeviceName>,
    /// Earliest time of the next bundle, after a failure.
    pub(super) not_before: Time,
}

#[derive(Debug)]
struct StreamQueue {
    device: DeviceName,
    /// Never empty.
    waiting: VecDeque<Waiting>,
}

impl StreamQueue {
    /// The number of messages that can form the next chunk. Each of them is read from the disk, so
    /// the count ends with the bytes of a chunk.
    fn chunk_length(&self) -> usize {
        let mut bytes = 0;
        for (before, one) in self.waiting.iter().take(CHUNK_MESSAGES_MAX).enumerate() {
            bytes += one.bytes;
            if one.is_history || bytes > CHUNK_BYTES_MAX as u64 {
                return before.max(1);
            }
        }
        CHUNK_MESSAGES_MAX
    }
}

impl Gathered {
    pub(super) const fn new() -> Self {
        Self {
            streams: BTreeMap::new(),
            devices: BTreeMap::new(),
            due: BTreeMap::new(),
            opened: None,
            sending: BTreeSet::new(),
            not_before: Time::ZERO,
        }
    }

    pub(super) fn add(&mut self, stream: &StreamName, entry: &Entry, packing: Packing) {
        let new = || {
            *self.devices.entry(entry.device.clone()).or_default() += 1;
            StreamQueue { device: entry.device.clone(), waiting: VecDeque::new() }
        };
        let queue = &mut self.streams.entry(stream.clone()).or_insert_with(new).waiting;
        let Entry { id, received, .. } = *entry;
        let at = queue.partition_point(|other| other.id < id);
        queue.insert(
            at,
            Waiting {
                id,
                received,
                bytes: entry.bytes(),
                member_bytes: None,
                held_until: Time::ZERO,
                is_history: entry.content.is_history(),
                is_public_reading: false,
            },
        );
        if packing == Packing::Prompt || queue.len() >= CHUNK_MESSAGES_MAX {
            let last = self.due.entry(stream.clone()).or_insert(id);
            *last = id.max(*last);
        } else {
            self.opened = Some(self.opened.map_or(received, |opened| opened.min(received)));
        }
    }

    pub(super) fn remove(&mut self, stream: &StreamName, id: MessageId) -> Option<Waiting> {
        let queue = &mut self.streams.get_mut(stream)?.waiting;
        let removed = queue.remove(queue.binary_search_by_key(&id, |one| one.id).ok()?);
        let first = queue.front().map(|one| one.id);
        if first.is_none_or(|first| self.due.get(stream).is_some_and(|last| *last < first)) {
            self.due.remove(stream);
        }
        if first.is_none()
            && let Some(StreamQueue { device, .. }) = self.streams.remove(stream)
            && let Some(others @ 1..) = self.devices.remove(&device).map(|count| count - 1)
        {
            self.devices.insert(device, others);
        }
        removed
    }

    pub(super) fn has_device(&self, device: &DeviceName) -> bool {
        self.devices.contains_key(device) || self.sending.contains(device)
    }

    /// The oldest message of `device`.
    pub(super) fn first_of(&self, device: &DeviceName) -> Option<MessageId> {
        self.oldest().filter(|(other, _)| *other == device).map(|(_, first)| first.id).min()
    }

    /// Makes all messages of `device` due.
    pub(super) fn release_device(&mut self, device: &DeviceName) {
        let own = self.streams.iter().filter(|(_, queue)| queue.device == *device);
        let newest = own.filter_map(|(name, queue)| Some((name.clone(), queue.waiting.back()?.id)));
        self.due.extend(newest);
    }

    /// The device and the oldest message of each stream.
    pub(super) fn oldest(&self) -> impl Iterator<Item = (&DeviceName, &Waiting)> {
        self.streams.values().filter_map(|queue| Some((&queue.device, queue.waiting.front()?)))
    }

    pub(super) fn messages_mut(&mut self) -> impl Iterator<Item = &mut Waiting> {
        self.streams.values_mut().flat_map(|queue| &mut queue.waiting)
    }

    /// Makes all messages with a number below `end` due.
    fn release_below(&mut self, end: u64) {
        for (stream, queue) in &self.streams {
            let mut newest = queue.waiting.iter().rev();
            if let Some(one) = newest.find(|one| one.id.0 < end) {
                let last = self.due.entry(stream.clone()).or_insert(one.id);
                *last = one.id.max(*last);
            }
        }
    }

    /// Takes the due streams that fit into one body, those with the oldest messages first.
    fn select(
        &self,
        members_max: usize,
        public: &BTreeMap<DeviceName, DeviceQueue>,
    ) -> Vec<ScheduledBatch> {
        let leading = |queue: &StreamQueue| {
            let end = public.get(&queue.device).and_then(DeviceQueue::private_end);
            queue.waiting.partition_point(|one| end.is_none_or(|end| one.id < end))
        };
        let due = self.due.keys().filter_map(|stream| self.streams.get_key_value(stream));
        let mut due = Vec::from_iter(due.filter(|(_, queue)| leading(queue) > 0));
        due.sort_by_key(|(_, queue)| queue.waiting.front().map(|one| one.id));
        let mut selected = Vec::new();
        let mut bytes = 0;
        let mut count = 0;
        for (stream, queue) in due.into_iter().take(members_max) {
            let taken = queue.waiting.iter().take(queue.chunk_length().min(leading(queue)));
            bytes += MEMBER_BYTES + stream.as_str().len();
            count += taken.len();
            if bytes > Bundle::MEMBERS_BYTES_MAX || count > BODY_MESSAGES_MAX {
                break;
            }
            let messages = taken.map(|one| (one.id, one.received)).collect();
            let device = queue.device.clone();
            selected.push(ScheduledBatch { device, messages, is_batched: true });
        }
        selected
    }
}

impl Backlog {
    /// The stream of a message that waits for the proof interval.
    pub(super) fn gathered_stream<'a>(&self, entry: &'a Entry) -> Option<&'a StreamName> {
        let (Content::Private { stream, .. } | Content::History { stream, .. }) = &entry.content
        else {
            return None;
        };
        let has_interval = !self.limits.proof_interval.is_zero();
        (has_interval && EventStream::parse(stream.as_str()).is_none()).then_some(stream)
    }

    /// Time for which no waiting message becomes due by itself: the rest of the proof interval,
    /// or zero while a message waits for anything else.
    pub(crate) fn rest_time(&self, now: Time) -> Duration {
        let Gathered { streams, due, opened, .. } = &self.gathered;
        if !due.is_empty() || self.queues.values().any(|queue| !queue.waiting.is_empty()) {
            return Duration::ZERO;
        }
        match opened {
            Some(opened) => {
                let elapsed = Duration::from_millis(now.as_millis().abs_diff(opened.as_millis()));
                self.limits.proof_interval.saturating_sub(elapsed)
            }
            None if streams.is_empty() => Duration::MAX,
            None => Duration::ZERO,
        }
    }

    /// Lets the gathered messages with a number below `end` leave at once.
    pub(crate) fn end_proof_interval(&mut self, end: u64) {
        self.gathered.release_below(end);
    }

    /// Number of the gathered entries of a site's journal.
    pub(crate) fn journal_count(&self) -> usize {
        let streams = self.gathered.streams.iter();
        let own = streams.filter(|(name, _)| journal_stream(name.as_str()).is_some());
        own.map(|(_, queue)| queue.waiting.len()).sum()
    }

    /// Lets the gathered messages of one stream leave at once.
    pub(crate) fn release_stream(&mut self, stream: &StreamName) {
        let Gathered { streams, due, .. } = &mut self.gathered;
        if let Some(newest) = streams.get(stream).and_then(|queue| queue.waiting.back()) {
            due.insert(stream.clone(), newest.id);
        }
    }

    /// Returns the messages of each chunk of the next bundle. Unless there are none, no further
    /// bundle follows before [`Self::release_chunks`].
    pub(crate) fn next_chunks(&mut self, now: Time) -> Vec<ScheduledBatch> {
        let interval = self.limits.proof_interval.as_millis();
        let gathered = &mut self.gathered;
        // A step of the clock in either direction ends the interval.
        let elapsed = gathered.opened.map(|opened| now.as_millis().abs_diff(opened.as_millis()));
        if elapsed.is_some_and(|elapsed| u128::from(elapsed) >= interval) {
            gathered.opened = None;
            gathered.release_below(u64::MAX);
        }
        if !gathered.sending.is_empty() || now < gathered.not_before {
            return Vec::new();
        }
        let members_max = if self.traffic.is_allowed { Bundle::MEMBERS_MAX } else { 1 };
        let selected = gathered.select(members_max, &self.queues);
        gathered.sending.extend(selected.iter().map(|chunk| chunk.device.clone()));
        selected
    }

    /// Ends the bundle of [`Self::next_chunks`]. The next one starts at `not_before` at the
    /// earliest.
    pub(crate) fn release_chunks(&mut self, not_before: Time) {
        self.gathered.sending.clear();
        self.gathered.not_before = self.gathered.not_before.max(not_before);
        self.order_changed();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::{
        address::Address, device::AccountRef, digest::KeyId, market::batch::Reading,
        tx::ContentType,
    };

    use super::*;
    use crate::queue::Limits;

    const INTERVAL_MS: u64 = 60_000;

    fn backlog() -> Backlog {
        let mut backlog = Backlog::new(Limits {
            count: 1 << 20,
            bytes: 1 << 30,
            drain_per_second: 10,
            batch: 256,
            batch_wait: Duration::from_secs(10),
            proof_interval: Duration::from_millis(INTERVAL_MS),
        });
        backlog.allow_bundles();
        backlog
    }

    fn entry(id: u64, sensor: u16, ms: u64) -> Entry {
        let received = Time::from_millis(ms);
        let content = Content::Private {
            device: AccountRef { address: Address::of(KeyId([1; 32])), generation: 1 },
            stream: StreamName::parse(&format!("s{sensor}/temp")).unwrap(),
            reading: Reading { time: received, content_type: ContentType::JSON, bytes: vec![1] },
        };
        Entry {
            id: MessageId(id),
            device: format!("s{sensor}").parse().unwrap(),
            received,
            content,
        }
    }

    /// Sends each bundle that is due, and returns the numbers of its messages by chunk.
    fn drain(backlog: &mut Backlog, all: &[Entry], ms: u64) -> Vec<Vec<Vec<u64>>> {
        let mut bundles = Vec::new();
        loop {
            let chunks = backlog.next_chunks(Time::from_millis(ms));
            if chunks.is_empty() {
                return bundles;
            }
            assert!(backlog.next_chunks(Time::from_millis(ms)).is_empty());
            let numbers = |chunk: &ScheduledBatch| chunk.messages.iter().map(|it| it.0.0).collect();
            let bundle: Vec<Vec<u64>> = chunks.iter().map(numbers).collect();
            let sent = all.iter().filter(|one| bundle.iter().any(|ids| ids.contains(&one.id.0)));
            backlog.remove(&Vec::from_iter(sent.cloned()));
            backlog.release_chunks(Time::ZERO);
            bundles.push(bundle);
        }
    }

    #[test]
    fn large_readings_are_scheduled_by_their_bytes() {
        let mut backlog = backlog();
        let mut all = Vec::from_iter((0..40).map(|id| entry(id, 1, 5)));
        for entry in &mut all {
            let Content::Private { reading, .. } = &mut entry.content else { panic!() };
            reading.bytes = vec![1; 64 << 10];
            backlog.add(entry, Packing::Single);
        }
        let chunks = drain(&mut backlog, &all, INTERVAL_MS + 5).concat();
        assert_eq!(Vec::from_iter(chunks.iter().map(Vec::len)), [15, 15, 10]);
    }

    #[test]
    fn readings_share_one_bundle_per_interval_unless_they_are_prompt_or_flushed() {
        let mut backlog = backlog();
        let all = [entry(0, 1, 5), entry(1, 2, 900), entry(2, 1, 30_000), entry(3, 3, 40_000)];
        let packings = [Packing::Single, Packing::Batch, Packing::Single, Packing::Prompt];
        all.iter().zip(packings).for_each(|(entry, packing)| backlog.add(entry, packing));
        assert_eq!(backlog.next_batch(Time::from_millis(50_000), true), None);
        assert_eq!(drain(&mut backlog, &all, 40_000), [[[3]]]);
        assert!(drain(&mut backlog, &all, INTERVAL_MS + 4).is_empty());
        assert_eq!(drain(&mut backlog, &all, INTERVAL_MS + 5), [[vec![0, 2], vec![1]]]);

        let later = [entry(4, 1, 70_000), entry(5, 2, 70_001)];
        later.iter().for_each(|entry| backlog.add(entry, Packing::Single));
        backlog.end_proof_interval(5);
        assert_eq!(drain(&mut backlog, &later, 70_002), [[[4]]]);
        assert_eq!(backlog.stats().count, 1);
    }

    #[test]
    fn the_sender_rests_until_the_end_of_the_interval_unless_another_message_waits() {
        let mut backlog = backlog();
        let rest = |backlog: &Backlog, ms| backlog.rest_time(Time::from_millis(ms));
        assert_eq!(rest(&backlog, 0), Duration::MAX);
        let all = [entry(0, 1, 1_000), entry(1, 2, 21_000)];
        all.iter().for_each(|entry| backlog.add(entry, Packing::Single));
        assert_eq!(rest(&backlog, 21_000), Duration::from_secs(40));
        assert_eq!(rest(&backlog, 61_000), Duration::ZERO);
        assert_eq!(drain(&mut backlog, &all, 61_000).len(), 1);
        assert_eq!(rest(&backlog, 61_000), Duration::MAX);

        let content = Content::Reading {
            stream: "s1/door".to_owned(),
            content_type: ContentType::JSON,
            time: Time::ZERO,
            bytes: vec![1],
        };
        let public = Entry { content, ..entry(2, 1, 62_000) };
        for (entry, packing) in [(public, Packing::Batch), (entry(3, 1, 62_000), Packing::Prompt)] {
            backlog.add(&entry, packing);
            assert_eq!(rest(&backlog, 62_000), Duration::ZERO);
            backlog.remove(&[entry]);
            assert_eq!(rest(&backlog, 62_000), Duration::MAX);
        }
    }

    #[test]
    fn imported_readings_are_a_chunk_of_their_own_among_live_ones() {
        let mut backlog = backlog();
        let imported = |id| {
            let live = entry(id, 1, 5);
            let Content::Private { device, stream, reading } = live.content else { panic!() };
            Entry { content: Content::History { device, stream, readings: vec![reading] }, ..live }
        };
        let all = [entry(0, 1, 5), entry(1, 1, 5), imported(2), imported(3), entry(4, 1, 5)];
        all.iter().for_each(|entry| backlog.add(entry, Packing::Prompt));
        let chunks = drain(&mut backlog, &all, 5).concat();
        assert_eq!(chunks, [vec![0, 1], vec![2], vec![3], vec![4]]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn each_reading_leaves_once_in_the_order_of_its_stream_and_within_the_interval(
            arrivals in prop::collection::vec((0..400_u16, 0..400_u64, any::<u8>()), 1..600),
        ) {
            let mut backlog = backlog();
            let mut all = Vec::new();
            let mut sent = Vec::new();
            let mut now = 0;
            for (id, (sensor, pause, chance)) in (0..).zip(arrivals) {
                now += pause;
                all.push(entry(id, sensor, now));
                let packing = if chance == 0 { Packing::Prompt } else { Packing::Single };
                backlog.add(all.last().unwrap(), packing);
                let rest = backlog.rest_time(Time::from_millis(now));
                let bundles = drain(&mut backlog, &all, now);
                prop_assert!(bundles.is_empty() || rest.is_zero());
                sent.extend(bundles);
                let oldest = backlog.stats().oldest.map_or(now, Time::as_millis);
                prop_assert!(now - oldest < INTERVAL_MS);
            }
            sent.extend(drain(&mut backlog, &all, now + INTERVAL_MS));

            let mut left = BTreeMap::<_, VecDeque<_>>::new();
            all.iter().for_each(|one| left.entry(&one.device).or_default().push_back(one.id.0));
            for id in sent.into_iter().flatten().flatten() {
                let device = &all.iter().find(|one| one.id.0 == id).unwrap().device;
                prop_assert_eq!(left.get_mut(device).unwrap().pop_front(), Some(id));
            }
            prop_assert!(left.values().all(VecDeque::is_empty));
            prop_assert_eq!(backlog.stats().bytes, 0);
        }
    }
}
