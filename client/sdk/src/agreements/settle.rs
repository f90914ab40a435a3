//! Settlement: a vote for payments and transfers that end an agreement without its module.

use serde::Deserialize;
use weft_core::{
    agreement::{Action, EFFECTS_MAX, Effect, InvalidStep, Member, Status, VOTE_LIFETIME},
    codec::Encode as _,
    epoch::{PROTOCOL_BUNDLES, PROTOCOL_CORRECTIONS},
    time::Time,
    tx::{AgreementSettlement, AgreementVote, Payload},
    units::Amount,
};
use weft_text::{
    argument::{PAY, REFUND, TRANSFER, parse_optional},
    format::grouped,
    parse::{parse_amount, parse_expiry},
};

use super::{
    accept::refusal, rules::LocalStep, session::AgreementSession, summary::AgreementChange,
};
use crate::{Error, ErrorKind};

/// A vote to end an agreement. It needs effects, [`Self::refund`] or [`Self::withdraw`].
///
/// All parties, or the required arbiters, must vote for the same effects. The remaining deposits
/// then return. A party is a role such as `buyer`, or a number from 0.
#[derive(Clone, Debug, Default, Deserialize)]
#[non_exhaustive]
pub struct Settlement {
    /// Payments from deposits, such as `buyer:seller:60000`.
    pub pay: Vec<String>,
    /// New owners of the pledged devices, such as `0:buyer`.
    pub transfer: Vec<String>,
    /// Only returns all deposits, which also cancels a proposal. From protocol 8 on, an invited
    /// party declines a proposal with it.
    pub refund: bool,
    /// The end of the vote: a span from now, or a time in UTC. The default is 24 hours.
    pub until: Option<String>,
    /// Withdraws the earlier vote of the account.
    pub withdraw: bool,
}

impl AgreementSession {
    /// Casts or withdraws the vote of the account.
    pub async fn settle(&mut self, vote: &Settlement) -> Result<AgreementChange, Error> {
        let effects = parse_effects(vote, self)?;
        if u8::from(!effects.is_empty()) + u8::from(vote.refund) + u8::from(vote.withdraw) != 1 {
            return Err(Error::usage("a vote has either effects, or a refund, or is withdrawn")
                .next("select one of the three"));
        }
        let member = self.agreement.spec.member(&self.session.account.address());
        let rules = self.session.ledger.rules();
        let is_active = self.agreement.status == Status::Active;
        if rules.sole_party_cannot_settle && is_active && self.agreement.spec.parties.len() == 1 {
            let cause = "an agreement with one party cannot be settled: others rely on its result";
            return Err(Error::new(ErrorKind::Refused, cause)
                .next("wait until its module ends it; `weft agree show` has the latest end"));
        }
        let is_invited = rules.declines && self.is_invited(member);
        let action = match is_invited && vote.refund {
            true => Action::Expire,
            false => Action::Vote { member, effects: effects.clone() },
        };
        LocalStep::take(&self.agreement, self.now(), action).map_err(|error| match error {
            _ if is_invited => {
                refusal(&format!("an invited party can only decline, with {REFUND}"))
            }
            InvalidStep::Member => refusal("only an arbiter or a party that has accepted can vote"),
            InvalidStep::Status => {
                refusal(&format!("before the start, only a party can vote, for {REFUND}"))
            }
            other => refusal(&other.to_string()),
        })?;
        let settlement = AgreementSettlement { agreement: self.agreement.id, effects };
        self.post(vote_payload(vote, settlement, self)?).await
    }

    /// The effects of `vote` in words.
    pub(crate) fn describe_vote(&self, vote: &Settlement) -> Result<String, Error> {
        let role = |party: &u8| self.rules.role(Member::Party(*party));
        let effects = parse_effects(vote, self)?;
        let parts = effects.iter().filter_map(|effect| match effect {
            Effect::Pay { from, to, amount } => {
                Some(format!("{} pays {} {}", role(from), role(to), grouped(*amount)))
            }
            Effect::Transfer { device, to } => Some(format!("{} gets device {device}", role(to))),
            _ => None,
        });
        Ok(Vec::from_iter(parts.chain(["all remaining deposits return".to_owned()])).join(", and "))
    }

    /// Ends a proposal: a party that has accepted cancels it, and an invited party declines it.
    pub async fn cancel(&mut self) -> Result<AgreementChange, Error> {
        let started = || {
            Error::new(ErrorKind::Refused, "the agreement has started")
                .next(format!("all parties can end it with `weft agree settle {REFUND}`"))
        };
        if self.agreement.status != Status::Proposed {
            return Err(started());
        }
        if self.is_invited(self.agreement.spec.member(&self.session.account.address())) {
            self.session.ledger.require("declines", PROTOCOL_BUNDLES)?;
        }
        let change = self.settle(&Settlement { refund: true, ..Settlement::default() }).await;
        if self.agreement.status == Status::Active {
            // The last acceptance came first, so the ledger has taken a vote for a refund.
            self.settle(&Settlement { withdraw: true, ..Settlement::default() }).await?;
            return Err(started());
        }
        if change.is_ok() && !self.agreement.has_ended() {
            let cause = "the vote is stored, but further parties have accepted the proposal";
            return Err(Error::new(ErrorKind::Refused, cause).next("ask each of them to cancel"));
        }
        change
    }

    /// Whether the start of the agreement waits for the acceptance by `member`.
    fn is_invited(&self, member: Member) -> bool {
        let Member::Party(index) = member else { return false };
        let party = self.agreement.spec.parties.get(usize::from(index));
        party.is_some_and(|party| party.must_accept) && !self.agreement.has_accepted(index)
    }
}

fn vote_payload(
    vote: &Settlement,
    settlement: AgreementSettlement,
    open: &AgreementSession,
) -> Result<Payload, Error> {
    if let Err(too_old) = open.session.ledger.require("votes that end", PROTOCOL_CORRECTIONS) {
        let is_plain = !vote.withdraw && vote.until.is_none();
        return is_plain.then(|| Payload::AgreementSettlement(settlement.into())).ok_or(too_old);
    }
    let until = parse_optional("until", vote.until.as_deref(), parse_expiry)?;
    let (expiry, deposits) = if vote.withdraw {
        (Time::ZERO, Vec::new())
    } else {
        let deposits = open.agreement.deposits.iter().map(|left| left.unwrap_or_default());
        (until.unwrap_or(open.now() + VOTE_LIFETIME), deposits.collect())
    };
    Ok(Payload::AgreementVote(AgreementVote { settlement, expiry, deposits }.into()))
}

fn parse_effects(vote: &Settlement, open: &AgreementSession) -> Result<Vec<Effect>, Error> {
    let party = |text| open.rules.parse_party(text, &open.agreement.spec);
    let invalid = |text: &str| {
        Error::usage(format!("invalid effect {text:?}"))
            .next(format!("write {PAY} buyer:seller:60000 or {TRANSFER} 0:buyer"))
    };
    let mut effects = Vec::new();
    for text in &vote.pay {
        let [from, to, amount] = *Vec::from_iter(text.split(':')) else {
            return Err(invalid(text));
        };
        let amount = Amount(parse_amount(amount).map_err(|_| invalid(text))?);
        effects.push(Effect::Pay { from: party(from)?, to: party(to)?, amount });
    }
    for text in &vote.transfer {
        let (device, to) = text.split_once(':').ok_or_else(|| invalid(text))?;
        let device = device.parse().map_err(|_| invalid(text))?;
        effects.push(Effect::Transfer { device, to: party(to)? });
    }
    if effects.len() > EFFECTS_MAX {
        let cause = format!("the settlement has {} effects", effects.len());
        return Err(Error::usage(cause).next(format!("write at most {EFFECTS_MAX}")));
    }
    // Votes are equal only if their effects have the same order.
    effects.sort_by_key(Effect::to_bytes);
    Ok(effects)
}
