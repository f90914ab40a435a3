//! Plan of a scenario: every combination of its sweep, with every seed.
//!
//! Invariant: the list of runs depends on the scenario alone, so shards from different machines
//! combine to the whole.

use std::fmt;

use toml::Value;

use crate::scenario::{config::Scenario, effect, overrides, read::BadScenario};

/// One point of a sweep.
#[derive(Clone, Debug)]
pub struct SweepPoint {
    /// Swept parameters and their values.
    pub set: Vec<(String, Value)>,
    /// The scenario with these values.
    pub scenario: Scenario,
}

impl SweepPoint {
    /// Name of the point, as `load.tps=50 nodes.validators=4`; empty without a sweep.
    pub fn name(&self) -> String {
        let parts: Vec<String> =
            self.set.iter().map(|(path, value)| format!("{path}={}", plain(value))).collect();
        parts.join(" ")
    }
}

/// A value without quotes.
pub(crate) fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// One run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Job {
    /// Index of the point in the sweep.
    pub point: usize,
    /// The seed.
    pub seed: u64,
}

/// All runs of a scenario.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The scenario.
    pub scenario: Scenario,
    /// Points of the sweep, in order.
    pub points: Vec<SweepPoint>,
    /// Runs, point by point.
    pub jobs: Vec<Job>,
    /// Whether the first run keeps a journal of events.
    pub journal: bool,
}

/// Maximum number of runs of a plan.
const JOBS_MAX: u64 = 1_000_000;

impl Plan {
    /// The plan of `scenario`.
    ///
    /// # Errors
    /// An invalid combination, too many runs, or a setting without effect.
    pub fn new(scenario: Scenario) -> Result<Self, BadScenario> {
        let plan = Self::of_stored(scenario)?;
        effect::check(&plan)?;
        Ok(plan)
    }

    /// The plan of runs that have ended. An earlier release may have ignored some of its settings.
    pub(crate) fn of_stored(scenario: Scenario) -> Result<Self, BadScenario> {
        let counts = scenario.sweep.values().map(|values| values.len() as u64);
        let runs = counts.fold(scenario.run.seeds, u64::saturating_mul);
        if runs == 0 || runs > JOBS_MAX {
            let what = format!("{runs} runs: from 1 to {JOBS_MAX}");
            return Err(BadScenario::new("sweep", what));
        }
        let mut sets = vec![Vec::new()];
        for (path, values) in &scenario.sweep {
            let extended = |set: Vec<(String, Value)>| {
                values
                    .iter()
                    .map(move |value| [&set[..], &[(path.clone(), value.clone())]].concat())
            };
            sets = sets.into_iter().flat_map(extended).collect();
        }
        let point = |set: Vec<(String, Value)>| {
            Ok(SweepPoint { scenario: overrides::set_all(&scenario, &set)?, set })
        };
        let points = sets.into_iter().map(point).collect::<Result<Vec<_>, BadScenario>>()?;
        let first = scenario.run.first_seed;
        let seeds = first..first.saturating_add(scenario.run.seeds);
        let jobs = (0..points.len())
            .flat_map(|point| seeds.clone().map(move |seed| Job { point, seed }))
            .collect();
        Ok(Self { scenario, points, jobs, journal: false })
    }

    /// The runs of one shard.
    pub fn shard(&self, shard: Shard) -> Vec<Job> {
        let every = self.jobs.iter().copied().skip(shard.index).step_by(shard.of);
        every.collect()
    }
}

/// One of several parts of a plan: the runs whose index modulo `of` is `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    index: usize,
    of: usize,
}

impl Shard {
    /// The whole plan.
    pub const WHOLE: Self = Self { index: 0, of: 1 };

    /// Whether this is the whole plan.
    pub fn is_whole(self) -> bool {
        self == Self::WHOLE
    }

    /// Whether the run with this index belongs to the shard.
    pub const fn takes(self, place: usize) -> bool {
        place % self.of == self.index
    }
}

impl std::str::FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/');
        let numbers = parts.and_then(|(i, n)| Some((i.parse().ok()?, n.parse().ok()?)));
        match numbers {
            Some((index, of)) if index < of => Ok(Self { index, of }),
            _ => Err(format!("`{text}` is not a shard: write 0/4 for the first of four")),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_selects_runs_by_index() {
        let shard: Shard = "1/4".parse().unwrap();
        assert_eq!(
            (shard.to_string(), shard.takes(5), shard.takes(6)),
            ("1/4".into(), true, false)
        );
        for wrong in ["4/4", "1", "a/b", "0/0", "-1/2"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }
}
