//! Bundle scheduler: gathers the readings of all devices while the gateway is busy.
//!
//! Full bundles leave together too, because a burst needs as few commits as one transaction.
//!
//! Invariant: a bundle takes the oldest messages of each of its devices, and counts as their batch
//! in flight. So bundles and other bodies keep the order of a device.

use std::{collections::VecDeque, ops::Bound};

use weft_core::{time::Time, tx::Bundle};
use weft_registry::DeviceName;

use super::{Backlog, DeviceQueue, LIVE_BODIES_MAX, Waiting, age};
use crate::upload::MessageId;

/// Readings within [`WINDOW_MS`] that leave at once. Beyond this number, readings gather.
const QUIET_READINGS_MAX: usize = 4;
const WINDOW_MS: u64 = 1_000;

/// Age of a reading at which its bundle is due, in ms. The sender looks every 100 ms.
const GATHER_MS: u64 = 900;

/// Size of the waiting members at which their bundles leave early, in bytes.
const BURST_BYTES: usize = 8 * Bundle::MEMBERS_BYTES_MAX;

/// Message of a scheduled bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledMember {
    pub(crate) device: DeviceName,
    pub(crate) id: MessageId,
    /// Time of arrival.
    pub(crate) received: Time,
}

/// Rate of the messages that can be members.
#[derive(Debug)]
pub(super) struct Traffic {
    pub(super) is_allowed: bool,
    waiting: usize,
    /// Size of the waiting members, in bytes.
    bytes: usize,
    /// The newest message of the last burst. No message up to this one gathers any longer.
    burst_end: Option<MessageId>,
    /// The last times of arrival, oldest first.
    arrivals: [Time; QUIET_READINGS_MAX + 1],
    /// Device served last.
    last: Option<DeviceName>,
}

impl Traffic {
    pub(super) const fn new() -> Self {
        let arrivals = [Time::ZERO; QUIET_READINGS_MAX + 1];
        Self { is_allowed: false, waiting: 0, bytes: 0, burst_end: None, arrivals, last: None }
    }

    pub(super) fn add(&mut self, received: Time, bytes: u16) {
        self.bytes += usize::from(bytes);
        self.waiting += 1;
        self.arrivals.rotate_left(1);
        let [.., newest] = &mut self.arrivals;
        *newest = received;
    }

    pub(super) fn remove(&mut self, bytes: u16) {
        self.bytes -= usize::from(bytes);
        self.waiting -= 1;
    }

    pub(super) const fn is_gathering(&self, now: Time) -> bool {
        let [oldest, ..] = self.arrivals;
        let is_busy = now.as_millis().abs_diff(oldest.as_millis()) < WINDOW_MS;
        self.is_allowed && (is_busy || self.waiting > QUIET_READINGS_MAX)
    }
}

impl DeviceQueue {
    /// Whether the next messages are members. A device that mixes them with other messages sends
    /// all as one batch, because each change between the two kinds would wait for a bundle.
    pub(super) fn has_members(&self) -> bool {
        let is_member = |one: &Waiting| one.member_bytes.is_some();
        !self.is_batched
            && (self.singles == 0 || self.waiting.iter().take(LIVE_BODIES_MAX).all(is_member))
    }
}

impl Backlog {
    /// Lets readings gather from now on.
    pub(crate) const fn allow_bundles(&mut self) {
        self.traffic.is_allowed = true;
    }

    /// Whether members gather at `now`, and only their age makes them due.
    pub(crate) const fn has_room_to_gather(&self, now: Time) -> bool {
        self.traffic.is_gathering(now) && !self.is_crowded()
    }

    /// Whether more gathering would limit the throughput.
    const fn is_crowded(&self) -> bool {
        self.traffic.bytes >= BURST_BYTES || !self.has_room(self.count, self.bytes)
    }

    /// Returns the messages of a bundle that is due at `now`, in ascending order, and marks
    /// their devices as sending. Empty without such a bundle.
    pub(crate) fn next_bundle(&mut self, now: Time) -> Vec<ScheduledMember> {
        if !self.traffic.is_gathering(now) {
            return Vec::new();
        }
        let (selected, is_full) = self.select_members(now);
        let oldest = || self.ready_devices(now).filter_map(|(_, queue)| queue.waiting.front());
        let mut burst_end = self.traffic.burst_end;
        if oldest().all(|one| Some(one.id) > burst_end) {
            let is_due = oldest().any(|one| age(one, now) >= GATHER_MS);
            // The bundles of one device leave one by one, so their wait would save no commits.
            let fills_bundle =
                |(_, queue): (_, &DeviceQueue)| queue.waiting.len() >= selected.len();
            let is_pressing = self.is_crowded() || self.ready_devices(now).any(fills_bundle);
            if !(is_due || (is_full && is_pressing)) {
                return Vec::new();
            }
            let newest = self.ready_devices(now).filter_map(|(_, queue)| queue.waiting.back());
            burst_end = newest.map(|one| one.id).max();
        }
        let mut members = Vec::from_iter(selected.into_iter().map(|(device, one)| {
            ScheduledMember { device: device.clone(), id: one.id, received: one.received }
        }));
        self.traffic.burst_end = burst_end;
        self.traffic.last = members.last().map(|member| member.device.clone());
        for member in &members {
            self.queues.entry(member.device.clone()).or_default().is_sending = true;
        }
        members.sort_unstable_by_key(|member| member.id);
        members
    }

    /// The devices whose next messages can join a bundle, in round-robin order.
    fn ready_devices(&self, now: Time) -> impl Iterator<Item = (&DeviceName, &DeviceQueue)> {
        let last = self.traffic.last.as_ref();
        let behind = last.map_or(Bound::Unbounded, Bound::Excluded);
        let first = self.queues.range::<DeviceName, _>((behind, Bound::Unbounded));
        let rest = last.into_iter().flat_map(|last| self.queues.range::<DeviceName, _>(..=last));
        first.chain(rest).filter(move |(_, queue)| queue.is_free(now) && queue.has_members())
    }

    /// Takes one message of each ready device in turn. Also returns whether the bundle is full.
    fn select_members(&self, now: Time) -> (Vec<(&DeviceName, &Waiting)>, bool) {
        let ready = self.ready_devices(now).map(|(name, queue)| (name, queue.leading()));
        let mut turns = VecDeque::from_iter(ready.take(Bundle::MEMBERS_MAX));
        let mut selected = Vec::new();
        let mut room = Bundle::MEMBERS_BYTES_MAX;
        while let Some((device, mut messages)) = turns.pop_front() {
            let Some(one @ Waiting { member_bytes: Some(bytes), .. }) = messages.next() else {
                continue;
            };
            let Some(left) = room.checked_sub(usize::from(*bytes)) else { return (selected, true) };
            room = left;
            selected.push((device, one));
            if selected.len() == Bundle::MEMBERS_MAX {
                return (selected, true);
            }
            turns.push_back((device, messages));
        }
        (selected, false)
    }
}
