//! Gauges of disk use and retention.

use prometheus_client::{metrics::gauge::Gauge, registry::Registry};

use crate::ops::retention::{DiskUsage, RetentionState};

/// Name, help text and value of a gauge. A missing value is exported as -1.
type Definition = (&'static str, &'static str, fn(&DiskUsage) -> Option<u64>);

const DEFINITIONS: [Definition; 8] = [
    ("disk_used_bytes", "Size of the store with its indexes", |u| Some(u.space.used_bytes)),
    ("disk_limit_bytes", "Size that the store may reach", |u| Some(u.capacity_bytes())),
    ("disk_max_bytes", "The setting node.disk_max; -1 if not set", |u| u.policy.disk_max_bytes),
    ("disk_free_bytes", "Free space of the disk with the store", |u| Some(u.space.free_bytes)),
    ("disk_until_full_seconds", "Estimated time until the limit; -1 if none is expected", |u| {
        u.seconds_until_full
    }),
    ("retention_pruning", "Whether the node deletes its oldest readings for lack of space", |u| {
        Some((u.state == RetentionState::Pruning).into())
    }),
    ("retention_refusing", "Whether the node refuses new readings for lack of space", |u| {
        Some((u.state == RetentionState::Refusing).into())
    }),
    ("retention_limiting_unfunded", "Whether accounts without funds are limited to a share", |u| {
        Some(u.limits_unfunded.into())
    }),
];

/// The registered gauges, in the order of their definitions.
pub(super) struct DiskGauges([Gauge; DEFINITIONS.len()]);

impl DiskGauges {
    pub(super) fn register(registry: &mut Registry) -> Self {
        Self(DEFINITIONS.map(|(name, help, _)| {
            let gauge = Gauge::default();
            registry.register(name, help, gauge.clone());
            gauge
        }))
    }

    pub(super) fn set(&self, usage: &DiskUsage) {
        for ((_, _, value), gauge) in DEFINITIONS.iter().zip(&self.0) {
            gauge.set(value(usage).map_or(-1, |value| value.try_into().unwrap_or(i64::MAX)));
        }
    }
}
