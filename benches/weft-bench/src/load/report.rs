//! Report of `weft bench load`: latencies by stage, errors and outcomes.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Map, Value, json};

use crate::stats::{Latencies, latency_table, tenths};

/// Stages of a body. Each latency counts from the scheduled time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The node stored the body and answered.
    Accepted,
    /// The observed node attached the body.
    Attached,
    /// The observed node ordered the body.
    Committed,
    /// The observed node has a certificate for the commit.
    Certified,
}

impl Stage {
    const ALL: [Self; 4] = [Self::Accepted, Self::Attached, Self::Committed, Self::Certified];

    const fn name(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Attached => "attached",
            Self::Committed => "committed",
            Self::Certified => "certified",
        }
    }
}

#[derive(Default)]
pub(super) struct Report {
    stages: [Latencies; 4],
    errors: BTreeMap<String, u64>,
    outcomes: BTreeMap<String, u64>,
}

impl Report {
    pub(super) fn reached(&mut self, stage: Stage, took: Duration) {
        if let Some(latencies) = self.stages.get_mut(stage as usize) {
            latencies.record(took);
        }
    }

    pub(super) fn failed(&mut self, kind: String) {
        *self.errors.entry(kind).or_default() += 1;
    }

    pub(super) fn outcome(&mut self, code: &str) {
        *self.outcomes.entry(code.to_owned()).or_default() += 1;
    }

    /// Number of bodies that reached a stage.
    fn count(&self, stage: Stage) -> u64 {
        self.stages.get(stage as usize).map_or(0, Latencies::count)
    }

    /// Result as JSON for `offered` bodies in `seconds`, of which `unfinished` ones got neither an
    /// error nor a certificate. A rate lasts until the last acceptance or commit, if that is later.
    pub(super) fn value(
        &self,
        [offered, unfinished]: [usize; 2],
        seconds: f64,
        [accepted_until, committed_until]: [f64; 2],
    ) -> Value {
        let stages = Stage::ALL.iter().zip(&self.stages);
        let stages = stages.map(|(stage, latencies)| (stage.name().to_owned(), latencies.value()));
        let rate = |stage, until: f64| tenths(self.count(stage) as f64 / until.max(seconds));
        json!({
            "event": "load", "offered": offered, "seconds": tenths(seconds),
            "accepted_per_second": rate(Stage::Accepted, accepted_until),
            "committed_per_second": rate(Stage::Committed, committed_until),
            "stages": stages.collect::<Map<_, _>>(), "errors": self.errors,
            "outcomes": self.outcomes, "unfinished": unfinished,
        })
    }

    /// The same as text.
    pub(super) fn text(value: &Value) -> String {
        let stages = Stage::ALL
            .map(|stage| (stage.name(), value["stages"].get(stage.name()).unwrap_or(&Value::Null)));
        let unfinished = match value["unfinished"].as_u64() {
            Some(count @ 1..) => {
                format!("stalled  {count} readings; the stages that they missed leave them out\n")
            }
            _ => String::new(),
        };
        format!(
            "offered {} in {} s: {} accepted per second, {} committed per second\n\n{}\n\
             outcomes {}\nerrors   {}\n{unfinished}",
            value["offered"],
            value["seconds"],
            value["accepted_per_second"],
            value["committed_per_second"],
            latency_table(stages),
            value["outcomes"],
            value["errors"],
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_contains_recorded_quantiles() {
        let mut report = Report::default();
        let ms = Duration::from_millis;
        (1..=100).for_each(|took| report.reached(Stage::Committed, ms(took)));
        report.failed("busy".to_owned());
        let value = report.value([101, 0], 10.0, [10.0; 2]);
        let committed = &value["stages"]["committed"];
        assert_eq!((&committed["count"], &value["errors"]["busy"]), (&100.into(), &1.into()));
        assert!((49.9..50.2).contains(&committed["p50_ms"].as_f64().unwrap()), "{value}");
        assert!(Report::text(&value).contains("committed        100 "));
    }

    #[test]
    fn late_answers_lower_the_rate_and_a_stall_is_named() {
        let mut report = Report::default();
        for stage in [[Stage::Accepted; 100].as_slice(), &[Stage::Committed; 10]].concat() {
            report.reached(stage, Duration::from_millis(1));
        }
        let text = Report::text(&report.value([100, 90], 10.0, [25.0, 1.0]));
        assert!(text.contains(": 4.0 accepted per second, 1.0 committed per second"), "{text}");
        assert!(text.contains("stalled  90 readings"), "{text}");
    }
}
