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
mod kinds;
mod offer;
mod offer_update;
mod recovery;
mod rotation;
mod transfer;

use alloc::{boxed::Box, vec::Vec};

use crate::{
    address::Address,
    agreement::CODE_BYTES_MAX,
    codec::DecodeError,
    epoch::{
        PROTOCOL_AGREEMENTS, PROTOCOL_BUNDLES, PROTOCOL_CORRECTIONS, PROTOCOL_DEVICES,
        PROTOCOL_RECOVERY,
    },
};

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
        match self {
            Self::GovernanceProposal(proposal) => {
                proposal.changes.iter().all(|change| change.is_known_in(protocol))
            }
            Self::GrantIssuance(issuance) => protocol >= issuance.protocol(),
            Self::Bundle(_)
            | Self::CountStart(_)
            | Self::CountEnd(_)
            | Self::DescribedOffer(_)
            | Self::OfferUpdate(_)
            | Self::SelectorPublication(_)
            | Self::GrantConfirmation(_) => protocol >= PROTOCOL_BUNDLES,
            Self::AgreementCall(call) if matches!(call.input, CallInput::MemberEvidence(_)) => {
                protocol >= PROTOCOL_BUNDLES
            }
            Self::ModulePublication(module) if module.code.len() > CODE_BYTES_MAX => {
                protocol >= PROTOCOL_BUNDLES
            }
            Self::AgreementVote(_) | Self::AgreementTopUp(_) => protocol >= PROTOCOL_CORRECTIONS,
            other if other.is_agreement_operation() => protocol >= PROTOCOL_AGREEMENTS,
            other if other.is_recovery() => protocol >= PROTOCOL_RECOVERY,
            other => !other.is_device_operation() || protocol >= PROTOCOL_DEVICES,
        }
    }

    /// Whether the payload is a proposal or an approval. Programs of protocol 1 reject both.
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
}

/// Accepts a list that has at least one item, ascends, and has no item twice.
fn ascending<T: Ord>(field: &'static str, items: Vec<T>) -> Result<Vec<T>, DecodeError> {
    if items.is_empty() || !items.is_sorted_by(|a, b| a < b) {
        let rule = "at least one, ascending, none twice";
        return Err(DecodeError::NotCanonical { field, rule });
    }
    Ok(items)
}
