//! Transport parameters of a scenario: the keys of `[net]` that `Net` has no field for.
//!
//! Their values are kept in `[sweep]`, because the released tables cannot get another field. A file
//! may set them under `[net]`, and `--set` works as for any parameter.

use std::ops::RangeInclusive;

use toml::{
    Spanned, Value,
    de::{DeTable, DeValue},
};
use weft_core::time::Span;

use super::{config::Scenario, selector::number};
use crate::world::transport::Transport;

/// Bandwidth of each direction of each link, in bytes per ms. Default: unlimited.
const RATE: &str = "net.link_bytes_per_ms";

/// Longest wait in the queue of a limited link or uplink. Default: unlimited.
const QUEUE: &str = "net.queue_ms";

/// Mean number of packets that are lost in a row. Default: independent losses.
const BURST: &str = "net.loss_burst";

/// Whether windows limit a sender. Default true.
const WINDOW: &str = "net.window";

/// The full paths of the parameters.
pub(super) const PATHS: [&str; 4] = [RATE, QUEUE, BURST, WINDOW];

/// The names of the parameters within `[net]`.
pub(super) fn keys() -> impl Iterator<Item = &'static str> {
    PATHS.into_iter().filter_map(|path| path.strip_prefix("net."))
}

/// Whether `path` names one of the parameters.
pub(crate) fn is_path(path: &str) -> bool {
    PATHS.contains(&path) || keys().any(|key| key == path)
}

/// Moves the parameters of a parsed file from `[net]` to `[sweep]`, unless they are swept.
pub(super) fn move_to_sweep(file: &mut DeTable<'_>) {
    for (path, key) in PATHS.into_iter().zip(keys()) {
        let Some(DeValue::Table(net)) = file.get_mut("net").map(Spanned::get_mut) else { return };
        let Some(value) = net.remove(key) else { continue };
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
    selected.sweep.retain(|other, _| Some(other.as_str()) != path.strip_prefix("net."));
    selected.sweep.insert(path.to_owned(), vec![value.clone()]);
    selected
}

/// The rate of a link and the transport, at one point of the sweep of a checked scenario.
pub(super) fn of(scenario: &Scenario) -> (Option<u64>, Transport) {
    let first = |path| values(scenario, path).first();
    let whole = |path| u64::try_from(first(path)?.as_integer()?).ok();
    let mut transport =
        Transport { queue: whole(QUEUE).map(Span::from_millis), ..Transport::default() };
    transport.window = first(WINDOW).and_then(Value::as_bool).unwrap_or(transport.window);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1 to 1,000")]
    if let Some(burst) = first(BURST).and_then(number) {
        transport.loss_burst_permille = (burst * 1e3).round() as u64;
    }
    (whole(RATE), transport)
}

/// Refuses values out of range.
pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    let each = |path, expected: &str, is_valid: &dyn Fn(&Value) -> bool| {
        let wrong = values(scenario, path).iter().find(|value| !is_valid(value));
        wrong.map_or(Ok(()), |value| Err(format!("{path} is {value}: write {expected}")))
    };
    let whole = |path, range: RangeInclusive<i64>| {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        each(path, &expected, &|value| value.as_integer().is_some_and(|it| range.contains(&it)))
    };
    whole(RATE, 1..=125_000_000)?;
    whole(QUEUE, 1..=60_000)?;
    let is_burst = |value: &Value| number(value).is_some_and(|it| (1.0..=1e3).contains(&it));
    each(BURST, "a number from 1 to 1000", &is_burst)?;
    each(WINDOW, "true or false", &Value::is_bool)
}

/// The full paths of the parameters that `scenario` sets.
pub(super) fn stated(scenario: &Scenario) -> impl Iterator<Item = &'static str> {
    PATHS.into_iter().filter(|path| !values(scenario, path).is_empty())
}

/// The swept values of a parameter of `[net]`, under its full or its short path.
fn values<'a>(scenario: &'a Scenario, path: &str) -> &'a [Value] {
    let short = || scenario.sweep.get(path.strip_prefix("net.")?);
    scenario.sweep.get(path).or_else(short).map_or(&[], Vec::as_slice)
}
