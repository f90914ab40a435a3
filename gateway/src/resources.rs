//! Resources of a long run: metrics of disk and open files, and the expiry of removed devices.
//!
//! Private chunks, access receipts and trace stores are the only copy of their data. They are never
//! deleted for space, so the operator is warned before the disk is full.

use std::{
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use tokio::{task::spawn_blocking, time::sleep};
use weft_core::time::Span;
use weft_durable::{DiskSpace, OpenFiles, directory_bytes};

use crate::{clock::Clock, device::DeviceDirectory, queue::CurrentStore};

/// Interval of the warning and of the expiry.
const PERIOD: Duration = Duration::from_secs(3_600);

/// Time without use after which the records of a removed device are deleted.
const REMOVED_KEEP: Span = Span::from_secs(90 * 86_400);

/// Part of the disk below which its free space causes a warning.
const FREE_PART_MIN: u64 = 10;

/// Metrics that are measured at each scrape.
#[derive(Default)]
pub(crate) struct ResourceMetrics {
    free: Gauge,
    private: Gauge,
    trace: Gauge,
    connections_max: Gauge,
    refusals: Counter,
}

impl ResourceMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Free space of the disk with the data directory; -1 if unknown";
        registry.register("disk_free_bytes", help, self.free.clone());
        let help = "Size of the chunks and access receipts of private streams";
        registry.register("private_store_bytes", help, self.private.clone());
        registry.register("trace_store_bytes", "Size of all trace stores", self.trace.clone());
        let help = "Connections for which the limit of open files leaves room";
        registry.register("open_files_connections_max", help, self.connections_max.clone());
        let help = "Connections beyond the limit of open files; raise LimitNOFILE or `ulimit -Hn`";
        registry.register("open_files_refusals", help, self.refusals.clone());
    }

    /// Measures the data directory `dir`. Blocks.
    pub(crate) fn update(&self, dir: &Path) {
        let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let [private, trace] = store_bytes(dir);
        self.free.set(DiskSpace::of(dir).map_or(-1, |space| signed(space.free)));
        self.private.set(signed(private));
        self.trace.set(signed(trace));
        self.connections_max.set(signed(OpenFiles::of_process().connections_max() as u64));
        self.refusals.inner().fetch_max(weft_tls::file_refusals(), Ordering::Relaxed);
    }
}

/// Warns of a disk that fills, and deletes the records of removed devices, until it is dropped.
pub(crate) async fn maintain(
    queue: Arc<CurrentStore>,
    devices: Arc<DeviceDirectory>,
    clock: Clock,
) {
    loop {
        // Not at the start: the clock can still be wrong, and the registry incomplete.
        sleep(PERIOD).await;
        let queue = queue.clone();
        let devices = devices.clone();
        let limit = clock.certain(clock.now()).before(REMOVED_KEEP);
        let done = spawn_blocking(move || {
            warn_of_little_space(queue.dir());
            queue.store()?.expire_devices(limit, |name| devices.device(name).is_some())
        });
        if let Ok(Err(error)) = done.await {
            tracing::warn!(%error, "cannot delete the records of removed devices");
        }
    }
}

fn warn_of_little_space(dir: &Path) {
    let space = DiskSpace::of(dir).filter(|space| space.free < space.total / FREE_PART_MIN);
    let Some(free) = space.map(|space| space.free >> 20) else { return };
    let [private, trace] = store_bytes(dir).map(|bytes| bytes >> 20);
    tracing::warn!(
        "the disk is nearly full: {free} MiB are free, private streams use {private} MiB and trace \
         stores {trace} MiB; enlarge the disk before messages are refused"
    );
}

fn store_bytes(dir: &Path) -> [u64; 2] {
    ["private", "trace"].map(|name| directory_bytes(&dir.join(name)))
}
