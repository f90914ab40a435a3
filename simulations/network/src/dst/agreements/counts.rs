//! Event counts of a run with agreements: steps, effects and outcomes by kind, and state syncs.

use std::collections::BTreeMap;

use weft_core::{
    agreement::{
        Action, Effect, Event, Origin, RESULT_EXPIRED, RESULT_NOT_ACCEPTED, RESULT_SETTLED, Status,
    },
    commit::Leaf,
    digest::ModuleId,
    machine::Archive,
    outcome::Outcome,
    tx::{DeviceOperation, Payload},
};
use weft_templates::Outcome as TemplateResult;

use super::load::template_code;
use crate::{
    checkers::{
        agreements::{histories, ordered_effects, proposed},
        durability,
    },
    world::World,
};

/// Counts the events in the history of node `archive`.
pub(in crate::dst) fn counts(world: &World, archive: usize) -> BTreeMap<&'static str, u64> {
    let node = world.node(archive);
    let mut events = Vec::new();
    let template = ModuleId::of(&template_code());
    for (agreement, _) in histories(node) {
        events.extend(result_name(agreement.status, agreement.spec.module == template));
    }
    let ledger = Archive::new(node.store());
    for id in proposed(node) {
        events.extend(ledger.agreement(&id).is_none().then_some("proposals that left the ledger"));
        for (_, step) in ledger.steps(&id, 0, usize::MAX) {
            let is_decline = step.action == Action::Expire && step.body.is_some();
            events.push(if is_decline { "declines" } else { step_name(&step.action) });
            events.extend(ordered_effects(&step.action).iter().map(effect_name));
        }
    }
    for leaves in world.finals().bodies.values() {
        events.extend(outcome_name(leaves));
        let Some(leaf) = leaves.iter().find(|leaf| !leaf.outcome.is_void()) else { continue };
        match (leaf.outcome, ledger.kept_body(&leaf.body).map(|one| one.body.payload)) {
            (Outcome::Applied, Some(Payload::DevicePurchase(_))) => events.push("sales"),
            (Outcome::Applied, Some(Payload::DeviceUpdate(one)))
                if one.operation == DeviceOperation::Retire =>
            {
                events.push("retirements");
            }
            (
                Outcome::NotAllowed,
                Some(Payload::AgreementSettlement(_) | Payload::AgreementVote(_)),
            ) => {
                events.push("refused votes of an only party");
            }
            (Outcome::NotAllowed, _) => events.push("refused owners"),
            _ => {}
        }
    }
    for late in archive + 1..world.nodes().count() {
        events.extend(durability::is_whole(world.node(late)).then_some("nodes that replayed"));
    }
    for other in world.nodes().filter(|other| other.events().is_whole()) {
        let lowest = Archive::new(other.store()).lowest();
        events.extend((lowest.0 > 1).then_some("nodes that pruned"));
    }
    events.extend(world.handovers().iter().skip(2).map(|_| "epochs under load"));
    let mut counts = BTreeMap::new();
    events.into_iter().for_each(|name| *counts.entry(name).or_default() += 1);
    counts
}

const fn step_name(action: &Action) -> &'static str {
    match action {
        Action::Propose { .. } => "proposals",
        Action::Accept(_) => "acceptances",
        Action::Run { event: Event::Start, .. } => "starts",
        Action::Run { event: Event::Timer, .. } => "timers",
        Action::Run { event: Event::Statement { .. }, .. } => "statements",
        Action::Run { event: Event::Readings { origin: Origin::Live, .. }, .. } => "live readings",
        Action::Run { event: Event::Readings { .. }, .. } => "readings as evidence",
        Action::TimerFailed => "failed timers",
        Action::Vote { .. } => "votes before the upgrade",
        Action::ExpiringVote { .. } => "votes",
        Action::TopUp { .. } => "top-ups",
        Action::Expire => "expiries",
        Action::Halt { .. } => "extensions by a halt",
        _ => "other steps",
    }
}

const fn effect_name(effect: &Effect) -> &'static str {
    match effect {
        Effect::Pay { .. } => "payments",
        Effect::Transfer { .. } => "device transfers",
        Effect::Grant { .. } => "grants",
        Effect::Notify { .. } => "notifications",
        _ => "other effects",
    }
}

fn result_name(status: Status, is_template: bool) -> Option<&'static str> {
    let Status::Ended { result, .. } = status else { return None };
    Some(match result {
        RESULT_NOT_ACCEPTED => "ended without acceptance",
        RESULT_SETTLED => "ended by a settlement",
        RESULT_EXPIRED => "ended by the ledger",
        _ if !is_template => "ended by the test module",
        _ if result == TemplateResult::Fulfilled.code() => "cold chains fulfilled",
        _ => "cold chains refunded",
    })
}

/// The outcome of a body with these ordered attachments, if it belongs to agreements.
fn outcome_name(leaves: &[Leaf]) -> Option<&'static str> {
    let outcome = leaves.iter().map(|leaf| leaf.outcome).find(|outcome| !outcome.is_void())?;
    Some(match outcome {
        // Only a faulty `is_void` selects this outcome. The body was not attached again.
        Outcome::ComputeLimit => return None,
        _ if leaves.first()?.outcome == Outcome::ComputeLimit => {
            "attached again after compute_limit"
        }
        Outcome::NotMemberFinal if leaves.len() > 1 => "replayed after not_member",
        Outcome::OutdatedVote => "outdated_vote",
        Outcome::NoModule => "no_module",
        Outcome::NoAgreement => "no_agreement",
        Outcome::BadEvidence => "bad_evidence",
        Outcome::Rejected => "rejected",
        Outcome::ModuleFailed => "module_failed",
        Outcome::DeviceLocked => "device_locked",
        Outcome::Insufficient => "insufficient",
        _ => return None,
    })
}
