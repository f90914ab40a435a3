//! JSON representation of payloads, by kind.
//!
//! A reading for an agreement is shown as a reading.

use serde::Serialize;
use weft_client::host::{ChannelTerms, OfferTerms, TransferOutput, describe_operation};
use weft_core::address::NetworkKind;
use weft_core::digest::ModuleId;
use weft_core::machine::LogEntry;
use weft_core::tx::{self, Body, CallInput, Payload, Transfer};

use super::device::{DevicePayload, RecoveryPayload};
use super::governance::{ApprovalPayload, ProposalPayload};
use super::market::{
    ChannelReference, ClaimPayload, ClosePayload, OfferReference, TopUpPayload, channel_terms,
    offer_terms,
};
use super::operation::{
    BundlePayload, CountPayload, DescribedOfferPayload, OfferUpdatePayload, SelectorPayload,
};
use super::{Content, text_or_hex};

/// Payload of a body.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
#[cfg_attr(test, schema(as = Said))]
pub(crate) enum PayloadView {
    /// Reading.
    Data(Content),
    /// Transfer to other accounts.
    Transfer(Outputs),
    /// Rotation to the next key of the account.
    KeyRotate(NextKey),
    /// Offer of a stream.
    Offer(OfferTerms),
    /// End of an offer.
    OfferEnd(OfferReference),
    /// Opening of a payment channel.
    ChannelOpen(ChannelTerms),
    /// Higher deposit or later expiry of a channel.
    ChannelTopUp(TopUpPayload),
    /// Claim of paid ticks.
    ChannelClaim(ClaimPayload),
    /// End of a channel by the payee.
    ChannelClose(ClosePayload),
    /// Request of the payer to end a channel.
    ChannelWithdraw(ChannelReference),
    /// Payload that the client may not read.
    Withheld,
    /// Proposal to change the network config.
    GovernanceProposal(ProposalPayload),
    /// Approval of a proposal.
    GovernanceApproval(ApprovalPayload),
    /// Claim of a device.
    DeviceClaim(DevicePayload),
    /// Change of a device.
    DeviceUpdate(DevicePayload),
    /// Purchase of a device.
    DevicePurchase(DevicePayload),
    /// Request for a Grant.
    GrantRequest(DevicePayload),
    /// New Grant, or approval of a request.
    GrantIssuance(DevicePayload),
    /// Revocation or new expiry of Grants.
    GrantUpdate(DevicePayload),
    /// Change of the recovery policy of the issuer.
    RecoveryPolicyUpdate(RecoveryPayload),
    /// Step in the recovery of an account.
    RecoveryApproval(RecoveryPayload),
    /// Publication of a module.
    ModulePublication(AgreementPayload),
    /// Proposal of an agreement.
    AgreementProposal(AgreementPayload),
    /// Acceptance of an agreement.
    AgreementAcceptance(AgreementPayload),
    /// Statement to an agreement.
    AgreementStatement(AgreementPayload),
    /// Evidence of an earlier reading for an agreement.
    AgreementEvidence(AgreementPayload),
    /// Vote to settle an agreement.
    AgreementSettlement(AgreementPayload),
    /// Larger deposit in an agreement.
    AgreementTopUp(AgreementPayload),
    /// Transfer or Grant by an agreement; only in `devices` events.
    AgreementEffect(DevicePayload),
    /// Readings of many streams.
    Bundle(BundlePayload),
    /// Start of counted streams.
    CountStart(CountPayload),
    /// End of counted streams.
    CountEnd(CountPayload),
    /// Offer of a stream, with a description.
    DescribedOffer(DescribedOfferPayload),
    /// Renewal or correction of an offer.
    OfferUpdate(OfferUpdatePayload),
    /// Publication of a selector for the sources of agreements.
    SelectorPublication(SelectorPayload),
    /// Confirmation of Grants by the account that they name.
    GrantConfirmation(DevicePayload),
    /// Payload without a JSON representation.
    Other,
}

impl PayloadView {
    pub(crate) fn of(body: &Body, kind: NetworkKind) -> Self {
        if let Some(reading) = body.readings().next().filter(|first| first.member.is_none()) {
            return Self::Data(Content::of(body, &reading));
        }
        let agreement = || AgreementPayload::of(body, kind);
        match &body.payload {
            Payload::Transfer(transfer) => Self::Transfer(Outputs::of(transfer, kind)),
            Payload::KeyRotate(rotation) => Self::KeyRotate(NextKey {
                key: rotation.key.id().to_string(),
                scheme: rotation.key.scheme().name(),
            }),
            Payload::Offer(offer) => Self::Offer(offer_terms(offer, kind)),
            Payload::OfferEnd(end) => Self::OfferEnd(OfferReference::of(end)),
            Payload::ChannelOpen(open) => Self::ChannelOpen(channel_terms(open, kind)),
            Payload::ChannelTopUp(more) => Self::ChannelTopUp(TopUpPayload::of(more)),
            Payload::ChannelClaim(claim) => Self::ChannelClaim(ClaimPayload::of(claim)),
            Payload::ChannelClose(close) => Self::ChannelClose(ClosePayload::of(close)),
            Payload::ChannelWithdraw(wish) => Self::ChannelWithdraw(ChannelReference::of(wish)),
            Payload::GovernanceProposal(proposal) => {
                Self::GovernanceProposal(ProposalPayload::of(proposal, kind))
            }
            Payload::GovernanceApproval(approval) => {
                Self::GovernanceApproval(ApprovalPayload::of(approval))
            }
            Payload::DeviceClaim(_) => Self::DeviceClaim(DevicePayload::of(body, kind)),
            Payload::DeviceUpdate(_) => Self::DeviceUpdate(DevicePayload::of(body, kind)),
            Payload::DevicePurchase(_) => Self::DevicePurchase(DevicePayload::of(body, kind)),
            Payload::GrantRequest(_) => Self::GrantRequest(DevicePayload::of(body, kind)),
            Payload::GrantIssuance(_) => Self::GrantIssuance(DevicePayload::of(body, kind)),
            Payload::GrantUpdate(_) => Self::GrantUpdate(DevicePayload::of(body, kind)),
            Payload::RecoveryPolicyUpdate(_) => {
                Self::RecoveryPolicyUpdate(RecoveryPayload::of(body, kind))
            }
            Payload::RecoveryApproval(_) => Self::RecoveryApproval(RecoveryPayload::of(body, kind)),
            Payload::ModulePublication(_) => Self::ModulePublication(agreement()),
            Payload::AgreementProposal(_) => Self::AgreementProposal(agreement()),
            Payload::AgreementCall(call) => match call.input {
                CallInput::Acceptance => Self::AgreementAcceptance(agreement()),
                CallInput::Statement(_) => Self::AgreementStatement(agreement()),
                CallInput::Evidence(_) | CallInput::MemberEvidence(_) => {
                    Self::AgreementEvidence(agreement())
                }
                _ => Self::Other,
            },
            Payload::AgreementTopUp(_) => Self::AgreementTopUp(agreement()),
            Payload::AgreementVote(_) | Payload::AgreementSettlement(_) => {
                Self::AgreementSettlement(agreement())
            }
            other => Self::of_protocol_8(other, kind),
        }
    }

    /// Adds the members to the view of a bundle. Lists of transactions omit them.
    pub(super) fn with_members(self, entry: &LogEntry, body: &Body) -> Self {
        match self {
            Self::Bundle(bundle) => Self::Bundle(bundle.with_members(entry, body)),
            other => other,
        }
    }

    fn of_protocol_8(payload: &Payload, kind: NetworkKind) -> Self {
        let summary = describe_operation(payload, kind).unwrap_or_default();
        match payload {
            Payload::Bundle(bundle) => Self::Bundle(BundlePayload::of(summary, bundle)),
            Payload::CountStart(start) => {
                Self::CountStart(CountPayload::of(summary, start.issuer.text(kind), &start.streams))
            }
            Payload::CountEnd(end) => {
                Self::CountEnd(CountPayload::of(summary, end.issuer.text(kind), &end.streams))
            }
            Payload::DescribedOffer(offer) => {
                Self::DescribedOffer(DescribedOfferPayload::of(summary, offer, kind))
            }
            Payload::OfferUpdate(update) => {
                Self::OfferUpdate(OfferUpdatePayload::of(summary, update))
            }
            Payload::SelectorPublication(publication) => {
                Self::SelectorPublication(SelectorPayload::of(summary, publication))
            }
            Payload::GrantConfirmation(confirmation) => {
                let grants = confirmation.grants.iter().map(ToString::to_string).collect();
                Self::GrantConfirmation(DevicePayload { summary, device: None, grants })
            }
            _ => Self::Other,
        }
    }
}

/// Transfer. Its reference is in `text` if it is valid UTF-8, else in `data`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Outputs {
    /// Receivers and amounts.
    outputs: Vec<TransferOutput>,
    /// Payment reference, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Payment reference in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
}

impl Outputs {
    fn of(transfer: &Transfer, kind: NetworkKind) -> Self {
        let output = |output: &tx::Output| TransferOutput {
            to: output.to.text(kind),
            amount: output.amount.to_string(),
        };
        let outputs = transfer.outputs().iter().map(output).collect();
        let (text, data) = text_or_hex(transfer.reference());
        Self { outputs, text, data }
    }
}

/// Key that signs all later bodies.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct NextKey {
    /// Key id.
    key: String,
    /// Signature scheme.
    scheme: &'static str,
}

/// Operation on a module or an agreement.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct AgreementPayload {
    /// The operation in one line, for people.
    summary: String,
    /// Id of the agreement.
    #[serde(skip_serializing_if = "Option::is_none")]
    agreement: Option<String>,
    /// Id of the published or proposed module.
    #[serde(skip_serializing_if = "Option::is_none")]
    module: Option<String>,
    /// Declared fuel.
    fuel: u32,
}

impl AgreementPayload {
    pub(crate) fn of(body: &Body, kind: NetworkKind) -> Self {
        let (agreement, module) = match &body.payload {
            Payload::ModulePublication(module) => (None, Some(ModuleId::of(&module.code))),
            Payload::AgreementProposal(proposal) => (Some(body.id()), Some(proposal.spec.module)),
            Payload::AgreementCall(call) => (Some(call.agreement), None),
            Payload::AgreementSettlement(vote) => (Some(vote.agreement), None),
            Payload::AgreementVote(vote) => (Some(vote.settlement.agreement), None),
            Payload::AgreementTopUp(more) => (Some(more.agreement), None),
            _ => (None, None),
        };
        Self {
            summary: body.payload.describe_agreement(kind).unwrap_or_default(),
            agreement: agreement.map(|id| id.to_string()),
            module: module.map(|id| id.to_string()),
            fuel: body.payload.fuel(),
        }
    }
}
