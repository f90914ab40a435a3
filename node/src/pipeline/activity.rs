//! Activity of the machine and the writer, for health checks and acknowledgements.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use weft_core::{time::Time, units::Position};

/// Start of the current work, synced position and last commit.
#[derive(Debug)]
pub(crate) struct MachineActivity {
    pub(super) machine: BusyMark,
    pub(super) writer: BusyMark,
    synced_below: AtomicU64,
    committed_at_ms: AtomicU64,
    switched_at_ms: AtomicU64,
    is_wake_requested: AtomicBool,
    hurry_until_ms: AtomicU64,
}

impl MachineActivity {
    /// Creates the record of idle threads at `now`. All positions below `synced` are on disk.
    pub(crate) const fn new(synced: Position, now: Time) -> Self {
        Self {
            machine: BusyMark(AtomicU64::new(0)),
            writer: BusyMark(AtomicU64::new(0)),
            synced_below: AtomicU64::new(synced.0),
            committed_at_ms: AtomicU64::new(now.as_millis()),
            switched_at_ms: AtomicU64::new(0),
            is_wake_requested: AtomicBool::new(false),
            hurry_until_ms: AtomicU64::new(0),
        }
    }

    /// Time of the last commit, or of the start.
    pub(crate) fn committed_at(&self) -> Time {
        Time::from_millis(self.committed_at_ms.load(Ordering::Relaxed))
    }

    pub(super) fn committed(&self, now: Time) {
        self.committed_at_ms.store(now.as_millis(), Ordering::Relaxed);
    }

    /// Time of the last epoch change without state sync; zero before the first one.
    pub(crate) fn switched_at(&self) -> Time {
        Time::from_millis(self.switched_at_ms.load(Ordering::Relaxed))
    }

    pub(super) fn switched(&self, now: Time) {
        self.switched_at_ms.store(now.as_millis(), Ordering::Relaxed);
    }

    /// Asks the next step to end a rest.
    pub(crate) fn request_wake(&self) {
        self.is_wake_requested.store(true, Ordering::Release);
    }

    pub(super) fn take_wake_request(&self) -> bool {
        self.is_wake_requested.swap(false, Ordering::Acquire)
    }

    /// Asks for rounds without the idle pause before `end`.
    pub(crate) fn hurry_until(&self, end: Time) {
        self.hurry_until_ms.fetch_max(end.as_millis(), Ordering::Relaxed);
    }

    pub(super) fn is_hurried(&self, now: Time) -> bool {
        now.as_millis() < self.hurry_until_ms.load(Ordering::Relaxed)
    }

    /// Start of the oldest unfinished step or write. Reveals a thread that hangs.
    pub(crate) fn busy_since(&self) -> Option<Time> {
        self.machine.since().into_iter().chain(self.writer.since()).min()
    }

    /// Whether the transaction at `position` is on disk and may be acknowledged.
    pub(crate) fn is_synced(&self, position: Position) -> bool {
        position.0 < self.synced_below.load(Ordering::Acquire)
    }

    pub(super) fn synced(&self, below: Position) {
        self.synced_below.store(below.0, Ordering::Release);
    }
}

/// Start of the current work of one thread, in milliseconds; zero while the thread is idle.
#[derive(Debug)]
pub(super) struct BusyMark(AtomicU64);

impl BusyMark {
    pub(super) fn begin(&self, now: Time) {
        self.0.store(now.as_millis().max(1), Ordering::Relaxed);
    }

    pub(super) fn end(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    fn since(&self) -> Option<Time> {
        match self.0.load(Ordering::Relaxed) {
            0 => None,
            ms => Some(Time::from_millis(ms)),
        }
    }
}
