//! Risks of an agreement: who pays whom, whom the parties must trust, and the warnings.

use weft_core::{
    agreement::{Agreement, Member, Spec, Status},
    digest::ModuleId,
    time::Time,
};
use weft_templates::{Needs, Template};
use weft_text::format::{grouped, minute};

use super::{
    statement::ballot_warning,
    view::{Overview, key_holder},
};

impl Overview<'_> {
    /// The payer and the payee, under a template with a deposit.
    pub(super) fn payment(&self) -> Option<String> {
        let payer = self.needs()?.payer;
        let parties = &self.agreement.spec.parties;
        let deposit = parties.get(usize::from(payer))?.deposit;
        let [from, to] = [payer, payer ^ 1].map(|party| self.rules.role(Member::Party(party)));
        (parties.len() == 2)
            .then(|| format!("the {from} pays the {to} from a deposit of {}", grouped(deposit)))
    }

    /// The accounts that can change the result without the ledger noticing.
    pub(super) fn trust(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (index, source) in self.sources.iter().enumerate() {
            let device = self.devices.get(index).and_then(Option::as_ref);
            let line = format!(
                "{} to report each reading unchanged; the ledger detects no false or omitted one",
                self.member(&key_holder(source, device))
            );
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        if !self.sources.is_empty() {
            lines.push("the holder of a sensor to measure the agreed thing".to_owned());
        }
        if !self.agreement.spec.arbiters.is_empty() && self.agreement.spec.parties.len() > 1 {
            lines.push("the arbiters, which can assign all deposits at any time".to_owned());
        }
        lines
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let Some(template) = self.rules.template else {
            let text = "the module is no template of this program, and its text can be false; \
                        check its source code";
            return vec![text.to_owned()];
        };
        let Some(Agreement { spec, .. }) = self.proposal else { return Vec::new() };
        let start = self.agreement.start.unwrap_or(spec.deadline);
        let late = (template.needs)(&spec.terms, start.as_millis()).err();
        let late = late.map(|error| format!("at the deadline for acceptance: {error}"));
        let is_earlier = spec.module != ModuleId::of(template.code);
        let outdated = "the module is of an earlier release; a new proposal gets the corrected one";
        let is_newest_that_fits = self.is_early_protocol
            && template.earlier_code().is_some_and(|code| spec.module == ModuleId::of(code));
        let is_outdated =
            is_earlier && !is_newest_that_fits && self.agreement.status == Status::Proposed;
        let outdated = is_outdated.then(|| outdated.to_owned());
        let ballot = ballot_warning(self.rules, self.agreement, self.is_early_protocol);
        let misfits = self.needs().map(|mut needs| {
            // An earlier rental has no timer for the end of its lease.
            if is_earlier && template.name == "rental-deposit" {
                needs.timers = needs.timers.min(2);
            }
            // An earlier module has another state, whose length the start checks.
            needs.state_limit = if is_earlier { 0 } else { needs.state_limit };
            misfits(spec, template, &needs)
        });
        late.into_iter()
            .chain(outdated)
            .chain(ballot)
            .chain(misfits.into_iter().flatten())
            .collect()
    }
}

/// Differences between a proposal and the needs of its terms. The module sees few of them.
fn misfits(spec: &Spec, template: &Template, needs: &Needs) -> Vec<String> {
    let counts = [
        ("parties", spec.parties.len(), template.roles.len()),
        ("sources", spec.sources.len(), needs.sources.len()),
        ("devices", spec.devices.len(), needs.devices.into()),
    ];
    let limits = [
        ("timers", spec.timers.into(), needs.timers.into()),
        ("bytes of state", spec.state_limit.into(), needs.state_limit.into()),
    ];
    let counts = counts.into_iter().filter(|(_, actual, needed)| actual != needed);
    let limits = limits.into_iter().filter(|(_, actual, needed)| actual < needed);
    let mut found = Vec::from_iter(counts.chain(limits).map(|(name, actual, needed)| {
        format!("the proposal has {actual} {name}, and the terms need {needed}")
    }));
    for ((index, party), role) in (0..).zip(&spec.parties).zip(template.roles) {
        let needed = if index == needs.payer { needs.deposit } else { 0 };
        if party.deposit.0 != needed {
            found.push(format!("the {role} deposits {}, the terms need {needed}", party.deposit));
        }
    }
    if spec.devices.iter().any(|pledge| pledge.party != needs.device_owner) {
        found.push("a device is pledged by the wrong party".to_owned());
    }
    if spec.end.as_millis() < needs.end {
        let needed = minute(Time::from_millis(needs.end));
        found.push(format!("the agreement ends too early: the terms need time until {needed}"));
    }
    if spec.arbiters.is_empty() && spec.parties.len() > 1 {
        found
            .push("no arbiter: a dispute ends as without a decision, unless all settle".to_owned());
    }
    found
}
