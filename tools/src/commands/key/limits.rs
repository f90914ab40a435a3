//! Limits of the signing agent: the allowed kinds of requests, and the amount that a body spends.
//!
//! Invariant: an agent with limits signs a body id only if it received the body. Every message of
//! 32 bytes could be a body id, so the agent refuses all of them.

use clap::ValueEnum;
use weft_core::{
    digest::DIGEST_BYTES,
    tx::{CallInput, Payload},
};
use weft_keys::agent::Reason;

use crate::failure::Failure;

/// A payload kind, or `message` for the checkpoints and handshakes of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    Data,
    Transfer,
    KeyRotate,
    Offer,
    OfferEnd,
    ChannelClaim,
    ChannelClose,
    ChannelWithdraw,
    GovernanceProposal,
    GovernanceApproval,
    DeviceClaim,
    DeviceUpdate,
    DevicePurchase,
    GrantRequest,
    GrantIssuance,
    GrantUpdate,
    RecoveryPolicyUpdate,
    RecoveryApproval,
    ModulePublication,
    AgreementProposal,
    AgreementAcceptance,
    AgreementStatement,
    AgreementEvidence,
    AgreementSettlement,
    AgreementTopUp,
    SelectorPublication,
    GrantConfirmation,
    CountStart,
    CountEnd,
    Message,
}

/// Kinds that pass the account to another key, which no daily amount would limit.
const TAKEOVER: [Kind; 2] = [Kind::KeyRotate, Kind::RecoveryPolicyUpdate];

/// Kinds that give away a deposit whose amount is on the ledger, where the agent cannot see it.
const UNCOUNTED: [Kind; 2] = [Kind::AgreementAcceptance, Kind::AgreementSettlement];

/// Kinds whose bonds stay locked for up to a year, whatever the account does.
const LASTING: [Kind; 2] = [Kind::CountStart, Kind::SelectorPublication];

/// The kinds that an agent signs. `None` allows every request.
pub(super) struct Limits(Option<Vec<Kind>>);

impl Limits {
    /// Combines `--allow` with the presence of `--daily-amount`.
    pub(super) fn new(allowed: Vec<Kind>, has_daily_amount: bool) -> Result<Self, Failure> {
        if allowed.is_empty() {
            return Ok(Self(has_daily_amount.then(|| vec![Kind::Data, Kind::Transfer])));
        }
        for (kinds, loss) in [
            (TAKEOVER, "take the account"),
            (UNCOUNTED, "spend any deposit"),
            (LASTING, "lock any amount for a year"),
        ] {
            if let Some(kind) = allowed.iter().find(|kind| has_daily_amount && kinds.contains(kind))
            {
                let kind = kind.name();
                let cause =
                    format!("--allow {kind} lets a client {loss}, and so bypasses --daily-amount");
                return Err(Failure::usage(cause)
                    .next("remove this kind, and use the key without the agent for it"));
            }
        }
        Ok(Self(Some(allowed)))
    }

    /// The names of the allowed kinds; `None` without limits.
    pub(super) fn names(&self) -> Option<Vec<String>> {
        self.0.as_ref().map(|allowed| allowed.iter().map(|kind| kind.name()).collect())
    }

    /// Checks the payload of a body.
    pub(super) fn check_payload(&self, payload: &Payload) -> Result<(), Reason> {
        match Kind::of(payload) {
            Some(kind) => self.check_kind(kind),
            None => self.check_unlimited("a payload such as a deposit for `weft market buy`"),
        }
    }

    /// Checks a message that is not a body.
    pub(super) fn check_message(&self, message: &[u8]) -> Result<(), Reason> {
        if message.len() == DIGEST_BYTES {
            return self.check_unlimited("a digest, which could be the id of any body,");
        }
        self.check_kind(Kind::Message)
    }

    fn check_kind(&self, kind: Kind) -> Result<(), Reason> {
        if self.0.as_ref().is_none_or(|allowed| allowed.contains(&kind)) {
            return Ok(());
        }
        let kind = kind.name();
        let allowed = self.names().unwrap_or_default().join(", ");
        Err(Reason {
            cause: format!("kind {kind} is not allowed, only {allowed}"),
            next: format!("use another key, or ask the operator of the agent for --allow {kind}"),
        })
    }

    fn check_unlimited(&self, request: &str) -> Result<(), Reason> {
        if self.0.is_none() {
            return Ok(());
        }
        Err(Reason {
            cause: format!("{request} needs an agent without limits"),
            next: "use the key itself, or an agent without --allow and --daily-amount".to_owned(),
        })
    }
}

/// The most that `payload` pays to other accounts, in base units. Bonds do not count: they return.
pub(super) fn amount_of(payload: &Payload) -> u64 {
    match payload {
        Payload::Transfer(transfer) => transfer.total().0,
        Payload::DevicePurchase(purchase) => purchase.limit.0,
        Payload::AgreementProposal(proposal) => {
            proposal.spec.parties.first().map_or(0, |own| own.deposit.0)
        }
        Payload::AgreementTopUp(more) => more.amount.0,
        _ => 0,
    }
}

impl Kind {
    /// `None` for deposits: their buyer must sign a digest next, so the deposit would be useless.
    fn of(payload: &Payload) -> Option<Self> {
        Some(match payload {
            readings if readings.has_readings() => Self::Data,
            Payload::Transfer(_) => Self::Transfer,
            Payload::KeyRotate(_) => Self::KeyRotate,
            Payload::Offer(_) | Payload::DescribedOffer(_) | Payload::OfferUpdate(_) => Self::Offer,
            Payload::OfferEnd(_) => Self::OfferEnd,
            Payload::ChannelClaim(_) => Self::ChannelClaim,
            Payload::ChannelClose(_) => Self::ChannelClose,
            Payload::ChannelWithdraw(_) => Self::ChannelWithdraw,
            Payload::GovernanceProposal(_) => Self::GovernanceProposal,
            Payload::GovernanceApproval(_) => Self::GovernanceApproval,
            Payload::DeviceClaim(_) => Self::DeviceClaim,
            Payload::DeviceUpdate(_) => Self::DeviceUpdate,
            Payload::DevicePurchase(_) => Self::DevicePurchase,
            Payload::GrantRequest(_) => Self::GrantRequest,
            Payload::GrantIssuance(_) => Self::GrantIssuance,
            Payload::GrantUpdate(_) => Self::GrantUpdate,
            Payload::RecoveryPolicyUpdate(_) => Self::RecoveryPolicyUpdate,
            Payload::RecoveryApproval(_) => Self::RecoveryApproval,
            Payload::ModulePublication(_) => Self::ModulePublication,
            Payload::AgreementProposal(_) => Self::AgreementProposal,
            Payload::AgreementCall(call) => match call.input {
                CallInput::Acceptance => Self::AgreementAcceptance,
                CallInput::Statement(_) => Self::AgreementStatement,
                CallInput::Evidence(_) | CallInput::MemberEvidence(_) => Self::AgreementEvidence,
                _ => return None,
            },
            Payload::AgreementTopUp(_) => Self::AgreementTopUp,
            Payload::SelectorPublication(_) => Self::SelectorPublication,
            Payload::GrantConfirmation(_) => Self::GrantConfirmation,
            Payload::CountStart(_) => Self::CountStart,
            Payload::CountEnd(_) => Self::CountEnd,
            Payload::AgreementVote(_) | Payload::AgreementSettlement(_) => {
                Self::AgreementSettlement
            }
            _ => return None,
        })
    }

    fn name(self) -> String {
        self.to_possible_value().expect("no kind is skipped").get_name().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{
        address::Address,
        digest::KeyId,
        time::Time,
        tx::{Bundle, BundleMember, ContentType, CountStart, Data, StreamName},
    };

    use super::*;

    #[test]
    fn a_daily_amount_alone_allows_bundles_and_no_bond() {
        let stream = StreamName::parse("hall/temp").unwrap();
        let data =
            Data { stream: stream.clone(), content_type: ContentType::TEXT, bytes: "1".into() };
        let bundle = Bundle::new([1; 16], vec![BundleMember { time: Time::ZERO, data }]).unwrap();
        let issuer = Address::of(KeyId([1; 32]));
        let start = CountStart { issuer, streams: vec![stream], consent: None };
        let start = Payload::CountStart(start.into());
        let daily = Limits::new(Vec::new(), true).unwrap();
        assert!(daily.check_payload(&Payload::Bundle(bundle)).is_ok());
        assert!(daily.check_payload(&start).is_err());
        assert!(Limits::new(vec![Kind::CountStart], false).unwrap().check_payload(&start).is_ok());
        assert!(Limits::new(vec![Kind::CountStart], true).is_err());
    }
}
