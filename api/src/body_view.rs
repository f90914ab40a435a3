//! Payloads of bodies in node API responses.
//!
//! Invariant: an unknown payload is [`BodyView::Other`], not an error.

use data_encoding::HEXLOWER_PERMISSIVE;
use serde::{Deserialize, Serialize};
use weft_core::{
    digest::{BodyId, KeyId, PayWord},
    keys::Scheme,
    tx::ContentType,
};
use weft_formats::{Decoded, decode};

use super::{
    ChannelTerms, OfferTerms,
    payloads::{
        AgreementPayload, ApprovalPayload, BundlePayload, CountPayload, DescribedOfferPayload,
        DevicePayload, OfferUpdatePayload, ProposalPayload, RecoveryPayload, SelectorPayload,
    },
    text,
};

/// Reading: stream, content type and bytes. UTF-8 is in `text`, other bytes are in `data`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReadingView {
    /// Stream name.
    pub stream: String,
    /// Content type as a number.
    pub content_type: u16,
    /// Name of the content type, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type_name: Option<String>,
    /// Content, if it is valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Content in hexadecimal, if it is not valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
}

impl ReadingView {
    /// Returns the bytes of the reading. `None` if neither field is present, or `data` is invalid.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        match (&self.text, &self.data) {
            (Some(text), _) => Some(text.as_bytes().to_vec()),
            (None, Some(digits)) => HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok(),
            (None, None) => None,
        }
    }

    /// Decodes the content of a body whose time is `time_ms`.
    pub fn decoded(&self, time_ms: u64) -> Vec<Decoded> {
        let bytes = self.bytes().unwrap_or_default();
        decode(&self.stream, ContentType(self.content_type), &bytes, time_ms)
    }
}

/// Reading. Its content is in `text` if it is valid UTF-8, else in `data`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Content))]
pub struct DecodedContent {
    /// Stream, content type and bytes.
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", schema(inline))]
    pub raw: ReadingView,
    /// Decoded content: one item per member of a batch and per time of a SenML pack. Missing above
    /// 64 KiB; a query by time returns such content in pages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub decoded: Vec<Decoded>,
    /// Id of the agreement to which the issuer reports the reading.
    #[serde(default, with = "text::optional", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub agreement: Option<BodyId>,
}

/// Payload of a body.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Said))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum BodyView {
    /// Reading.
    Data(DecodedContent),
    /// Transfer to other accounts. A payment reference in UTF-8 is in `text`, another one in
    /// `data`.
    Transfer {
        /// Recipients and amounts.
        outputs: Vec<TransferOutput>,
        /// Payment reference, if it is UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        text: Option<String>,
        /// Payment reference in hexadecimal, if it is not UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        data: Option<String>,
    },
    /// Key rotation.
    KeyRotate {
        /// Id of the new key.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        key: KeyId,
        /// Scheme of the new key.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        scheme: Scheme,
    },
    /// Offer of a paid stream.
    Offer(OfferTerms),
    /// Withdrawal of an offer.
    OfferEnd {
        /// Offer id.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        offer: BodyId,
    },
    /// Opening of a payment channel.
    ChannelOpen(ChannelTerms),
    /// Top-up of a payment channel: a higher deposit, a later expiry, or both.
    ChannelTopUp {
        /// Channel id.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        channel: BodyId,
        /// Added amount, in base units.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        amount: u64,
        /// New expiry, if it is later than the current one.
        expiry: u64,
    },
    /// Claim of paid ticks.
    ChannelClaim {
        /// Channel id.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        channel: BodyId,
        /// Number of claimed ticks.
        ticks: u32,
        /// Element of the pay chain that proves the claim.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        word: PayWord,
    },
    /// Closing of a channel by the payee.
    ChannelClose {
        /// Channel id.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        channel: BodyId,
        /// Number of ticks paid so far, if stated.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ticks: Option<u32>,
    },
    /// Withdrawal from a channel by the payer.
    ChannelWithdraw {
        /// Channel id.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        channel: BodyId,
    },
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
    /// Payload that this version does not know.
    #[serde(other)]
    Other,
}

impl BodyView {
    /// Whether the body can have readings that only its bytes show. Lists omit the members of a
    /// bundle.
    pub const fn may_hide_readings(&self) -> bool {
        matches!(self, Self::Bundle(_) | Self::Withheld | Self::Other)
    }
}

/// Receiver and amount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Output))]
pub struct TransferOutput {
    /// Address of the receiver.
    pub to: String,
    /// Amount in base units, as a decimal string: it can exceed the integers of JSON.
    pub amount: String,
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::devices::DeviceChange;

    #[test]
    fn a_payload_of_a_newer_node_is_no_error_and_keeps_its_device() {
        let newer = json!({ "kind": "device_loan", "summary": "lend it", "device": "tweft1x" });
        let view: BodyView = from_value(newer.clone()).unwrap();
        assert_eq!(view, BodyView::Other);
        assert!(view.may_hide_readings());
        let change: DeviceChange = from_value(newer).unwrap();
        assert_eq!(change.payload.device.as_deref(), Some("tweft1x"));
    }
}
