//! Statements, whose meaning the module defines, and the proof of a voter in a ballot.

use weft_core::{
    address::Address,
    agreement::{Agreement, STATEMENT_BYTES_MAX},
    commit::merkle,
    tx::CallInput,
};
use weft_templates::{Record as _, Template, ballot};
use weft_text::{
    argument::{KEY, VOTERS},
    format::hex,
};

use super::{
    alerts::alerts, rules::Rules, session::AgreementSession, tally::Tally, terms::sort_voters,
    view::Overview,
};
use crate::{Error, ErrorKind};

/// Number of the newest steps and readings that are examined before a confirmation.
const REVIEWED_MAX: u32 = 100_000;

/// A checked statement that is not signed yet.
pub struct Statement {
    pub input: CallInput,
    pub fuel: u32,
    /// Whether the statement pays, or closes the time in which readings count.
    pub is_binding: bool,
}

impl AgreementSession {
    /// Checks a statement, and reports its payments as notes.
    /// `voters` is the list of a ballot, which gives the proof for a vote.
    pub async fn statement(
        &self,
        mut text: String,
        voters: Option<Vec<Address>>,
    ) -> Result<Statement, Error> {
        let is_ballot = self.rules.template.is_some_and(|template| template.name == "ballot");
        let lacks_proof = text.starts_with("vote") && text.split_whitespace().count() < 3;
        match voters {
            Some(voters) => text = format!("{text} {}", self.voter_proof(&sort_voters(voters))?),
            None if is_ballot && lacks_proof => {
                let next =
                    format!("write `vote OPTION`, with the list of the organiser as {VOTERS}");
                return Err(Error::usage("a vote needs an option and a proof").next(next));
            }
            None => {}
        }
        if text.len() > STATEMENT_BYTES_MAX {
            let cause = format!("the statement has {} bytes", text.len());
            return Err(Error::usage(cause).next(format!("write at most {STATEMENT_BYTES_MAX}")));
        }
        let ledger = &self.session.ledger;
        let is_early_protocol = !ledger.rules().sole_party_cannot_settle;
        if let Some(warning) = ballot_warning(&self.rules, &self.agreement, is_early_protocol) {
            ledger.notes.note(&format!("warning    {warning}"));
        }
        let event = self.agreement.statement(&self.session.account.address(), text.clone().into());
        let local = self.try_event(event)?;
        let is_confirmation = self.rules.template.is_some_and(Template::is_shipment)
            && ["arrived", "confirm"].iter().any(|word| text.trim().eq_ignore_ascii_case(word));
        if is_confirmation && let Err(failure) = self.review_readings().await {
            ledger
                .notes
                .note(&format!("warning    cannot check the readings: {}", failure.cause()));
        }
        let lines = self.rules.lines(&local.step, &local.effects, &local.after);
        let payments = Vec::from_iter(lines.iter().filter(|line| line.kind == "paid"));
        payments.iter().for_each(|line| ledger.notes.note(&format!("pays       {}", line.text)));
        let is_binding = is_confirmation || !payments.is_empty();
        Ok(Statement {
            input: CallInput::Statement(text.into()),
            fuel: local.declared_fuel(),
            is_binding,
        })
    }

    /// Reports the newest reading and the alerts of the whole trip.
    async fn review_readings(&self) -> Result<(), Error> {
        let Self { rules, agreement, sources, session, .. } = self;
        let ledger = &session.ledger;
        let now = self.now();
        let overview = Overview::fetch(rules, agreement, sources.clone(), ledger).await?;
        let tally = Tally::fetch(&overview, REVIEWED_MAX, ledger).await?;
        for line in tally.newest_lines(now) {
            ledger.notes.note(&format!("newest     {line}"));
        }
        if tally.from_step > 0 {
            ledger
                .notes
                .note(&format!("note: the steps before {} are not checked", tally.from_step));
        }
        for alert in alerts(&overview, Some(&tally), now) {
            ledger.notes.note(&format!("alert      {}", alert.text));
        }
        Ok(())
    }

    /// Index and Merkle path of the own account in the list of voters.
    fn voter_proof(&self, voters: &[Address]) -> Result<String, Error> {
        let own = self.session.account.address();
        let terms = ballot::Terms::from_bytes(&self.agreement.spec.terms);
        if terms.is_none_or(|terms| terms.root != merkle::root(voters)) {
            return Err(Error::usage(format!(
                "{VOTERS} is not the list of voters of this agreement"
            ))
            .next("ask the organiser for the list"));
        }
        let index = voters.binary_search(&own).ok();
        let proof = index.and_then(|index| Some((index, merkle::Path::to(voters, index)?)));
        let (index, path) = proof.ok_or_else(|| {
            let cause = format!("{} is no voter in the list", self.session.ledger.named(&own));
            Error::new(ErrorKind::Refused, cause)
                .next(format!("select the key of a voter with {KEY}"))
        })?;
        Ok(format!("{index} {}", hex(path.digests().as_flattened())))
    }
}

/// The warning for an open ballot that a settlement can end. From protocol 8 on, the ledger settles
/// no agreement with one party.
pub(super) fn ballot_warning(
    rules: &Rules,
    agreement: &Agreement,
    is_early_protocol: bool,
) -> Option<String> {
    rules.template.filter(|template| template.name == "ballot" && !agreement.has_ended())?;
    let cause = match agreement.spec.parties.len() {
        1 if is_early_protocol => "the network is below protocol 8",
        1 => return None,
        _ => "it has further parties",
    };
    Some(format!(
        "the organiser or an arbiter can end this ballot early and without a winner, by a \
         settlement, because {cause}"
    ))
}
