//! Rules of an agreement: its module, run on this machine, and the roles of a known template.
//!
//! Invariant: any account can publish a module, so each text of a module passes `clean`.

use serde_json::{Value, json};
use weft_api::{NodeClient, content::foreign};
use weft_core::{
    agreement::{
        Action, Agreement, Answer, Effect, Event, FUEL_MAX, InvalidStep, Member, RESULT_EXPIRED,
        RESULT_NOT_ACCEPTED, RESULT_SETTLED, Spec, Status, Step, StoredModule, TIMER_FUEL, Topic,
    },
    codec::Decode as _,
    digest::{BodyId, ModuleId},
    time::Time,
    units::{Amount, CommitIndex},
};
use weft_templates::{SourceRules, Template};
use weft_vm::{Entry, Module};

use super::summary::AgreementResult;
use crate::{Error, ErrorKind};

/// A loaded module.
pub struct Rules {
    pub id: ModuleId,
    pub template: Option<&'static Template>,
    pub module: Module,
}

/// A step that ran on this machine.
pub struct LocalStep {
    pub step: Step,
    pub effects: Vec<Effect>,
    /// The agreement after the step.
    pub after: Agreement,
}

impl Rules {
    /// Loads a module of the ledger.
    pub fn load(stored: &StoredModule) -> Result<Self, Error> {
        Self::with_counters(stored.id, &stored.code)
    }

    /// Checks and loads code as it is published.
    pub fn compile(code: &[u8]) -> Result<Self, Error> {
        let stored = weft_vm::instrument_long(code).map_err(Error::usage)?;
        Self::with_counters(ModuleId::of(code), &stored)
    }

    pub async fn fetch(node: &NodeClient, id: &ModuleId) -> Result<Self, Error> {
        Self::load(&node.module(id).await?.ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("module {id} is not on the ledger"))
                .next("check the id, or run `weft agree publish`")
        })?)
    }

    fn with_counters(id: ModuleId, code: &[u8]) -> Result<Self, Error> {
        let module = Module::load(code).map_err(Error::failed)?;
        Ok(Self { id, template: template_of(&id), module })
    }

    /// The module's lines about `topic`, each as its columns.
    pub fn describe(&self, of: &Agreement, now: Time, topic: Topic) -> Vec<Vec<String>> {
        let output = self.module.call(Entry::Describe, &of.input(now, &topic), FUEL_MAX).output;
        let text = match output {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(fault) => format!("no description: {fault}"),
        };
        text.lines().map(columns).collect()
    }

    /// The result of an ended agreement, as code and text.
    pub fn result(&self, agreement: &Agreement) -> Option<(u16, String)> {
        let Status::Ended { result, at } = agreement.status else { return None };
        let text = match result {
            RESULT_NOT_ACCEPTED if at <= agreement.spec.deadline => "declined".to_owned(),
            RESULT_NOT_ACCEPTED => "not accepted in time".to_owned(),
            RESULT_SETTLED => "settled".to_owned(),
            RESULT_EXPIRED => "expired".to_owned(),
            _ => self.describe(agreement, at, Topic::Result(result)).concat().join(" "),
        };
        Some((result, text))
    }

    /// The same as JSON; null before the end.
    pub fn result_value(&self, agreement: &Agreement) -> Value {
        json!(AgreementResult::of(self, agreement))
    }

    /// The rules of a template for the source with this index.
    pub fn of_source(&self, spec: &Spec, index: usize) -> Option<SourceRules> {
        self.template?.source_rules(&spec.terms, index)
    }

    /// A role such as `buyer`, `party 2` or `arbiter 0`.
    pub fn role(&self, member: Member) -> String {
        role_in(self.template, member)
    }

    /// Parses the role or the number of a party.
    pub fn parse_party(&self, text: &str, spec: &Spec) -> Result<u8, Error> {
        let parties = || (0..).zip(&spec.parties).map(|(index, _)| index);
        let role = |index: u8| self.role(Member::Party(index));
        parties().find(|index| text == role(*index) || text.parse() == Ok(*index)).ok_or_else(
            || {
                let known = parties().map(|index| format!("{index} ({})", role(index)));
                Error::usage(format!("{text:?} is not a party to the agreement"))
                    .next(format!("write one of {}", Vec::from_iter(known).join(", ")))
            },
        )
    }

    /// Runs the module on an event, with the most fuel that the ledger allows.
    pub fn run(&self, agreement: &Agreement, now: Time, event: Event) -> Result<LocalStep, Error> {
        let failed = |cause: String| {
            Error::new(ErrorKind::Refused, cause)
                .next("report this error to the author of the module; see `weft agree settle`")
        };
        let fuel = if event == Event::Timer { TIMER_FUEL } else { FUEL_MAX };
        let run = self.module.call(Entry::Step, &agreement.input(now, &event), fuel);
        let bytes = run.output.map_err(|fault| failed(fault.to_string()))?;
        let invalid = |cause: String| failed(format!("the module gave an invalid answer: {cause}"));
        let answer = Answer::from_bytes(&bytes).map_err(|error| invalid(error.to_string()))?;
        if let Answer::Reject(code) = answer {
            let reason = self.describe(agreement, now, Topic::Reason(code)).concat().join(" ");
            let cause = format!("the module rejected the event: {reason}");
            let next = match self.template {
                Some(_) => "`weft agree show` has the terms",
                None => "look up the reason in the source code of the module",
            };
            return Err(Error::new(ErrorKind::Refused, cause).next(next));
        }
        LocalStep::take(agreement, now, Action::Run { event, fuel: run.fuel_used, answer })
            .map_err(|error| invalid(error.to_string()))
    }

    /// Starts a proposed agreement, as if all required parties accepted at `now`.
    pub fn start(&self, proposed: &Agreement, now: Time) -> Result<LocalStep, Error> {
        let mut agreement = proposed.clone();
        for (index, party) in (0..).zip(&proposed.spec.parties) {
            if party.must_accept && !proposed.has_accepted(index) {
                let accepted = LocalStep::take(&agreement, now, Action::Accept(index));
                agreement = accepted.map_err(Error::failed)?.after;
            }
        }
        let started = self.run(&agreement, now, Event::Start);
        started.map_err(|failure| failure.during("the agreement cannot start"))
    }
}

impl LocalStep {
    pub fn take(before: &Agreement, now: Time, action: Action) -> Result<Self, InvalidStep> {
        let step = unposted(now, action);
        let mut after = before.clone();
        after.apply(&step).map(|effects| Self { step, effects, after })
    }

    /// The fuel that the module used.
    pub const fn fuel(&self) -> u32 {
        if let Action::Run { fuel, .. } = self.step.action { fuel } else { 0 }
    }

    /// The fuel to declare. The margin covers another state, and the work of a deadline that passes
    /// before the commit.
    pub fn declared_fuel(&self) -> u32 {
        (self.fuel() + self.fuel() / 4 + TIMER_FUEL).min(FUEL_MAX)
    }
}

/// The agreement that a proposal of `spec` creates, without id and bond.
pub(crate) fn proposed(spec: Spec, now: Time) -> Agreement {
    let step = unposted(now, Action::Propose { spec: spec.into(), bond: Amount::ZERO });
    Agreement::proposed(&step).expect("the step is a proposal with a body")
}

const fn unposted(time: Time, action: Action) -> Step {
    Step { commit: CommitIndex(0), time, body: Some(BodyId::ZERO), action }
}

pub fn template_of(id: &ModuleId) -> Option<&'static Template> {
    Template::from_module(id.as_bytes())
}

/// The role of `member` in an agreement under `template`, or under another module.
pub fn role_in(template: Option<&Template>, member: Member) -> String {
    let role = match (template, member) {
        (Some(template), Member::Party(index)) => template.roles.get(usize::from(index)),
        _ => None,
    };
    role.map_or_else(|| member.to_string(), |role| (*role).to_owned())
}

/// Splits a line at a tab, or at the spaces that the SDK writes for a tab.
fn columns(line: &str) -> Vec<String> {
    match line.split_once('\t').or_else(|| line.split_once("  ")) {
        Some((first, second)) => vec![clean(first), clean(second.trim_start())],
        None => vec![clean(line)],
    }
}

/// Text of a module or a party as one line.
pub(crate) fn clean(text: &str) -> String {
    foreign::line(text).into()
}
