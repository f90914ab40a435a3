//! Payloads: data, transfers, keys, market, governance, devices, Grants and agreements.
//!
//! Encoding: kind 1 byte, length 4, content. Unknown kinds are rejected, since a node must not
//! admit a body that it cannot execute. Invariant: a decoded payload is structurally valid, so the
//! ledger needs no further shape checks.
//!
//! Left out on purpose: execution (`machine/ledger`).

mod agreement;
mod bundle;
mod channel;
mod count;
mod data;
mod device;
mod governance;
mod grant;
mod offer;
mod offer_update;
mod recovery;
mod rotation;
mod transfer;

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::address::Address;
use crate::agreement::CODE_BYTES_MAX;
use crate::codec::{Decode, DecodeError, Encode, Reader, encode_blob};
use crate::epoch::ProtocolRules;
use crate::params::PAYLOAD_BYTES_MAX;
use crate::tx::Reading;

pub use agreement::{
    AgreementCall, AgreementProposal, AgreementSettlement, AgreementTopUp, AgreementVote,
    CallInput, ModulePublication, SelectorPublication,
};
pub use bundle::{Bundle, BundleMember};
pub use channel::{ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw, Claim};
pub use count::{CountConsent, CountEnd, CountStart};
pub use data::{Data, StreamName};
pub use device::{DeviceClaim, DeviceOperation, DevicePurchase, DeviceUpdate};
pub use governance::{GovernanceApproval, GovernanceProposal};
pub use grant::{GrantConfirmation, GrantIssuance, GrantRequest, GrantUpdate};
pub use offer::{Offer, OfferEnd, Title};
pub use offer_update::{DescribedOffer, OfferUpdate};
pub use recovery::{RecoveryApproval, RecoveryPolicyUpdate, RecoveryStep};
pub use rotation::KeyRotate;
pub use transfer::{Output, Transfer};

/// Cost of a member of a bundle in fair queueing besides its length, in bytes: its index keys.
const MEMBER_QUEUE_BYTES: usize = 128;

/// The content of a body.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Payload {
    /// A reading (kind 0).
    Data(Data),
    /// A transfer to other accounts (kind 1).
    Transfer(Transfer),
    /// The account's next key (kind 2).
    KeyRotate(KeyRotate),
    /// A stream for sale (kind 3).
    Offer(Offer),
    /// The end of an offer (kind 4).
    OfferEnd(OfferEnd),
    /// A deposit for a seller (kind 5).
    ChannelOpen(ChannelOpen),
    /// A larger deposit or a later expiry (kind 6).
    ChannelTopUp(ChannelTopUp),
    /// A claim of paid ticks (kind 7).
    ChannelClaim(ChannelClaim),
    /// The payee closes a channel (kind 8).
    ChannelClose(ChannelClose),
    /// The payer withdraws from a channel (kind 9).
    ChannelWithdraw(ChannelWithdraw),
    /// A proposal to change the network config (kind 10).
    GovernanceProposal(GovernanceProposal),
    /// The approval of a proposal (kind 11).
    GovernanceApproval(GovernanceApproval),
    /// The claim of a device (kind 16).
    DeviceClaim(Box<DeviceClaim>),
    /// A change of a device (kind 17).
    DeviceUpdate(Box<DeviceUpdate>),
    /// The purchase of a device (kind 18).
    DevicePurchase(Box<DevicePurchase>),
    /// A request for a Grant (kind 19).
    GrantRequest(Box<GrantRequest>),
    /// A new Grant, or the approval of a request (kind 20).
    GrantIssuance(Box<GrantIssuance>),
    /// The revocation or a new expiry of Grants (kind 21).
    GrantUpdate(GrantUpdate),
    /// The recovery policy of the issuer (kind 22).
    RecoveryPolicyUpdate(RecoveryPolicyUpdate),
    /// A step in the recovery of an account (kind 23).
    RecoveryApproval(Box<RecoveryApproval>),
    /// A module for agreements (kind 24).
    ModulePublication(Box<ModulePublication>),
    /// A new agreement (kind 25).
    AgreementProposal(Box<AgreementProposal>),
    /// An acceptance, a reading, a statement or evidence for an agreement (kinds 26 to 29, 34).
    AgreementCall(Box<AgreementCall>),
    /// A vote to settle an agreement (kind 30).
    AgreementSettlement(Box<AgreementSettlement>),
    /// A vote with an expiry, or the withdrawal of a vote (kind 31).
    AgreementVote(Box<AgreementVote>),
    /// A larger deposit in an agreement (kind 32).
    AgreementTopUp(AgreementTopUp),
    /// Readings of many streams (kind 33).
    Bundle(Bundle),
    /// The start of counted streams (kind 35).
    CountStart(Box<CountStart>),
    /// The end of counted streams (kind 36).
    CountEnd(CountEnd),
    /// A stream for sale, with a description (kind 37).
    DescribedOffer(Box<DescribedOffer>),
    /// The renewal or correction of an offer (kind 38).
    OfferUpdate(Box<OfferUpdate>),
    /// A selector for the sources of agreements (kind 39).
    SelectorPublication(SelectorPublication),
    /// The confirmation of Grants by the account that they name (kind 40).
    GrantConfirmation(GrantConfirmation),
}

impl Payload {
    /// Whether transactions with an anchor of `protocol` may contain the payload.
    pub fn is_known_in(&self, protocol: u16) -> bool {
        let rules = ProtocolRules::of(protocol);
        match self {
            Self::GovernanceProposal(proposal) => {
                proposal.changes.iter().all(|change| change.is_known_in(protocol))
            }
            Self::GrantIssuance(issuance) => issuance.is_known_under(rules),
            Self::Bundle(_) => rules.bundles,
            Self::CountStart(_) | Self::CountEnd(_) => rules.counted_streams,
            Self::DescribedOffer(_) | Self::OfferUpdate(_) => rules.offer_updates,
            Self::SelectorPublication(_) => rules.selectors,
            Self::GrantConfirmation(_) => rules.confirmed_names,
            Self::AgreementCall(call) if matches!(call.input, CallInput::MemberEvidence(_)) => {
                rules.bundles
            }
            Self::ModulePublication(module) if module.code.len() > CODE_BYTES_MAX => {
                rules.long_modules
            }
            Self::AgreementVote(_) => rules.expiring_votes,
            Self::AgreementTopUp(_) => rules.top_ups,
            other if other.is_agreement_operation() => rules.agreements,
            other if other.is_recovery() => rules.key_recovery,
            other => !other.is_device_operation() || rules.devices,
        }
    }

    /// Whether the payload is a proposal or an approval.
    pub const fn is_governance(&self) -> bool {
        matches!(self, Self::GovernanceProposal(_) | Self::GovernanceApproval(_))
    }

    /// Whether the payload changes a device or a Grant. These payloads need protocol 4 or later.
    pub const fn is_device_operation(&self) -> bool {
        self.device().is_some()
            || matches!(self, Self::GrantRequest(_) | Self::GrantIssuance(_) | Self::GrantUpdate(_))
    }

    /// The device of a claim, an update or a purchase.
    pub const fn device(&self) -> Option<&Address> {
        match self {
            Self::DeviceClaim(claim) => Some(&claim.device),
            Self::DeviceUpdate(update) => Some(&update.device),
            Self::DevicePurchase(purchase) => Some(&purchase.device),
            _ => None,
        }
    }

    /// The next key of the issuer or of another account, with its proof.
    pub(crate) fn next_key(&self) -> Option<&KeyRotate> {
        match self {
            Self::KeyRotate(rotation) => Some(rotation),
            Self::DeviceUpdate(update) => match &update.operation {
                DeviceOperation::SetKey(rotation) => Some(rotation),
                _ => None,
            },
            Self::DevicePurchase(purchase) => purchase.key.as_ref(),
            Self::RecoveryApproval(approval) => match &approval.step {
                RecoveryStep::Activate(rotation) => Some(rotation),
                _ => None,
            },
            _ => None,
        }
    }

    /// The reading, if the payload is one. A reading for an agreement is a reading too.
    /// [`Body::readings`](super::Body::readings) also has the members of a bundle.
    pub const fn reading(&self) -> Option<&Data> {
        match self {
            Self::Data(data) => Some(data),
            Self::AgreementCall(call) => match &call.input {
                CallInput::Reading(data) => Some(data),
                _ => None,
            },
            _ => None,
        }
    }

    /// The bundle, if the payload is one.
    pub const fn bundle(&self) -> Option<&Bundle> {
        if let Self::Bundle(bundle) = self { Some(bundle) } else { None }
    }

    /// Whether the payload is a reading or a bundle.
    pub const fn has_readings(&self) -> bool {
        self.reading().is_some() || self.bundle().is_some()
    }

    /// The offer, with or without a description.
    pub const fn offer(&self) -> Option<&Offer> {
        match self {
            Self::Offer(offer) => Some(offer),
            Self::DescribedOffer(described) => Some(&described.offer),
            _ => None,
        }
    }

    /// Length of the content, in bytes, as the proof of work counts it. Keys and signatures are
    /// free, so post-quantum security costs no extra work.
    pub fn content_bytes(&self) -> usize {
        match self {
            Self::Data(data) => data.reading().content_bytes(),
            Self::Transfer(transfer) => transfer.encoded_bytes(),
            Self::Bundle(bundle) => bundle.encoded_bytes(),
            Self::CountStart(start) => start.content_bytes(),
            // Without keys and signatures, these have less content than the first step of work.
            Self::KeyRotate(_)
            | Self::DeviceClaim(_)
            | Self::DeviceUpdate(_)
            | Self::DevicePurchase(_)
            | Self::RecoveryApproval(_) => 0,
            other => other.content().1.len(),
        }
    }

    /// Additional cost of the members of a bundle in fair queueing, in bytes.
    #[inline]
    pub fn member_bytes(&self) -> u32 {
        let members = self.bundle().map_or(0, |bundle| bundle.members().len());
        u32::try_from(members * MEMBER_QUEUE_BYTES).unwrap_or(u32::MAX)
    }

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
    fn content(&self) -> (u8, Vec<u8>) {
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

/// Accepts a list that has at least one item, ascends, and has no item twice.
fn ascending<T: Ord>(field: &'static str, items: Vec<T>) -> Result<Vec<T>, DecodeError> {
    if items.is_empty() || !items.is_sorted_by(|a, b| a < b) {
        let rule = "at least one, ascending, none twice";
        return Err(DecodeError::NotCanonical { field, rule });
    }
    Ok(items)
}

/// Decodes a rare payload to the heap, so that it does not enlarge every body in memory.
fn boxed<T: Decode>(content: Reader<'_>) -> Result<Box<T>, DecodeError> {
    T::from_reader(content).map(Box::new)
}
