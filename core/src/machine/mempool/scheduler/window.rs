//! Admission window: limits in-flight transactions to twice the bandwidth-delay product.
//!
//! In-flight transactions are attached and not ordered. The bandwidth-delay product is the commit
//! throughput times the minimum commit latency. While a funded issuer is queued, the limit for
//! unfunded issuers drops to 1.25 times the product.
//!
//! Transactions beyond the window become final no sooner, since every node must receive them first.
//! They only delay checkpoints and the transactions that these cite, until rounds stop. Both
//! factors are measured as in congestion control (N. Cardwell et al., *BBR: Congestion-Based
//! Congestion Control*, ACM Queue 14(5), 2016): the throughput as a recent maximum, the latency as
//! a recent minimum.
//!
//! Invariant: neither factor raises itself. Unordered transactions do not count for the throughput.
//! A latency that is high because many transactions are in flight does not count, unless it stays
//! high for minutes. While a missing quorum stops all commits, the window widens slowly, so that
//! submissions are accepted and kept until the quorum is back.

use super::token_bucket::TokenBucket;
use crate::{
    digest::TxId,
    time::{Span, Time},
};

/// Smallest product that is assumed, in transactions: the throughput of a new network is unknown.
const IN_FLIGHT_MIN: u64 = 128;

/// Window gain for unfunded issuers, in quarters of the product. Less would slow down a network
/// that can do more; more would only be queued elsewhere.
const UNFUNDED_GAIN: u64 = 8;

/// Window gain for unfunded issuers, in quarters, while a funded issuer is queued. Everything in
/// flight delays the funded issuer, so the network gives up a little throughput.
const UNFUNDED_GAIN_CONTENDED: u64 = 5;

/// Window gain for funded issuers, in quarters. Half as much again as for others is reserved for
/// them, so that they need not wait for the transactions of unfunded issuers.
const FUNDED_GAIN: u64 = 12;

/// Time for which the reduced gain lasts after a queued transaction of a funded issuer was last
/// admitted.
const CONTENTION_HOLD: Span = Span::from_millis(1_000);

/// Smallest throughput for which admission is paced, and the time whose admissions may pass as one
/// burst.
const PACED_PER_S_MIN: u64 = 2_048;
const PACED_BURST: Span = Span::from_millis(10);

/// Limit of the debt from transactions that are admitted regardless of pacing. Later transactions
/// wait until it is paid.
const PACED_DEBT_MAX: u64 = 512;

/// Interval of one throughput measurement. It spans several commits, since one commit may order the
/// transactions that several made room for. The last two measurements count.
const THROUGHPUT_INTERVAL: Span = Span::from_millis(250);

/// Smallest latency that is assumed. With a committee of one, the measured latency is the pause
/// between its rounds.
const LATENCY_MIN: Span = Span::from_millis(100);

/// Interval of one latency minimum. The current interval and the one before it count, because
/// distances between validators seldom change.
const LATENCY_INTERVAL: Span = Span::from_secs(300);

/// Interval at which a full window is checked again between commits.
const RECHECK_INTERVAL: Span = Span::from_millis(50);

/// Time without a commit after which the window widens, by one transaction per millisecond.
const COMMIT_TIMEOUT: Span = Span::from_millis(2_000);

/// The issuers whose transactions may be admitted. A stricter value compares as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Admission {
    All,
    /// Only issuers with a weight of their own.
    Funded,
    None,
}

/// The admission window of one node.
#[derive(Debug)]
pub(super) struct AdmissionWindow {
    throughput: Throughput,
    /// Spreads admissions over time. A commit makes room at all nodes at once, and each node would
    /// fill it before it receives the transactions of the others. The rate is twice the throughput
    /// for an empty window, so that the throughput can grow, and falls to the throughput for a full
    /// one.
    pacer: TokenBucket,
    latency: CommitLatency,
    /// Time of the last commit since the start. Without one, nothing is measured.
    last_commit: Option<Time>,
    /// Time at which a queued transaction of a funded issuer was last admitted.
    contended: Option<Time>,
}

impl Default for AdmissionWindow {
    fn default() -> Self {
        let pacer = TokenBucket::new(PACED_PER_S_MIN, IN_FLIGHT_MIN, PACED_DEBT_MAX);
        Self {
            throughput: Throughput::default(),
            pacer,
            latency: CommitLatency::default(),
            last_commit: None,
            contended: None,
        }
    }
}

impl AdmissionWindow {
    /// Records a transaction that was attached and can be ordered.
    pub(super) fn handle_attached(&mut self, now: Time, id: TxId) {
        self.latency.begin_sample(now, id);
    }

    /// Records a commit that ordered `ids`.
    pub(super) fn handle_commit(&mut self, now: Time, ids: impl ExactSizeIterator<Item = TxId>) {
        self.throughput.record(now, ids.len() as u64);
        self.latency.end_sample(now, ids);
        self.last_commit = Some(now);
    }

    /// Records that a transaction of a funded issuer had to be queued before it was admitted.
    pub(super) const fn handle_contention(&mut self, now: Time) {
        self.contended = Some(now);
    }

    /// Records an admission, whether or not the window permitted it.
    pub(super) fn record_admission(&mut self, now: Time) {
        self.pacer.spend(now, 1);
    }

    /// The time by which the commit latency exceeds its minimum at `now`.
    pub(super) fn queueing_delay(&self, now: Time) -> Span {
        self.latency.excess(now)
    }

    /// The issuers whose transactions may be admitted at `now`, with `in_flight` transactions
    /// attached and not ordered.
    pub(super) fn admission(&mut self, now: Time, in_flight: usize) -> Admission {
        let Some(last_commit) = self.last_commit else { return Admission::All };
        let in_flight = in_flight as u64;
        let throughput = self.throughput.per_s();
        let bandwidth_delay_product =
            throughput.saturating_mul(self.latency.minimum().as_millis()) / 1_000;
        let widened = now.since(last_commit).as_millis().saturating_sub(COMMIT_TIMEOUT.as_millis());
        let window = |gain: u64| {
            IN_FLIGHT_MIN.max(bandwidth_delay_product).saturating_mul(gain) / 4 + widened
        };
        let is_contended = self.contended.is_some_and(|at| now.since(at) < CONTENTION_HOLD);
        let unfunded_max =
            window(if is_contended { UNFUNDED_GAIN_CONTENDED } else { UNFUNDED_GAIN });
        let funded_max = window(FUNDED_GAIN);
        let throughput = throughput.max(PACED_PER_S_MIN);
        let rate = throughput
            + throughput.saturating_mul(unfunded_max.saturating_sub(in_flight)) / unfunded_max;
        self.pacer.set_rate(rate, PACED_BURST, IN_FLIGHT_MIN);
        if !self.pacer.has_tokens(now) {
            return Admission::None;
        }
        match (in_flight < unfunded_max, in_flight < funded_max) {
            (true, _) => Admission::All,
            (false, true) => Admission::Funded,
            (false, false) => Admission::None,
        }
    }

    /// The time at which more may be admitted, unless a commit comes first.
    pub(super) fn due(&mut self, now: Time, in_flight: usize) -> Time {
        match (self.admission(now, in_flight), self.pacer.due()) {
            (Admission::All, _) => now,
            (_, due) if due > now => due,
            _ => now + RECHECK_INTERVAL,
        }
    }
}

/// Commit throughput: the maximum of the last two measurements.
#[derive(Debug, Default)]
struct Throughput {
    /// Transactions per second, the newest measurement first.
    measured: [u64; 2],
    /// Transactions ordered since `since`.
    count: u64,
    since: Time,
}

impl Throughput {
    /// Counts the transactions of a commit for the time before it. Counted for the time after it,
    /// the backlog of a pause would pass for throughput, widen the window, and cause the next
    /// pause.
    fn record(&mut self, now: Time, count: u64) {
        self.count += count;
        let time = now.since(self.since);
        if time >= THROUGHPUT_INTERVAL {
            let [last, _] = self.measured;
            self.measured = [self.count.saturating_mul(1_000) / time.as_millis(), last];
            self.count = 0;
            self.since = now;
        }
    }

    fn per_s(&self) -> u64 {
        let [last, before] = self.measured;
        last.max(before)
    }
}

/// Commit latency, from attachment to order: smoothed as in RFC 6298, section 2, and its recent
/// minimum.
#[derive(Debug, Default)]
struct CommitLatency {
    /// The transaction whose latency is being measured, one at a time.
    sample: Option<(TxId, Time)>,
    /// The last measurement.
    last: Span,
    smoothed: Option<Span>,
    /// Minimum since `since`, and minimum of the interval before.
    minimum: [Option<Span>; 2],
    since: Time,
}

impl CommitLatency {
    fn begin_sample(&mut self, now: Time, id: TxId) {
        // Some transactions are never ordered.
        let is_overdue = |(_, since): (TxId, Time)| now.since(since) > COMMIT_TIMEOUT;
        if self.sample.is_none_or(is_overdue) {
            self.sample = Some((id, now));
        }
    }

    fn end_sample(&mut self, now: Time, mut ids: impl Iterator<Item = TxId>) {
        let ended = self.sample.filter(|(sample, _)| ids.any(|id| id == *sample));
        let Some((_, since)) = ended else { return };
        self.sample = None;
        self.last = now.since(since);
        let took = self.last.as_millis();
        let smoothed =
            self.smoothed.map_or(took, |before| (7 * before.as_millis() + took).div_ceil(8));
        let smoothed = Span::from_millis(smoothed);
        self.smoothed = Some(smoothed);
        let [minimum, _] = self.minimum;
        if now.since(self.since) >= LATENCY_INTERVAL {
            self.minimum = [Some(smoothed), minimum];
            self.since = now;
        } else {
            self.minimum[0] = Some(minimum.map_or(smoothed, |minimum| minimum.min(smoothed)));
        }
    }

    fn minimum(&self) -> Span {
        self.measured_minimum().unwrap_or_default().max(LATENCY_MIN)
    }

    fn measured_minimum(&self) -> Option<Span> {
        self.minimum.into_iter().flatten().min()
    }

    /// The last or the running measurement, less the minimum. The smoothed value rises too late.
    fn excess(&self, now: Time) -> Span {
        let current = self.sample.map_or(self.last, |(_, since)| now.since(since).max(self.last));
        let minimum = self.measured_minimum().unwrap_or(current);
        Span::from_millis(current.as_millis().saturating_sub(minimum.as_millis()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Time = Time::from_millis(1_000_000);

    fn at(ms: u64) -> Time {
        START + Span::from_millis(ms)
    }

    /// Orders `count` transactions every 100 ms from `from` to `to`, each with this latency in ms.
    fn run(window: &mut AdmissionWindow, from: u64, to: u64, count: u8, latency: u64) {
        for ms in (from..to).step_by(100) {
            let id = |number: u8| TxId([number; 32]);
            window.handle_attached(at(ms), id(0));
            window.handle_commit(at(ms + latency), (0..count).map(id));
        }
    }

    /// In-flight limits of unfunded and of funded issuers.
    fn limits(window: &mut AdmissionWindow, ms: u64) -> [usize; 2] {
        let mut up_to =
            |most: Admission| (0..).find(|n| window.admission(at(ms), *n) == most).unwrap();
        [up_to(Admission::Funded), up_to(Admission::None)]
    }

    #[test]
    fn the_limit_is_twice_the_bandwidth_delay_product() {
        let mut window = AdmissionWindow::default();
        run(&mut window, 0, 2_000, 200, 400);
        // 2,000 per second, 400 ms each.
        assert_eq!(limits(&mut window, 2_400), [1_600, 2_400]);
        run(&mut window, 2_000, 4_000, 200, 900);
        assert_eq!(limits(&mut window, 4_900), [1_600, 2_400], "the minimum latency counts");
        run(&mut window, 5_000, 7_000, 1, 400);
        assert_eq!(limits(&mut window, 7_400), [256, 384]);
    }

    #[test]
    fn contention_lowers_the_limit_of_unfunded_issuers() {
        let mut window = AdmissionWindow::default();
        run(&mut window, 0, 2_000, 200, 400);
        window.handle_contention(at(2_400));
        assert_eq!(limits(&mut window, 2_600), [1_000, 2_400]);
        assert_eq!(limits(&mut window, 3_399), [1_000, 2_400]);
        assert_eq!(limits(&mut window, 3_400), [1_600, 2_400], "contention ended");
    }

    #[test]
    fn a_commit_after_a_pause_does_not_raise_the_throughput() {
        let mut window = AdmissionWindow::default();
        run(&mut window, 0, 2_000, 200, 400);
        let gathered = (0..5_200_u16).map(|number| {
            let [high, low] = number.to_be_bytes();
            TxId([[high; 16], [low; 16]].concat().try_into().unwrap())
        });
        window.handle_commit(at(4_900), gathered);
        run(&mut window, 4_800, 5_000, 200, 400);
        assert_eq!(limits(&mut window, 5_300), [1_600, 2_400]);
    }

    #[test]
    fn a_latency_that_stays_high_counts_after_minutes() {
        let mut window = AdmissionWindow::default();
        run(&mut window, 0, 1_000, 200, 400);
        run(&mut window, 2_000, 290_000, 200, 900);
        assert_eq!(limits(&mut window, 290_900), [1_600, 2_400]);
        run(&mut window, 291_000, 900_000, 200, 900);
        assert_eq!(limits(&mut window, 900_900), [3_600, 5_400]);
    }

    #[test]
    fn a_latency_sample_that_is_never_ordered_is_replaced() {
        let mut latency = CommitLatency::default();
        latency.begin_sample(at(0), TxId([1; 32]));
        latency.begin_sample(at(2_001), TxId([2; 32]));
        latency.end_sample(at(2_100), [TxId([1; 32])].into_iter());
        assert_eq!(latency.smoothed, None);
        latency.end_sample(at(2_101), [TxId([2; 32])].into_iter());
        assert_eq!(latency.smoothed, Some(Span::from_millis(100)));
    }

    #[test]
    fn admission_after_a_commit_is_paced() {
        let mut window = AdmissionWindow::default();
        run(&mut window, 0, 1_000, 250, 400);
        let mut taken = 0;
        for ms in 2_000..2_100 {
            while window.admission(at(ms), 0) == Admission::All {
                window.record_admission(at(ms));
                taken += 1;
            }
            assert_eq!(window.due(at(ms), 0), at(ms + 1));
        }
        // The burst, and twice the throughput of 2,500 per second.
        assert_eq!(taken, 128 + 495);
        (0..10_000).for_each(|_| window.record_admission(at(2_099)));
        assert_eq!(window.due(at(2_100), 0), at(2_100 + 102), "debt is bounded");
        assert_eq!(
            window.due(at(2_100), 1_999),
            at(2_100 + 203),
            "a full window is paced at the throughput"
        );
        assert_eq!(window.due(at(2_400), 10_000), at(2_400) + RECHECK_INTERVAL);
    }

    #[test]
    fn the_window_widens_slowly_without_commits() {
        let mut window = AdmissionWindow::default();
        assert_eq!(
            window.admission(START, 100_000),
            Admission::All,
            "no limit before the first commit"
        );
        window.handle_commit(START, [].into_iter());
        assert_eq!(limits(&mut window, 2_000), [256, 384]);
        assert_eq!(limits(&mut window, 2_001), [257, 385]);
        assert_eq!(limits(&mut window, 60_000), [58_256, 58_384]);
    }
}
