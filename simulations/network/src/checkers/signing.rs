//! C11 and C12: honest validators never equivocate, and only equivocators are convicted.

use std::collections::BTreeSet;

use weft_core::{
    digest::NodeId,
    machine::{Archive, DropReason, Signing},
};

use super::{Rule, Violation, expect};
use crate::world::Node;

/// C11: a node that did not lose its disk sends at most one own checkpoint per round.
pub fn signed_once(node: &Node) -> Result<(), Violation> {
    let twice = node.signed().twice.filter(|_| !node.forgot);
    expect(Rule::C11SignedOnce, twice.is_none(), || {
        format!("{} signed two checkpoints of round {twice:?}", node.address())
    })
}

/// C11: a validator that never lost its disk remembers its signatures across power failures. It
/// never concludes that it lost them.
pub fn remembers_signatures(node: &Node) -> Result<(), Violation> {
    let forgets = node.status().is_some_and(|status| status.signing == Signing::Observer);
    expect(Rule::C11SignedOnce, !forgets || node.forgot, || {
        format!("{} stopped signing without losing its disk", node.address())
    })
}

/// C12: only `equivocators` are convicted, with valid evidence, and no honest node raises an alarm.
pub fn only_equivocators_convicted(
    node: &Node,
    equivocators: &BTreeSet<NodeId>,
) -> Result<(), Violation> {
    let events = node.events();
    expect(Rule::C12Accountability, events.alarms.is_empty(), || {
        format!("{} raised an alarm: {:?}", node.address(), events.alarms)
    })?;
    let wrong = events.convicted.difference(equivocators).next();
    expect(Rule::C12Accountability, wrong.is_none(), || {
        format!("{} convicted {wrong:?}", node.address())
    })?;
    for evidence in Archive::new(node.store()).evidence() {
        let network = node.genesis.network();
        let epoch = evidence.epoch();
        let committee = node.epochs.committee(epoch);
        let verified = committee.map(|one| evidence.verify(one, network, &node.verifier()));
        let accused = node.epochs.validator(epoch, evidence.author());
        let holds = matches!(verified, Some(Ok(_)))
            && accused.is_some_and(|one| equivocators.contains(&one));
        expect(Rule::C12Accountability, holds, || {
            format!("invalid evidence {evidence:?}: {verified:?}")
        })?;
    }
    Ok(())
}

/// C12: no node dropped an honest peer for misbehaviour.
pub fn no_honest_peer_dropped(
    node: &Node,
    is_honest: &dyn Fn(&NodeId) -> bool,
) -> Result<(), Violation> {
    let wrong = node.events().dropped.iter().find(|(peer, reason)| {
        matches!(reason, DropReason::Misbehaved(_) | DropReason::Banned) && is_honest(peer)
    });
    expect(Rule::C12Accountability, wrong.is_none(), || {
        format!("{:?} dropped an honest peer: {wrong:?}", node.id())
    })
}
