//! Added parameters: the keys of a scenario for which the released tables have no field.
//!
//! A new parameter is a row of [`PARAMETERS`] and a field of [`AddedParameters`]. Files, `--set`
//! and sweeps then treat it like any other.
//!
//! The released functions pass only a [`Scenario`] from the parser to the engine, and stored runs
//! name these values in their points. So `Scenario::sweep` carries them, as sweeps of one value.

use toml::{
    Spanned, Value,
    de::{DeTable, DeValue},
};
use weft_core::{
    epoch::{PROTOCOL_GENESIS, PROTOCOL_NEWEST},
    time::Span,
};

use super::{config::Scenario, selector::number};
use crate::world::transport::Transport;

/// The full path of each parameter, and its valid values.
const PARAMETERS: [(&str, Valid); 7] = [
    ("nodes.protocol", Valid::Whole(PROTOCOL_GENESIS as i64, PROTOCOL_NEWEST as i64)),
    ("load.saturate", Valid::Flag),
    ("net.link_bytes_per_ms", Valid::Whole(1, 125_000_000)),
    ("net.queue_ms", Valid::Whole(1, 60_000)),
    ("net.loss_burst", Valid::Number(1.0, 1_000.0)),
    ("net.window", Valid::Flag),
    ("net.window_budget_bytes", Valid::Whole(0, 1 << 40)),
];

/// A type of value, with its inclusive limits.
#[derive(Clone, Copy)]
enum Valid {
    Whole(i64, i64),
    Number(f64, f64),
    Flag,
}

/// The added parameters at one point of a sweep.
pub(super) struct AddedParameters {
    /// Protocol version. Default: the newest one that allows `nodes.round_min`.
    pub(super) protocol: Option<u16>,
    /// Whether the issuers submit as fast as the nodes admit, until the rate is steady.
    pub(super) saturates: bool,
    /// Bandwidth of each direction of each link. Default: unlimited.
    pub(super) link_bytes_per_ms: Option<u64>,
    pub(super) transport: Transport,
}

impl From<&Scenario> for AddedParameters {
    fn from(scenario: &Scenario) -> Self {
        let first = |path| values(scenario, path).first();
        let whole = |path| u64::try_from(first(path)?.as_integer()?).ok();
        let mut transport = Transport::default();
        transport.queue = whole("net.queue_ms").map(Span::from_millis);
        transport.window = first("net.window").and_then(Value::as_bool).unwrap_or(transport.window);
        if let Some(bytes) = whole("net.window_budget_bytes") {
            transport.window_budget_bytes = bytes;
        }
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1 to 1,000")]
        if let Some(burst) = first("net.loss_burst").and_then(number) {
            transport.loss_burst_permille = (burst * 1e3).round() as u64;
        }
        let protocol = whole("nodes.protocol").and_then(|version| version.try_into().ok());
        let saturates = first("load.saturate").and_then(Value::as_bool).unwrap_or(false);
        Self { protocol, saturates, link_bytes_per_ms: whole("net.link_bytes_per_ms"), transport }
    }
}

/// The full paths of the parameters.
pub(super) fn paths() -> impl Iterator<Item = &'static str> {
    PARAMETERS.into_iter().map(|(path, _)| path)
}

/// The names of the parameters within `table`.
pub(super) fn keys(table: &str) -> impl Iterator<Item = &str> {
    paths().filter_map(move |path| path.strip_prefix(table)?.strip_prefix('.'))
}

/// Whether `path` names one of the parameters, with or without its table.
pub(crate) fn is_path(path: &str) -> bool {
    paths().any(|full| full == path || key_of(full) == path)
}

/// The full paths of the parameters that `scenario` sets.
pub(super) fn stated(scenario: &Scenario) -> impl Iterator<Item = &'static str> {
    paths().filter(|path| !values(scenario, path).is_empty())
}

/// Moves the parameters of a parsed file from their tables to `[sweep]`, unless they are swept.
pub(super) fn move_to_sweep(file: &mut DeTable<'_>) {
    for path in paths() {
        let table = path.split_once('.').and_then(|(table, _)| file.get_mut(table));
        let Some(DeValue::Table(table)) = table.map(Spanned::get_mut) else { continue };
        let Some(value) = table.remove(key_of(path)) else { continue };
        let span = value.span();
        let name = |name: &'static str| Spanned::new(span.clone(), name.into());
        let empty = Spanned::new(span.clone(), DeValue::Table(DeTable::new()));
        if let DeValue::Table(sweep) = file.entry(name("sweep")).or_insert(empty).get_mut() {
            let values = DeValue::Array([value].into_iter().collect());
            sweep.entry(name(path)).or_insert(Spanned::new(span.clone(), values));
        }
    }
}

/// `scenario` with one value for the parameter with the full path `path`.
pub(super) fn select(scenario: &Scenario, path: &str, value: &Value) -> Scenario {
    let mut selected = scenario.clone();
    selected.sweep.remove(key_of(path));
    selected.sweep.insert(path.to_owned(), vec![value.clone()]);
    selected
}

/// Refuses invalid values.
pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    for (path, valid) in PARAMETERS {
        for value in values(scenario, path) {
            let expected = match valid {
                Valid::Whole(low, high)
                    if !value.as_integer().is_some_and(|it| (low..=high).contains(&it)) =>
                {
                    format!("a whole number from {low} to {high}")
                }
                Valid::Number(low, high)
                    if !number(value).is_some_and(|it| (low..=high).contains(&it)) =>
                {
                    format!("a number from {low} to {high}")
                }
                Valid::Flag if !value.is_bool() => "true or false".to_owned(),
                _ => continue,
            };
            return Err(format!("{path} is {value}: write {expected}"));
        }
    }
    Ok(())
}

/// The swept values of a parameter, under its full or its short path.
fn values<'a>(scenario: &'a Scenario, path: &str) -> &'a [Value] {
    let short = || scenario.sweep.get(key_of(path));
    scenario.sweep.get(path).or_else(short).map_or(&[], Vec::as_slice)
}

fn key_of(path: &str) -> &str {
    path.split_once('.').map_or(path, |(_, key)| key)
}
