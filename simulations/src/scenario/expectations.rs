//! Evaluates the expectations and measurements of a scenario against its samples.
//!
//! Invariant: a bound is met only at a point that has runs, all of which have the value.

use crate::{
    report::{figures::ExpectationResult, scale::brief},
    scenario::{
        chart::PlanSamples,
        config::Measured,
        expect::{self, Bound, Expected, OUTCOME, ValueRef},
        measured,
        sample::Outcome,
        selector::Selector,
    },
};

impl PlanSamples<'_> {
    /// The result of every expectation and measurement. By default, all runs must pass.
    pub(super) fn expectations(&self) -> Vec<ExpectationResult> {
        let scenario = &self.plan.scenario;
        let implied = (!scenario.expect.contains_key(OUTCOME)).then(|| self.outcome(Outcome::Pass));
        let stated = scenario.expect.keys().flat_map(|key| self.results(key));
        let measured = scenario.measured.iter().flat_map(|point| self.compare(point));
        implied.into_iter().chain(stated).chain(measured).collect()
    }

    /// The results of the expectation `key`, as a part of a caption.
    pub(super) fn verdict(&self, key: &str) -> String {
        let text = self.plan.scenario.expect.get(key).map_or("", String::as_str);
        summary(&format!("{key} {text}"), &self.results(key))
    }

    /// The results of the measurements in a figure, as a part of its caption.
    pub(super) fn measured_verdict(&self, figure: &str) -> Option<String> {
        let points = self.plan.scenario.measured.iter().filter(|point| point.figure == figure);
        let results = Vec::from_iter(points.flat_map(|point| self.compare(point)));
        let (text, _) = measured::bound(&self.plan.scenario).filter(|_| !results.is_empty())?;
        Some(summary(&format!("simulated / measured {text}"), &results))
    }

    fn results(&self, key: &str) -> Vec<ExpectationResult> {
        let scenario = &self.plan.scenario;
        let text = scenario.expect.get(key).map_or("", String::as_str);
        let results = expect::parse(key, text, scenario.scenario.engine).and_then(|expected| {
            Ok(match expected {
                Expected::Outcome(outcome) => vec![self.outcome(outcome)],
                // Each measurement has a result of its own.
                Expected::Measured(_) => Vec::new(),
                Expected::Value { value, bound, base } => {
                    self.evaluate(&value, text, bound, base.as_ref())?
                }
            })
        });
        results.unwrap_or_else(|what| vec![missed(key.to_owned(), what)])
    }

    fn outcome(&self, expected: Outcome) -> ExpectationResult {
        let text = format!("{OUTCOME} = {}", expected.name());
        let runs = self.samples.len();
        let planned = self.plan.jobs.len();
        match self.samples.iter().find(|sample| sample.outcome != expected) {
            Some(other) => {
                let seed = other.seed;
                let outcome = other.outcome.name();
                missed(text, format!("seed {seed}: {outcome}, {}", other.detail))
            }
            None if runs < planned => missed(text, format!("only {runs} of {planned} runs")),
            None => ExpectationResult { text, found: format!("{runs} runs"), is_met: true },
        }
    }

    /// Evaluates a bound at every point that it applies to. With a `base`, the bound is for the
    /// ratio of `value` to that base.
    fn evaluate(
        &self,
        value: &ValueRef,
        text: &str,
        bound: Bound,
        base: Option<&ValueRef>,
    ) -> Result<Vec<ExpectationResult>, String> {
        let parse = |one: &ValueRef| Selector::parse(&self.plan.scenario, &one.at);
        let base = base.map(|base| parse(base).map(|at| (&base.name, at))).transpose()?;
        let found = |point: usize| {
            let found = self.complete_mean(point, &value.name)?;
            let Some((name, at)) = &base else { return Some(found) };
            let moved = at.moved(self.plan.points.get(point)?, &self.plan.points)?;
            Some(found / self.complete_mean(moved, name)?)
        };
        Ok(self.at_points(&format!("{} {text}", value.name), &parse(value)?, bound, found))
    }

    /// Compares the simulation with a measurement.
    fn compare(&self, point: &Measured) -> Vec<ExpectationResult> {
        let scenario = &self.plan.scenario;
        let (name, at) = match measured::counterpart(scenario, point) {
            Ok(counterpart) => counterpart,
            Err(what) => return vec![missed(point.name.clone(), what)],
        };
        let Some((text, bound)) = measured::bound(scenario) else { return Vec::new() };
        let text = format!("{name} {text} * the measured {}", brief(point.y));
        self.at_points(&text, &at, bound, |index| Some(self.complete_mean(index, name)? / point.y))
    }

    fn at_points(
        &self,
        text: &str,
        at: &Selector,
        bound: Bound,
        value: impl Fn(usize) -> Option<f64>,
    ) -> Vec<ExpectationResult> {
        let points = self.plan.points.iter().enumerate().filter(|(_, point)| at.selects(point));
        let results = points.map(|(index, point)| {
            let place = point.name();
            let text = if place.is_empty() { text.into() } else { format!("{text} at {place}") };
            match value(index).filter(|found| found.is_finite()) {
                Some(found) => {
                    let is_met = bound.accepts(found);
                    ExpectationResult { text, found: format!("{FOUND}{}", brief(found)), is_met }
                }
                None => missed(text, "a run lacks this value".into()),
            }
        });
        results.collect()
    }

    /// The mean of a value at a point, if each run there has the value.
    pub(super) fn complete_mean(&self, point: usize, name: &str) -> Option<f64> {
        let found = self.mean(point, name)?;
        (found.runs == self.at(point).count()).then_some(found.mean)
    }
}

const FOUND: &str = "found ";

const fn missed(text: String, found: String) -> ExpectationResult {
    ExpectationResult { text, found, is_met: false }
}

/// One verdict for the results of a rule: all values if it is met, else the misses.
fn summary(rule: &str, results: &[ExpectationResult]) -> String {
    let misses = results.iter().filter(|result| !result.is_met);
    let misses = Vec::from_iter(misses.map(|miss| format!("{}: {}", miss.text, miss.found)));
    if !misses.is_empty() {
        return format!("[MISSED: {}]", misses.join("; "));
    }
    let found = Vec::from_iter(results.iter().map(|one| one.found.trim_start_matches(FOUND)));
    format!("[expected {rule}, and the runs gave {}]", found.join(", "))
}
