//! JSON representation of payloads, by kind.
//!
//! A reading for an agreement is shown as a reading.

use weft_api::{
    BodyView, TransferOutput, describe_operation,
    payloads::{
        AgreementPayload, ApprovalPayload, BundlePayload, CountPayload, DescribedOfferPayload,
        DescriptionView, DevicePayload, OfferUpdatePayload, ProposalPayload, RecoveryPayload,
        SelectorPayload,
    },
};
use weft_core::{
    address::{Address, NetworkKind},
    digest::ModuleId,
    tx::{Body, CallInput, GrantIssuance, Output, Payload, StreamName, Transfer},
};

use super::{
    decode_content,
    market::{channel_terms, net_if, offer_terms},
    text_or_hex,
};

/// Describes the payload of a body; a bundle without its members.
pub(crate) fn describe_payload(body: &Body, kind: NetworkKind) -> BodyView {
    if let Some(reading) = body.readings().next().filter(|first| first.member.is_none()) {
        return BodyView::Data(decode_content(body, &reading));
    }
    let device = || describe_device_change(body, kind);
    let agreement = || describe_agreement_operation(body, kind);
    let recovery = |account: &Address| RecoveryPayload {
        summary: body.payload.describe_recovery(kind).unwrap_or_default(),
        account: account.text(kind),
    };
    match &body.payload {
        Payload::Transfer(transfer) => describe_transfer(transfer, kind),
        Payload::KeyRotate(rotation) => {
            BodyView::KeyRotate { key: rotation.key.id(), scheme: rotation.key.scheme() }
        }
        Payload::Offer(offer) => BodyView::Offer(offer_terms(offer, kind)),
        Payload::OfferEnd(end) => BodyView::OfferEnd { offer: end.offer },
        Payload::ChannelOpen(open) => BodyView::ChannelOpen(channel_terms(open, kind)),
        Payload::ChannelTopUp(more) => BodyView::ChannelTopUp {
            channel: more.channel,
            amount: more.amount.0,
            expiry: more.expiry.as_millis(),
        },
        Payload::ChannelClaim(paid) => BodyView::ChannelClaim {
            channel: paid.channel,
            ticks: paid.claim.index,
            word: paid.claim.word,
        },
        Payload::ChannelClose(close) => BodyView::ChannelClose {
            channel: close.channel,
            ticks: close.claim.as_ref().map(|claim| claim.index),
        },
        Payload::ChannelWithdraw(wish) => BodyView::ChannelWithdraw { channel: wish.channel },
        Payload::GovernanceProposal(proposal) => BodyView::GovernanceProposal(ProposalPayload {
            changes: proposal.changes.iter().map(|change| change.describe(kind)).collect(),
            deadline: proposal.deadline.as_millis(),
        }),
        Payload::GovernanceApproval(approval) => {
            BodyView::GovernanceApproval(ApprovalPayload { proposal: approval.proposal })
        }
        Payload::DeviceClaim(_) => BodyView::DeviceClaim(device()),
        Payload::DeviceUpdate(_) => BodyView::DeviceUpdate(device()),
        Payload::DevicePurchase(_) => BodyView::DevicePurchase(device()),
        Payload::GrantRequest(_) => BodyView::GrantRequest(device()),
        Payload::GrantIssuance(_) => BodyView::GrantIssuance(device()),
        Payload::GrantUpdate(_) => BodyView::GrantUpdate(device()),
        Payload::RecoveryPolicyUpdate(_) => BodyView::RecoveryPolicyUpdate(recovery(&body.issuer)),
        Payload::RecoveryApproval(approval) => {
            BodyView::RecoveryApproval(recovery(&approval.account))
        }
        Payload::ModulePublication(_) => BodyView::ModulePublication(agreement()),
        Payload::AgreementProposal(_) => BodyView::AgreementProposal(agreement()),
        Payload::AgreementCall(call) => match call.input {
            CallInput::Acceptance => BodyView::AgreementAcceptance(agreement()),
            CallInput::Statement(_) => BodyView::AgreementStatement(agreement()),
            CallInput::Evidence(_) | CallInput::MemberEvidence(_) => {
                BodyView::AgreementEvidence(agreement())
            }
            _ => BodyView::Other,
        },
        Payload::AgreementTopUp(_) => BodyView::AgreementTopUp(agreement()),
        Payload::AgreementVote(_) | Payload::AgreementSettlement(_) => {
            BodyView::AgreementSettlement(agreement())
        }
        other => describe_protocol_8(other, kind),
    }
}

/// Describes a change of a device or of Grants.
pub(crate) fn describe_device_change(body: &Body, kind: NetworkKind) -> DevicePayload {
    let grants = match &body.payload {
        Payload::GrantRequest(_) => vec![body.id()],
        Payload::GrantIssuance(issuance) => match **issuance {
            GrantIssuance::Approval { request, .. } => vec![request],
            _ => vec![body.id()],
        },
        Payload::GrantUpdate(update) => update.grants().to_vec(),
        _ => Vec::new(),
    };
    DevicePayload {
        summary: body.payload.describe_device_operation(kind).unwrap_or_default(),
        device: body.payload.device().map(|device| device.text(kind)),
        grants,
    }
}

fn describe_transfer(transfer: &Transfer, kind: NetworkKind) -> BodyView {
    let output = |output: &Output| TransferOutput {
        to: output.to.text(kind),
        amount: output.amount.to_string(),
    };
    let (text, data) = text_or_hex(transfer.reference());
    BodyView::Transfer { outputs: transfer.outputs().iter().map(output).collect(), text, data }
}

fn describe_agreement_operation(body: &Body, kind: NetworkKind) -> AgreementPayload {
    let (agreement, module) = match &body.payload {
        Payload::ModulePublication(module) => (None, Some(ModuleId::of(&module.code))),
        Payload::AgreementProposal(proposal) => (Some(body.id()), Some(proposal.spec.module)),
        Payload::AgreementCall(call) => (Some(call.agreement), None),
        Payload::AgreementSettlement(vote) => (Some(vote.agreement), None),
        Payload::AgreementVote(vote) => (Some(vote.settlement.agreement), None),
        Payload::AgreementTopUp(more) => (Some(more.agreement), None),
        _ => (None, None),
    };
    AgreementPayload {
        summary: body.payload.describe_agreement(kind).unwrap_or_default(),
        agreement,
        module,
        fuel: body.payload.fuel(),
    }
}

fn describe_protocol_8(payload: &Payload, kind: NetworkKind) -> BodyView {
    let summary = describe_operation(payload, kind).unwrap_or_default();
    let count = |summary, issuer: &Address, streams: &[StreamName]| CountPayload {
        summary,
        issuer: issuer.text(kind),
        streams: streams.iter().map(ToString::to_string).collect(),
    };
    match payload {
        Payload::Bundle(bundle) => BodyView::Bundle(BundlePayload {
            summary,
            count: bundle.members().len(),
            members: Vec::new(),
        }),
        Payload::CountStart(start) => {
            BodyView::CountStart(count(summary, &start.issuer, &start.streams))
        }
        Payload::CountEnd(end) => BodyView::CountEnd(count(summary, &end.issuer, &end.streams)),
        Payload::DescribedOffer(described) => BodyView::DescribedOffer(DescribedOfferPayload {
            summary,
            offer: net_if(offer_terms(&described.offer, kind), described.is_net),
            description: show_description(&described.description),
        }),
        Payload::OfferUpdate(update) => BodyView::OfferUpdate(OfferUpdatePayload {
            summary,
            offer: update.offer,
            revision: update.revision,
            title: update.title.as_str().to_owned(),
            sample_readings: update.sample.readings,
            sample_delay_s: update.sample.delay_s,
            endpoint: update.endpoint,
            addresses: update.addresses.iter().map(ToString::to_string).collect(),
            expiry: update.expiry.as_millis(),
            description: show_description(&update.description),
        }),
        Payload::SelectorPublication(publication) => {
            BodyView::SelectorPublication(SelectorPayload {
                summary,
                selector: publication.selector.as_str().to_owned(),
                stream: publication.selector.stream().to_string(),
                expiry: publication.expiry.as_millis(),
            })
        }
        Payload::GrantConfirmation(confirmation) => {
            let grants = confirmation.grants.clone();
            BodyView::GrantConfirmation(DevicePayload { summary, device: None, grants })
        }
        _ => BodyView::Other,
    }
}

fn show_description(bytes: &[u8]) -> DescriptionView {
    let (description, description_data) = text_or_hex(bytes);
    DescriptionView { description, description_data }
}
