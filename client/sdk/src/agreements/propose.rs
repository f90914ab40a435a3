//! Proposal of an agreement, after the publication of a module and selectors that the ledger lacks.
//!
//! Invariant: nothing is posted unless the agreement starts on this machine.
//!
//! In a proposal for a partner, the second party checks the terms, and the first party signs them.
//!
//! Invariant: such a proposal has addresses in place of labels and device names, so it means the
//! same on each machine.

use serde::Deserialize;
use weft_core::{
    address::Address,
    agreement::{Agreement, Member},
    epoch::PROTOCOL_BUNDLES,
    time::{Span, Time},
    tx::{AgreementProposal, ModulePublication, Payload},
};
use weft_text::{argument::TO, clock::clock_correction};

use super::{
    draft::{Accounts, Draft},
    probe::probe_sources,
    session::fetch,
    source::DefinedSource,
    source_names::missing_selectors,
    summary::{AgreementSummary, ProposedAgreement},
    term_values::parse_time,
    view::Overview,
};
use crate::{
    Applied, Error, ErrorKind,
    devices::{Ledger, Session},
    session::once::is_repeat,
};

/// Time for which a module must stay before a proposal, which then extends that time.
const MODULE_TIME: Span = Span::from_secs(3_600);

/// The accounts and the sources of a new agreement. The proposer has the first role.
#[derive(Clone, Debug, Default, Deserialize)]
#[non_exhaustive]
pub struct Proposal {
    /// The addresses or labels of the other parties, which must have received money or posted.
    pub to: Vec<String>,
    /// The stream of each source, such as `box-7/temp` or `OWNER/box-7/temp`.
    pub sensors: Vec<String>,
    /// The only value of a payload that counts, such as `temp`; once, or for each source.
    pub fields: Vec<String>,
    /// The unit of values that state none, such as `degF`; once, or for each source. By default,
    /// it is the unit that the site has for the sensor.
    pub field_units: Vec<String>,
    /// The tags that select one sensor of a stream, such as `room=cellar`; once, or for each
    /// source. By default, a source at a gateway has the tags of its newest readings.
    #[serde(default)]
    pub tags: Vec<String>,
    /// Up to five accounts that can settle a dispute.
    pub arbiters: Vec<String>,
    /// The number of arbiters that must agree. The default is more than half.
    pub required: Option<u8>,
    /// Claimed devices: the goods of the seller, or the lock of the landlord.
    pub devices: Vec<String>,
    /// The latest acceptance. The default is in 2 days, and before the first deadline.
    pub accept_by: Option<String>,
    /// Continues with a warning although a source would not count now.
    pub unchecked: bool,
}

/// A proposal that starts on this machine.
pub(super) struct CheckedProposal {
    pub(super) proposal: Agreement,
    pub(super) sources: Vec<DefinedSource>,
    pub(super) warnings: Vec<String>,
    fuel: u32,
}

/// A checked proposal that is not signed yet.
pub(crate) struct PreparedProposal {
    draft: Draft,
    checked: CheckedProposal,
    /// The module and the selectors that the ledger lacks.
    code: Option<Vec<u8>>,
    selectors: Vec<Payload>,
    payload: Payload,
}

impl Proposal {
    /// A proposal to one other party, with one source.
    pub fn new(to: impl Into<String>, sensor: impl Into<String>) -> Self {
        Self { to: vec![to.into()], sensors: vec![sensor.into()], ..Self::default() }
    }

    /// Checks the proposal of `draft`, and states its costs.
    pub(crate) async fn prepare(
        &self,
        mut draft: Draft,
        session: &Session,
    ) -> Result<PreparedProposal, Error> {
        let ledger = &session.ledger;
        let own = session.account.address();
        let parties = [vec![own], addresses(&self.to, ledger)?].concat();
        let checked = self.check(&mut draft, parties, session).await?;
        let expiry = draft.now + MODULE_TIME;
        let stored = ledger.node.module(&draft.rules.id).await?;
        let code = draft.code.take().filter(|_| stored.is_none_or(|stored| stored.expiry < expiry));
        let module = code.clone().map(|code| ModulePublication { expiry, code: code.into() });
        let module = module.map(|one| Payload::ModulePublication(one.into()));
        let spec = checked.proposal.spec.clone();
        let selectors = missing_selectors(&checked.sources, spec.end, draft.now, ledger).await?;
        let payload =
            Payload::AgreementProposal(AgreementProposal { fuel: checked.fuel, spec }.into());
        let all = module.into_iter().chain(selectors.iter().cloned()).chain([payload.clone()]);
        session.announce(&Vec::from_iter(all)).await?;
        Ok(PreparedProposal { draft, checked, code, selectors, payload })
    }

    /// Runs the start on this machine, and tests the sources. The first of `parties` proposes.
    pub(super) async fn check(
        &self,
        draft: &mut Draft,
        parties: Vec<Address>,
        session: &Session,
    ) -> Result<CheckedProposal, Error> {
        let ledger = &session.ledger;
        let own = session.account.address();
        if let Some(text) = &self.accept_by {
            draft.deadline = Time::from_millis(parse_time(text, draft.now)?);
        }
        draft.fit_network(ledger)?;
        let others = Vec::from_iter(parties.iter().copied().filter(|party| *party != own));
        let resolver = ledger.resolver().with_owners(&others);
        let mut devices = Vec::new();
        for text in &self.devices {
            devices.push(resolver.account(text).await?);
        }
        let majority = (self.arbiters.len() / 2 + 1).min(self.arbiters.len());
        let sources = self.sources(draft, &resolver, session).await?;
        let (proposal, start) = draft.propose(Accounts {
            parties,
            devices,
            sources: sources.iter().map(DefinedSource::source).collect(),
            arbiters: addresses(&self.arbiters, ledger)?,
            arbiters_required: self.required.unwrap_or(u8::try_from(majority).unwrap_or(u8::MAX)),
        })?;
        check_accounts(&proposal, ledger).await?;
        let warnings =
            probe_sources(&draft.rules, &proposal, &sources, ledger, self.unchecked).await?;
        Ok(CheckedProposal { proposal, sources, warnings, fuel: start.declared_fuel() })
    }

    /// Checks `draft` with the account as the second party. Returns the proposal that the only
    /// account in [`Self::to`] must sign, and its overview.
    pub(crate) async fn for_partner(
        &self,
        mut draft: Draft,
        session: &Session,
    ) -> Result<(Self, AgreementSummary), Error> {
        let ledger = &session.ledger;
        let own = session.account.address();
        let role = draft.rules.role(Member::Party(0));
        let [partner] = *addresses(&self.to, ledger)? else {
            return Err(Error::usage(format!("the terms need one {role}"))
                .next(format!("name the {role} with {TO}")));
        };
        if draft.door_code.is_some() {
            return Err(Error::usage("only the landlord has the door code")
                .next("ask the landlord to propose"));
        }
        let checked = self.check(&mut draft, vec![partner, own], session).await?;
        let spec = &checked.proposal.spec;
        let sources = &checked.sources;
        let mut theirs = Self {
            to: vec![own.text(ledger.kind)],
            arbiters: spec.arbiters.iter().map(|one| one.text(ledger.kind)).collect(),
            devices: spec.devices.iter().map(|one| one.device.text(ledger.kind)).collect(),
            sensors: Vec::new(),
            tags: Vec::new(),
            ..self.clone()
        };
        for source in sources {
            let account = source.account.text(ledger.kind);
            let origin = source.origin(ledger).await?;
            theirs.sensors.push(format!("{account}/{origin}"));
        }
        let fields = Vec::from_iter(sources.iter().filter_map(|one| Some(one.derived()?.field)));
        if fields.len() == sources.len() {
            theirs.fields = fields.iter().map(|field| field.path.clone()).collect();
            theirs.tags = fields.iter().map(|field| field.tags.to_string()).collect();
            theirs.tags.retain(|_| fields.iter().any(|field| !field.tags.is_empty()));
            // The site of the partner may lack the description of the sensor.
            if theirs.field_units.is_empty() && fields.iter().any(|it| it.sent_unit.is_some()) {
                let sent = fields.iter().map(|it| it.sent_unit.as_ref().or(it.unit.as_ref()));
                theirs.field_units = sent.map(|unit| unit.cloned().unwrap_or_default()).collect();
            }
        } else {
            let names = sources
                .iter()
                .map(|one| format!("{}/{}", one.account.text(ledger.kind), one.stream));
            theirs.sensors = names.collect();
        }
        let overview = Overview::fetch(&draft.rules, &checked.proposal, sources.clone(), ledger);
        let mut summary = overview.await?.summary();
        summary.warnings.extend(checked.warnings);
        Ok((theirs, summary))
    }
}

impl PreparedProposal {
    /// The overview of the agreement, and the question to the proposer.
    pub(crate) async fn preview(&self, ledger: &Ledger) -> Result<(String, String), Error> {
        let overview = self.overview(ledger).await?;
        let role = self.draft.rules.role(Member::Party(0));
        let question = match overview.payment() {
            Some(payment) => format!("You are the {role}, and {payment}. Propose?"),
            None => format!("Propose as {role}?"),
        };
        Ok((overview.text(), question))
    }

    async fn overview(&self, ledger: &Ledger) -> Result<Overview<'_>, Error> {
        let CheckedProposal { proposal, sources, .. } = &self.checked;
        Overview::fetch(&self.draft.rules, proposal, sources.clone(), ledger).await
    }

    /// Posts the proposal, and waits until it took effect.
    pub(crate) async fn post(self, session: &mut Session) -> Result<ProposedAgreement, Error> {
        let Self { draft, checked, .. } = &self;
        let notes = session.ledger.notes;
        // No request after the payload may fail the call: a user would repeat the proposal.
        let mut overview = self.overview(&session.ledger).await?;
        if let Some(code) = self.code.clone() {
            let commit = publish(code, draft.now + MODULE_TIME, session).await?.commit;
            notes.note(&format!("published  module {} in commit {commit}", draft.rules.id));
        }
        for selector in self.selectors.iter().filter(|_| !is_repeat()) {
            let applied = session.apply(selector.clone()).await;
            applied.map_err(|failure| failure.during("publication of a selector"))?;
        }
        if let Some(code) = draft.door_code.as_ref().filter(|_| !is_repeat()) {
            code.store(notes)?;
        }
        let applied = session.apply(self.payload.clone()).await?;
        let id = applied.body;
        let agreement = fetch(&session.ledger.node, &id).await.unwrap_or_else(|failure| {
            notes.note(&format!("note: cannot show the bond: {}", failure.cause()));
            let mut agreement = checked.proposal.clone();
            agreement.id = id;
            agreement
        });
        overview.agreement = &agreement;
        let mut agreement = overview.summary();
        agreement.warnings.extend(checked.warnings.iter().cloned());
        Ok(ProposedAgreement { agreement, applied })
    }
}

fn addresses(texts: &[String], ledger: &Ledger) -> Result<Vec<Address>, Error> {
    texts.iter().map(|text| ledger.address(text)).collect()
}

/// The expected ledger time of the next commit.
pub(crate) async fn next_commit_time(ledger: &Ledger) -> Time {
    clock_correction(&ledger.node, ledger.notes).await.now().max(ledger.time)
}

/// Stores a module on the ledger until `expiry`.
pub(crate) async fn publish(
    code: Vec<u8>,
    expiry: Time,
    session: &mut Session,
) -> Result<Applied, Error> {
    if weft_vm::instrument(&code).is_err() {
        session.ledger.require("modules of this size", PROTOCOL_BUNDLES)?;
    }
    let publication =
        Payload::ModulePublication(ModulePublication { expiry, code: code.into() }.into());
    session.announce(std::slice::from_ref(&publication)).await?;
    session.register().await?;
    let applied = session.apply(publication).await;
    applied.map_err(|failure| failure.during("publication of the module"))
}

/// Names the account or device for which the ledger would refuse the proposal or an acceptance.
async fn check_accounts(proposal: &Agreement, ledger: &Ledger) -> Result<(), Error> {
    let refused = |cause: String, next: &str| Err(Error::new(ErrorKind::Refused, cause).next(next));
    let spec = &proposal.spec;
    for party in spec.parties.iter().skip(1) {
        if !ledger.node.account(&party.address.text(ledger.kind)).await?.ledger.exists {
            let cause = format!("party {} has no account", ledger.named(&party.address));
            return refused(cause, "send the party an amount, or let the party post once");
        }
    }
    for pledge in &spec.devices {
        let owner = ledger.claimed_device(&pledge.device).await?.map(|device| device.owner);
        if owner != spec.party(pledge.party) {
            let device = ledger.named(&pledge.device);
            let party = Member::Party(pledge.party);
            return refused(format!("{device} is no device of {party}"), "see `weft device show`");
        }
    }
    Ok(())
}
