//! Internal operations on agreements: own modules, reviewed acceptances, and statements.

use tokio::sync::MutexGuard;
use weft_core::{
    address::{Address, NetworkKind},
    agreement::Agreement,
    digest::ModuleId,
    time::Time,
    units::Amount,
};
use weft_text::argument::parse_required;

use super::Internal;
use crate::{
    AgreementChange, AgreementSummary, Applied, Error, ListedAgreement, Proposal,
    ProposedAgreement, Terms,
    account::address_of,
    agreements::{
        accept::Acceptance,
        draft::Draft,
        propose::{next_commit_time, publish},
        session::{AgreementSession, find},
        summary::list,
    },
    client::post::PostState,
    devices::Session,
    session::{
        once::tracked,
        unanswered::{Stake, repeatable},
    },
};

/// A checked acceptance that is not signed yet. It holds the lock of the key.
pub struct Review<'a> {
    pub acceptance: Acceptance,
    pub template: Option<&'static str>,
    /// The addresses of the pledged devices.
    pub devices: Vec<String>,
    open: AgreementSession,
    _turn: MutexGuard<'a, PostState>,
}

/// A module on the ledger.
pub struct PublishedModule {
    pub applied: Applied,
    /// The expiry, and the bond of the own account; `None` if the node does not show the module.
    pub stored: Option<(Time, Amount)>,
}

impl<'a> Internal<'a> {
    /// The kind of a network with agreements. Waits while a new network starts.
    pub async fn agreement_network(&self) -> Result<NetworkKind, Error> {
        Ok(self.client.agreement_ledger().await?.kind)
    }

    /// Proposes the agreement that `draft` creates for the time of the next commit. `terms` has the
    /// input of `draft`, whose times and salts differ in each repeat.
    pub async fn propose(
        &self,
        terms: &str,
        proposal: &Proposal,
        draft: impl FnOnce(Time, NetworkKind) -> Result<Draft, Error>,
    ) -> Result<ProposedAgreement, Error> {
        let client = self.client;
        let arguments = format!("{terms} {:?}", Proposal { unchecked: false, ..proposal.clone() });
        repeatable(client.key(), &arguments, async {
            let (_turn, mut session) = self.agreement_account().await?;
            let draft = draft(next_commit_time(&session.ledger).await, session.ledger.kind)?;
            session.resume(&format!("{} {arguments}", draft.rules.id), Stake::Money).await?;
            let prepared = proposal.prepare(draft, &session).await?;
            if let Some(consent) = client.consent {
                let (overview, question) = prepared.preview(&session.ledger).await?;
                client.notes.note(overview.trim_end());
                consent(&question)?;
            }
            prepared.post(&mut session).await
        })
        .await
    }

    /// As the second role, returns the proposal that the first one must sign. Posts nothing.
    pub async fn prepare_for_partner(
        &self,
        terms: Terms,
        proposal: &Proposal,
    ) -> Result<(Proposal, AgreementSummary), Error> {
        let (_turn, session) = self.agreement_account().await?;
        let now = next_commit_time(&session.ledger).await;
        let draft = Draft::of_template(terms, now, proposal.devices.len(), session.ledger.kind)?;
        proposal.for_partner(draft, &session).await
    }

    /// Checks a proposal, and reports its terms, warnings and costs as notes. One tracked call must
    /// span this and the acceptance.
    pub async fn review(&self, id: &str, is_unchecked: bool) -> Result<Review<'a>, Error> {
        let _turn = self.client.posts.lock().await;
        let open = self.client.open_agreement(id).await?;
        let acceptance = open.review(is_unchecked).await?;
        let template = open.rules.template.map(|template| template.name);
        let pledges = open.agreement.spec.devices.iter();
        let devices = pledges.map(|one| one.device.text(open.session.ledger.kind)).collect();
        Ok(Review { acceptance, template, devices, open, _turn })
    }

    /// Makes a statement. `voters` has the addresses of a ballot, which give the proof of a vote.
    pub async fn say(
        &self,
        id: &str,
        text: &str,
        voters: Option<&[String]>,
    ) -> Result<AgreementChange, Error> {
        tracked(self.try_statement(id, text, voters)).await
    }

    async fn try_statement(
        &self,
        id: &str,
        text: &str,
        voters: Option<&[String]>,
    ) -> Result<AgreementChange, Error> {
        let _turn = self.client.posts.lock().await;
        let mut open = self.client.open_agreement(id).await?;
        let terms = format!("statement in agreement {}\n{text}", open.agreement.id);
        if let Some(payload) = open.session.resume(&terms, Stake::Bond).await? {
            return open.post(payload).await;
        }
        let kind = open.session.ledger.kind;
        let parse = |text: &String| parse_required("voters", text, |it| Address::parse(it, kind));
        let voters = voters.map(|all| all.iter().map(parse).collect()).transpose()?;
        let statement = open.statement(text.to_owned(), voters).await?;
        if statement.is_binding {
            self.client.ask(&format!("Say `{text}`?"))?;
        }
        open.call(statement.input, statement.fuel).await
    }

    /// Stores a module on the ledger until `expiry`, or extends its time.
    pub async fn publish_module(
        &self,
        code: Vec<u8>,
        expiry: Time,
    ) -> Result<PublishedModule, Error> {
        let id = ModuleId::of(&code);
        let (_turn, mut session) = self.agreement_account().await?;
        let applied = publish(code, expiry, &mut session).await?;
        let stored = self.client.node.module(&id).await?.map(|stored| {
            // Another account holds the bond if it needs the module longer.
            let is_own = stored.holder == session.account.address();
            (stored.expiry, if is_own { stored.bond } else { Amount::ZERO })
        });
        Ok(PublishedModule { applied, stored })
    }

    /// Finds an agreement by its id, or by its first digits. Those of the key come first.
    pub async fn find_agreement(&self, id: &str) -> Result<Agreement, Error> {
        find(id, self.client.key(), &self.client.agreement_ledger().await?).await
    }

    /// The account of `named` or of the key, as a text for people, and the agreements that name it.
    pub async fn agreements(
        &self,
        named: Option<&str>,
    ) -> Result<(String, Vec<ListedAgreement>), Error> {
        let ledger = self.client.agreement_ledger().await?;
        let account =
            named.map_or_else(|| address_of(self.client.key()), |it| ledger.address(it))?;
        Ok((ledger.named(&account), list(&account, &ledger).await?))
    }

    async fn agreement_account(&self) -> Result<(MutexGuard<'a, PostState>, Session), Error> {
        let ledger = self.client.agreement_ledger().await?;
        let turn = self.client.posts.lock().await;
        Ok((turn, Session::open(ledger, self.client.key()).await?))
    }
}

impl Review<'_> {
    pub async fn accept(mut self) -> Result<AgreementChange, Error> {
        self.open.post(self.acceptance.payload).await
    }
}
