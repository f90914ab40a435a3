//! Measurements on real processes: the simulated value that each `[[measured]]` point must match.

use super::{
    config::{Measured, Scenario, View},
    expect::{self, Bound, Expected},
    selector::Selector,
};

/// Key in `[expect]` of the bound for simulated divided by measured values.
pub(super) const KEY: &str = "measured";

/// The bound without that key.
const RATIO_DEFAULT: &str = "0.7..1.3";

/// The name of the simulated value for a measurement, and its points.
///
/// # Errors
/// The measurement has no counterpart in the simulation.
pub(super) fn counterpart<'a>(
    scenario: &'a Scenario,
    measured: &Measured,
) -> Result<(&'a String, Selector), String> {
    let is_meant = |id: &String, view| *id == measured.figure && view == View::Sweep;
    let spec = scenario.figures.iter().find(|spec| is_meant(&spec.id, spec.view));
    let spec = spec.ok_or_else(|| {
        format!("no figure `{}` has the view \"sweep\"; name the id of one", measured.figure)
    })?;
    let words = Vec::from_iter(measured.name.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let is_named = |name: &&String| {
        spec.y.len() == 1
            || words.iter().any(|word| name == word || name.split('_').any(|part| part == *word))
    };
    let [name] = Vec::from_iter(spec.y.iter().filter(is_named))[..] else {
        return Err(format!("the name must contain exactly one of {}", spec.y.join(", ")));
    };
    Ok((name, Selector::parse(scenario, &format!("{}={}", spec.x, measured.x))?))
}

/// The bound for simulated divided by measured values, with its text.
pub(super) fn bound(scenario: &Scenario) -> Option<(&str, Bound)> {
    let text = scenario.expect.get(KEY).map_or(RATIO_DEFAULT, String::as_str);
    match expect::parse(KEY, text, scenario.scenario.engine) {
        Ok(Expected::Measured(bound)) => Some((text, bound)),
        _ => None,
    }
}
