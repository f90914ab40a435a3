//! Clock steps: corrects the times of arrival of waiting messages after the system clock was set.

use weft_core::time::{Span, Time};

use super::{Backlog, Packing};
use crate::{clock::Clock, queue::Entry};

impl Backlog {
    /// Corrects the timestamps after a step of the system clock.
    pub(crate) fn follow_clock(&mut self, clock: &Clock) {
        if let Some(step_ms) = clock.take_step() {
            self.shift(step_ms, clock.now());
        }
    }

    /// Corrects times of arrival after the clock was set by `step_ms`. The clock now shows `now`,
    /// so messages of the last two seconds arrived after the step.
    pub(super) fn shift(&mut self, step_ms: i64, now: Time) {
        let after = now.before(Span::from_secs(2))..=now;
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
}
