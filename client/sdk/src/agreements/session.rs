//! Agreement session: finds an agreement, posts payloads to it, and reads the steps they cause.
//!
//! Invariant: a payload that took effect never ends with an error only because its steps cannot be
//! read. A user would repeat the payload.

use std::{path::Path, time::Duration};

use weft_api::NodeClient;
use weft_core::{
    agreement::{Agreement, Effect, Event, Status, Step},
    digest::BodyId,
    epoch::PROTOCOL_AGREEMENTS,
    time::Time,
    tx::{AgreementCall, CallInput, Payload},
};
use weft_text::{
    clock::{CorrectedClock, clock_correction},
    ids::{find_by_prefix, short},
};

use super::{
    rules::{LocalStep, Rules},
    source::DefinedSource,
    step_text::StepLine,
    summary::{AgreementChange, AgreementResult, AgreementStatus},
};
use crate::{
    Error, ErrorKind,
    account::address_of,
    devices::{Feature, Ledger, Session},
    ids::IdKind,
};

/// The name of agreements in errors, and their first protocol.
pub const AGREEMENTS: Feature = Feature { name: "agreements", protocol: PROTOCOL_AGREEMENTS };

/// Longest wait for the certificate of a committed step.
pub const STEP_PATIENCE: Duration = Duration::from_secs(20);

/// Receives a step, its effects, and the agreement after the step.
type StepVisitor<'a> = dyn FnMut(&Step, &[Effect], &Agreement) -> Result<(), Error> + Send + 'a;

/// An account that posts to one agreement.
pub struct AgreementSession {
    pub session: Session,
    pub rules: Rules,
    /// The agreement after the last payload of this session.
    pub agreement: Agreement,
    pub sources: Vec<DefinedSource>,
    clock: CorrectedClock,
}

/// Finds an agreement by its id, or by its first digits. Those of `key` come first.
pub async fn find(id: &str, key: Option<&Path>, ledger: &Ledger) -> Result<Agreement, Error> {
    if let Ok(id) = id.parse() {
        return fetch(&ledger.node, &id).await;
    }
    let own = match address_of(key) {
        Ok(account) => ledger.node.agreements_of(&account).await?,
        Err(_) => Vec::new(),
    };
    let found = match find_by_prefix(id, own.iter().map(|agreement| agreement.id))? {
        Some(found) => found,
        None => {
            let id = id.parse().map_err(Error::usage)?;
            IdKind::Agreement.resolve(&id, &ledger.node).await?
        }
    };
    fetch(&ledger.node, &found).await
}

pub async fn fetch(node: &NodeClient, id: &BodyId) -> Result<Agreement, Error> {
    node.agreement(id).await?.ok_or_else(|| {
        Error::new(ErrorKind::NotFound, format!("agreement {id} is not on the ledger"))
            .next("check the id with `weft agree list`; an ended agreement stays for 30 days")
    })
}

/// The agreement after step 0, with that step. Unlike an ended agreement, the result has the terms.
pub async fn fetch_proposal(node: &NodeClient, id: &BodyId) -> Result<(Agreement, Step), Error> {
    let first = node.agreement_steps(id, 0, Some(STEP_PATIENCE)).await?.into_iter().next();
    let proposal = first.and_then(|(_, step)| Some((Agreement::proposed(&step)?, step)));
    proposal.ok_or_else(|| missing_step(0))
}

/// Applies the steps of the ledger until `agreement` has `count` steps, and visits each step.
pub async fn replay(
    node: &NodeClient,
    agreement: &mut Agreement,
    count: u64,
    visit: &mut StepVisitor<'_>,
) -> Result<(), Error> {
    while agreement.steps < count {
        let from = agreement.steps;
        let page = node.agreement_steps(&agreement.id, from, Some(STEP_PATIENCE)).await?;
        for (number, step) in page.into_iter().take_while(|(number, _)| *number < count) {
            let effects = apply(agreement, number, &step)?;
            visit(&step, &effects, agreement)?;
        }
        if agreement.steps == from {
            return Err(missing_step(from));
        }
    }
    Ok(())
}

/// Applies a step that a node reported.
pub fn apply(agreement: &mut Agreement, number: u64, step: &Step) -> Result<Vec<Effect>, Error> {
    agreement.apply(step).map_err(|error| {
        Error::new(ErrorKind::NotProven, format!("step {number} is invalid: {error}"))
            .next("ask another node")
    })
}

pub fn missing_step(number: u64) -> Error {
    Error::new(ErrorKind::Refused, format!("step {number} of the agreement is not final in time"))
        .next("check `weft status`, and retry")
}

impl AgreementSession {
    /// Opens the account of `key`, and an agreement that has not ended.
    pub async fn open(id: &str, ledger: Ledger, key: Option<&Path>) -> Result<Self, Error> {
        // Another command with this key may change the agreement until the key is locked.
        let session = Session::open(ledger, key).await?;
        let ledger = &session.ledger;
        let agreement = find(id, key, ledger).await?;
        let rules = Rules::fetch(&ledger.node, &agreement.spec.module).await?;
        require_open(&rules, &agreement)?;
        let clock = clock_correction(&ledger.node, ledger.notes).await;
        let sources = DefinedSource::all(&agreement.spec, &ledger.node).await?;
        Ok(Self { session, rules, agreement, sources, clock })
    }

    /// The expected ledger time of the next commit.
    pub fn now(&self) -> Time {
        self.clock.now().max(self.session.ledger.time)
    }

    /// Runs an event on this machine.
    pub fn try_event(&self, event: Event) -> Result<LocalStep, Error> {
        if self.agreement.status == Status::Proposed {
            let next = "wait until all parties have run `weft agree accept`";
            return Err(Error::new(ErrorKind::Refused, "the agreement has not started").next(next));
        }
        self.rules.run(&self.agreement, self.now(), event)
    }

    /// Posts a call like [`Self::post`].
    pub async fn call(&mut self, input: CallInput, fuel: u32) -> Result<AgreementChange, Error> {
        let call = AgreementCall { agreement: self.agreement.id, fuel, input };
        self.post(Payload::AgreementCall(call.into())).await
    }

    /// Posts a payload, waits until it took effect, and returns its steps.
    pub async fn post(&mut self, payload: Payload) -> Result<AgreementChange, Error> {
        let applied = self.session.apply(payload).await?;
        let lines = match self.read_steps(applied.body).await {
            // The ledger applies a reading even if the reading causes no event.
            Ok(lines) if lines.is_empty() && !applied.is_repeat => {
                let cause = format!("body {} is stored, but caused no event", applied.body);
                let next = "check `weft agree show`; `weft agree evidence` presents it again";
                return Err(Error::new(ErrorKind::Refused, cause).next(next));
            }
            Ok(lines) => lines,
            Err(failure) => {
                let notes = self.session.ledger.notes;
                notes.note(&format!("note: cannot show the steps: {}", failure.cause()));
                let current = fetch(&self.session.ledger.node, &self.agreement.id).await;
                self.agreement = current.unwrap_or_else(|_| self.agreement.clone());
                Vec::new()
            }
        };
        Ok(AgreementChange {
            agreement: self.agreement.id,
            status: AgreementStatus::of(&self.agreement),
            result: AgreementResult::of(&self.rules, &self.agreement),
            lines,
            applied,
        })
    }

    /// Updates the agreement, and returns the lines of the steps that `body` caused.
    async fn read_steps(&mut self, body: BodyId) -> Result<Vec<StepLine>, Error> {
        let node = &self.session.ledger.node;
        let rules = &self.rules;
        let mut lines = Vec::new();
        let count = fetch(node, &self.agreement.id).await?.steps;
        replay(node, &mut self.agreement, count, &mut |step, effects, after| {
            if step.body == Some(body) {
                lines.extend(rules.lines(step, effects, after));
            }
            Ok(())
        })
        .await?;
        Ok(lines)
    }
}

/// Fails if the agreement has ended.
pub fn require_open(rules: &Rules, agreement: &Agreement) -> Result<(), Error> {
    let Some((_, result)) = rules.result(agreement) else { return Ok(()) };
    let cause = format!("agreement {} has ended: {result}", short(agreement.id));
    Err(Error::new(ErrorKind::Refused, cause).next("`weft agree show ID --steps` lists its steps"))
}
