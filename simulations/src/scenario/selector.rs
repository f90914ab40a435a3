//! Selectors: the points of a sweep that an expectation or a measurement refers to.

use toml::Value;

use super::{
    config::Scenario,
    overrides,
    plan::{SweepPoint, plain},
};

/// Keys of `[sweep]`, each with one of its values. Without any, all points are selected.
#[derive(Clone, Debug, Default)]
pub(super) struct Selector(Vec<(String, Value)>);

impl Selector {
    /// Parses conditions such as `load.tps=50@nodes.validators=4`.
    ///
    /// # Errors
    /// A condition that no point of the sweep meets.
    pub(super) fn parse(scenario: &Scenario, text: &str) -> Result<Self, String> {
        let condition = |text: &str| {
            let wrong = || format!("`@{text}` is no point: write @PATH=VALUE");
            let (path, value) = text.split_once('=').ok_or_else(wrong)?;
            let (key, values) = swept(scenario, path)?;
            let found = values.iter().find(|one| is_same(one, &overrides::value(value)));
            let found = found.ok_or_else(|| {
                let values = Vec::from_iter(values.iter().map(plain)).join(", ");
                format!("the sweep has no point {text}; use one of {values}, or add the value")
            })?;
            Ok((key.clone(), found.clone()))
        };
        let conditions = text.split('@').filter(|part| !part.is_empty()).map(condition);
        conditions.collect::<Result<_, String>>().map(Self)
    }

    pub(super) fn selects(&self, point: &SweepPoint) -> bool {
        self.0.iter().all(|condition| point.set.contains(condition))
    }

    /// The index of the point that differs from `point` only as this selector demands.
    pub(super) fn moved(&self, point: &SweepPoint, points: &[SweepPoint]) -> Option<usize> {
        let is_kept = |(key, _): &&(String, Value)| self.0.iter().all(|(own, _)| own != key);
        let kept = Self(point.set.iter().filter(is_kept).cloned().collect());
        points.iter().position(|other| self.selects(other) && kept.selects(other))
    }
}

/// The entry of `[sweep]` for the parameter `path`.
pub(super) fn swept<'a>(
    scenario: &'a Scenario,
    path: &str,
) -> Result<(&'a String, &'a Vec<Value>), String> {
    let full = overrides::resolve(scenario, path)?;
    let is_meant = |key: &str| overrides::resolve(scenario, key).is_ok_and(|other| other == full);
    let found = scenario.sweep.iter().find(|(key, _)| is_meant(key));
    found.ok_or_else(|| format!("`{path}` is not swept; add it to [sweep], or name a swept one"))
}

/// A value as a number, if it is one.
pub(super) fn number(value: &Value) -> Option<f64> {
    value.as_float().or_else(|| value.as_integer().map(|whole| whole as f64))
}

/// The place of a value on an axis: a number, or a range with equal ends.
pub(super) fn coordinate(value: &Value) -> Option<f64> {
    match value.as_array().map(Vec::as_slice) {
        Some([low, high]) if low == high => number(low),
        _ => number(value),
    }
}

/// Whether two values are equal; 2 equals 2.0.
pub(super) fn is_same(one: &Value, other: &Value) -> bool {
    one == other || coordinate(one).is_some() && coordinate(one) == coordinate(other)
}
