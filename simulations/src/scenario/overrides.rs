//! Parameters by path: `--set net.loss=0.02`, `--grid load.tps=50,100`, `[sweep]`.
//!
//! Invariant: a path selects an existing parameter. The last part alone is enough if it is unique.
//! A table name selects the main parameter of the table.

use std::path::Path;

use toml::{Table, Value};

use crate::scenario::{
    claims,
    config::Scenario,
    expect, measured,
    read::{BadScenario, check, meant, nearest},
    selector,
    setting::{Costs, OPTIONAL},
};

/// Main parameters of tables, and newer names of parameters.
const MEANT: [(&str, &str); 6] = [
    ("nodes", "nodes.validators"),
    ("load", "load.tps"),
    ("net", "net.delay_ms"),
    ("tangle", "tangle.rate"),
    ("byzantine", "nodes.rogues"),
    ("nodes.byzantine", "nodes.rogues"),
];

const SOURCE: &str = "costs.source";

/// Tables without parameters of an engine.
const ABOUT: [&str; 5] = ["scenario", "sweep", "expect", "figure", "measured"];

/// `scenario` with `path` set to `value`.
///
/// # Errors
/// An unknown parameter, or an invalid value.
pub fn set(scenario: &Scenario, path: &str, value: &Value) -> Result<Scenario, BadScenario> {
    set_all(scenario, &[(path.to_owned(), value.clone())])
}

/// `scenario` with all these values. Only the result is checked, so their order does not matter.
pub(crate) fn set_all(
    scenario: &Scenario,
    sets: &[(String, Value)],
) -> Result<Scenario, BadScenario> {
    let mut ordered = Vec::from_iter(sets);
    // A source replaces all costs.
    ordered.sort_by_key(|(path, _)| !resolve(scenario, path).is_ok_and(|full| full == SOURCE));
    let mut changed = scenario.clone();
    for (path, value) in ordered {
        changed = replace(&changed, path, value)?;
    }
    if !sets.is_empty() {
        let places = Vec::from_iter(sets.iter().map(|(path, value)| format!("{path}={value}")));
        check(&places.join(" "), &changed)?;
    }
    Ok(changed)
}

fn replace(scenario: &Scenario, path: &str, value: &Value) -> Result<Scenario, BadScenario> {
    let bad = |what: String| BadScenario::new(format!("{path}={value}"), what);
    let path = resolve(scenario, path).map_err(bad)?;
    let mut table = Table::try_from(scenario).map_err(|error| bad(error.to_string()))?;
    if let Some(slot) = slot(&mut table, &path) {
        // Integers are accepted for floats.
        *slot = match (&*slot, value) {
            (Value::Float(_), Value::Integer(whole)) => Value::Float(*whole as f64),
            _ => value.clone(),
        };
    } else if let Some((name, key)) = path.split_once('.')
        && let Some(Value::Table(section)) = table.get_mut(name)
    {
        // An optional parameter that had no value.
        section.insert(key.to_owned(), value.clone());
    } else {
        return Err(bad(format!("no parameter `{path}`")));
    }
    let changed: Result<Scenario, _> = table.try_into();
    let mut changed = changed.map_err(|error| bad(meant(error.message())))?;
    if let (Some(costs), SOURCE) = (&mut changed.costs, path.as_str()) {
        *costs = Costs { source: costs.source.clone(), ..Costs::default() };
        if let Some(fleet) = &mut changed.fleet {
            fleet.costs = None;
        }
    }
    changed.fill(Path::new("")).map_err(bad)?;
    Ok(changed)
}

/// [`set_all`] for all runs: a sweep over a set parameter keeps only that value.
pub(crate) fn fix(scenario: &Scenario, sets: &[(String, Value)]) -> Result<Scenario, BadScenario> {
    let mut fixed = set_all(scenario, sets)?;
    for (path, value) in sets {
        if let Ok((key, _)) = selector::swept(&fixed, path) {
            fixed.sweep.insert(key.clone(), vec![value.clone()]);
        }
    }
    narrow(scenario, &mut fixed);
    Ok(fixed)
}

/// Removes the expectations and measurements of points that `before` has and `after` lacks.
pub(crate) fn narrow(before: &Scenario, after: &mut Scenario) {
    for (key, text) in &before.expect {
        let applies = |scenario| expect::check_points(scenario, key, text).is_ok();
        if applies(before) && !applies(after) {
            after.expect.remove(key);
            for spec in &mut after.figures {
                spec.meaning = claims::withdraw(&spec.meaning, key);
            }
        }
    }
    let applies = |scenario, point| measured::counterpart(scenario, point).is_ok();
    let kept = before.measured.iter().filter(|one| applies(after, one) || !applies(before, one));
    after.measured = kept.cloned().collect();
    if after.measured.is_empty() && !before.measured.is_empty() {
        after.expect.remove(measured::KEY);
    }
}

/// The full path of the parameter that `path` selects.
///
/// # Errors
/// An unknown or ambiguous path; the message names similar ones.
pub(crate) fn resolve(scenario: &Scenario, path: &str) -> Result<String, String> {
    let table = Table::try_from(scenario).map_err(|error| error.to_string())?;
    let mut paths = paths(&table);
    for optional in OPTIONAL {
        let has_table = optional.split_once('.').is_some_and(|(name, _)| table.contains_key(name));
        if has_table && !paths.iter().any(|path| path == optional) {
            paths.push(optional.to_owned());
        }
    }
    let meant = MEANT.iter().find(|(table, _)| *table == path).map_or(path, |(_, path)| *path);
    if let Some(found) = paths.iter().find(|found| *found == meant) {
        return Ok(found.clone());
    }
    let ends = |found: &&String| found.rsplit('.').next() == Some(path);
    let mut found = paths.iter().filter(ends);
    match (found.next(), found.next()) {
        (Some(only), None) => return Ok(only.clone()),
        (Some(one), Some(other)) => {
            return Err(format!("`{path}` may be `{one}` or `{other}`: write the whole path"));
        }
        (None, _) => {}
    }
    if path.starts_with("fleet.") && scenario.fleet.is_none() {
        return Err(format!("no parameter `{path}` without [fleet]; run the scenario `fleet`"));
    }
    let near = nearest(path, paths.iter().map(String::as_str)).unwrap_or_default();
    Err(format!("no parameter `{path}`; did you mean `{near}`?"))
}

/// Parses a command line value: a number, a boolean, a list, or text.
pub fn value(text: &str) -> Value {
    let parsed: Result<Table, _> = toml::from_str(&format!("value = {text}"));
    let parsed = parsed.ok().and_then(|mut table| table.remove("value"));
    parsed.unwrap_or_else(|| Value::String(text.to_owned()))
}

/// The paths of all parameters in the table of a scenario.
pub(super) fn paths(table: &Table) -> Vec<String> {
    let mut paths = Vec::new();
    for (name, value) in table.iter().filter(|(name, _)| !ABOUT.contains(&name.as_str())) {
        leaves(name, value, &mut paths);
    }
    paths
}

/// Collects the paths of all parameters below `path`.
pub(super) fn leaves(path: &str, value: &Value, paths: &mut Vec<String>) {
    match value {
        Value::Table(table) => {
            for (name, value) in table {
                leaves(&format!("{path}.{name}"), value, paths);
            }
        }
        // Lists of tables, such as faults, are numbered.
        Value::Array(items) if items.iter().any(Value::is_table) => {
            for (number, item) in items.iter().enumerate() {
                leaves(&format!("{path}.{number}"), item, paths);
            }
        }
        _ => paths.push(path.to_owned()),
    }
}

/// The value at `path`.
pub(super) fn slot<'a>(table: &'a mut Table, path: &str) -> Option<&'a mut Value> {
    let mut parts = path.split('.');
    let mut slot = table.get_mut(parts.next()?)?;
    for part in parts {
        slot = match slot {
            Value::Table(table) => table.get_mut(part)?,
            Value::Array(items) => items.get_mut(part.parse::<usize>().ok()?)?,
            _ => return None,
        };
    }
    Some(slot)
}
