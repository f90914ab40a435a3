//! Acceptance of a proposal: its checks and warnings. A party that has accepted can top up.

use weft_core::{
    agreement::{Action, Member, Status},
    epoch::PROTOCOL_CORRECTIONS,
    tx::{AgreementCall, AgreementTopUp, CallInput, Payload},
    units::Amount,
};
use weft_text::argument::KEY;

use super::{
    probe::probe_sources, rules::LocalStep, session::AgreementSession, summary::AgreementChange,
    view::Overview,
};
use crate::{Error, ErrorKind, session::unanswered::Stake};

/// A checked acceptance that is not signed yet.
pub struct Acceptance {
    /// The role of the account.
    pub role: String,
    /// The payer and the payee, under a template.
    pub payment: Option<String>,
    /// The warnings of the overview and of the sources.
    pub warnings: Vec<String>,
    pub payload: Payload,
}

impl AgreementSession {
    /// Checks the acceptance, and reports the proposal, its warnings and its costs as notes.
    pub async fn review(&self, is_unchecked: bool) -> Result<Acceptance, Error> {
        let Self { session, rules, agreement, sources, .. } = self;
        let own = session.account.address();
        let now = self.now();
        let member @ Member::Party(index) = agreement.spec.member(&own) else {
            let cause = format!("{} is not a party to the agreement", session.ledger.named(&own));
            return Err(refusal(&cause));
        };
        let role = rules.role(member);
        let terms = format!("acceptance of agreement {}", agreement.id);
        if let Some(payload) = session.resume(&terms, Stake::Bond).await? {
            return Ok(Acceptance { role, payment: None, warnings: Vec::new(), payload });
        }
        let accepted = LocalStep::take(agreement, now, Action::Accept(index)).map_err(|_| {
            Error::new(ErrorKind::Refused, format!("{role} has accepted already"))
                .next("`weft agree show` lists the parties that have not")
        })?;
        let overview = Overview::fetch(rules, agreement, sources.clone(), &session.ledger).await?;
        let text = format!("agreement  {}\n{}", agreement.id, overview.text());
        session.ledger.notes.note(text.trim_end());
        // Other parties may accept meanwhile, so each acceptance has the fuel of the start.
        let fuel = match agreement.status {
            Status::Proposed => rules.start(&accepted.after, now)?.declared_fuel(),
            _ => 0,
        };
        let mut warnings = overview.warnings();
        warnings
            .extend(probe_sources(rules, agreement, sources, &session.ledger, is_unchecked).await?);
        self.require_selectors().await?;
        let call = AgreementCall { agreement: agreement.id, fuel, input: CallInput::Acceptance };
        let payload = Payload::AgreementCall(call.into());
        session.announce(std::slice::from_ref(&payload)).await?;
        Ok(Acceptance { role, payment: overview.payment(), warnings, payload })
    }

    /// A gateway that restarts after the expiry of a selector could not report the source.
    async fn require_selectors(&self) -> Result<(), Error> {
        for source in self.sources.iter().filter(|one| one.stream.as_str() != one.definition) {
            let stored = self.session.ledger.node.selector(&source.stream).await?;
            if stored.is_none_or(|stored| stored.expiry < self.agreement.spec.end) {
                let cause = format!("the selector {} expires before the agreement", source.stream);
                return Err(Error::new(ErrorKind::Refused, cause).next("ask for another proposal"));
            }
        }
        Ok(())
    }

    /// Adds to the deposit of the account.
    pub async fn top_up(&mut self, amount: u64) -> Result<AgreementChange, Error> {
        self.session.ledger.require("top-ups", PROTOCOL_CORRECTIONS)?;
        if amount == 0 {
            return Err(Error::usage("the amount is 0").next("pass a number of base units above 0"));
        }
        let member = self.agreement.spec.member(&self.session.account.address());
        if !matches!(member, Member::Party(index) if self.agreement.has_accepted(index)) {
            return Err(refusal("only a party that has accepted can top up"));
        }
        let terms = format!("top-up of {amount} for agreement {}", self.agreement.id);
        self.session.resume(&terms, Stake::Money).await?;
        let more = AgreementTopUp { agreement: self.agreement.id, amount: Amount(amount) };
        self.post(Payload::AgreementTopUp(more)).await
    }
}

/// The refusal of an account that lacks the role for a change.
pub(super) fn refusal(cause: &str) -> Error {
    Error::new(ErrorKind::Refused, cause).next(format!("check {KEY} and `weft agree show`"))
}
