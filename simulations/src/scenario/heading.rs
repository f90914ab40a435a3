//! Headings that follow the settings: `{PATH}` in a text stands for the value of that parameter.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::{
    chart::last,
    config::Scenario,
    overrides,
    plan::{Plan, SweepPoint, plain},
    selector,
};
use crate::report::scale::shown;

/// Bytes per millisecond at 1 Mbit/s.
pub(crate) const BYTES_PER_MS_OF_MBIT: f64 = 125.0;

/// Suffix of a cited path that shows a bandwidth in Mbit/s.
const IN_MBIT: &str = ":mbit";

/// The purpose of `scenario`, with the values of its parameters.
pub(crate) fn purpose(scenario: &Scenario) -> String {
    render(scenario, &scenario.scenario.purpose)
}

/// `text` with the values of the parameters that it cites. Other braces stay.
pub(crate) fn render(scenario: &Scenario, text: &str) -> String {
    let cited = text.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    cited.fold(text.to_owned(), |text, path| match values(scenario, path) {
        Some(values) => text.replace(&format!("{{{path}}}"), &values),
        None => text,
    })
}

fn values(scenario: &Scenario, cited: &str) -> Option<String> {
    let path = cited.trim_end_matches(IN_MBIT);
    let text = |value: &Value| match selector::number(value) {
        Some(rate) if cited.ends_with(IN_MBIT) => shown(rate / BYTES_PER_MS_OF_MBIT),
        _ => value_text(value),
    };
    if let Ok((_, values)) = selector::swept(scenario, path) {
        let mut texts = Vec::from_iter(values.iter().map(text));
        let last = texts.pop()?;
        if texts.is_empty() {
            return Some(last);
        }
        return Some(format!("{} or {last}", texts.join(", ")));
    }
    Some(text(overrides::slot(&mut Table::try_from(scenario).ok()?, path)?))
}

fn value_text(value: &Value) -> String {
    match (selector::coordinate(value), value) {
        (Some(number), _) => number.to_string(),
        (None, Value::Array(items)) => Vec::from_iter(items.iter().map(value_text)).join(", "),
        (None, other) => plain(other),
    }
}

/// Adds the changed parameters to the purpose, unless it cites them.
pub(crate) fn cite_changes<'a>(scenario: &mut Scenario, paths: impl Iterator<Item = &'a String>) {
    let paths = BTreeSet::from_iter(paths.filter_map(|it| overrides::resolve(scenario, it).ok()));
    let purpose = &mut scenario.scenario.purpose;
    let uncited =
        paths.iter().filter(|path| !purpose.replace(IN_MBIT, "").contains(&format!("{{{path}}}")));
    let changes = Vec::from_iter(uncited.map(|path| format!("{path} = {{{path}}}")));
    if changes.is_empty() {
        return;
    }
    let start = match purpose.strip_suffix('.') {
        Some(listed) if listed.contains("Changed: ") => format!("{listed};"),
        _ => format!("{purpose} Changed:"),
    };
    *purpose = format!("{} {}.", start.trim_start(), changes.join("; "));
}

/// The parameters in which `point` differs from the other points, for a note or a legend.
pub(super) fn place(plan: &Plan, point: &SweepPoint) -> String {
    let describe = |(path, value): &(String, Value)| {
        let mbit = |rate: f64| shown(rate / BYTES_PER_MS_OF_MBIT);
        match (path.as_str(), selector::number(value).filter(|number| *number > 1.0)) {
            ("nodes.validators", Some(count)) => format!("{count} validators"),
            ("net.uplink_bytes_per_ms", Some(rate)) => format!("uplinks of {} Mbit/s", mbit(rate)),
            ("net.link_bytes_per_ms", Some(rate)) => format!("links of {} Mbit/s", mbit(rate)),
            _ => format!("{}={}", last(path), plain(value)),
        }
    };
    let varies = |path: &str| plan.scenario.sweep.get(path).is_some_and(|values| values.len() > 1);
    Vec::from_iter(point.set.iter().filter(|(path, _)| varies(path)).map(describe)).join(", ")
}
