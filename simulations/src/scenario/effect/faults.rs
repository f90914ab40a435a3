//! Faults that would not happen as they are written.

use super::no_effect;
use crate::scenario::{
    config::Scenario,
    setting::{self, FaultKind, FaultPlan, Nodes},
    span::Duration,
};

pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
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
