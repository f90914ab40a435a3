//! The rule that a setting without effect is an error, because its run answers another question.
//!
//! The rule finds faults that would not happen as they are written, parameters that an engine
//! ignores under certain values of other parameters, and expectations, figures and measurements
//! that refer to nothing.
//!
//! The rule applies to a whole plan, after all overrides. A parameter needs an effect at one point
//! of the sweep, so that another point can be the control. A fault needs one at every point.

use std::collections::BTreeSet;
use std::path::Path;

use toml::Table;
use weft_research::tangle::Model;
use weft_research::tangle::model::{AttackKind, Law, Rule, Slice};

use super::config::Scenario;
use super::plan::Plan;
use super::read::BadScenario;
use super::{overrides, selector};
use crate::scenario::config::{FigureSpec, View};
use crate::scenario::metrics::{self, Kind};
use crate::scenario::setting::{self, FaultKind, FaultPlan, Nodes};
use crate::scenario::span::Duration;
use crate::scenario::{claims, expect, measured, protocol};

/// Fewest readings of a fleet that give a rate.
const READINGS_MIN: f64 = 10.0;

/// Fails at the first setting of `plan` that has no effect.
pub(super) fn check(plan: &Plan) -> Result<(), BadScenario> {
    let scenario = &plan.scenario;
    let points = || plan.points.iter().map(|point| &point.scenario);
    sweep(scenario)
        .and_then(|()| points().try_for_each(check_faults))
        .and_then(|()| check_parameters(&Vec::from_iter(points())))
        .and_then(|()| check_report(scenario))
        .map_err(|what| BadScenario::new(&scenario.scenario.name, what))
}

/// Whether the rule applies, the paths or their prefixes that are ignored then, and the cause.
type Ignored = (bool, &'static [&'static str], &'static str);

/// The text of each error of this rule.
fn no_effect(setting: &str, cause: &str, next: &str) -> String {
    format!("{setting} has no effect, because {cause}; {next}")
}

/// Each entry and each value of a sweep must give other runs.
fn sweep(scenario: &Scenario) -> Result<(), String> {
    for (key, values) in &scenario.sweep {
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

fn check_faults(scenario: &Scenario) -> Result<(), String> {
    let (Some(time), Some(nodes)) = (&scenario.time, &scenario.nodes) else { return Ok(()) };
    for (index, fault) in scenario.faults.iter().enumerate() {
        let hit = setting::numbers(nodes, &fault.nodes)?;
        if let Some((key, cause, next)) = flaw(fault, &hit, nodes, time.duration) {
            return Err(no_effect(&format!("fault.{index}{key}"), &cause, next));
        }
    }
    Ok(())
}

/// The key without effect, or none for the whole fault; the cause; and the next step.
fn flaw(
    fault: &FaultPlan,
    hit: &[usize],
    nodes: &Nodes,
    end: Duration,
) -> Option<(&'static str, String, &'static str)> {
    let FaultPlan { kind, at, until, every, .. } = *fault;
    let has_end = until != Duration::default();
    let honest = nodes.validators + nodes.followers;
    let has_all = (0..honest).all(|node| hit.iter().any(|one| *one as u64 == node));
    let cuts_nothing = match kind {
        FaultKind::Eclipse => has_all,
        FaultKind::Partition | FaultKind::Deaf => has_all && nodes.byzantine == 0,
        _ => false,
    };
    let is_spared = |node: &&usize| fault.outages(**node, end).next().is_none();
    Some(if hit.is_empty() {
        ("", "it names no node".into(), "list nodes, as [\"v0\"]")
    } else if at >= end {
        let cause = format!("it begins at {at}, and the load ends at {end}");
        ("", cause, "begin earlier, or raise time.duration")
    } else if has_end && kind.is_byzantine() {
        (".until", "a Byzantine validator stays one".into(), "remove the key")
    } else if has_end && until <= at {
        (".until", format!("{until} is not after the begin at {at}"), "end later")
    } else if until > end {
        let cause = format!("each fault ends with the load at {end}, before {until}");
        (".until", cause, "remove the key, or raise time.duration")
    } else if kind != FaultKind::Churn && every != setting::CHURN_CYCLE {
        (".every", "only churn has a cycle".into(), "remove the key")
    } else if cuts_nothing {
        ("", "it cuts its nodes off from no other node".into(), "name only the nodes of one side")
    } else {
        let node = hit.iter().filter(|_| kind == FaultKind::Churn).find(is_spared)?;
        let cause = format!("node {node} has no whole outage in a cycle of {every}");
        ("", cause, "shorten `every`, or let the fault last longer")
    })
}

/// Fails if a parameter differs from its default, and all `points` ignore it.
fn check_parameters(points: &[&Scenario]) -> Result<(), String> {
    points.iter().copied().try_for_each(ranges)?;
    let mut changed = BTreeSet::new();
    for point in points {
        changed.extend(changed_paths(point)?);
    }
    for path in changed {
        let causes: Option<Vec<_>> = points.iter().map(|point| cause(point, &path)).collect();
        if let Some(cause) = causes.and_then(|causes| causes.first().copied()) {
            return Err(no_effect(&path, cause, "leave it at its default, or change that"));
        }
    }
    Ok(())
}

/// Values that leave nothing to draw from, or to measure.
fn ranges(scenario: &Scenario) -> Result<(), String> {
    let (Some(time), Some(net)) = (&scenario.times(), &scenario.net) else { return Ok(()) };
    let [low, high] = net.delay_ms;
    if low > high {
        let setting = format!("net.delay_ms = [{low}, {high}]");
        return Err(no_effect(&setting, "the range is empty", &format!("write [{high}, {low}]")));
    }
    let seconds = time.duration.seconds() - time.warmup.seconds();
    match scenario.fleet.as_ref().filter(|fleet| fleet.rate() * seconds < READINGS_MIN) {
        Some(_) => {
            let cause = format!("fewer than {READINGS_MIN} readings follow the warm-up");
            Err(no_effect("[fleet]", &cause, "raise time.duration or fleet.sensors"))
        }
        None => Ok(()),
    }
}

/// The paths of the parameters that differ from their defaults.
fn changed_paths(scenario: &Scenario) -> Result<Vec<String>, String> {
    let mut default = Scenario { scenario: scenario.scenario.clone(), ..Scenario::default() };
    default.fill(Path::new(""))?;
    let table = |of: &Scenario| Table::try_from(of).map_err(|error| error.to_string());
    let mut own = table(scenario)?;
    let mut default = table(&default)?;
    let mut paths = overrides::paths(&own);
    paths.retain(|path| overrides::slot(&mut own, path) != overrides::slot(&mut default, path));
    Ok(paths)
}

/// Why `scenario` ignores the parameter `path`, if it does.
fn cause(scenario: &Scenario, path: &str) -> Option<&'static str> {
    let rules = scenario.tangle.as_ref().map_or_else(|| of_nodes(scenario), of_tangle);
    let names = |one: &&str| path == *one || one.ends_with(['.', '_']) && path.starts_with(one);
    let rule = rules.into_iter().find(|(applies, paths, _)| *applies && paths.iter().any(names));
    rule.map(|(.., cause)| cause)
}

fn of_nodes(scenario: &Scenario) -> Vec<Ignored> {
    let (Some(nodes), Some(net), Some(load), Some(costs)) =
        (&scenario.nodes, &scenario.net, &scenario.load, &scenario.costs)
    else {
        return Vec::new();
    };
    let issuers: &[&str] = &[
        "load.tps",
        "load.posters",
        "load.bytes",
        "load.waits",
        "load.owns",
        "load.spammers",
        "load.spam_",
    ];
    let is_alone = nodes.validators + nodes.followers + nodes.byzantine == 1;
    let has_other_round = protocol::ignores_round_min(nodes);
    let is_unlimited = net.uplink_bytes_per_ms == 0 && net.link_bytes_per_ms.is_none();
    let checks_are_free = costs.source.is_empty() && costs.verify_us == 0 && costs.hash_us == 0;
    let saturates = load.saturate;
    vec![
        (saturates, &["load.tps", "load.waits"], "load.saturate submits as fast as nodes admit"),
        (scenario.fleet.is_some(), issuers, "[fleet] replaces these issuers"),
        (is_alone, &["net.", "nodes.seeks"], "a single node has no links"),
        (!net.rtt.is_empty(), &["net.delay_ms"], "net.rtt gives the delays"),
        (is_unlimited, &["net.queue_ms"], "no link or uplink has a limit of bytes_per_ms"),
        (net.loss <= 0.0, &["net.loss_burst"], "net.loss is 0"),
        (nodes.followers == 0, &["nodes.links"], "nodes.followers is 0"),
        (nodes.links > nodes.validators, &["nodes.links"], "it exceeds nodes.validators"),
        (has_other_round, &["nodes.round_min"], "the selected protocol has no such round time"),
        (load.spammers == 0, &["load.spam_"], "load.spammers is 0"),
        (load.spam_tps > 0.0, &["load.spam_factor"], "load.spam_tps gives the rate"),
        (load.waits && !saturates, &["load.owns", "load.spam_owns"], "load.waits is true"),
        (load.clients == 0, &["load.client_every"], "load.clients is 0"),
        (checks_are_free, &["costs.cores"], "costs.verify_us and costs.hash_us are 0"),
    ]
}

fn of_tangle(model: &Model) -> Vec<Ignored> {
    let Model { delay, selection, validators, attack, record, .. } = model;
    let walk: &[&str] = &["tangle.selection.alpha", "tangle.selection.depth"];
    let is_race = attack.kind == AttackKind::PrivateDoubleSpend;
    vec![
        (selection.rule == Rule::Uniform, walk, "tangle.selection.rule is \"uniform\""),
        (delay.law == Law::Empirical, &["tangle.delay.mean"], "tangle.delay.points give the mean"),
        (validators.count == 0, &["tangle.validators."], "tangle.validators.count is 0"),
        (validators.slice == Slice::All, &["tangle.validators.tips"], "the slice is \"all\""),
        (attack.kind == AttackKind::None, &["tangle.attack."], "tangle.attack.kind is \"none\""),
        (is_race, &["tangle.attack.start", "tangle.attack.tips"], "it is for a parasite chain"),
        (record.sampled == 0, &["tangle.record.horizon"], "tangle.record.sampled is 0"),
    ]
}

fn check_report(scenario: &Scenario) -> Result<(), String> {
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

/// Each setting without effect is refused with its cause, and accepted once it has an effect.
#[cfg(test)]
mod tests {
    use crate::scenario::{plan::Plan, read};

    fn error(engine: &str, text: &str) -> Option<String> {
        let text = format!("scenario = {{ name = \"x\", engine = \"{engine}\" }}\n{text}");
        read::parse("x.toml", &text.replace(" | ", "\n"))
            .and_then(Plan::new)
            .err()
            .map(|bad| bad.what)
    }

    /// Each line has the lines of a scenario, `=>`, and a part of its error or `ok`.
    fn assert_all(engine: &str, cases: &str) {
        for case in cases.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (text, expected) = case.split_once(" => ").unwrap();
            match error(engine, text) {
                Some(what) => {
                    assert!(expected != "ok" && what.contains(expected), "{text}: {what}")
                }
                None => assert_eq!(expected, "ok", "{text}"),
            }
        }
    }

    #[test]
    fn faults_happen_as_written() {
        let cases = [
            ("crash", "'v0'", "at = '19s'", "ok"),
            (
                "crash",
                "'v0'",
                "at = '20s'",
                "begins at 20s, and the load ends at 20s; begin earlier",
            ),
            ("crash", "'v3-v0'", "at = '1s'", "write `v0-v3`"),
            ("crash", "", "at = '1s'", "names no node"),
            ("crash", "'v0'", "at = '5s', until = '5s'", "is not after the begin"),
            ("crash", "'v0'", "until = '21s'", "ends with the load at 20s"),
            ("crash", "'v0'", "every = '2s'", "only churn has a cycle"),
            ("silent", "'v0'", "until = '5s'", "stays one"),
            ("partition", "'v0-v3'", "at = '1s'", "from no other node"),
            ("partition", "'v0-v2'", "at = '1s'", "ok"),
            ("churn", "'v0-v3'", "every = '30s'", "node 2 has no whole outage"),
            ("churn", "'v0-v3'", "every = '8s'", "ok"),
        ];
        for (kind, nodes, rest, expected) in cases {
            let fault = format!("fault = [{{ kind = '{kind}', nodes = [{nodes}], {rest} }}]");
            assert_all("node", &format!("{fault} => {expected}"));
        }
    }

    #[test]
    fn parameters_have_an_effect_at_some_point() {
        let of_nodes = "
        net.delay_ms = [100, 10] => write [10, 100]
        net = { rtt = 'wan10.csv', delay_ms = [1, 2] } => net.rtt gives the delays
        nodes.validators = 1 | net.loss = 0.1 => net.loss has no effect, because a single node
        net.queue_ms = 50 => no link or uplink has a limit
        net.queue_ms = 50 | sweep.uplink_bytes_per_ms = [0, 250] => ok
        net.loss_burst = 3 => net.loss is 0
        nodes.links = 3 => nodes.followers is 0
        nodes = { followers = 1, links = 5 } => exceeds nodes.validators
        nodes.round_min = '90ms' => ok
        nodes.round_min = '90ms' | sweep.protocol = [8] => no such round time
        time.warmup = '20s' => raise time.duration
        load.spam_tps = 5 => load.spammers is 0
        load.spam_tps = 5 | sweep.spammers = [0, 1] => ok
        sweep.spam_factor = [10, 20] => load.spam_factor has no effect
        load = { spammers = 1, spam_tps = 5, spam_factor = 2 } => spam_tps gives the rate
        load.owns = 5 => load.waits is true
        load.client_every = '1s' => load.clients is 0
        costs.cores = 4 => are 0
        costs.verify_us = -5 => write 0 or more
        costs.source = 'costs.toml' | fleet = {} | load.tps = 5 => [fleet] replaces
        costs.source = 'costs.toml' | fleet.sensors = 2 => fewer than 10 readings
        fleet = {} => set costs.source
        sweep.seeds = [1, 2] => under [run]
        sweep.tps = [5, 5.0] => equal points
        sweep = { tps = [5], 'load.tps' = [6] } => is the same parameter";
        assert_all("node", of_nodes);
        let of_tangle = "
        fleet = {} => belongs to the engine
        tangle.selection.alpha = 0.5 => rule is \"uniform\"
        tangle.validators.tips = 5 => count is 0
        tangle.validators = { count = 4, tips = 5 } => ok
        tangle.validators = { count = 4, tips = 5, slice = 'all' } => the slice
        tangle.attack.share = 0.1 => kind is \"none\"
        tangle.record.horizon = 10.0 => sampled is 0";
        assert_all("tangle", of_tangle);
    }

    #[test]
    fn expectations_figures_and_measurements_refer_to_something() {
        let cases = "
        expect.'jain@tps=5' = '>0.9' => ok
        expect.'jain@load.tps=7' = '>0.9' => use one of 5, 6
        expect.'jain@net.loss=0' = '>0.9' => is not swept
        expect.jain = '>1 * jain@load.tps=7' => use one of 5, 6
        expect.jain = '2..1' => the lower bound first
        expect.finality = '<1' => is no single number
        expect.measured = '<2' => there is no [[measured]]
        figure = [{ id = 'a', y = ['finality_rate'] }] => set view = \"time\"
        figure = [{ id = 'a', y = ['jain'] }] => `x` is missing
        figure = [{ id = 'a', y = ['jain'], x = 'net.loss' }] => is not swept
        figure = [{ id = 'a', y = ['jain'], x = 'tps', log = ['z'] }] => is no axis
        figure = [{ id = 'a', y = ['jain'], x = 'tps', meaning = '{expect jain}' }] => cites `jain`
        figure = [{ id = 'a', y = ['tips'], x = 'tps', view = 'time' }] => `x` has no effect
        measured = [{ figure = 'a', x = 5, y = 1 }] => no figure `a`
        FIGURE | measured = [{ figure = 'a', name = 'p50, real', x = 5, y = 1 }] => ok
        FIGURE | measured = [{ figure = 'a', name = 'p50, real', x = 7, y = 1 }] => use one of
        FIGURE | measured = [{ figure = 'a', name = 'real', x = 5, y = 1 }] => exactly one of";
        let figure =
            "figure = [{ id = 'a', x = 'tps', y = ['finality_p50_ms', 'finality_p99_ms'] }]";
        for case in cases.replace("FIGURE", figure).lines().skip(1) {
            assert_all("node", &format!("sweep.'load.tps' = [5, 6] | {}", case.trim()));
        }
    }
}
