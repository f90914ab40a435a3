//! The clock of an endpoint, on which a pause of the process lasts at most the idle time.
//!
//! A frozen container or virtual machine finds acknowledgements in its socket when it continues.
//! They can keep a connection alive, and quinn would take the whole pause for a round trip. Pacing,
//! retransmission and the idle timeout all follow the round trip, so the connection would be open
//! and silent for hours.
//!
//! An endpoint with a connection reads its clock at least once per keep-alive interval. So a gap of
//! more than the idle time between two readings is a pause, or a time without connections.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::time::{Sleep, sleep_until};

/// A monotonic clock, and the runtime that gives it to quinn. Clones share the time.
#[derive(Clone, Debug)]
pub(crate) struct Clock(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    gap_max: Duration,
    /// Time of the system at the last reading.
    read_at: Instant,
    /// Distance by which this clock is behind the system.
    skipped: Duration,
}

impl Clock {
    /// Returns a clock that advances by at most `gap_max` between two readings.
    pub(crate) fn new(gap_max: Duration) -> Self {
        let state = State { gap_max, read_at: TokioRuntime.now(), skipped: Duration::ZERO };
        Self(Arc::new(Mutex::new(state)))
    }

    pub(crate) fn now(&self) -> Instant {
        let mut state = self.state();
        state.read(TokioRuntime.now())
    }

    /// Converts a time of this clock to a deadline for tokio, which a later pause makes too early.
    pub(crate) fn deadline(&self, time: Instant) -> tokio::time::Instant {
        time.checked_add(self.state().skipped).unwrap_or(time).into()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl State {
    fn read(&mut self, system: Instant) -> Instant {
        self.skipped += system.duration_since(self.read_at).saturating_sub(self.gap_max);
        self.read_at = system;
        system.checked_sub(self.skipped).unwrap_or(system)
    }
}

impl Runtime for Clock {
    fn new_timer(&self, time: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer { clock: self.clone(), sleep: Box::pin(sleep_until(self.deadline(time))) })
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        TokioRuntime.spawn(future);
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        Self::now(self)
    }
}

/// quinn compares its deadlines with the clock after each wake-up, so an early one is harmless.
#[derive(Debug)]
struct Timer {
    clock: Clock,
    sleep: Pin<Box<Sleep>>,
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, time: Instant) {
        let deadline = self.clock.deadline(time);
        Sleep::reset(self.sleep.as_mut(), deadline);
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.sleep.as_mut(), cx)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const GAP_MAX: Duration = Duration::from_secs(6);

    proptest! {
        #[test]
        fn each_gap_counts_up_to_the_limit(
            gaps in prop::collection::vec(prop_oneof![0..12_000_u64, 0..4_000_000_000_u64], 1..20),
        ) {
            let clock = Clock::new(GAP_MAX);
            let mut system = clock.state().read_at;
            let mut time = system;
            for gap in gaps.into_iter().map(Duration::from_millis) {
                system += gap;
                time += gap.min(GAP_MAX);
                let read = clock.state().read(system);
                prop_assert_eq!(read, time);
                prop_assert_eq!(clock.deadline(time + GAP_MAX).into_std(), system + GAP_MAX);
            }
        }
    }
}
