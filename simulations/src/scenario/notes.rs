//! Notes of a report: the modelled costs, and verdicts that are computed from the samples.

use super::{chart::PlanSamples, heading, limit, sample::Outcome, sizing};
use crate::report::scale::brief;

/// Costs above this multiple of the measured ones describe no current server.
const SLOWDOWN_MAX: f64 = 3.0;

/// Mark of the times of an overloaded run.
pub(super) const UNCALIBRATED: &str =
    "Latencies under overload are uncalibrated: real nodes can take twice as long or more.";

/// How a saturated rate relates to the readings of a gateway.
const READINGS: &str = "Each transaction here has one reading. A gateway signs many readings at \
                        once, and so carries more; the scenario `fleet` simulates that.";

/// The result of `weft bench calibrate` on two Xeon cores.
const CALIBRATION: &str = "Calibration: on seven overloaded networks, simulated rates were 0.84 to \
                           1.17 times those of real validators (`weft bench calibrate`).";

/// Share of the stated rate that chance does not explain, beyond four standard deviations.
const SHORTFALL_MAX: f64 = 0.01;

impl PlanSamples<'_> {
    /// The costs come first.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.plan.scenario.costs.iter().map(|costs| costs.line()));
        for (index, point) in self.plan.points.iter().enumerate() {
            let place = heading::place(self.plan, point);
            let place = if place.is_empty() { place } else { format!("{place}: ") };
            let verdicts = match &point.scenario.fleet {
                Some(fleet) => {
                    let value = |name: &str| self.complete_mean(index, name);
                    let advice = |percent| sizing::traffic_advice(fleet, percent);
                    let verdict = sizing::verdict(fleet, &self.cause(index), &value);
                    [verdict, value("round_traffic").and_then(advice)]
                }
                None => [self.throughput(index), self.shortfall(index)],
            };
            notes.extend(verdicts.into_iter().flatten().map(|note| format!("{place}{note}")));
        }
        notes.extend(self.slowdown());
        if self.samples.iter().any(|sample| sample.values.contains_key("steady")) {
            notes.extend([READINGS, CALIBRATION].map(str::to_owned));
        }
        if self.has_overload() {
            notes.push(UNCALIBRATED.to_owned());
        }
        notes
    }

    /// Whether any run was overloaded.
    pub(super) fn has_overload(&self) -> bool {
        (0..self.plan.points.len()).any(|point| self.is_overloaded(point))
    }

    pub(super) fn is_overloaded(&self, point: usize) -> bool {
        self.mean(point, "overloaded").is_some_and(|share| share.mean > 0.0)
    }

    /// The exhausted resource of the first overloaded run that has one, with its use in percent.
    pub(super) fn limit(&self, point: usize) -> Option<&(String, f64)> {
        self.at(point).filter(|run| run.values.get("overloaded") == Some(&1.0)).find_map(limit::of)
    }

    /// The reason for which a point has no higher rate.
    fn cause(&self, point: usize) -> String {
        let has_faults = !self.plan.scenario.faults.is_empty();
        match self.limit(point) {
            Some((limit, percent)) => {
                let faults = if has_faults { ", under the faults" } else { "" };
                format!("limit: {limit} ({percent:.0} % used){faults}")
            }
            None if has_faults => "limit: the faults, as no resource is exhausted".into(),
            None if self.mean(point, "steady").is_some() => {
                "limit: the issuers; raise load.posters".into()
            }
            None => "no resource is exhausted; raise time.warmup and time.duration".into(),
        }
    }

    /// The rate of an overloaded point, and its cause.
    fn throughput(&self, point: usize) -> Option<String> {
        if !self.is_overloaded(point) {
            return None;
        }
        let rate = self.mean(point, "final_tps")?.mean;
        let result = match self.mean(point, "steady") {
            Some(steady) if steady.mean < 1.0 => {
                let is_interrupted = self.at(point).any(|run| run.outcome == Outcome::Interrupted);
                let hint = if is_interrupted { "interrupted" } else { "raise time.duration" };
                format!("{rate:.0} tx/s, but not steady ({hint})")
            }
            Some(_) => format!("{rate:.0} readings/s in {rate:.0} tx/s"),
            None => {
                let percent = 100.0 * self.mean(point, "carried")?.mean;
                format!(
                    "only {percent:.0} % of the load became final in time, {} tx/s",
                    brief(rate)
                )
            }
        };
        Some(format!("{result}; {}", self.cause(point)))
    }

    /// A warning if the machines are far slower than the measured one.
    fn slowdown(&self) -> Option<String> {
        let costs = self.plan.points.iter().filter_map(|point| point.scenario.costs.as_ref());
        let factor = costs.map(|costs| costs.slowdown()).fold(0.0, f64::max);
        (factor > SLOWDOWN_MAX).then(|| {
            format!(
                "These machines are up to {factor:.0} times slower than the measured one of \
                 costs.toml, so their rates are not those of a server."
            )
        })
    }

    /// A warning if the issuers of a point offered less than the stated load, although the nodes
    /// could take more.
    fn shortfall(&self, point: usize) -> Option<String> {
        if self.limit(point).is_some() {
            return None;
        }
        let scenario = &self.plan.points.get(point)?.scenario;
        let time = scenario.time.as_ref()?;
        let load = scenario.load.as_ref()?;
        let (cause, next) = match load.waits {
            true => {
                ("each body waited for its node", "raise load.posters, or set load.waits = false")
            }
            false => ("their registrations waited", "raise time.warmup, or use fewer issuers"),
        };
        let stated = self.mean(point, "stated_tps")?;
        let offered = self.mean(point, "offered_tps")?;
        let seconds = (time.duration.seconds() - time.warmup.seconds()) * offered.runs as f64;
        let chance = 4.0 / (stated.mean * seconds).sqrt();
        (offered.mean < stated.mean * (1.0 - SHORTFALL_MAX - chance)).then(|| {
            format!(
                "the issuers offered only {} of the stated {} tx/s, because {cause}; {next}",
                brief(offered.mean),
                brief(stated.mean),
            )
        })
    }
}
