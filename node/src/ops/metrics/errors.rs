//! Labels of the error counters. Each series starts at zero, so that `rate` sees its first event.

use weft_core::machine::Fault;

use super::{Kind, Metrics, RefusalLabels};

/// Reasons for which a transaction of any source fails its checks.
const REFUSALS: [&str; 9] =
    ["too_long", "malformed", "network", "scheme", "anchor", "work", "key", "seal", "proof"];

/// Further reasons for local submissions.
const LOCAL_REFUSALS: [&str; 7] = [
    "unknown_parent",
    "unknown_key",
    "behind",
    "anchor_order",
    "enough_attachments",
    "crowded",
    "disk_full",
];

/// The values of [`fault_kind`].
const FAULTS: [&str; 9] = [
    "malformed",
    "oversized",
    "misplaced",
    "refused",
    "bad_checkpoint",
    "unwanted_key",
    "too_many_requests",
    "empty_answer",
    "bad_answer",
];

pub(super) const fn fault_kind(fault: &Fault) -> &'static str {
    match fault {
        Fault::Malformed(_) => "malformed",
        Fault::Oversized { .. } => "oversized",
        Fault::Misplaced { .. } => "misplaced",
        Fault::Refused(_) => "refused",
        Fault::BadCheckpoint(_) => "bad_checkpoint",
        Fault::UnwantedKey => "unwanted_key",
        Fault::TooManyRequests { .. } => "too_many_requests",
        Fault::EmptyAnswer => "empty_answer",
        Fault::BadAnswer => "bad_answer",
    }
}

impl Metrics {
    pub(super) fn create_error_series(&self) {
        for kind in FAULTS {
            self.faults.get_or_create(&Kind { kind }).inc_by(0);
        }
        let checked = ["local", "gossip", "answer"].map(|source| (source, REFUSALS.as_slice()));
        for (source, reasons) in checked.into_iter().chain([("local", LOCAL_REFUSALS.as_slice())]) {
            for reason in reasons {
                self.refusals.get_or_create(&RefusalLabels { source, reason }).inc_by(0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::metrics::Gauges;

    #[test]
    fn error_counters_are_zero_before_the_first_event() {
        let text = Metrics::new("0").encode(&Gauges::default());
        assert!(text.contains("weft_faults_total{kind=\"bad_answer\"} 0\n"));
        assert!(text.contains("weft_refusals_total{source=\"gossip\",reason=\"seal\"} 0\n"));
    }
}
