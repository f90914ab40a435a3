//! Timers of the machine: one enum and one table.
//!
//! Invariant: a timer fires at most once per setting, and never early.

use crate::time::Time;

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// Reports of peers are due, or the commits before a handover. Fires before the other timers,
    /// so a node that starts in an unsupported epoch signs and commits nothing.
    Epoch,
    /// A tip expires.
    Tips,
    /// A transaction has waited too long for its parents.
    Waiting,
    /// A request for a missing transaction or key is due.
    Ask,
    /// Collected announcements are sent.
    Announce,
    /// An announced transaction did not arrive.
    Graft,
    /// A peer gets the frontier.
    Frontier,
    /// Neighbours get changed addresses, and the address book is written.
    Addresses,
    /// More connections are needed.
    Dial,
    /// The pacemaker has to be polled.
    Pace,
    /// A request for missing checkpoints is due.
    Catchup,
    /// State sync continues.
    Sync,
    /// The admission window has room for queued transactions.
    Turn,
    /// Key sync continues.
    Keys,
}

impl Timer {
    const ALL: [Self; 14] = [
        Self::Epoch,
        Self::Tips,
        Self::Waiting,
        Self::Ask,
        Self::Announce,
        Self::Graft,
        Self::Frontier,
        Self::Addresses,
        Self::Dial,
        Self::Pace,
        Self::Catchup,
        Self::Sync,
        Self::Turn,
        Self::Keys,
    ];
}

/// When each timer fires next.
#[derive(Debug, Default)]
pub(crate) struct Timers([Option<Time>; Timer::ALL.len()]);

impl Timers {
    /// Sets `timer` to fire at `at`, unless it fires earlier anyway.
    pub(crate) fn set(&mut self, timer: Timer, at: Time) {
        if let Some(slot) = self.0.get_mut(timer as usize) {
            *slot = Some(slot.map_or(at, |earlier| earlier.min(at)));
        }
    }

    /// The earliest time any timer fires.
    pub(crate) fn next(&self) -> Option<Time> {
        self.0.iter().flatten().min().copied()
    }

    /// A timer whose time has come, unset by this call.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<Timer> {
        let (slot, timer) =
            self.0.iter_mut().zip(Timer::ALL).find(|(slot, _)| slot.is_some_and(|at| at <= now))?;
        *slot = None;
        Some(timer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earliest_setting_wins_and_fires_once() {
        let at = Time::from_millis;
        let mut timers = Timers::default();
        timers.set(Timer::Ask, at(20));
        timers.set(Timer::Ask, at(10));
        timers.set(Timer::Ask, at(30));
        assert_eq!(timers.next(), Some(at(10)));
        assert_eq!(timers.take_due(at(9)), None);
        assert_eq!(timers.take_due(at(10)), Some(Timer::Ask));
        assert_eq!(timers.take_due(at(100)), None);
        assert_eq!(timers.next(), None);
    }

    #[test]
    fn each_timer_has_its_own_slot() {
        for (slot, timer) in Timer::ALL.into_iter().enumerate() {
            assert_eq!(timer as usize, slot);
        }
    }
}
