//! Agreement session: finds an agreement, posts payloads to it, and prints the steps they cause.
//!
//! Invariant: a payload that took effect never ends with an error only because its steps cannot be
//! read. A user would repeat the payload.

use std::time::Duration;

use serde_json::{Value, json};
use weft_client::host::NodeClient;
use weft_core::{
    agreement::{Agreement, Effect, Event, Status, Step},
    digest::BodyId,
    epoch::PROTOCOL_AGREEMENTS,
    time::Time,
    tx::{AgreementCall, CallInput, Payload},
};
use weft_sdk::{
    agreements::{
        rules::{LocalStep, Rules},
        step_text::StepLine,
        view::status_name,
    },
    clock::{CorrectedClock, clock_correction},
    devices::{Ledger, Session},
    ids::{IdKind, ShortId, prefix},
    session::Applied,
};

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Longest wait for the certificate of a committed step.
pub(super) const STEP_PATIENCE: Duration = Duration::from_secs(20);

/// Receives a step, its effects, and the agreement after the step.
type StepVisitor<'a> = dyn FnMut(&Step, &[Effect], &Agreement) -> Result<(), Failure> + 'a;

/// An account that posts to one agreement.
pub(super) struct AgreementSession {
    pub(super) session: Session,
    pub(super) rules: Rules,
    /// The agreement after the last payload of this command.
    pub(super) agreement: Agreement,
    clock: NetworkClock,
}

/// The clock of this machine, corrected to the time of the network.
#[derive(Clone, Copy)]
pub(super) struct NetworkClock(CorrectedClock);

impl NetworkClock {
    pub(super) async fn of(ledger: &Ledger) -> Self {
        Self(clock_correction(&ledger.node, ledger.notes).await)
    }

    pub(super) fn now(self) -> Time {
        self.0.now()
    }
}

/// Connects to a node of a network with agreements.
pub(super) async fn connect(signer: &SignerArgs, output: Output) -> Result<Ledger, Failure> {
    signer.connect(("agreements", PROTOCOL_AGREEMENTS), None, output).await
}

/// Finds an agreement by its id, or by its first digits. Those of the signer come first.
pub(super) async fn find(
    id: &str,
    signer: &SignerArgs,
    ledger: &Ledger,
) -> Result<Agreement, Failure> {
    if let Ok(id) = id.parse() {
        return fetch(&ledger.node, &id).await;
    }
    let own = match signer.address() {
        Ok(account) => ledger.node.agreements_of(&account).await?,
        Err(_) => Vec::new(),
    };
    let found = match prefix::find(id, own.iter().map(|agreement| agreement.id))? {
        Some(found) => found,
        None => {
            id.parse::<ShortId>()
                .map_err(Failure::usage)?
                .resolve(&ledger.node, IdKind::Agreement)
                .await?
        }
    };
    fetch(&ledger.node, &found).await
}

pub(super) async fn fetch(node: &NodeClient, id: &BodyId) -> Result<Agreement, Failure> {
    node.agreement(id).await?.ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("agreement {id} is not on the ledger"))
            .next("check the id with `weft agree list`; an ended agreement stays for 30 days")
    })
}

/// The agreement after step 0, with that step. Unlike an ended agreement, the result has the terms.
pub(super) async fn fetch_proposal(
    node: &NodeClient,
    id: &BodyId,
) -> Result<(Agreement, Step), Failure> {
    let first = node.agreement_steps(id, 0, Some(STEP_PATIENCE)).await?.into_iter().next();
    let proposal = first.and_then(|(_, step)| Some((Agreement::proposed(&step)?, step)));
    proposal.ok_or_else(|| missing_step(0))
}

/// Applies the steps of the ledger until `agreement` has `count` steps, and visits each step.
pub(super) async fn replay(
    node: &NodeClient,
    agreement: &mut Agreement,
    count: u64,
    visit: &mut StepVisitor<'_>,
) -> Result<(), Failure> {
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
pub(super) fn apply(
    agreement: &mut Agreement,
    number: u64,
    step: &Step,
) -> Result<Vec<Effect>, Failure> {
    agreement.apply(step).map_err(|error| {
        Failure::new(Exit::NotProven, format!("step {number} is invalid: {error}"))
            .next("ask another node")
    })
}

pub(super) fn missing_step(number: u64) -> Failure {
    Failure::new(Exit::Refused, format!("step {number} of the agreement is not final in time"))
        .next("check `weft status`, and retry")
}

impl AgreementSession {
    /// Opens the account of `signer`, and an agreement that has not ended.
    pub(super) async fn open(
        id: &str,
        signer: &SignerArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        // Another command with this key may change the agreement until the key is locked.
        let session = signer.sign_at(connect(signer, output).await?).await?;
        let ledger = &session.ledger;
        let agreement = find(id, signer, ledger).await?;
        let rules = Rules::fetch(&ledger.node, &agreement.spec.module).await?;
        require_open(&rules, &agreement)?;
        let clock = NetworkClock::of(ledger).await;
        Ok(Self { session, rules, agreement, clock })
    }

    /// The expected ledger time of the next commit.
    pub(super) fn now(&self) -> Time {
        self.clock.now().max(self.session.ledger.time)
    }

    /// Runs an event on this machine.
    pub(super) fn try_event(&self, event: Event) -> Result<LocalStep, Failure> {
        if self.agreement.status == Status::Proposed {
            let next = "wait until all parties have run `weft agree accept`";
            return Err(Failure::new(Exit::Refused, "the agreement has not started").next(next));
        }
        Ok(self.rules.run(&self.agreement, self.now(), event)?)
    }

    /// Posts a call like [`Self::post`].
    pub(super) async fn call(
        &mut self,
        input: CallInput,
        fuel: u32,
        output: Output,
    ) -> Result<(), Failure> {
        let call = AgreementCall { agreement: self.agreement.id, fuel, input };
        self.post(Payload::AgreementCall(call.into()), output).await
    }

    /// Posts a payload, waits until it took effect, and prints its steps.
    pub(super) async fn post(&mut self, payload: Payload, output: Output) -> Result<(), Failure> {
        let (applied, output) = (self.session.apply(payload).await?, output);
        let lines = match self.read_steps(applied.body).await {
            // The ledger applies a reading even if the reading causes no event.
            Ok(lines) if lines.is_empty() => {
                let cause = format!("body {} is stored, but caused no event", applied.body);
                let next = "check `weft agree show`; `weft agree evidence` presents it again";
                return Err(Failure::new(Exit::Refused, cause).next(next));
            }
            Ok(lines) => lines,
            Err(failure) => {
                output.note(&format!("note: cannot show the steps: {}", failure.cause()));
                let current = fetch(&self.session.ledger.node, &self.agreement.id).await;
                self.agreement = current.unwrap_or_else(|_| self.agreement.clone());
                Vec::new()
            }
        };
        let fields = json!({
            "agreement": self.agreement.id.to_string(), "status": status_name(&self.agreement),
            "result": self.rules.result_value(&self.agreement),
            "lines": lines,
        });
        let text = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
        show_applied(&applied, fields, &text, output)
    }

    /// Updates the agreement, and returns the lines of the steps that `body` caused.
    async fn read_steps(&mut self, body: BodyId) -> Result<Vec<StepLine>, Failure> {
        let (node, rules, mut lines) = (&self.session.ledger.node, &self.rules, Vec::new());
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
pub(super) fn require_open(rules: &Rules, agreement: &Agreement) -> Result<(), Failure> {
    let Some((_, result)) = rules.result(agreement) else { return Ok(()) };
    let cause = format!("agreement {} has ended: {result}", prefix::short(agreement.id));
    Err(Failure::new(Exit::Refused, cause).next("`weft agree show ID --steps` lists its steps"))
}

/// Prints `text` with the commit in its first line; or as JSON the transaction with `fields`.
pub(super) fn show_applied(
    applied: &Applied,
    mut fields: Value,
    text: &str,
    output: Output,
) -> Result<(), Failure> {
    if let (Some(all), Some(transaction)) = (fields.as_object_mut(), applied.value.as_object()) {
        all.extend(transaction.clone());
    }
    let (first, further) = text.split_once('\n').unwrap_or(("posted", ""));
    output.show(&fields, || format!("{first}, final in commit {}\n{further}", applied.commit))
}
