//! Agreements of a client: proposes, accepts, changes and shows them.
//!
//! Each `id` may be the first digits of the id of an agreement.

use std::slice;

use serde::Deserialize;
use weft_core::{tx::StreamName, units::Amount};
use weft_text::{
    argument::{parse_optional, parse_required},
    format::grouped,
    ids::parse_prefix,
};

use super::Client;
use crate::{
    AgreementChange, AgreementSummary, Error, ErrorKind, ListedAgreement, Proposal,
    ProposedAgreement, Settlement, Terms,
    agreements::{
        draft::Draft,
        report::one_reading,
        session::{AGREEMENTS, AgreementSession, find},
        summary::summarize,
    },
    devices::Ledger,
    session::{once::tracked, unanswered::repeatable},
};

/// The doubts despite which [`Client::accept`] signs. The default tolerates none.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[non_exhaustive]
pub struct AcceptOptions {
    /// Accepts a proposal that has warnings, as `--yes` does for the command.
    pub despite_warnings: bool,
    /// Turns the refusal of a source that would not count now into a warning.
    pub unchecked: bool,
}

impl Client {
    /// Proposes an agreement, which locks the own deposit and a bond.
    ///
    /// Refuses terms with which the agreement cannot start, a source that would never count, and an
    /// ambiguous name. The result states who holds the key of each source.
    pub async fn propose(
        &self,
        terms: &Terms,
        proposal: &Proposal,
    ) -> Result<ProposedAgreement, Error> {
        let draft =
            |now, kind| Draft::of_template(terms.clone(), now, proposal.devices.len(), kind);
        self.internal().propose(&format!("{terms:?}"), proposal, draft).await
    }

    /// Accepts a proposal, which locks the own deposit. Check its terms with [`Self::agreement`].
    ///
    /// A proposal with warnings fails with the code `warnings`, and the error lists them.
    pub async fn accept(&self, id: &str, options: AcceptOptions) -> Result<AgreementChange, Error> {
        tracked(self.review_and_accept(id, options)).await
    }

    async fn review_and_accept(
        &self,
        id: &str,
        options: AcceptOptions,
    ) -> Result<AgreementChange, Error> {
        let review = self.internal().review(id, options.unchecked).await?;
        let warnings = &review.acceptance.warnings;
        if !options.despite_warnings && !warnings.is_empty() {
            let cause = format!("the proposal has warnings: {}", warnings.join(". "));
            return Err(Error::new(ErrorKind::Refused, cause)
                .with_code("warnings")
                .next("ask for another proposal, or accept with `despite_warnings`"));
        }
        review.accept().await
    }

    /// Makes a statement, such as `arrived`. Before a confirmation, check the alerts of
    /// [`Self::agreement`].
    pub async fn say(&self, id: &str, statement: &str) -> Result<AgreementChange, Error> {
        self.internal().say(id, statement, None).await
    }

    /// Votes in a ballot. `voters` has the addresses of the organiser's list, in any order.
    pub async fn vote(
        &self,
        id: &str,
        option: &str,
        voters: &[String],
    ) -> Result<AgreementChange, Error> {
        self.internal().say(id, &format!("vote {option}"), Some(voters)).await
    }

    /// As a source with its own key, reports a number or a payload that is measured now. `stream`
    /// selects one of several sources of the account.
    pub async fn report(
        &self,
        id: &str,
        value: &str,
        stream: Option<&str>,
    ) -> Result<AgreementChange, Error> {
        let named = parse_optional("stream", stream, StreamName::parse)?;
        let _turn = self.posts.lock().await;
        let mut open = self.open_agreement(id).await?;
        let (stream, selection) = open.own_source(named.as_ref())?;
        let reading = one_reading(value, selection, open.now())?;
        Ok(open.report(&stream, slice::from_ref(&reading)).await?.1)
    }

    /// As a party, adds base units to the own deposit. The rest returns at the end.
    pub async fn top_up(&self, id: &str, amount: u64) -> Result<AgreementChange, Error> {
        repeatable(self.key(), &format!("top-up of {amount} for agreement {id}"), async {
            let _turn = self.posts.lock().await;
            let mut open = self.open_agreement(id).await?;
            let more = grouped(Amount(amount));
            self.ask(&format!("Lock {more} more, which the agreement can pay out?"))?;
            open.top_up(amount).await
        })
        .await
    }

    /// As a party or an arbiter, votes to end an agreement.
    pub async fn settle(&self, id: &str, vote: &Settlement) -> Result<AgreementChange, Error> {
        let _turn = self.posts.lock().await;
        let mut open = self.open_agreement(id).await?;
        if !vote.withdraw {
            self.ask(&format!("Vote to end the agreement: {}?", open.describe_vote(vote)?))?;
        }
        open.settle(vote).await
    }

    /// Cancels an own proposal, or declines one that invites the account. The deposits return.
    pub async fn cancel(&self, id: &str) -> Result<AgreementChange, Error> {
        let _turn = self.posts.lock().await;
        self.open_agreement(id).await?.cancel().await
    }

    /// The parties, sources, terms and state of an agreement.
    pub async fn agreement(&self, id: &str) -> Result<AgreementSummary, Error> {
        let id = parse_required("agreement", id, parse_prefix)?;
        let ledger = self.agreement_ledger().await?;
        summarize(&find(&id, self.key(), &ledger).await?, &ledger).await
    }

    /// Lists the agreements that name an address or a label, or else the key's account.
    pub async fn agreements(&self, account: Option<&str>) -> Result<Vec<ListedAgreement>, Error> {
        Ok(self.internal().agreements(account).await?.1)
    }

    pub(super) async fn agreement_ledger(&self) -> Result<Ledger, Error> {
        Ledger::connect(self.node.clone(), AGREEMENTS, None, self.key(), self.notes).await
    }

    pub(super) async fn open_agreement(&self, id: &str) -> Result<AgreementSession, Error> {
        let id = parse_required("agreement", id, parse_prefix)?;
        AgreementSession::open(&id, self.agreement_ledger().await?, self.key()).await
    }
}
