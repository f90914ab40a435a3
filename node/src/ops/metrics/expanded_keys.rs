//! Metrics of the cache of expanded keys: size, hits and misses.

use std::sync::atomic::Ordering::Relaxed;

use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use weft_mldsa::CacheStats;

/// The registered metrics of the cache.
#[derive(Default)]
pub(super) struct ExpandedKeyMetrics {
    bytes: Gauge,
    hits: Counter,
    misses: Counter,
}

impl ExpandedKeyMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Size of the expanded keys in the cache";
        registry.register("expanded_key_cache_bytes", help, metrics.bytes.clone());
        let help = "Signature checks with a cached expanded key";
        registry.register("expanded_key_cache_hits", help, metrics.hits.clone());
        let help = "Signature checks that had to expand their key";
        registry.register("expanded_key_cache_misses", help, metrics.misses.clone());
        metrics
    }

    pub(super) fn set(&self, stats: &CacheStats) {
        self.bytes.set(stats.bytes.try_into().unwrap_or(i64::MAX));
        // The cache counts by itself. The maximum keeps a counter monotonic in concurrent requests.
        self.hits.inner().fetch_max(stats.hits, Relaxed);
        self.misses.inner().fetch_max(stats.misses, Relaxed);
    }
}
