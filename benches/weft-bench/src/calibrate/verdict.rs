//! Comparison of real and simulated runs: the validity of a run, the verdict and its caption.
//!
//! The median time to final decides, except under overload, where the rate of final readings does.
//!
//! Invariant: the verdict is `agree` only if each real run is valid and each ratio is in tolerance.

use serde_json::{Value, json};

use super::shapes::{Role, Shape};
use crate::{
    simulator::Sample,
    stats::{hundredths, median, tenths},
    wide_area::Measurement,
};

/// Largest deviation of the simulated median from the real one.
const TOLERANCE_PERCENT: f64 = 30.0;

/// The same for the rates of an overloaded shape.
const RATE_TOLERANCE_PERCENT: f64 = 20.0;

/// Limits of a valid real run. Beyond, the run measures the machine and not the links.
const BUSY_PERCENT_MAX: f64 = 80.0;
const RELAY_LATE_P50_MS_MAX: f64 = 3.0;
const RELAY_LATE_P99_MS_MAX: f64 = 20.0;
const REAL_RATE_DEVIATION_MAX: f64 = 0.03;

/// Largest deviation of the simulated rate, whose number of arrivals is random.
const SIMULATED_RATE_DEVIATION_MAX: f64 = 0.15;

/// The reason for which a real run allows no verdict.
pub(super) fn invalidity(shape: &Shape, real: &Measurement) -> Option<String> {
    let busy = real.machine_busy_percent.max(100.0 * real.busy_cores / real.cores.max(1) as f64);
    let late_p50 = real.relay_late_p50_ms;
    let late_p99 = real.relay_late_p99_ms;
    if busy > BUSY_PERCENT_MAX {
        Some(format!("the cores were {busy:.0} % busy"))
    } else if late_p50 > RELAY_LATE_P50_MS_MAX || late_p99 > RELAY_LATE_P99_MS_MAX {
        Some(format!("the relay was late by p50 {late_p50} ms, p99 {late_p99} ms"))
    } else if deviation(real.posted_per_second, shape.rate.into()) > REAL_RATE_DEVIATION_MAX {
        Some(format!("the issuers posted {} readings per second", real.posted_per_second))
    } else if real.unanswered > 0 {
        Some(format!("{} posts got no response", real.unanswered))
    } else if real.unfinished > 0 || real.finals == 0 {
        Some(format!("{} readings became final, and {} did not", real.finals, real.unfinished))
    } else {
        None
    }
}

fn deviation(found: f64, expected: f64) -> f64 {
    (found / expected - 1.0).abs()
}

/// The median of a value over all seeds.
fn over_seeds(samples: &[Sample], name: &str) -> Result<f64, &'static str> {
    let passed = samples.iter().filter(|sample| sample.has_passed());
    let values = Vec::from_iter(passed.filter_map(|sample| sample.value(name)));
    if values.is_empty() || values.len() < samples.len() {
        return Err("simulated readings did not become final");
    }
    Ok(median(values))
}

/// A figure in a table.
fn cell(figure: Option<f64>, places: usize) -> String {
    figure.map_or_else(|| "-".to_owned(), |figure| format!("{figure:.places$}"))
}

/// The median over all seeds of their median time to final, or the reason for its absence.
fn simulated_p50_ms(shape: &Shape, samples: &[Sample]) -> Result<f64, String> {
    let posted = over_seeds(samples, "posted_tps")?;
    if deviation(posted, shape.rate.into()) > SIMULATED_RATE_DEVIATION_MAX {
        return Err(format!("the simulator posted {posted:.0} readings per second"));
    }
    Ok(over_seeds(samples, "finality_p50_ms")?)
}

/// Result of one shape or of all, in ascending order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Agree,
    Differ,
    /// A real run is invalid.
    Invalid,
}

impl Verdict {
    const fn name(self) -> &'static str {
        match self {
            Self::Agree => "agree",
            Self::Differ => "differ",
            Self::Invalid => "invalid",
        }
    }
}

/// Both sides of one shape.
pub(super) struct Row {
    shape: Shape,
    real: Measurement,
    simulated_p50_ms: Result<f64, String>,
    /// Final readings per second under the load of the shape.
    simulated_per_second: Option<f64>,
    /// The same under a saturating load.
    throughput_per_second: Option<f64>,
}

impl Row {
    pub(super) fn new(
        shape: &Shape,
        real: &Measurement,
        samples: &[Sample],
        saturated: &[Sample],
    ) -> Self {
        let simulated_p50_ms = simulated_p50_ms(shape, samples);
        Self {
            shape: shape.clone(),
            real: real.clone(),
            simulated_p50_ms,
            simulated_per_second: over_seeds(samples, "final_tps").ok(),
            throughput_per_second: over_seeds(saturated, "final_tps").ok(),
        }
    }

    /// Simulated to real median.
    fn ratio(&self) -> Option<f64> {
        let simulated = self.simulated_p50_ms.as_ref().ok()?;
        Some(simulated / self.real.p50_ms).filter(|ratio| ratio.is_finite())
    }

    /// Both simulated rates to the real one. Real nodes cannot finalise more than they are offered.
    fn rate_ratios(&self) -> [Option<f64>; 2] {
        let throughput = self.throughput_per_second.map(|rate| rate.min(self.shape.rate.into()));
        [self.simulated_per_second, throughput]
            .map(|rate| Some(rate? / self.real.steady_per_second))
    }

    fn verdict(&self) -> Verdict {
        if invalidity(&self.shape, &self.real).is_some() {
            return Verdict::Invalid;
        }
        let is_within = |ratio: Option<f64>, percent: f64| {
            ratio.is_some_and(|ratio| 100.0 * deviation(ratio, 1.0) <= percent)
        };
        let agrees = match self.shape.overload {
            Some(_) => self.rate_ratios().iter().all(|it| is_within(*it, RATE_TOLERANCE_PERCENT)),
            None => is_within(self.ratio(), TOLERANCE_PERCENT),
        };
        if agrees && self.simulated_p50_ms.is_ok() { Verdict::Agree } else { Verdict::Differ }
    }

    fn reason(&self) -> Option<String> {
        invalidity(&self.shape, &self.real).or_else(|| self.simulated_p50_ms.clone().err())
    }

    fn value(&self) -> Value {
        json!({
            "shape": self.shape, "real": self.real, "real_p50_ms": self.real.p50_ms,
            "simulated_p50_ms": self.simulated_p50_ms.as_ref().ok().copied().map(tenths),
            "ratio": self.ratio().map(hundredths),
            "real_per_second": self.real.steady_per_second,
            "simulated_per_second": self.simulated_per_second.map(tenths),
            "throughput_per_second": self.throughput_per_second.map(tenths),
            "rate_ratios": self.rate_ratios().map(|ratio| ratio.map(hundredths)),
            "verdict": self.verdict().name(), "reason": self.reason(),
        })
    }

    fn line(&self) -> String {
        let shape = &self.shape;
        let verdict = if shape.overload.is_some() { "by rate" } else { self.verdict().name() };
        format!(
            "{:<10}{:<6}{:>8.0}{:>14}{:>7}  {:<9}{}\n",
            shape.name,
            shape.role.name(),
            self.real.p50_ms,
            cell(self.simulated_p50_ms.clone().ok(), 0),
            cell(self.ratio(), 2),
            verdict,
            shape.describe(),
        )
    }

    fn rate_line(&self) -> String {
        let [simulated, throughput] = self.rate_ratios().map(|ratio| cell(ratio, 2));
        format!(
            "{:<10}{:>7}{:>7.0}{:>11}{simulated:>7}{:>12}{throughput:>7}  {}\n",
            self.shape.name,
            self.shape.rate,
            self.real.steady_per_second,
            cell(self.simulated_per_second, 0),
            cell(self.throughput_per_second, 0),
            self.verdict().name(),
        )
    }
}

/// Result of a calibration.
pub(super) struct Comparison {
    pub(super) rows: Vec<Row>,
    /// Overrides of the simulator.
    pub(super) set: Vec<String>,
}

impl Comparison {
    pub(super) fn verdict(&self) -> Verdict {
        self.rows.iter().map(Row::verdict).max().unwrap_or(Verdict::Invalid)
    }

    /// The verdict as a sentence without its full stop.
    pub(super) fn caption(&self) -> String {
        let verdict = self.verdict();
        let total = self.rows.len();
        let rows = self.rows.iter().filter(|row| row.verdict() == verdict);
        let names = Vec::from_iter(rows.map(|row| row.shape.name.as_str()));
        let shapes = format!("{} of {total} shapes", names.len());
        let names = names.join(", ");
        let limit = format!(
            "{TOLERANCE_PERCENT} % of the real median, or \
             {RATE_TOLERANCE_PERCENT} % of an overloaded rate"
        );
        match verdict {
            Verdict::Agree => {
                format!("the simulator is within {limit}, in {shapes}")
            }
            Verdict::Differ => {
                format!("the simulator is off by more than {limit}, in {shapes}: {names}")
            }
            Verdict::Invalid => {
                format!("no verdict, because the real run is invalid in {shapes}: {names}")
            }
        }
    }

    /// The lowest and the highest ratio of medians among the valid shapes with `role`.
    fn ratios(&self, role: Role) -> Option<[f64; 2]> {
        let counts = |row: &&Row| row.shape.role == role && row.verdict() != Verdict::Invalid;
        let ratios = self.rows.iter().filter(counts).filter_map(Row::ratio).map(hundredths);
        Some([ratios.clone().reduce(f64::min)?, ratios.reduce(f64::max)?])
    }

    pub(super) fn value(&self) -> Value {
        json!({
            "event": "calibrate", "verdict": self.verdict().name(), "caption": self.caption(),
            "tolerance_percent": TOLERANCE_PERCENT, "set": self.set,
            "rate_tolerance_percent": RATE_TOLERANCE_PERCENT,
            "fit_ratios": self.ratios(Role::Fit), "check_ratios": self.ratios(Role::Check),
            "shapes": Vec::from_iter(self.rows.iter().map(Row::value)),
        })
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::from(
            "median time to final; the model may be fitted only to shapes with the role fit\n\n\
             shape     role   real ms  simulated ms  ratio  verdict  load and links\n",
        );
        text.extend(self.rows.iter().map(Row::line));
        let overloaded =
            Vec::from_iter(self.rows.iter().filter(|row| row.shape.overload.is_some()));
        if !overloaded.is_empty() {
            text.push_str(
                "\nfinal readings per second; the throughput counts up to the offered rate\n\n\
                 shape     offered   real  simulated  ratio  throughput  ratio  verdict\n",
            );
            text.extend(overloaded.into_iter().map(Row::rate_line));
        }
        text.push('\n');
        let reason = |row: &Row| Some(format!("{}: {}\n", row.shape.name, row.reason()?));
        text.extend(self.rows.iter().filter_map(reason));
        text.extend(self.set.iter().map(|setting| format!("simulated with {setting}\n")));
        text.extend(Role::ALL.into_iter().filter_map(|role| {
            let [low, high] = self.ratios(role)?;
            Some(format!("ratios of medians of the role {}: {low:.2} to {high:.2}\n", role.name()))
        }));
        format!("{text}{}\n", self.caption())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calibrate::shapes::Table;

    /// The shape `near`, with a valid real run whose median is 100 ms.
    fn row(change: impl Fn(&mut Measurement), outcome: &str, [posted, p50]: [f64; 2]) -> Row {
        let (posted_per_second, p50_ms) = (100.0, 100.0);
        let mut real = Measurement {
            posted_per_second,
            p50_ms,
            finals: 1,
            cores: 2,
            ..Measurement::default()
        };
        change(&mut real);
        let values = [("posted_tps".into(), posted), ("finality_p50_ms".into(), p50)].into();
        let sample = Sample { outcome: outcome.into(), values, ..Sample::default() };
        Row::new(&Table::shipped().shapes[0], &real, &[sample], &[])
    }

    /// Compares `last` after a shape that agrees.
    fn compare(last: Row) -> (Verdict, String) {
        let rows = vec![row(|_| (), "pass", [100.0, 100.0]), last];
        let comparison = Comparison { rows, set: Vec::new() };
        (comparison.verdict(), comparison.text())
    }

    #[test]
    fn one_shape_out_of_tolerance_changes_verdict_and_caption() {
        let (within, off) = ("within 30 % of the real median", "in 1 of 2 shapes: near");
        for (outcome, values, expected, caption) in [
            ("pass", [100.0, 71.0], Verdict::Agree, within),
            ("pass", [100.0, 129.0], Verdict::Agree, "role fit: 1.00 to 1.29"),
            ("pass", [100.0, 69.0], Verdict::Differ, off),
            ("pass", [100.0, 131.0], Verdict::Differ, off),
            ("pass", [225.0, 100.0], Verdict::Differ, "the simulator posted 225"),
            ("no-progress", [100.0, 100.0], Verdict::Differ, "did not become final"),
        ] {
            let (verdict, text) = compare(row(|_| (), outcome, values));
            assert!(verdict == expected && text.contains(caption), "{values:?}: {text}");
        }
    }

    #[test]
    fn both_rates_decide_an_overloaded_shape_and_its_latency_is_only_printed() {
        let shape = Table::shipped().shapes.into_iter().find(|it| it.name == "uplink").unwrap();
        let sample = |rate: f64| {
            let values = [("posted_tps", 200.0), ("finality_p50_ms", 33.0), ("final_tps", rate)];
            let values = values.map(|(name, value)| (name.into(), value)).into();
            [Sample { outcome: "pass".into(), values, ..Sample::default() }]
        };
        for ([steady_per_second, simulated, throughput], expected) in [
            ([100.0, 81.0, 119.0], Verdict::Agree),
            ([100.0, 79.0, 100.0], Verdict::Differ),
            ([100.0, 100.0, 121.0], Verdict::Differ),
            ([200.0, 200.0, 900.0], Verdict::Agree),
            ([0.0, 0.0, 0.0], Verdict::Differ),
        ] {
            let valid = row(|_| (), "pass", [100.0, 100.0]).real;
            let real = Measurement { steady_per_second, posted_per_second: 200.0, ..valid };
            let (verdict, text) =
                compare(Row::new(&shape, &real, &sample(simulated), &sample(throughput)));
            assert!(verdict == expected && text.contains("0.33  by rate"), "{text}");
        }
    }

    #[test]
    fn an_invalid_real_run_allows_no_verdict() {
        let refuses = |change: fn(&mut Measurement), reason| {
            for p50 in [100.0, 10.0] {
                let (verdict, text) = compare(row(change, "pass", [100.0, p50]));
                assert_eq!(verdict, Verdict::Invalid, "{text}");
                assert!(text.contains(reason) && text.contains("no verdict"), "{text}");
            }
        };
        refuses(|real| real.machine_busy_percent = 95.0, "95 % busy");
        refuses(|real| real.busy_cores = 1.8, "90 % busy");
        refuses(|real| real.relay_late_p50_ms = 4.0, "late by p50 4 ms");
        refuses(|real| real.relay_late_p99_ms = 25.0, "p99 25 ms");
        refuses(|real| real.posted_per_second = 90.0, "posted 90");
        refuses(|real| real.unanswered = 3, "3 posts got no response");
        refuses(|real| real.unfinished = 7, "7 did not");
    }
}
