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

use super::{ChannelTerms, OfferTerms, text};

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

/// Payload of a body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum BodyView {
    /// Reading.
    Data(ReadingView),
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
        key: KeyId,
        /// Scheme of the new key.
        #[serde(with = "text")]
        scheme: Scheme,
    },
    /// Offer of a paid stream.
    Offer(OfferTerms),
    /// Withdrawal of an offer.
    OfferEnd {
        /// Offer id.
        #[serde(with = "text")]
        offer: BodyId,
    },
    /// Opening of a payment channel.
    ChannelOpen(ChannelTerms),
    /// Top-up of a payment channel: a higher deposit, a later expiry, or both.
    ChannelTopUp {
        /// Channel id.
        #[serde(with = "text")]
        channel: BodyId,
        /// Added amount, in base units.
        #[serde(with = "text")]
        amount: u64,
        /// New expiry, if it is later than the current one.
        expiry: u64,
    },
    /// Claim of paid ticks.
    ChannelClaim {
        /// Channel id.
        #[serde(with = "text")]
        channel: BodyId,
        /// Number of claimed ticks.
        ticks: u32,
        /// Element of the pay chain that proves the claim.
        #[serde(with = "text")]
        word: PayWord,
    },
    /// Closing of a channel by the payee.
    ChannelClose {
        /// Channel id.
        #[serde(with = "text")]
        channel: BodyId,
        /// Number of ticks paid so far, if stated.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ticks: Option<u32>,
    },
    /// Withdrawal from a channel by the payer.
    ChannelWithdraw {
        /// Channel id.
        #[serde(with = "text")]
        channel: BodyId,
    },
    /// Payload that this version does not know.
    #[serde(other)]
    Other,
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
