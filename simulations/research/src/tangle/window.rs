//! Window of live transactions, stored by column.
//!
//! Ids are counted from the genesis, 0. The window holds the ids from `oldest` up to `next`.
//! Transactions leave in order of ids, at the latest at the end of the run, and are counted then.
//! The window slides while its oldest transaction is final (visible and no tip) and grows
//! otherwise, so no transaction is lost at any rate.
//!
//! Invariant: code uses no property of an id outside the window.

use std::collections::BTreeMap;

use super::ring_buffer::RingBuffer;

/// Type of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The genesis, without parents.
    Genesis,
    /// Approves tips.
    Honest,
    /// Approves a fixed old pair.
    Lazy,
    /// Approves only the genesis.
    Spam,
    /// A validator's block.
    Block,
    /// Issued by an attacker in private.
    Private,
}

/// Optional columns.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Columns {
    /// Sampled transactions that a transaction approves.
    pub(super) marks: bool,
    /// Validators that cover a transaction.
    pub(super) coverage: bool,
    /// Sides of a double spend that a transaction approves.
    pub(super) sides: bool,
}

/// Time of an event that did not happen.
pub(super) const NEVER: f64 = f64::INFINITY;

/// The window.
#[derive(Clone, Debug)]
pub(super) struct Window {
    oldest: u32,
    next: u32,
    capacity: usize,
    stride: usize,
    parents: Vec<u32>,
    /// Parents of transactions whose number of parents differs from the stride.
    others: BTreeMap<u32, Box<[u32]>>,
    pub(super) issued: RingBuffer<f64>,
    /// Time of the first approval.
    pub(super) approved: RingBuffer<f64>,
    pub(super) approvers: RingBuffer<u32>,
    pub(super) kinds: RingBuffer<Kind>,
    pub(super) visible: RingBuffer<bool>,
    pub(super) marks: RingBuffer<u64>,
    pub(super) covered_by: RingBuffer<u64>,
    /// Time of coverage by a quorum.
    pub(super) covered_at: RingBuffer<f64>,
    pub(super) sides: RingBuffer<u8>,
}

impl Window {
    /// A window for about `ids` transactions with `parents` parents each.
    pub(super) fn new(ids: u64, parents: u32, columns: Columns) -> Self {
        let capacity = usize::try_from(ids.max(1_024)).unwrap_or(1_024).next_power_of_two();
        let stride = parents as usize;
        Self {
            oldest: 0,
            next: 0,
            capacity,
            stride,
            parents: vec![0; capacity * stride],
            others: BTreeMap::new(),
            issued: RingBuffer::new(capacity, 0.0),
            approved: RingBuffer::new(capacity, NEVER),
            approvers: RingBuffer::new(capacity, 0),
            kinds: RingBuffer::new(capacity, Kind::Genesis),
            visible: RingBuffer::new(capacity, false),
            marks: RingBuffer::only_if(columns.marks, capacity, 0),
            covered_by: RingBuffer::only_if(columns.coverage, capacity, 0),
            covered_at: RingBuffer::only_if(columns.coverage, capacity, NEVER),
            sides: RingBuffer::only_if(columns.sides, capacity, 0),
        }
    }

    pub(super) const fn ids(&self) -> std::ops::Range<u32> {
        self.oldest..self.next
    }

    pub(super) const fn capacity(&self) -> usize {
        self.capacity
    }

    /// Whether the next transaction needs the slot of the oldest one.
    #[inline]
    pub(super) const fn is_full(&self) -> bool {
        (self.next - self.oldest) as usize >= self.capacity
    }

    #[inline]
    pub(super) const fn contains(&self, id: u32) -> bool {
        id >= self.oldest && id < self.next
    }

    /// Whether all of `ids` are visible, or were when they left the window.
    pub(super) fn has_been_visible(&self, mut ids: std::ops::Range<u32>) -> bool {
        ids.all(|id| id < self.oldest || (self.contains(id) && self.visible.of(id)))
    }

    /// Adds a transaction. The window must not be full.
    #[inline]
    pub(super) fn push(&mut self, now: f64, kind: Kind, parents: &[u32]) -> u32 {
        let id = self.next;
        self.next += 1;
        let start = self.start(id);
        match self.parents.get_mut(start..start + self.stride) {
            Some(slots) if slots.len() == parents.len() => slots.copy_from_slice(parents),
            _ => {
                self.others.insert(id, parents.into());
            }
        }
        self.issued.set(id, now);
        self.approved.set(id, NEVER);
        self.approvers.set(id, 0);
        self.kinds.set(id, kind);
        self.visible.set(id, false);
        self.covered_by.set(id, 0);
        self.covered_at.set(id, NEVER);
        let mut marks = 0;
        let mut sides = 0;
        for parent in parents.iter().filter(|parent| self.oldest <= **parent) {
            marks |= self.marks.of(*parent);
            sides |= self.sides.of(*parent);
        }
        self.marks.set(id, marks);
        self.sides.set(id, sides);
        id
    }

    /// Adds an approver to `parent`.
    #[inline]
    pub(super) fn approve(&mut self, parent: u32, now: f64) {
        if parent < self.oldest {
            return;
        }
        let approvers = self.approvers.of(parent);
        if approvers == 0 {
            self.approved.set(parent, now);
        }
        self.approvers.set(parent, approvers + 1);
    }

    /// The parents of a transaction in the window.
    #[inline]
    pub(super) fn parents(&self, id: u32) -> &[u32] {
        let start = self.start(id);
        let slots = self.parents.get(start..start + self.stride).unwrap_or_default();
        if self.others.is_empty() { slots } else { self.others.get(&id).map_or(slots, |p| p) }
    }

    /// Removes the oldest transaction.
    #[inline]
    pub(super) fn slide(&mut self) {
        if !self.others.is_empty() {
            self.others.remove(&self.oldest);
        }
        self.oldest += 1;
    }

    /// Doubles the capacity.
    pub(super) fn double(&mut self) {
        let ids = self.ids();
        let mut parents = vec![0; self.parents.len() * 2];
        let wider = 2 * self.capacity - 1;
        for id in ids.clone() {
            let from = self.start(id);
            let to = (id as usize & wider) * self.stride;
            if let (Some(from), Some(to)) =
                (self.parents.get(from..from + self.stride), parents.get_mut(to..to + self.stride))
            {
                to.copy_from_slice(from);
            }
        }
        self.parents = parents;
        self.capacity *= 2;
        self.issued.double(ids.clone());
        self.approved.double(ids.clone());
        self.approvers.double(ids.clone());
        self.kinds.double(ids.clone());
        self.visible.double(ids.clone());
        self.marks.double(ids.clone());
        self.covered_by.double(ids.clone());
        self.covered_at.double(ids.clone());
        self.sides.double(ids);
    }

    #[inline]
    const fn start(&self, id: u32) -> usize {
        (id as usize & (self.capacity - 1)) * self.stride
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_slides_and_grows() {
        let mut window = Window::new(1, 2, Columns { sides: true, ..Columns::default() });
        assert_eq!(window.push(0.0, Kind::Genesis, &[]), 0);
        for id in 1..1_024 {
            window.push(f64::from(id), Kind::Honest, &[id - 1, 0]);
        }
        assert!(window.is_full());
        window.slide();
        assert!(!window.is_full());
        window.sides.set(1_023, 2);
        assert_eq!(window.push(9.0, Kind::Block, &[1_023, 7, 0]), 1_024);
        window.double();
        assert_eq!(window.capacity(), 2_048);
        assert_eq!(window.parents(1_024), [1_023, 7, 0]);
        assert_eq!(window.parents(1_023), [1_022, 0]);
        assert_eq!(window.sides.of(1_024), 2);
        assert!(!window.contains(0) && window.contains(1_024) && !window.contains(1_025));
    }

    #[test]
    fn first_approval_time_is_kept() {
        let mut window = Window::new(1, 1, Columns::default());
        window.push(0.0, Kind::Genesis, &[]);
        window.approve(0, 2.0);
        window.approve(0, 3.0);
        assert_eq!((window.approved.of(0), window.approvers.of(0)), (2.0, 2));
    }
}
