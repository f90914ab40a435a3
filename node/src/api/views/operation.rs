//! JSON representation of the payloads of protocol 8: bundles, counts, offers and selectors.

use serde::Serialize;
use weft_client::host::OfferTerms;
use weft_core::{
    address::NetworkKind,
    machine::LogEntry,
    tx::{Body, BodyReading, Bundle, DescribedOffer, OfferUpdate, SelectorPublication, StreamName},
};

use super::{
    Content,
    market::{net_if, offer_terms},
    text_or_hex,
};

/// Readings of many streams under one signature.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct BundlePayload {
    /// The operation in one line, for people.
    summary: String,
    /// Number of members.
    count: usize,
    /// The members; only in the answer about one transaction or body.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    members: Vec<MemberView>,
}

/// Member of a bundle.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct MemberView {
    /// Transaction id of the member.
    id: String,
    /// Body id of the member.
    body: String,
    /// Clock of the device, in ms since the Unix epoch; 0 if it has no clock.
    time: u64,
    /// Content of the reading.
    #[serde(flatten)]
    content: Content,
}

impl BundlePayload {
    pub(super) fn of(summary: String, bundle: &Bundle) -> Self {
        Self { summary, count: bundle.members().len(), members: Vec::new() }
    }

    pub(super) fn with_members(self, entry: &LogEntry, body: &Body) -> Self {
        let view = |reading: BodyReading<'_>| MemberView {
            id: entry.id.member(reading.member).to_string(),
            body: entry.body.member(reading.member).to_string(),
            time: reading.time.as_millis(),
            content: Content::of(body, &reading),
        };
        Self { members: body.readings().map(view).collect(), ..self }
    }
}

/// Start or end of counted streams.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct CountPayload {
    /// The operation in one line, for people.
    summary: String,
    /// Address of the account that posts the readings.
    issuer: String,
    /// Stream names.
    streams: Vec<String>,
}

impl CountPayload {
    pub(super) fn of(summary: String, issuer: String, streams: &[StreamName]) -> Self {
        Self { summary, issuer, streams: streams.iter().map(ToString::to_string).collect() }
    }
}

/// Offer of a stream, with a description.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DescribedOfferPayload {
    /// The operation in one line, for people.
    summary: String,
    /// The offer.
    #[serde(flatten)]
    offer: OfferTerms,
    /// The description.
    #[serde(flatten)]
    description: DescriptionView,
}

impl DescribedOfferPayload {
    pub(super) fn of(summary: String, described: &DescribedOffer, kind: NetworkKind) -> Self {
        Self {
            summary,
            offer: net_if(offer_terms(&described.offer, kind), described.is_net),
            description: DescriptionView::of(&described.description),
        }
    }
}

/// Renewal or correction of an offer.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct OfferUpdatePayload {
    /// The operation in one line, for people.
    summary: String,
    /// Offer id.
    offer: String,
    /// The revision that the update replaces.
    revision: u32,
    /// Title for people.
    title: String,
    /// Number of free sample readings; 0 if there are none.
    sample_readings: u16,
    /// Minimum age of the samples, in seconds.
    sample_delay_s: u32,
    /// Node id that the seller proves.
    endpoint: String,
    /// Addresses of the seller, best first.
    addresses: Vec<String>,
    /// Time until which the offer is listed.
    expiry: u64,
    /// The description.
    #[serde(flatten)]
    description: DescriptionView,
}

impl OfferUpdatePayload {
    pub(super) fn of(summary: String, update: &OfferUpdate) -> Self {
        Self {
            summary,
            offer: update.offer.to_string(),
            revision: update.revision,
            title: update.title.as_str().to_owned(),
            sample_readings: update.sample.readings,
            sample_delay_s: update.sample.delay_s,
            endpoint: update.endpoint.to_string(),
            addresses: update.addresses.iter().map(ToString::to_string).collect(),
            expiry: update.expiry.as_millis(),
            description: DescriptionView::of(&update.description),
        }
    }
}

/// Description of an offer.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DescriptionView {
    /// Description, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    /// Description in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    description_data: Option<String>,
}

impl DescriptionView {
    fn of(bytes: &[u8]) -> Self {
        let (description, description_data) = text_or_hex(bytes);
        Self { description, description_data }
    }
}

/// Selector of a series.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct SelectorPayload {
    /// The operation in one line, for people.
    summary: String,
    /// Text of the selector.
    selector: String,
    /// Stream name of a source with this selector.
    stream: String,
    /// Last ledger time at which the issuer needs the selector.
    expiry: u64,
}

impl SelectorPayload {
    pub(super) fn of(summary: String, publication: &SelectorPublication) -> Self {
        Self {
            summary,
            selector: publication.selector.as_str().to_owned(),
            stream: publication.selector.stream().to_string(),
            expiry: publication.expiry.as_millis(),
        }
    }
}
