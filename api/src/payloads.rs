//! Fields of the payloads in a [`BodyView`](super::BodyView).

use serde::{Deserialize, Serialize};
use weft_core::digest::{BodyId, ModuleId, NodeId, TxId};

use super::{DecodedContent, OfferTerms, text};

/// Change of a device or of Grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DevicePayload {
    /// The change in one line, for people.
    pub summary: String,
    /// Address of the changed device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Ids of the created or changed Grants.
    #[serde(default, with = "text::list", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub grants: Vec<BodyId>,
}

/// Change of a recovery policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryPayload {
    /// The change in one line, for people.
    pub summary: String,
    /// Address of the account of the policy.
    pub account: String,
}

/// Proposed changes of the network config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProposalPayload {
    /// The changes, one line each, for people.
    pub changes: Vec<String>,
    /// Ledger time from which the readiness of a quorum is enough, in ms since the Unix epoch.
    pub deadline: u64,
}

/// Reference to an approved proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApprovalPayload {
    /// Id of the body that made the proposal.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub proposal: BodyId,
}

/// Operation on a module or an agreement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AgreementPayload {
    /// The operation in one line, for people.
    pub summary: String,
    /// Id of the agreement.
    #[serde(default, with = "text::optional", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub agreement: Option<BodyId>,
    /// Id of the published or proposed module.
    #[serde(default, with = "text::optional", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub module: Option<ModuleId>,
    /// Declared fuel.
    pub fuel: u32,
}

/// Readings of many streams under one signature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BundlePayload {
    /// The operation in one line, for people.
    pub summary: String,
    /// Number of members.
    pub count: usize,
    /// The members; only in the answer about one transaction or body.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberView>,
}

/// Member of a bundle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberView {
    /// Transaction id of the member.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id of the member.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Clock of the device, in ms since the Unix epoch; 0 if it has no clock.
    pub time: u64,
    /// Content of the reading.
    #[serde(flatten)]
    pub content: DecodedContent,
}

/// Start or end of counted streams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CountPayload {
    /// The operation in one line, for people.
    pub summary: String,
    /// Address of the account that posts the readings.
    pub issuer: String,
    /// Stream names.
    pub streams: Vec<String>,
}

/// Offer of a stream, with a description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DescribedOfferPayload {
    /// The operation in one line, for people.
    pub summary: String,
    /// The offer.
    #[serde(flatten)]
    pub offer: OfferTerms,
    /// The description.
    #[serde(flatten)]
    pub description: DescriptionView,
}

/// Renewal or correction of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OfferUpdatePayload {
    /// The operation in one line, for people.
    pub summary: String,
    /// Offer id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub offer: BodyId,
    /// The revision that the update replaces.
    pub revision: u32,
    /// Title for people.
    pub title: String,
    /// Number of free sample readings; 0 if there are none.
    pub sample_readings: u16,
    /// Minimum age of the samples, in seconds.
    pub sample_delay_s: u32,
    /// Node id that the seller proves.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub endpoint: NodeId,
    /// Addresses of the seller, best first.
    pub addresses: Vec<String>,
    /// Time until which the offer is listed.
    pub expiry: u64,
    /// The description.
    #[serde(flatten)]
    pub description: DescriptionView,
}

/// Description of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DescriptionView {
    /// Description, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Description in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description_data: Option<String>,
}

/// Selector of a series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SelectorPayload {
    /// The operation in one line, for people.
    pub summary: String,
    /// Text of the selector.
    pub selector: String,
    /// Stream name of a source with this selector.
    pub stream: String,
    /// Last ledger time at which the issuer needs the selector.
    pub expiry: u64,
}
