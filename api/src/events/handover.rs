//! Handover: progress of an event stream in terms that are valid at every node.
//!
//! Cursors differ between nodes; commits and body ids do not. A node reports a commit as certified
//! only after all its readings. The next node therefore replays the readings that this commit has
//! not ordered (`after=@COMMIT`), and the client drops those that it has returned already.

use std::collections::{HashSet, VecDeque};

use weft_core::{digest::BodyId, tx::Bundle};

use super::{Committed, NodeEvent};

/// Readings after the last certified commit, above which a stream waits for its own node.
const UNCERTIFIED_MAX: usize = 1 << 15;

/// Body ids that are remembered: those above, and as many that were unordered at the commit.
const SEEN_MAX: usize = 2 * UNCERTIFIED_MAX;

/// Events that a stream has returned.
#[derive(Debug, Default)]
pub(super) struct Handover {
    /// No event up to this commit is missing.
    complete: Option<u64>,
    /// Readings since `complete` advanced.
    uncertified: usize,
    /// Commit and leaf of the last `committed` event.
    committed: Option<(u64, u32)>,
    /// Ids of the events with that commit and leaf: the members of a bundle share both.
    members: HashSet<BodyId>,
    /// Commit of the last `certified` event.
    certified: Option<u64>,
    seen: HashSet<BodyId>,
    /// The ids in `seen`, oldest first.
    order: VecDeque<BodyId>,
}

impl Handover {
    /// Records that no event up to `commit` is missing.
    pub(super) fn advance(&mut self, commit: u64) {
        if Some(commit) > self.complete {
            self.complete = Some(commit);
            self.uncertified = 0;
        }
    }

    /// Returns the commit after which another node can continue without gaps and repeats.
    pub(super) fn commit(&self) -> Option<u64> {
        self.complete.filter(|_| self.uncertified <= UNCERTIFIED_MAX)
    }

    /// Records an event. Returns whether the event is new.
    pub(super) fn record(&mut self, event: &NodeEvent) -> bool {
        match event {
            NodeEvent::Reading(reading) => self.record_body(reading.body),
            NodeEvent::Committed(event) => self.record_committed(event),
            NodeEvent::Certified(commit) => {
                self.advance(*commit);
                raise(&mut self.certified, *commit)
            }
            NodeEvent::Cut { .. } => true,
        }
    }

    fn record_committed(&mut self, event: &Committed) -> bool {
        let place = (event.commit, event.leaf);
        if raise(&mut self.committed, place) {
            self.members.clear();
        }
        self.committed == Some(place)
            && self.members.len() < Bundle::MEMBERS_MAX
            && self.members.insert(event.body)
    }

    fn record_body(&mut self, body: BodyId) -> bool {
        if !self.seen.insert(body) {
            return false;
        }
        if self.order.len() == SEEN_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.seen.remove(&oldest);
        }
        self.order.push_back(body);
        self.uncertified = self.uncertified.saturating_add(1);
        true
    }
}

/// Raises a maximum. Returns whether `value` exceeded the maximum.
fn raise<T: Copy + Ord>(maximum: &mut Option<T>, value: T) -> bool {
    let is_higher = Some(value) > *maximum;
    *maximum = (*maximum).max(Some(value));
    is_higher
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded_and_no_handover_relies_on_evicted_ids() {
        let mut handover = Handover::default();
        handover.advance(5);
        for number in 0..=SEEN_MAX {
            assert_eq!(handover.commit(), (number <= UNCERTIFIED_MAX).then_some(5));
            let mut id = [0; 32];
            id.iter_mut().zip(number.to_le_bytes()).for_each(|(byte, value)| *byte = value);
            assert!(handover.record_body(BodyId(id)) && !handover.record_body(BodyId(id)));
        }
        assert_eq!((handover.seen.len(), handover.order.len()), (SEEN_MAX, SEEN_MAX));
        assert!(handover.record(&NodeEvent::Certified(6)));
        assert_eq!(handover.commit(), Some(6));
    }
}
