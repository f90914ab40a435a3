//! End of a run with epoch changes: progress without the stopped nodes, then with all nodes.

use std::collections::BTreeSet;

use weft_core::{
    codec::Decode as _,
    epoch::Handover,
    machine::{Reads as _, SplitStatus, Status},
    outcome::Outcome,
    time::Span,
    tx::{DeviceOperation, Payload, SealedBody},
    units::Round,
};

use super::PROTOCOL_NEXT;
use crate::{
    checkers::{Violation, agreement},
    world::{Node, World, faults::Fault},
};

/// Ends all faults but those of Byzantine validators, and runs until the last config is in force.
pub(in crate::dst) fn conclude(world: &mut World, patience: Span) -> Result<(), Violation> {
    let honest = world.honest_numbers();
    for by in &honest {
        honest.iter().filter(|to| by < *to).for_each(|to| world.connect(*by, *to));
    }
    world.reach("the end of the recovery", patience, |world| !world.operators.is_recovering())?;
    start_all(world, &honest);
    world.run_until_switched()?;
    let newest = world.live().filter_map(Node::status).map(|status| status.anchor.index).max();
    let has_advanced = |status: &Status| Some(status.certified) > newest;
    world.reach("a commit without the removed validators", patience, |world| {
        world.live().filter_map(Node::status).all(has_advanced)
    })?;
    // Removed validators can have the only copy of a transaction that they acknowledged.
    world.operators.retiring.clear();
    world.operators.retired.clear();
    start_all(world, &honest);
    world.run_until_changed(patience)
}

/// Starts the nodes with the newest program, and removes their traps.
fn start_all(world: &mut World, nodes: &[usize]) {
    for number in nodes.iter().copied() {
        let Some(node) = world.node_mut(number) else { continue };
        node.transition_traps.clear();
        if !node.is_live() || node.limits().protocol_max < PROTOCOL_NEXT {
            world.fault(&Fault::Install(number, PROTOCOL_NEXT));
        }
    }
}

/// Event counts of a run.
pub(in crate::dst) fn counts(world: &World) -> [(&'static str, u64); 9] {
    let chain = world.handovers();
    let count = |is: fn(&Handover) -> bool| chain.iter().filter(|one| is(one)).count() as u64;
    let newest = chain.last().map_or(0, |last| u64::from(last.config.number));
    let is_recovery = |one: &Handover| {
        one.signers.iter().any(|signer| signer.core.round.count() == Round::COUNT_MAX)
    };
    let splits = || world.live().filter_map(Node::split_status);
    let told = splits().filter(|split| !split.reports.is_empty()).count();
    [
        ("nodes told of a recovery", told as u64),
        (
            "nodes told after an outage",
            splits().filter(SplitStatus::awaits_operator).count() as u64,
        ),
        ("epochs", chain.len() as u64),
        ("epochs with one validator", count(|one| one.config.committee.len() == 1)),
        ("epochs after an upgrade", count(|one| one.config.protocol == PROTOCOL_NEXT)),
        ("epochs with a fixed round time", count(|one| one.config.fixed_round_time.is_some())),
        ("pending configs replaced", newest - chain.len() as u64),
        ("recoveries", count(is_recovery)),
        ("bodies of disabled devices", bodies_of_disabled_devices(world)),
    ]
}

/// Bodies that were ordered between a disable and an enable, as far as a node still has them.
fn bodies_of_disabled_devices(world: &World) -> u64 {
    let mut disabled = BTreeSet::new();
    let mut count = 0;
    for leaf in agreement::longest(world.nodes()).iter().flat_map(|commit| commit.leaves.iter()) {
        let bytes = world.live().find_map(|node| node.store().sealed_body(&leaf.body));
        let Some(Ok(sealed)) = bytes.map(|bytes| SealedBody::from_bytes(&bytes)) else { continue };
        count += u64::from(disabled.contains(&sealed.body.issuer));
        if let (Payload::DeviceUpdate(update), Outcome::Applied) =
            (sealed.body.payload, leaf.outcome)
        {
            match update.operation {
                DeviceOperation::Enable => disabled.remove(&update.device),
                _ => disabled.insert(update.device),
            };
        }
    }
    count
}
