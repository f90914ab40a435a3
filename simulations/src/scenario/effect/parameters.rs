//! Parameters that an engine ignores under certain values of other parameters.

use std::{collections::BTreeSet, path::Path};

use toml::Table;
use weft_research::tangle::{
    Model,
    model::{AttackKind, Law, Rule, Slice},
};

use super::no_effect;
use crate::scenario::{
    added::{self, AddedParameters},
    config::Scenario,
    overrides, protocol,
};

/// Fewest readings of a fleet that give a rate.
const READINGS_MIN: f64 = 10.0;

/// Whether the rule applies, the paths or their prefixes that are ignored then, and the cause.
type Ignored = (bool, &'static [&'static str], &'static str);

/// Fails if a parameter differs from its default, and all `points` ignore it.
pub(super) fn check(points: &[&Scenario]) -> Result<(), String> {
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
    match scenario.fleet().filter(|fleet| fleet.rate() * seconds < READINGS_MIN) {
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
    paths.extend(added::stated(scenario).map(str::to_owned));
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
    let has_other_round = protocol::ignores_round_min(scenario, nodes);
    let is_unlimited =
        net.uplink_bytes_per_ms == 0 && AddedParameters::from(scenario).link_bytes_per_ms.is_none();
    let checks_are_free = costs.source.is_empty() && costs.verify_us == 0 && costs.hash_us == 0;
    let saturates = AddedParameters::from(scenario).saturates;
    vec![
        (saturates, &["load.tps", "load.waits"], "load.saturate submits as fast as nodes admit"),
        (scenario.fleet().is_some(), issuers, "[fleet] replaces these issuers"),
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
