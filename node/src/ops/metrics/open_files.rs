//! Metrics of the budget of open files.

use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use weft_durable::OpenFiles;

/// The registered metrics.
#[derive(Default)]
pub(super) struct OpenFileMetrics {
    connections_max: Gauge,
    refusals: Counter,
}

impl OpenFileMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Connections for which the limit of open files leaves room";
        registry.register("open_files_connections_max", help, metrics.connections_max.clone());
        let help = "Connections beyond the limit of open files; raise LimitNOFILE or `ulimit -Hn`";
        registry.register("open_files_refusals", help, metrics.refusals.clone());
        metrics
    }

    pub(super) fn update(&self) {
        let most = OpenFiles::of_process().connections_max();
        self.connections_max.set(most.try_into().unwrap_or(i64::MAX));
        let count = weft_tls::file_refusals();
        self.refusals.inner().fetch_max(count, std::sync::atomic::Ordering::Relaxed);
    }
}
