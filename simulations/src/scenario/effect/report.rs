//! Expectations, figures and measurements that refer to nothing.

use super::no_effect;
use crate::scenario::{
    claims,
    config::{FigureSpec, Scenario, View},
    expect, measured,
    metrics::{self, Kind},
    selector,
};

pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    for (key, text) in &scenario.expect {
        expect::check_points(scenario, key, text)
            .map_err(|what| format!("expect.\"{key}\" has no effect, because {what}"))?;
    }
    for (index, spec) in scenario.figures.iter().enumerate() {
        if scenario.figures.iter().take(index).any(|earlier| earlier.id == spec.id) {
            return Err(format!("two figures have the id `{}`; rename one", spec.id));
        }
        figure(scenario, spec).map_err(|what| format!("figure {}: {what}", spec.id))?;
    }
    for point in &scenario.measured {
        measured::counterpart(scenario, point).map_err(|what| {
            format!("measured `{}` at {} is compared with nothing: {what}", point.name, point.x)
        })?;
    }
    if scenario.measured.is_empty() && scenario.expect.contains_key(measured::KEY) {
        return Err(no_effect("expect.measured", "there is no [[measured]]", "remove the key"));
    }
    Ok(())
}

fn figure(scenario: &Scenario, spec: &FigureSpec) -> Result<(), String> {
    let kind = |name: &str| metrics::find(name, scenario.scenario.engine).map(|one| one.kind);
    if spec.y.is_empty() {
        return Err("`y` is empty; name a value that `explain` lists".into());
    }
    for name in &spec.y {
        let (view, text) = match kind(name)? {
            Kind::Value => (View::Sweep, "sweep"),
            Kind::Series => (View::Time, "time"),
            Kind::Tail => (View::Tail, "tail"),
            Kind::Bars => (View::Bars, "bars"),
        };
        if view != spec.view {
            let next = format!("set view = \"{text}\"");
            return Err(no_effect(&format!("`{name}`"), "this view cannot draw it", &next));
        }
    }
    for name in &spec.theory {
        if kind(name)? != Kind::Value || matches!(spec.view, View::Tail | View::Bars) {
            let cause = "only the views \"sweep\" and \"time\" draw a theory, which is one number";
            return Err(no_effect(&format!("`{name}`"), cause, "remove it"));
        }
    }
    if let Some(axis) = spec.log.iter().find(|axis| !["x", "y"].contains(&axis.as_str())) {
        return Err(no_effect(&format!("log `{axis}`"), "it is no axis", "write \"x\" or \"y\""));
    }
    let is_stated = |key: &&str| *key != measured::KEY && scenario.expect.contains_key(*key);
    if let Some(key) = claims::cited(&spec.meaning).find(|key| !is_stated(key)) {
        return Err(format!("the meaning cites `{key}`; add that key to [expect]"));
    }
    horizontal_axis(scenario, spec)
}

fn horizontal_axis(scenario: &Scenario, spec: &FigureSpec) -> Result<(), String> {
    match (spec.view, spec.x.as_str()) {
        (View::Sweep, "") => Err("`x` is missing; name a parameter of [sweep]".into()),
        (View::Sweep, x) => {
            let (_, values) = selector::swept(scenario, x)?;
            match values.iter().find(|value| selector::coordinate(value).is_none()) {
                Some(text) => Err(format!("{text} of `{x}` is no number; choose another `x`")),
                None => Ok(()),
            }
        }
        (_, "") => Ok(()),
        _ => Err(no_effect("`x`", "only the view \"sweep\" has one", "remove the key")),
    }
}
