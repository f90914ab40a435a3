//! Fair scheduler of waiting messages, by device: limits, ages, and the next batch to send.
//!
//! A device is *live* while its oldest message is young, otherwise *lagging*. The devices of each
//! class are served round robin. Lagging devices have a guaranteed rate. Beyond it, live devices
//! have priority and lagging ones use the spare capacity. So a device that reconnects after a day
//! neither delays others nor starves. After an outage that left all devices lagging, the full
//! capacity is used.
//!
//! Invariant: a device has at most one batch in flight, and its bodies are submitted one after
//! another, so its messages reach the ledger in order. Only a report to an agreement sorts them.
//!
//! After the system clock was set, the times of arrival of waiting messages are corrected.
//!
//! Left out on purpose: clocks and the disk. Time is an argument, and the scheduler holds only
//! numbers.

mod bundles;
mod interval;
mod order;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use weft_core::time::{Span, Time};
use weft_registry::{DeviceName, EventStream};
use weft_sealed::access::FLEET_READINGS_MAX;

use self::bundles::Traffic;
use self::interval::Gathered;
use super::{Content, Entry, corrections::Corrections, has_derived_name, member_of};
use crate::clock::{Clock, Start};
use crate::upload::MessageId;

pub(crate) use self::{bundles::ScheduledMember, order::is_public_reading};

/// Maximum age of the oldest message of a live device, in milliseconds.
const LIVE_BELOW_MS: u64 = 30_000;

/// Maximum bodies per scheduled batch of a live device. They share one request and its disk syncs,
/// which take longer than the other steps.
const LIVE_BODIES_MAX: usize = 64;

/// The same for a lagging device: fewer, so that live devices wait less for the node.
const LAGGING_BODIES_MAX: usize = 16;

/// Maximum wait of an urgent message for its batch, in milliseconds. EPCIS clients poll only a few
/// times, and an agreement can pay before a later reading.
const URGENT_WAIT_MS: u64 = 1_000;

/// Limits of the queue and of batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Maximum waiting messages.
    pub(crate) count: usize,
    /// Maximum size of the waiting messages, in bytes.
    pub(crate) bytes: u64,
    /// Guaranteed rate of lagging devices, in messages per second.
    pub(crate) drain_per_second: u32,
    /// Maximum messages per body, for devices with batching.
    pub(crate) batch: usize,
    /// Maximum time that the first message of a batch waits for others.
    pub(crate) batch_wait: Duration,
    /// Time for which private readings gather; zero if they are sent like public ones.
    pub(crate) proof_interval: Duration,
}

/// The kind of body that a message may share with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Packing {
    /// None.
    Single,
    /// A batch of its stream.
    Batch,
    /// A bundle with the readings of all devices, while the gateway is busy.
    Bundle,
    /// None, and a private reading does not wait for the end of the proof interval.
    Prompt,
}

/// Queue statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueStats {
    pub(crate) count: usize,
    pub(crate) bytes: u64,
    pub(crate) devices: usize,
    /// Time of arrival of the oldest message.
    pub(crate) oldest: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    id: MessageId,
    received: Time,
    bytes: u64,
    /// Length in a bundle, in bytes; `None` if the message cannot be a member.
    member_bytes: Option<u16>,
    /// Until this time, the message starts no batch, and later messages pass it.
    held_until: Time,
    /// Whether the message has imported readings, and thus is a chunk by itself.
    is_history: bool,
    is_public_reading: bool,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct DeviceQueue {
    waiting: VecDeque<Waiting>,
    /// Number of waiting messages that cannot be members of a bundle.
    singles: usize,
    is_batched: bool,
    is_fleet: bool,
    /// Whether a public reading is among the messages, or was since the queue began.
    has_public: bool,
    /// Messages from this number on wait for private readings of the device.
    behind_from: Option<MessageId>,
    /// The newest urgent message, up to which batches wait [`URGENT_WAIT_MS`].
    last_urgent: Option<MessageId>,
    is_sending: bool,
    /// Earliest time of the next batch, after a failure.
    not_before: Time,
}

impl DeviceQueue {
    /// Maximum messages per body, with batching.
    const fn batch_max(&self, limits: &Limits) -> usize {
        if self.is_fleet { FLEET_READINGS_MAX } else { limits.batch }
    }

    /// The waiting messages that are not held.
    fn due(&self, now: Time) -> impl Iterator<Item = &Waiting> {
        self.leading().filter(move |one| one.held_until <= now)
    }

    fn is_free(&self, now: Time) -> bool {
        !self.is_sending && now >= self.not_before && self.leading().next().is_some()
    }
}

/// Scheduling class of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Live,
    Lagging,
}

impl Class {
    /// Returns the class of a device; `None` if no message is due.
    fn of(queue: &DeviceQueue, now: Time) -> Option<Self> {
        let is_live = age(queue.due(now).next()?, now) < LIVE_BELOW_MS;
        Some(if is_live { Self::Live } else { Self::Lagging })
    }
}

/// Waiting messages of all devices.
#[derive(Debug)]
pub(crate) struct Backlog {
    limits: Limits,
    queues: BTreeMap<DeviceName, DeviceQueue>,
    count: usize,
    bytes: u64,
    /// Number of all messages that were added, also those that have left.
    pub(crate) added: u64,
    /// Device served last, for each class.
    last: [Option<DeviceName>; 2],
    /// Tokens of lagging devices, in thousandths of a message. Negative after a large batch.
    lagging_tokens: i64,
    /// Whether the last batch was that of a lagging device.
    was_lagging: bool,
    refilled: Time,
    traffic: Traffic,
    gathered: Gathered,
    /// The devices with both public and private readings; see [`order`].
    changed: BTreeSet<DeviceName>,
    /// Bytes that may still be added before the disk is measured again.
    disk_allowance: u64,
    pub(crate) corrections: Corrections,
    /// Time at which the waiting messages were loaded. It limits their times of arrival.
    pub(crate) start: Start,
}

/// Messages that a device may send next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledBatch {
    pub(crate) device: DeviceName,
    /// Oldest waiting messages in order, with their time of arrival.
    pub(crate) messages: Vec<(MessageId, Time)>,
    /// Whether the messages form one body. Otherwise each message has its own body.
    pub(crate) is_batched: bool,
}

impl Backlog {
    pub(crate) const fn new(limits: Limits) -> Self {
        Self {
            limits,
            queues: BTreeMap::new(),
            count: 0,
            bytes: 0,
            added: 0,
            last: [None, None],
            lagging_tokens: 0,
            was_lagging: false,
            refilled: Time::ZERO,
            traffic: Traffic::new(),
            gathered: Gathered::new(),
            changed: BTreeSet::new(),
            disk_allowance: u64::MAX,
            corrections: Corrections::NONE,
            start: Start { shown: Time::ZERO, corrected: Time::ZERO },
        }
    }

    /// Refuses new messages after further `bytes`, because of the state of the disk.
    pub(crate) const fn set_disk_allowance(&mut self, bytes: u64) {
        self.disk_allowance = bytes;
    }

    /// Bytes of new messages that the disk can take.
    pub(crate) const fn disk_allowance(&self) -> u64 {
        self.disk_allowance
    }

    /// Whether `count` further messages with a total of `bytes` fit into the queue.
    pub(crate) const fn has_room(&self, count: usize, bytes: u64) -> bool {
        self.disk_allowance > 0
            && self.count.saturating_add(count) <= self.limits.count
            && self.bytes.saturating_add(bytes) <= self.limits.bytes
    }

    /// Adds a waiting message. A requeued message returns to its old position.
    pub(crate) fn add(&mut self, entry: &Entry, packing: Packing) {
        let bytes = entry.bytes();
        self.count += 1;
        self.added += 1;
        self.bytes += bytes;
        self.disk_allowance = self.disk_allowance.saturating_sub(bytes);
        if let Some(stream) = self.gathered_stream(entry) {
            self.gathered.add(stream, entry, packing);
            return self.order_device(&entry.device);
        }
        let is_batched = packing == Packing::Batch;
        let queue = self.queues.entry(entry.flow().clone()).or_default();
        queue.is_fleet = matches!(entry.content, Content::Fleet(_));
        let is_public_reading = is_public_reading(&entry.content);
        queue.has_public = queue.has_public || is_public_reading;
        // One message without batching must not turn a bulk write into a body per reading.
        let has_full_batch = queue.is_batched && queue.waiting.len() >= self.limits.batch;
        let is_event = matches!(&entry.content, Content::Private { stream, .. }
            if EventStream::parse(stream.as_str()).is_some());
        queue.is_batched = is_batched || queue.is_fleet || has_full_batch || is_event;
        let is_urgent = match &entry.content {
            Content::Reading { stream, .. } => has_derived_name(stream),
            _ => is_event,
        };
        queue.last_urgent = queue.last_urgent.max(is_urgent.then_some(entry.id));
        let member = (packing == Packing::Bundle).then(|| member_of(entry)).flatten();
        let member_bytes = member.and_then(|member| member.encoded_bytes().try_into().ok());
        match member_bytes {
            Some(bytes) => self.traffic.add(entry.received, bytes),
            None => queue.singles += 1,
        }
        let waiting = Waiting {
            id: entry.id,
            received: entry.received,
            bytes,
            member_bytes,
            held_until: Time::ZERO,
            is_history: entry.content.is_history(),
            is_public_reading,
        };
        let at = queue.waiting.partition_point(|other| other.id < entry.id);
        queue.waiting.insert(at, waiting);
        self.order_device(&entry.device);
    }

    /// Removes messages that are in flight now.
    pub(crate) fn remove(&mut self, entries: &[Entry]) {
        for entry in entries {
            if let Some(stream) = self.gathered_stream(entry) {
                if let Some(removed) = self.gathered.remove(stream, entry.id) {
                    self.count -= 1;
                    self.bytes -= removed.bytes;
                }
                continue;
            }
            let Some(queue) = self.queues.get_mut(entry.flow()) else { continue };
            let at = queue.waiting.partition_point(|other| other.id < entry.id);
            if queue.waiting.get(at).is_none_or(|found| found.id != entry.id) {
                continue;
            }
            if let Some(removed) = queue.waiting.remove(at) {
                self.count -= 1;
                self.bytes -= removed.bytes;
                match removed.member_bytes {
                    Some(bytes) => self.traffic.remove(bytes),
                    None => queue.singles -= 1,
                }
            }
        }
        self.order_changed();
    }

    /// Returns the next batch to send at `now`, and marks its device as sending. `is_idle` allows
    /// lagging devices to exceed their guaranteed rate.
    pub(crate) fn next_batch(&mut self, now: Time, is_idle: bool) -> Option<ScheduledBatch> {
        self.refill(now);
        let has_tokens = self.lagging_tokens >= 1_000;
        let behind = self.next_device(Class::Lagging, now);
        // A live device is served between two lagging ones, however many tokens were saved.
        let is_first = has_tokens && !self.was_lagging;
        let device = match behind {
            Some(behind) if is_first => behind,
            other => {
                self.next_device(Class::Live, now).or(other.filter(|_| has_tokens || is_idle))?
            }
        };
        let queue = self.queues.get_mut(&device)?;
        let class = Class::of(queue, now)?;
        queue.is_sending = true;
        let is_batched = queue.is_batched;
        let most = match class {
            _ if is_batched => queue.batch_max(&self.limits),
            Class::Live => LIVE_BODIES_MAX,
            Class::Lagging => LAGGING_BODIES_MAX,
        };
        let messages = Vec::from_iter(queue.due(now).take(most).map(|one| (one.id, one.received)));
        self.was_lagging = class == Class::Lagging;
        if self.was_lagging && has_tokens {
            let sent = i64::try_from(messages.len()).unwrap_or(i64::MAX);
            self.lagging_tokens = self.lagging_tokens.saturating_sub(sent.saturating_mul(1_000));
        }
        if let Some(last) = self.last.get_mut(class as usize) {
            *last = Some(device.clone());
        }
        Some(ScheduledBatch { device, messages, is_batched })
    }

    /// Returns up to `count` further messages of the device of `batch`, with their time of arrival.
    pub(crate) fn waiting_beside(
        &self,
        batch: &ScheduledBatch,
        count: usize,
    ) -> Vec<(MessageId, Time)> {
        let waiting = self.queues.get(&batch.device).into_iter().flat_map(|queue| &queue.waiting);
        let others = waiting
            .filter(|one| batch.messages.binary_search_by_key(&one.id, |(id, _)| *id).is_err());
        others.take(count).map(|one| (one.id, one.received)).collect()
    }

    /// Keeps waiting messages out of batches before `until`. An earlier time ends their wait.
    pub(crate) fn delay(&mut self, entries: &[Entry], until: Time) {
        for entry in entries {
            if let Some(queue) = self.queues.get_mut(entry.flow())
                && let Ok(at) = queue.waiting.binary_search_by_key(&entry.id, |one| one.id)
                && let Some(waiting) = queue.waiting.get_mut(at)
            {
                waiting.held_until = until;
            }
        }
    }

    /// Makes the message `id` urgent, so that its batch gathers no longer than a second.
    pub(crate) fn hurry(&mut self, device: &DeviceName, id: MessageId) {
        if let Some(queue) = self.queues.get_mut(device) {
            queue.last_urgent = queue.last_urgent.max(Some(id));
        }
    }

    /// Returns the next ready device of a class in round-robin order.
    fn next_device(&self, class: Class, now: Time) -> Option<DeviceName> {
        let last = self.last.get(class as usize)?.as_ref();
        let behind = last.map_or(Bound::Unbounded, Bound::Excluded);
        let first = self.queues.range::<DeviceName, _>((behind, Bound::Unbounded));
        let rest = last.into_iter().flat_map(|last| self.queues.range::<DeviceName, _>(..=last));
        let mut ready = first
            .chain(rest)
            .filter(|(_, queue)| Class::of(queue, now) == Some(class) && self.is_ready(queue, now));
        ready.next().map(|(name, _)| name.clone())
    }

    fn is_ready(&self, queue: &DeviceQueue, now: Time) -> bool {
        let Some(oldest) = queue.due(now).next() else { return false };
        if !queue.is_free(now) || (self.traffic.is_gathering(now) && queue.has_members()) {
            return false;
        }
        let wait = u64::try_from(self.limits.batch_wait.as_millis()).unwrap_or(u64::MAX);
        let wait =
            if queue.last_urgent >= Some(oldest.id) { wait.min(URGENT_WAIT_MS) } else { wait };
        let is_full = queue.waiting.len() >= queue.batch_max(&self.limits);
        !queue.is_batched || is_full || age(oldest, now) >= wait
    }

    /// Adds tokens for the elapsed time, up to those of one second.
    fn refill(&mut self, now: Time) {
        let past = now.as_millis().saturating_sub(self.refilled.as_millis()).min(1_000);
        let rate = i64::from(self.limits.drain_per_second);
        let gained = rate.saturating_mul(i64::try_from(past).unwrap_or(1_000));
        self.lagging_tokens = self.lagging_tokens.saturating_add(gained).min(rate.max(1) * 1_000);
        self.refilled = now;
    }

    /// Marks a device as sending, for a body of an earlier run.
    pub(crate) fn mark_sending(&mut self, device: &DeviceName) {
        self.queues.entry(device.clone()).or_default().is_sending = true;
    }

    /// Ends the batch of a device. The next one starts at `not_before` at the earliest.
    pub(crate) fn release(&mut self, device: &DeviceName, not_before: Time) {
        if let Some(queue) = self.queues.get_mut(device) {
            queue.is_sending = false;
            queue.not_before = queue.not_before.max(not_before);
            if queue.waiting.is_empty() {
                self.queues.remove(device);
            }
        }
        self.order_changed();
    }

    /// Delays the next body with `entry` until `not_before`, because a body took no effect.
    pub(crate) fn defer(&mut self, entry: &Entry, not_before: Time) {
        if self.gathered_stream(entry).is_some() {
            self.gathered.not_before = self.gathered.not_before.max(not_before);
        } else if let Some(queue) = self.queues.get_mut(entry.flow()) {
            queue.not_before = queue.not_before.max(not_before);
        }
    }

    /// Returns the queue statistics.
    pub(crate) fn stats(&self) -> QueueStats {
        let queues = self.queues.iter();
        let firsts = queues.filter_map(|(device, queue)| Some((device, queue.waiting.front()?)));
        let firsts = Vec::from_iter(firsts.chain(self.gathered.oldest()));
        // The correction of a clock that started ahead has also moved the messages from before.
        let Start { shown, corrected } = self.start;
        let earliest = if corrected < shown { corrected } else { Time::ZERO };
        QueueStats {
            count: self.count,
            bytes: self.bytes,
            devices: BTreeSet::from_iter(firsts.iter().map(|(device, _)| device)).len(),
            oldest: firsts.iter().map(|(_, first)| first.received.max(earliest)).min(),
        }
    }

    /// Ends the loading at `now`, and corrects the messages that seem to have arrived later. Their
    /// clock was ahead by an unknown time, so they keep their distances, and end with the next
    /// message whose time is possible.
    pub(crate) fn end_loading(&mut self, now: Time) {
        self.start = Start { shown: now, corrected: now };
        let queued = self.queues.values_mut().flat_map(|queue| &mut queue.waiting);
        let mut all = Vec::from_iter(queued.chain(self.gathered.messages_mut()));
        all.sort_unstable_by_key(|waiting| waiting.id);
        // The stored and the corrected time of the following message.
        let mut next_stamp = now;
        let mut next = now;
        for waiting in all.into_iter().rev() {
            let stamp = waiting.received;
            if stamp > now {
                // A longer distance can be the difference between two wrong clocks.
                let distance = next_stamp.since(stamp).min(Span::from_secs(86_400));
                waiting.received = next.before(distance);
            }
            next_stamp = stamp;
            next = waiting.received;
        }
    }

    /// Corrects the timestamps after a step of the system clock.
    pub(crate) fn follow_clock(&mut self, clock: &Clock) {
        if let Some(step_ms) = clock.take_step() {
            self.shift(step_ms, clock.now());
        }
    }

    /// Gives a stored message its corrected time of arrival. Returns the packing for a further
    /// reading of its device.
    pub(crate) fn correct(&self, entry: &mut Entry) -> Packing {
        if let Some(queue) = self.queues.get(entry.flow())
            && let Ok(at) = queue.waiting.binary_search_by_key(&entry.id, |one| one.id)
            && let Some(waiting) = queue.waiting.get(at)
        {
            entry.received = waiting.received;
        }
        let is_batched = self.queues.get(&entry.device).is_some_and(|queue| queue.is_batched);
        if is_batched { Packing::Batch } else { Packing::Single }
    }

    /// Corrects times of arrival after the clock was set by `step_ms`. The clock now shows `now`,
    /// so messages of the last two seconds arrived after the step.
    fn shift(&mut self, step_ms: i64, now: Time) {
        let after = now.before(Span::from_secs(2))..=now;
        let start = self.start.corrected.as_millis().saturating_add_signed(step_ms);
        self.start.corrected = Time::from_millis(start);
        // A pause must not grow by a step back.
        self.queues.values_mut().for_each(|queue| queue.not_before = Time::ZERO);
        self.gathered.not_before = Time::ZERO;
        let queued = self.queues.values_mut().flat_map(|queue| &mut queue.waiting);
        for waiting in queued.chain(self.gathered.messages_mut()) {
            waiting.held_until = Time::ZERO;
            if !after.contains(&waiting.received) {
                let shifted = waiting.received.as_millis().saturating_add_signed(step_ms);
                waiting.received = Time::from_millis(shifted);
            }
        }
    }
}

const fn age(waiting: &Waiting, now: Time) -> u64 {
    now.as_millis().saturating_sub(waiting.received.as_millis())
}

#[cfg(test)]
mod tests;
