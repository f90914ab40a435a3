//! Results of calls on agreements. Their JSON form is that of the commands.

use std::fmt::{self, Display};

use serde::{Serialize, Serializer};
use weft_core::{
    address::Address,
    agreement::{Agreement, Member, Status},
    digest::BodyId,
};

use super::{
    alerts::{Alert, alerts},
    propose::next_commit_time,
    rules::{Rules, role_in, template_of},
    session::fetch_proposal,
    source::DefinedSource,
    step_text::StepLine,
    tally::{EXAMINED_MAX, Tally},
    view::Overview,
};
use crate::{Applied, Error, devices::Ledger};

/// An agreement with its parties, sources, terms and state. Times are in ms since 1970.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AgreementSummary {
    /// The id of the agreement.
    #[serde(rename = "agreement", serialize_with = "as_text")]
    pub id: BodyId,
    /// The id of its module.
    pub module: String,
    /// The name of the template; `None` for another module.
    pub template: Option<&'static str>,
    /// Whether the agreement is proposed, active or ended.
    pub status: AgreementStatus,
    /// The result, after the end.
    pub result: Option<AgreementResult>,
    /// The latest acceptance.
    pub deadline: u64,
    /// The start, once all parties have accepted.
    pub start: Option<u64>,
    /// The latest end. Halts of the ledger move it.
    pub end: u64,
    /// The number of steps.
    pub steps: u64,
    /// The maximum number of timer events.
    pub timers: u8,
    /// The remaining timer events.
    pub timers_left: u8,
    /// The bond of the proposer, in base units.
    #[serde(serialize_with = "as_text")]
    pub bond: u64,
    /// The parties. The first one has proposed.
    pub parties: Vec<AgreementParty>,
    /// The sources of readings.
    pub sources: Vec<AgreementSource>,
    /// The pledged devices.
    pub devices: Vec<PledgedDevice>,
    /// The addresses of the arbiters.
    pub arbiters: Vec<String>,
    /// The number of arbiters that can settle.
    pub arbiters_required: u8,
    /// The roles that have an open vote.
    pub votes: Vec<String>,
    /// The terms in the words of the module, as rows of cells.
    pub terms: Vec<Vec<String>>,
    /// The state in the words of the module, as rows of cells.
    pub module_state: Vec<Vec<String>>,
    /// The reasons to check the agreement before relying on it.
    pub warnings: Vec<String>,
    /// The known faults of a template's module of an earlier release.
    pub known_faults: Vec<String>,
    /// The payer and the payee, in words; `None` for a ballot and for a module that is no template.
    pub payment: Option<String>,
    /// The accounts that the parties must trust, each with the reason.
    pub trust: Vec<String>,
    /// The conditions that endanger an active agreement now.
    pub alerts: Vec<Alert>,
    /// The counted readings; `None` for a new proposal, or if the node cannot count them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readings: Option<Tally>,
    /// The overview for people.
    #[serde(skip)]
    pub text: String,
}

/// A party to an agreement.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AgreementParty {
    /// The role, such as `buyer`.
    pub role: String,
    /// The address.
    pub address: String,
    /// Whether the party has accepted.
    pub accepted: bool,
    /// The agreed deposit, in base units.
    #[serde(serialize_with = "as_text")]
    pub deposit: u64,
    /// The rest of the deposit, in base units.
    #[serde(serialize_with = "as_text")]
    pub remaining: u64,
}

/// A source of readings. The ledger cannot detect a false reading, so check who holds its key.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AgreementSource {
    /// The address of the account that signs the readings.
    pub account: String,
    /// The name of the stream.
    pub stream: String,
    /// The text of the selector, for a stream with a name `series-…`; else the name.
    pub definition: String,
    /// The address of the account that controls the key; `None` without a node.
    pub key_holder: Option<String>,
    /// The role of the key holder, such as `seller`; `None` if it has no role in the agreement.
    pub key_holder_role: Option<String>,
    /// The address of the owner of the device.
    pub owner: Option<String>,
    /// Whether the owner is certain. At a gateway, a published name is only a claim of its author
    /// until that gateway confirms it.
    pub is_owner_confirmed: bool,
    /// The address of the proved manufacturer of the device.
    pub manufacturer: Option<String>,
    /// The proved model of the device.
    pub model: Option<String>,
}

/// A device whose owner the agreement can change.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct PledgedDevice {
    /// The address of the device.
    pub address: String,
    /// The number of the party that pledges the device.
    pub party: u8,
}

/// The result of an ended agreement.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AgreementResult {
    /// The number of the result.
    pub code: u16,
    /// The result in the words of the module.
    pub text: String,
}

/// An entry in the list of the agreements that name an account.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ListedAgreement {
    /// The id of the agreement.
    #[serde(rename = "agreement", serialize_with = "as_text")]
    pub id: BodyId,
    /// Whether the agreement is proposed, active or ended.
    pub status: AgreementStatus,
    /// The id of its module.
    pub module: String,
    /// The name of the template; `None` for another module.
    pub template: Option<&'static str>,
    /// The role of the account, or `source` or `device`.
    pub role: String,
    /// The latest end, in ms since 1970.
    pub end: u64,
}

/// A proposal that took effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProposedAgreement {
    /// The new agreement, with the warnings of its sources.
    pub agreement: AgreementSummary,
    /// The transaction.
    pub applied: Applied,
}

/// A change of an agreement that took effect.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AgreementChange {
    /// The id of the agreement.
    #[serde(serialize_with = "as_text")]
    pub agreement: BodyId,
    /// The status after the change.
    pub status: AgreementStatus,
    /// The result, if the agreement has ended.
    pub result: Option<AgreementResult>,
    /// The events and payments that the change caused.
    pub lines: Vec<StepLine>,
    /// The transaction.
    #[serde(skip)]
    pub applied: Applied,
}

/// The phase of an agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AgreementStatus {
    /// A party has not accepted yet.
    Proposed,
    /// The module decides about events.
    Active,
    /// All deposits are paid or returned.
    Ended,
}

impl AgreementStatus {
    pub(super) const fn of(agreement: &Agreement) -> Self {
        match agreement.status {
            Status::Proposed => Self::Proposed,
            Status::Active => Self::Active,
            Status::Ended { .. } => Self::Ended,
        }
    }
}

impl Display for AgreementStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Proposed => "proposed",
            Self::Active => "active",
            Self::Ended => "ended",
        })
    }
}

impl AgreementResult {
    pub(super) fn of(rules: &Rules, agreement: &Agreement) -> Option<Self> {
        rules.result(agreement).map(|(code, text)| Self { code, text })
    }
}

/// Describes an agreement. Terms and readings that the node has pruned give a note.
pub(crate) async fn summarize(
    agreement: &Agreement,
    ledger: &Ledger,
) -> Result<AgreementSummary, Error> {
    let rules = Rules::fetch(&ledger.node, &agreement.spec.module).await?;
    let note = |what: &str, failure: Error| {
        ledger.notes.note(&format!("note: cannot {what}: {}", failure.cause()));
    };
    let mut proposal = None;
    if agreement.has_ended() {
        let fetched = fetch_proposal(&ledger.node, &agreement.id).await;
        proposal = fetched.map_err(|failure| note("show the terms", failure)).ok();
    }
    let sources = DefinedSource::all(&agreement.spec, &ledger.node).await?;
    let mut overview = Overview::fetch(&rules, agreement, sources, ledger).await?;
    overview.proposal = overview.proposal.or(proposal.as_ref().map(|(proposal, _)| proposal));
    let mut summary = overview.summary();
    let tally = Tally::fetch(&overview, EXAMINED_MAX, ledger).await;
    summary.readings = tally.map_err(|failure| note("count readings", failure)).ok();
    summary.text.extend(summary.readings.as_ref().map(Tally::text));
    if agreement.status == Status::Active {
        let tally = summary.readings.as_ref();
        let now = next_commit_time(ledger).await;
        summary.alerts = alerts(&overview, tally, now);
        let newest = tally.into_iter().flat_map(|tally| tally.newest_lines(now));
        summary.text.extend(newest.map(|line| format!("newest     {line}\n")));
        summary.text.extend(summary.alerts.iter().map(|one| format!("alert      {}\n", one.text)));
    }
    Ok(summary)
}

/// The agreements that name `account`.
pub(crate) async fn list(
    account: &Address,
    ledger: &Ledger,
) -> Result<Vec<ListedAgreement>, Error> {
    let listed = |agreement: &Agreement| {
        let spec = &agreement.spec;
        let template = template_of(&spec.module);
        let is_device = spec.devices.iter().any(|one| one.device == *account);
        ListedAgreement {
            id: agreement.id,
            status: AgreementStatus::of(agreement),
            module: spec.module.to_string(),
            template: template.map(|template| template.name),
            role: match spec.member(account) {
                Member::Other if is_device => "device".into(),
                Member::Other => "source".into(),
                member => role_in(template, member),
            },
            end: agreement.end_in_force().as_millis(),
        }
    };
    Ok(ledger.node.agreements_of(account).await?.iter().map(listed).collect())
}

fn as_text<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}
