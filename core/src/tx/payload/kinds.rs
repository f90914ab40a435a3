//! Payload kinds: the tag of each payload, and the encoding of kind, length and content.

use alloc::{boxed::Box, vec::Vec};

use super::{
    AgreementCall, AgreementTopUp, Bundle, ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp,
    ChannelWithdraw, CountEnd, Data, GovernanceApproval, GovernanceProposal, GrantConfirmation,
    GrantUpdate, KeyRotate, Offer, OfferEnd, Payload, RecoveryPolicyUpdate, SelectorPublication,
    Transfer,
};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_blob},
    params::PAYLOAD_BYTES_MAX,
    tx::Reading,
};

impl Payload {
    const DATA: u8 = Reading::KIND;
    const TRANSFER: u8 = 1;
    const KEY_ROTATE: u8 = 2;
    const OFFER: u8 = 3;
    const OFFER_END: u8 = 4;
    const CHANNEL_OPEN: u8 = 5;
    const CHANNEL_TOP_UP: u8 = 6;
    const CHANNEL_CLAIM: u8 = 7;
    const CHANNEL_CLOSE: u8 = 8;
    const CHANNEL_WITHDRAW: u8 = 9;
    const PROPOSAL: u8 = 10;
    const APPROVAL: u8 = 11;
    const DEVICE_CLAIM: u8 = 16;
    const DEVICE_UPDATE: u8 = 17;
    const DEVICE_PURCHASE: u8 = 18;
    const GRANT_REQUEST: u8 = 19;
    const GRANT_ISSUANCE: u8 = 20;
    const GRANT_UPDATE: u8 = 21;
    const RECOVERY_POLICY: u8 = 22;
    const RECOVERY_APPROVAL: u8 = 23;
    const MODULE_PUBLICATION: u8 = 24;
    const AGREEMENT_PROPOSAL: u8 = 25;
    const AGREEMENT_SETTLEMENT: u8 = 30;
    const AGREEMENT_VOTE: u8 = 31;
    const AGREEMENT_TOP_UP: u8 = 32;
    const BUNDLE: u8 = 33;
    const COUNT_START: u8 = 35;
    const COUNT_END: u8 = 36;
    const DESCRIBED_OFFER: u8 = 37;
    const OFFER_UPDATE: u8 = 38;
    const SELECTOR_PUBLICATION: u8 = 39;
    const GRANT_CONFIRMATION: u8 = 40;

    /// The kind and the content's bytes.
    pub(super) fn content(&self) -> (u8, Vec<u8>) {
        match self {
            Self::Data(data) => (Self::DATA, data.to_bytes()),
            Self::Transfer(transfer) => (Self::TRANSFER, transfer.to_bytes()),
            Self::KeyRotate(rotation) => (Self::KEY_ROTATE, rotation.to_bytes()),
            Self::Offer(offer) => (Self::OFFER, offer.to_bytes()),
            Self::OfferEnd(end) => (Self::OFFER_END, end.to_bytes()),
            Self::ChannelOpen(open) => (Self::CHANNEL_OPEN, open.to_bytes()),
            Self::ChannelTopUp(more) => (Self::CHANNEL_TOP_UP, more.to_bytes()),
            Self::ChannelClaim(claim) => (Self::CHANNEL_CLAIM, claim.to_bytes()),
            Self::ChannelClose(close) => (Self::CHANNEL_CLOSE, close.to_bytes()),
            Self::ChannelWithdraw(wish) => (Self::CHANNEL_WITHDRAW, wish.to_bytes()),
            Self::GovernanceProposal(proposal) => (Self::PROPOSAL, proposal.to_bytes()),
            Self::GovernanceApproval(approval) => (Self::APPROVAL, approval.to_bytes()),
            Self::DeviceClaim(claim) => (Self::DEVICE_CLAIM, claim.to_bytes()),
            Self::DeviceUpdate(update) => (Self::DEVICE_UPDATE, update.to_bytes()),
            Self::DevicePurchase(purchase) => (Self::DEVICE_PURCHASE, purchase.to_bytes()),
            Self::GrantRequest(request) => (Self::GRANT_REQUEST, request.to_bytes()),
            Self::GrantIssuance(issuance) => (Self::GRANT_ISSUANCE, issuance.to_bytes()),
            Self::GrantUpdate(update) => (Self::GRANT_UPDATE, update.to_bytes()),
            Self::RecoveryPolicyUpdate(update) => (Self::RECOVERY_POLICY, update.to_bytes()),
            Self::RecoveryApproval(approval) => (Self::RECOVERY_APPROVAL, approval.to_bytes()),
            Self::ModulePublication(module) => (Self::MODULE_PUBLICATION, module.to_bytes()),
            Self::AgreementProposal(proposal) => (Self::AGREEMENT_PROPOSAL, proposal.to_bytes()),
            Self::AgreementCall(call) => call.content(),
            Self::AgreementSettlement(vote) => (Self::AGREEMENT_SETTLEMENT, vote.to_bytes()),
            Self::AgreementVote(vote) => (Self::AGREEMENT_VOTE, vote.to_bytes()),
            Self::AgreementTopUp(more) => (Self::AGREEMENT_TOP_UP, more.to_bytes()),
            Self::Bundle(bundle) => (Self::BUNDLE, bundle.to_bytes()),
            Self::CountStart(start) => (Self::COUNT_START, start.to_bytes()),
            Self::CountEnd(end) => (Self::COUNT_END, end.to_bytes()),
            Self::DescribedOffer(offer) => (Self::DESCRIBED_OFFER, offer.to_bytes()),
            Self::OfferUpdate(update) => (Self::OFFER_UPDATE, update.to_bytes()),
            Self::SelectorPublication(text) => (Self::SELECTOR_PUBLICATION, text.to_bytes()),
            Self::GrantConfirmation(grants) => (Self::GRANT_CONFIRMATION, grants.to_bytes()),
        }
    }
}

impl Encode for Payload {
    fn encode(&self, out: &mut Vec<u8>) {
        if let Self::Data(data) = self {
            return data.reading().put(out);
        }
        let (kind, content) = self.content();
        out.push(kind);
        encode_blob(&content, out);
    }
}

impl Decode for Payload {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = reader.u8()?;
        let content = reader.nested("payload", PAYLOAD_BYTES_MAX)?;
        match kind {
            Self::DATA => Data::from_reader(content).map(Self::Data),
            Self::TRANSFER => Transfer::from_reader(content).map(Self::Transfer),
            Self::KEY_ROTATE => KeyRotate::from_reader(content).map(Self::KeyRotate),
            Self::OFFER => Offer::from_reader(content).map(Self::Offer),
            Self::OFFER_END => OfferEnd::from_reader(content).map(Self::OfferEnd),
            Self::CHANNEL_OPEN => ChannelOpen::from_reader(content).map(Self::ChannelOpen),
            Self::CHANNEL_TOP_UP => ChannelTopUp::from_reader(content).map(Self::ChannelTopUp),
            Self::CHANNEL_CLAIM => ChannelClaim::from_reader(content).map(Self::ChannelClaim),
            Self::CHANNEL_CLOSE => ChannelClose::from_reader(content).map(Self::ChannelClose),
            Self::CHANNEL_WITHDRAW => {
                ChannelWithdraw::from_reader(content).map(Self::ChannelWithdraw)
            }
            Self::PROPOSAL => {
                GovernanceProposal::from_reader(content).map(Self::GovernanceProposal)
            }
            Self::APPROVAL => {
                GovernanceApproval::from_reader(content).map(Self::GovernanceApproval)
            }
            Self::DEVICE_CLAIM => boxed(content).map(Self::DeviceClaim),
            Self::DEVICE_UPDATE => boxed(content).map(Self::DeviceUpdate),
            Self::DEVICE_PURCHASE => boxed(content).map(Self::DevicePurchase),
            Self::GRANT_REQUEST => boxed(content).map(Self::GrantRequest),
            Self::GRANT_ISSUANCE => boxed(content).map(Self::GrantIssuance),
            Self::GRANT_UPDATE => GrantUpdate::from_reader(content).map(Self::GrantUpdate),
            Self::RECOVERY_POLICY => {
                RecoveryPolicyUpdate::from_reader(content).map(Self::RecoveryPolicyUpdate)
            }
            Self::RECOVERY_APPROVAL => boxed(content).map(Self::RecoveryApproval),
            Self::MODULE_PUBLICATION => boxed(content).map(Self::ModulePublication),
            Self::AGREEMENT_PROPOSAL => boxed(content).map(Self::AgreementProposal),
            AgreementCall::ACCEPTANCE..=AgreementCall::EVIDENCE
            | AgreementCall::MEMBER_EVIDENCE => {
                AgreementCall::from_content(kind, content).map(Box::new).map(Self::AgreementCall)
            }
            Self::AGREEMENT_SETTLEMENT => boxed(content).map(Self::AgreementSettlement),
            Self::AGREEMENT_VOTE => boxed(content).map(Self::AgreementVote),
            Self::AGREEMENT_TOP_UP => {
                AgreementTopUp::from_reader(content).map(Self::AgreementTopUp)
            }
            Self::BUNDLE => Bundle::from_reader(content).map(Self::Bundle),
            Self::COUNT_START => boxed(content).map(Self::CountStart),
            Self::COUNT_END => CountEnd::from_reader(content).map(Self::CountEnd),
            Self::DESCRIBED_OFFER => boxed(content).map(Self::DescribedOffer),
            Self::OFFER_UPDATE => boxed(content).map(Self::OfferUpdate),
            Self::SELECTOR_PUBLICATION => {
                SelectorPublication::from_reader(content).map(Self::SelectorPublication)
            }
            Self::GRANT_CONFIRMATION => {
                GrantConfirmation::from_reader(content).map(Self::GrantConfirmation)
            }
            kind => Err(DecodeError::UnknownTag { field: "payload kind", actual: kind.into() }),
        }
    }
}

/// Decodes a rare payload to the heap, so that it does not enlarge every body in memory.
fn boxed<T: Decode>(content: Reader<'_>) -> Result<Box<T>, DecodeError> {
    T::from_reader(content).map(Box::new)
}
