//! Answers to lookups on the ledger, which [`NodeClient`](crate::NodeClient) unpacks.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use weft_core::{digest::KeyId, keys::Scheme};

use crate::{Cursor, DetailedOffer, HistoryEntry, IncomingTransfer, devices::DeviceEvent, text};

/// Public key. Its id is its digest, so a client can check the answer.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = KeyShown))]
pub struct KeyView {
    /// Key id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: KeyId,
    /// Signature scheme.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub scheme: Scheme,
    /// Public key in hexadecimal.
    pub key: String,
}

/// Page of an account's history.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HistoryPage {
    /// Transactions ordered by sequence.
    pub bodies: Vec<HistoryEntry>,
    /// Cursor of the next page.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub next: Cursor,
}

/// Page of received transfers.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReceivedPage {
    /// Transfers in ledger order.
    pub transfers: Vec<IncomingTransfer>,
    /// Cursor of the next page.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub next: Cursor,
}

/// Page of the history of a device.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceHistoryPage {
    /// Changes in ledger order.
    pub changes: Vec<DeviceEvent>,
    /// Cursor of the next page, valid at every node.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub next: Cursor,
}

/// Page of offers.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OfferPage {
    /// Offers, grouped by stream name.
    pub offers: Vec<DetailedOffer>,
    /// Cursor of the next page.
    pub next: String,
}

/// Kind of the item that an id names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum IdKind {
    /// An agreement.
    Agreement,
    /// A Grant.
    Grant,
    /// An offer.
    Offer,
    /// A payment channel.
    Channel,
    /// A final transaction, or a member of a bundle.
    Transaction,
}

/// Id that begins with the prefix.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FoundId {
    /// Kind of the item.
    pub kind: IdKind,
    /// The whole id.
    pub id: String,
}

/// Page of a search by short id.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IdPage {
    /// Found ids. An agreement or a channel can be on several pages.
    pub ids: BTreeSet<FoundId>,
    /// Cursor of the next page, if `more` is true.
    pub next: String,
    /// Whether the search continues, also after an empty page.
    pub more: bool,
}
