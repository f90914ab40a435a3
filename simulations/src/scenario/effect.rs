//! The rule that a setting without effect is an error, because its run answers another question.
//!
//! The rule applies to a whole plan, after all overrides. A parameter needs an effect at one point
//! of the sweep, so that another point can be the control. A fault needs one at every point.

mod faults;
mod parameters;
mod report;
#[cfg(test)]
mod tests;

use super::{config::Scenario, overrides, plan::Plan, read::BadScenario, selector};

/// Fails at the first setting of `plan` that has no effect.
pub(super) fn check(plan: &Plan) -> Result<(), BadScenario> {
    let scenario = &plan.scenario;
    let points = || plan.points.iter().map(|point| &point.scenario);
    sweep(scenario)
        .and_then(|()| points().try_for_each(faults::check))
        .and_then(|()| parameters::check(&Vec::from_iter(points())))
        .and_then(|()| report::check(scenario))
        .map_err(|what| BadScenario::new(&scenario.scenario.name, what))
}

/// The text of each error of this rule.
fn no_effect(setting: &str, cause: &str, next: &str) -> String {
    format!("{setting} has no effect, because {cause}; {next}")
}

/// Each entry and each value of a sweep must give other runs.
fn sweep(scenario: &Scenario) -> Result<(), String> {
    for (key, values) in scenario.swept() {
        let fail = |cause: &str, next| Err(no_effect(&format!("the sweep of {key}"), cause, next));
        if overrides::resolve(scenario, key)?.starts_with("run.") {
            return fail("all points run the same seeds", "set the seeds under [run]");
        }
        let (first, _) = selector::swept(scenario, key)?;
        if first != key {
            return fail(&format!("`{first}` is the same parameter"), "keep one of them");
        }
        for (index, value) in values.iter().enumerate() {
            if values.iter().take(index).any(|earlier| selector::is_same(earlier, value)) {
                let setting = format!("the second {value} in the sweep of {key}");
                return Err(no_effect(&setting, "equal points give equal runs", "remove it"));
            }
        }
    }
    Ok(())
}
