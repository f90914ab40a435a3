//! Gauges of the links to peers. A peer's id is no label, so each gauge shows the worst link, and
//! `/v1/peers` names the peer.

use std::sync::atomic::AtomicU64;

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use weft_net::{LinkLimit, LinkUsage};

/// Name, help text and value for one link.
type Definition = (&'static str, &'static str, fn(&LinkUsage) -> f64);

const MAXIMA: [Definition; 3] = [
    (
        "link_waiting_ratio",
        "Share of the last 10 s in which data waited for the link to a peer; the worst link",
        |link| link.waiting_share,
    ),
    (
        "link_loss_ratio",
        "Lost share of the bytes sent to a peer in the last 10 s; the worst link",
        |link| link.loss_rate,
    ),
    (
        "link_backlog_bytes",
        "Bytes for a peer that are queued or unacknowledged; the worst link",
        |link| link.load.backlog as f64,
    ),
];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LimitLabel {
    kind: &'static str,
}

#[derive(Default)]
pub(super) struct LinkGauges {
    limiting: Family<LimitLabel, Gauge>,
    maxima: [Gauge<f64, AtomicU64>; MAXIMA.len()],
}

impl LinkGauges {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        let help = "Links to peers that limit this node, by cause: loss or bandwidth";
        registry.register("limiting_links", help, gauges.limiting.clone());
        for ((name, help, _), gauge) in MAXIMA.iter().zip(&gauges.maxima) {
            registry.register(*name, *help, gauge.clone());
        }
        gauges
    }

    pub(super) fn set(&self, links: &[LinkUsage]) {
        for limit in [LinkLimit::Loss, LinkLimit::Bandwidth] {
            let count = links.iter().filter(|link| link.limit == Some(limit)).count();
            let label = LimitLabel { kind: limit.name() };
            self.limiting.get_or_create(&label).set(count.try_into().unwrap_or(i64::MAX));
        }
        for ((_, _, value), gauge) in MAXIMA.iter().zip(&self.maxima) {
            gauge.set(links.iter().map(value).fold(0.0, f64::max));
        }
    }
}
