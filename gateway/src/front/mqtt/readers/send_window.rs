//! Send window: the messages with QoS 1 that a reader has not acknowledged.
//!
//! Invariant: the progress never passes an unacknowledged message. A resumed session therefore
//! repeats such messages, with DUP and their packet identifiers (MQTT-4.4.0-1).

use std::{collections::VecDeque, num::NonZeroU16};

use weft_api::StreamOrigin;

use super::follower::Place;
use crate::queue::ReaderProgress;

/// Maximum messages from the oldest unacknowledged one on.
const IN_FLIGHT_MAX: u16 = 64;

pub(super) struct SendWindow {
    limit: u16,
    /// The next message.
    next: ReaderProgress,
    /// Progress before each message in flight, and whether the message is acknowledged.
    in_flight: VecDeque<(ReaderProgress, bool)>,
}

impl SendWindow {
    /// `receive_max` is the Receive Maximum of the reader.
    pub(super) fn new(next: ReaderProgress, receive_max: NonZeroU16) -> Self {
        Self { limit: receive_max.get().min(IN_FLIGHT_MAX), next, in_flight: VecDeque::new() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.in_flight.len() >= self.limit.into()
    }

    /// Adds the next message. Returns its packet identifier, and whether it was sent before.
    pub(super) fn push(&mut self) -> (NonZeroU16, bool) {
        let ReaderProgress { packet_id, sent, .. } = self.next;
        self.in_flight.push_back((self.next, false));
        self.next.packet_id = packet_id.checked_add(1).unwrap_or(NonZeroU16::MIN);
        self.next.sent = sent.saturating_sub(1);
        (packet_id, sent > 0)
    }

    /// Records that all messages before `place` in its source were sent.
    pub(super) fn advance(&mut self, place: Place) {
        match place {
            Place::Ledger(cursor) => self.next.cursor = self.next.cursor.max(cursor),
            Place::Local(StreamOrigin::Own, position) => self.next.live = Some(position),
            Place::Local(StreamOrigin::Shared, position) => self.next.shared = Some(position),
        }
    }

    /// Handles a PUBACK. One of an earlier connection can have an unknown identifier.
    pub(super) fn acknowledge(&mut self, id: NonZeroU16) {
        for (message, is_acknowledged) in &mut self.in_flight {
            *is_acknowledged |= message.packet_id == id;
        }
        while self.in_flight.pop_front_if(|(_, is_acknowledged)| *is_acknowledged).is_some() {}
    }

    /// Returns the first message that the reader may lack.
    pub(super) fn progress(&self) -> ReaderProgress {
        let first = self.in_flight.front().map_or(self.next, |(first, _)| *first);
        let in_flight = u16::try_from(self.in_flight.len()).unwrap_or(u16::MAX);
        ReaderProgress { sent: self.next.sent.saturating_add(in_flight), ..first }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{prelude::*, sample::Index};
    use weft_api::LedgerCursor;

    use super::*;

    proptest! {
        /// Each commit has one message. Actions: a send, a PUBACK in any order, a resumption.
        #[test]
        fn a_resumed_window_repeats_exactly_from_the_first_unacknowledged_message(
            actions in prop::collection::vec((0..8_u8, any::<Index>()), 0..200),
        ) {
            let limit = NonZeroU16::new(4).unwrap();
            let packet_id = NonZeroU16::new(u16::MAX - 5).unwrap();
            let cursor = LedgerCursor::after_commit(0);
            let start = ReaderProgress { cursor, live: None, shared: None, packet_id, sent: 0 };
            let mut window = SendWindow::new(start, limit);
            let (mut next, mut open, mut ids) = (1, Vec::new(), BTreeMap::new());
            for (action, index) in actions {
                match action {
                    0..4 if !window.is_full() => {
                        let (id, is_resent) = window.push();
                        window.advance(Place::Ledger(LedgerCursor::after_commit(next)));
                        prop_assert_eq!(ids.insert(next, id), is_resent.then_some(id));
                        open.push(next);
                        next += 1;
                    }
                    4..7 if !open.is_empty() => {
                        window.acknowledge(ids[&open.remove(index.index(open.len()))]);
                    }
                    7 => {
                        next = open.drain(..).next().unwrap_or(next);
                        window = SendWindow::new(window.progress(), limit);
                    }
                    _ => {}
                }
                prop_assert_eq!(window.progress().cursor.commit, *open.first().unwrap_or(&next));
                prop_assert!(open.len() <= 4);
            }
        }
    }
}
