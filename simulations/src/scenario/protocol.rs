//! Protocol version of a scenario: the parameter `nodes.protocol`, and the upgrade before the load.
//!
//! The parameter is a key of `[sweep]`, because the released tables cannot get another field.

use toml::Value;
use weft_core::{
    epoch::{PROTOCOL_GENESIS, PROTOCOL_NEWEST, PROTOCOL_ROUND_TIME},
    params::RoundTime,
};

use super::{config::Scenario, setting::Nodes};
use crate::world::operators::Change;

/// The full path of the parameter.
pub(super) const PATH: &str = "nodes.protocol";

/// Whether `path` names the parameter.
pub(crate) fn is_path(path: &str) -> bool {
    [PATH, "protocol"].contains(&path)
}

/// `scenario` with one protocol version.
pub(super) fn select(scenario: &Scenario, value: &Value) -> Result<Scenario, String> {
    version(value).ok_or_else(|| format!("the protocol is 1 to {PROTOCOL_NEWEST}"))?;
    let mut selected = scenario.clone();
    selected.sweep.retain(|path, _| !is_path(path));
    selected.sweep.insert(PATH.to_owned(), vec![value.clone()]);
    Ok(selected)
}

/// The changes from the genesis to the rules of a scenario, each for one proposal.
pub(super) fn changes(scenario: &Scenario, nodes: &Nodes) -> Vec<Change> {
    let shortest = RoundTime::min_for(usize::try_from(nodes.validators).unwrap_or(usize::MAX));
    let round =
        u8::try_from(nodes.round_min.span().as_millis()).ok().and_then(RoundTime::from_millis);
    let round = round.filter(|round| *round >= shortest);
    // Only the first protocols allow any pause between rounds.
    let default = if round.is_some() { PROTOCOL_NEWEST } else { PROTOCOL_GENESIS };
    let selected = scenario.sweep.get(PATH).and_then(|values| version(values.first()?));
    let protocol = selected.unwrap_or(default);
    let fixed = round.filter(|round| *round < RoundTime::MAX && protocol >= PROTOCOL_ROUND_TIME);
    let upgrade = (protocol > PROTOCOL_GENESIS).then_some(Change::Protocol(protocol));
    upgrade.into_iter().chain(fixed.map(|round| Change::RoundMs(round.as_millis()))).collect()
}

fn version(value: &Value) -> Option<u16> {
    u16::try_from(value.as_integer()?)
        .ok()
        .filter(|version| (PROTOCOL_GENESIS..=PROTOCOL_NEWEST).contains(version))
}
