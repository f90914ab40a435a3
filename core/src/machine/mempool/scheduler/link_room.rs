//! Link room: limits admission to the bytes that the links of this node can send soon.
//!
//! Checkpoints overtake the transactions that they cite, and count only when those have arrived. So
//! each byte that waits for a link delays the rounds. Transactions wait in the admission queue
//! instead, where nothing depends on them and issuers get fair shares.
//!
//! A link has room for its congestion window and for a reserve that keeps it busy between two
//! admissions. Funded issuers may fill a second reserve.
//!
//! The link that this node needs decides. With that rule alone, the slowest of equal links would
//! fall behind without end. So each time the needed link is full, admission also waits for the
//! fullest link, but only for about two round trips.
//!
//! Messages reach the transport only after their group of inputs is on disk. Until then, no
//! measurement shows them, so their bytes stay charged here.
//!
//! Invariant: a link that this node does not need delays nothing until the needed one is full.

use alloc::collections::VecDeque;
use core::mem;

use super::window::Admission;
use crate::{
    machine::interface::LinkLoad,
    time::{Span, Time},
};

/// Time in which a link sends its reserve, at a rate of one window per round trip.
const RESERVE_TIME: Span = Span::from_millis(50);

/// Limits of the reserve, in bytes. The lower one is a burst of packets that one acknowledgement
/// releases. The upper one is far below the send queue of a peer.
const RESERVE_MIN: u64 = 12 << 10;
const RESERVE_MAX: u64 = 1 << 20;

/// Limit of one wait for the fullest link.
const PATIENCE_MAX: Span = Span::from_secs(2);

/// Limits of the interval at which full links are checked again.
const RECHECK_MIN: Span = Span::from_millis(10);
const RECHECK_MAX: Span = Span::from_millis(100);

/// Checks in the time that a narrow link needs for its reserve.
const RECHECKS_PER_RESERVE: u64 = 5;

/// Bytes that a link can still take. More room compares as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LinkRoom {
    funded: u64,
    unfunded: u64,
}

impl LinkRoom {
    const UNLIMITED: Self = Self { funded: u64::MAX, unfunded: u64::MAX };

    pub(crate) fn of(load: &LinkLoad) -> Self {
        let reserve = load.window.saturating_mul(RESERVE_TIME.as_millis())
            / load.round_trip.as_millis().max(1);
        let reserve = reserve.clamp(RESERVE_MIN, RESERVE_MAX);
        let room = |reserves| load.window.saturating_add(reserves).saturating_sub(load.backlog);
        Self { funded: room(2 * reserve), unfunded: room(reserve) }
    }

    /// Whether the backlog exceeds the window and the first reserve.
    pub(crate) const fn is_full(self) -> bool {
        self.unfunded == 0
    }

    const fn spend(&mut self, bytes: u64) {
        self.funded = self.funded.saturating_sub(bytes);
        self.unfunded = self.unfunded.saturating_sub(bytes);
    }

    const fn admission(self) -> Admission {
        match (self.unfunded, self.funded) {
            (1.., _) => Admission::All,
            (0, 1..) => Admission::Funded,
            (0, 0) => Admission::None,
        }
    }
}

/// The limit that the links of this node put on admission.
#[derive(Debug)]
pub(crate) struct LinkLimit {
    needed: LinkRoom,
    fullest: LinkRoom,
    /// Duration of one wait for the fullest link.
    patience: Span,
    /// The issuers that need not wait for the fullest link, and the end of the wait.
    wait: (Admission, Time),
    /// Interval at which full links are checked again.
    pub(super) recheck: Span,
    /// Bytes charged in the current group of inputs.
    spent: u64,
    /// The same for each earlier group that the transport does not have yet, the newest first.
    unsent: VecDeque<u64>,
}

impl Default for LinkLimit {
    fn default() -> Self {
        Self {
            needed: LinkRoom::UNLIMITED,
            fullest: LinkRoom::UNLIMITED,
            patience: Span::default(),
            wait: (Admission::All, Time::ZERO),
            recheck: RECHECK_MIN,
            spent: 0,
            unsent: VecDeque::new(),
        }
    }
}

impl LinkLimit {
    /// Takes a new measurement. Without a `needed` link, there is no limit.
    pub(crate) fn observe(&mut self, needed: Option<&LinkLoad>, fullest: Option<LinkRoom>) {
        let Some(needed) = needed else { return *self = Self::default() };
        self.needed = LinkRoom::of(needed);
        self.fullest = fullest.unwrap_or(self.needed);
        let round_trip = needed.round_trip.min(PATIENCE_MAX).as_millis();
        let patience = Span::from_millis(2 * round_trip + RESERVE_TIME.as_millis());
        self.patience = patience.min(PATIENCE_MAX);
        let recheck = needed.time_for(RESERVE_MIN / RECHECKS_PER_RESERVE);
        self.recheck = recheck.clamp(RECHECK_MIN, RECHECK_MAX);
    }

    /// Begins a group of inputs, after a measurement that lacks the last `unsent_groups` groups.
    pub(crate) fn begin_group(&mut self, unsent_groups: usize) {
        self.unsent.push_front(mem::take(&mut self.spent));
        self.unsent.truncate(unsent_groups);
        let bytes = self.unsent.iter().sum();
        self.needed.spend(bytes);
        self.fullest.spend(bytes);
    }

    /// Charges for bytes that this node sends before the next measurement.
    pub(crate) fn spend(&mut self, now: Time, bytes: u64) {
        self.spent = self.spent.saturating_add(bytes);
        self.needed.spend(bytes);
        self.fullest.spend(bytes);
        if self.needed.admission() > self.waiting(now) {
            self.wait = (self.needed.admission(), now + self.patience);
        }
    }

    pub(super) fn admission(&self, now: Time) -> Admission {
        self.needed.admission().max(self.waiting(now).min(self.fullest.admission()))
    }

    fn waiting(&self, now: Time) -> Admission {
        let (admission, until) = self.wait;
        if now < until { admission } else { Admission::All }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::NodeId;

    /// A link of 1 MB/s.
    fn link(backlog: u64) -> LinkLoad {
        LinkLoad::new(NodeId::ZERO, Span::from_millis(100), 100_000, backlog)
    }

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    #[test]
    fn link_takes_its_window_and_50_ms_and_as_much_again_from_funded_issuers() {
        let mut limit = LinkLimit::default();
        limit.observe(Some(&link(40_000)), None);
        let mut after = |bytes| {
            limit.spend(at(0), bytes);
            limit.admission(at(0))
        };
        assert_eq!([109_999, 1].map(&mut after), [Admission::All, Admission::Funded]);
        assert_eq!([49_999, 1].map(&mut after), [Admission::Funded, Admission::None]);
    }

    #[test]
    fn stalled_link_delays_admission_only_for_a_while_after_the_needed_one_was_full() {
        let (mut limit, stalled) = (LinkLimit::default(), Some(LinkRoom::of(&link(u64::MAX))));
        limit.observe(Some(&link(0)), stalled);
        limit.spend(at(0), 149_999);
        assert_eq!(limit.admission(at(0)), Admission::All);
        limit.spend(at(0), 1);
        limit.observe(Some(&link(0)), stalled);
        limit.spend(at(200), 1);
        assert_eq!(
            [249, 250].map(|ms| limit.admission(at(ms))),
            [Admission::Funded, Admission::All]
        );
        limit.observe(Some(&link(0)), Some(LinkRoom::of(&link(149_999))));
        assert_eq!(limit.admission(at(200)), Admission::All, "the link has caught up");
    }

    #[test]
    fn idle_link_has_room_whatever_its_measurements() {
        for (ms, window) in [(0, 0), (0, u64::MAX), (u64::MAX, 1), (u64::MAX, u64::MAX)] {
            let mut limit = LinkLimit::default();
            limit.observe(
                Some(&LinkLoad::new(NodeId::ZERO, Span::from_millis(ms), window, 0)),
                None,
            );
            assert_eq!(limit.admission(at(0)), Admission::All);
        }
    }
}
