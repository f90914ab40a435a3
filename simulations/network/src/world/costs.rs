//! Processing costs in modelled time: signature checks, machine steps and disk writes.
//!
//! All costs are zero by default. A figure that depends on costs must show them, because they are
//! measurements of some machine and not results of the simulation.
//!
//! Invariant: costs are added up in microseconds. Only the time at which an effect becomes visible
//! is rounded, to the nearest millisecond. So a thousand checks of 120 us take 120 ms of a core,
//! and a single one takes no time.
//!
//! Left out on purpose: caches, clock rates and the operating system.

use weft_core::time::{Span, Time};

/// Costs per operation, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Costs {
    /// Verification of one signature, of a transaction or a checkpoint.
    pub verify_us: u64,
    /// Decoding and hashing of a transaction, checkpoint or attachment, duplicates included.
    pub hash_us: u64,
    /// Proof of work of a client for one attachment, which delays its submission.
    pub work_us: u64,
    /// One input of the machine.
    pub handle_us: u64,
    /// Write of one transaction within a batch.
    pub store_us: u64,
    /// Number of cores that verify signatures; 0 counts as 1. Machine and writer have their own.
    pub cores: u64,
    /// Whether concurrent checks finish in random order. A real node keeps the order, but a machine
    /// must not depend on it.
    pub shuffles: bool,
}

/// A time in microseconds, for sums without rounding errors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Micros(pub(crate) u64);

impl Micros {
    pub(crate) const fn of(time: Time) -> Self {
        Self(time.as_millis().saturating_mul(1_000))
    }

    pub(crate) const fn plus(self, us: u64) -> Self {
        Self(self.0.saturating_add(us))
    }

    /// The nearest millisecond.
    pub(crate) const fn rounded(self) -> Time {
        Time::from_millis(self.0.saturating_add(500) / 1_000)
    }
}

/// A span in microseconds.
pub(crate) const fn micros(span: Span) -> u64 {
    span.as_millis().saturating_mul(1_000)
}

/// A worker that processes one task at a time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Worker {
    free: Micros,
    busy_us: u64,
}

impl Worker {
    /// Time at which a task that arrived at `since` and takes `us` is finished.
    pub(crate) fn does(&mut self, since: Time, us: u64) -> Micros {
        self.busy_us = self.busy_us.saturating_add(us);
        self.free = self.free.max(Micros::of(since)).plus(us);
        self.free
    }

    /// Duration of all tasks so far.
    pub(crate) const fn busy_us(&self) -> u64 {
        self.busy_us
    }

    /// Time at which all tasks are finished.
    pub(crate) const fn free(&self) -> Micros {
        self.free
    }
}

/// Time that `cores` need for tasks with these costs, each taken by the first free core.
pub(crate) fn makespan(costs: impl Iterator<Item = u64>, cores: u64) -> u64 {
    let count = usize::try_from(cores.clamp(1, 1_024)).unwrap_or(1);
    let mut busy = vec![0_u64; count];
    for cost in costs.filter(|cost| *cost > 0) {
        if let Some(first) = busy.iter_mut().min() {
            *first = first.saturating_add(cost);
        }
    }
    busy.into_iter().max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn makespan_shrinks_with_the_number_of_cores() {
        let ten = || std::iter::repeat_n(100, 10);
        assert_eq!(makespan(ten(), 0), 1_000);
        assert_eq!(makespan(ten(), 1), 1_000);
        assert_eq!(makespan(ten(), 4), 300);
        assert_eq!(makespan([500, 100, 100].into_iter(), 2), 500);
        assert_eq!(makespan([0, 0].into_iter(), 2), 0);
    }

    #[test]
    fn small_costs_add_up() {
        let mut worker = Worker::default();
        let now = Time::from_millis(5);
        for _ in 0..10 {
            worker.does(now, 120);
        }
        assert_eq!(worker.free(), Micros(6_200));
        assert_eq!(worker.free().rounded(), Time::from_millis(6));
        assert_eq!(worker.does(Time::from_millis(9), 100), Micros(9_100));
    }
}
