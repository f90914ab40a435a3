//! Gauges of clocks and expiries.

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};

use super::Gauges;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ExpiryLabel {
    kind: &'static str,
}

#[derive(Default)]
pub(super) struct TimeGauges {
    refused_step: Gauge,
    ledger_offset: Gauge,
    expiries: Family<ExpiryLabel, Gauge>,
}

impl TimeGauges {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        let help = "Forward step of the system clock that waits for the operator; 0 without one";
        registry.register("clock_refused_step_seconds", help, gauges.refused_step.clone());
        let help = "Lasting lead of the ledger time over the time of the node; 0 if they agree";
        registry.register("ledger_time_offset_seconds", help, gauges.ledger_offset.clone());
        let help = "Time until the first certificate, reader_token, membership or grant expires";
        registry.register("expiry_seconds", help, gauges.expiries.clone());
        gauges
    }

    pub(super) fn set(&self, Gauges { clocks, expiries, .. }: &Gauges) {
        let refused = clocks.refused_step().as_millis().div_ceil(1_000);
        self.refused_step.set(refused.try_into().unwrap_or(i64::MAX));
        self.ledger_offset.set(clocks.ledger_offset_ms / 1_000);
        self.expiries.clear();
        for (kind, seconds) in expiries {
            self.expiries.get_or_create(&ExpiryLabel { kind: kind.label() }).set(*seconds);
        }
    }
}
