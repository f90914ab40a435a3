//! Protocol version of a scenario: the parameter `nodes.protocol`, and the upgrade before the load.

use weft_core::{
    epoch::{PROTOCOL_GENESIS, PROTOCOL_NEWEST, PROTOCOL_ROUND_TIME},
    params::RoundTime,
};
use weft_sim_network::world::operators::Change;

use super::setting::Nodes;

/// The protocol under which the load of a scenario runs.
pub(super) fn of(nodes: &Nodes) -> u16 {
    let upgrade = changes(nodes).into_iter().find_map(|change| match change {
        Change::Protocol(protocol) => Some(protocol),
        _ => None,
    });
    upgrade.unwrap_or(PROTOCOL_GENESIS)
}

/// The changes from the genesis to the rules of a scenario, each for one proposal.
pub(super) fn changes(nodes: &Nodes) -> Vec<Change> {
    let round = round_time(nodes);
    // Only the first protocols allow any pause between rounds.
    let default = if round.is_some() { PROTOCOL_NEWEST } else { PROTOCOL_GENESIS };
    let protocol = nodes.protocol.unwrap_or(default);
    let fixed = round.filter(|round| *round < RoundTime::MAX && protocol >= PROTOCOL_ROUND_TIME);
    let upgrade = (protocol > PROTOCOL_GENESIS).then_some(Change::Protocol(protocol));
    upgrade.into_iter().chain(fixed.map(|round| Change::RoundMs(round.as_millis()))).collect()
}

/// Whether the protocol of a scenario has a round time that cannot be `nodes.round_min`.
pub(super) fn ignores_round_min(nodes: &Nodes) -> bool {
    round_time(nodes).is_none() && of(nodes) >= PROTOCOL_ROUND_TIME
}

/// `nodes.round_min`, if a network can agree on it.
fn round_time(nodes: &Nodes) -> Option<RoundTime> {
    let shortest = RoundTime::min_for(usize::try_from(nodes.validators).unwrap_or(usize::MAX));
    let ms = u8::try_from(nodes.round_min.span().as_millis()).ok()?;
    RoundTime::from_millis(ms).filter(|round| *round >= shortest)
}
