//! JSON representation of device and grant payloads, and of their commits.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    digest::TxId,
    machine::{Archive, Place},
    tx::{Body, GrantIssuance, Payload},
};
use weft_storage::Store;

use crate::api::{history::stored, views::PayloadView};

/// Change of a device or of Grants.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DevicePayload {
    /// The change in one line, for people.
    pub(super) summary: String,
    /// Address of the changed device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) device: Option<String>,
    /// Ids of the created or changed Grants.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) grants: Vec<String>,
}

impl DevicePayload {
    pub(crate) fn of(body: &Body, kind: NetworkKind) -> Self {
        let grants = match &body.payload {
            Payload::GrantRequest(_) => vec![body.id()],
            Payload::GrantIssuance(issuance) => match **issuance {
                GrantIssuance::Approval { request, .. } => vec![request],
                _ => vec![body.id()],
            },
            Payload::GrantUpdate(update) => update.grants().to_vec(),
            _ => Vec::new(),
        };
        Self {
            summary: body.payload.describe_device_operation(kind).unwrap_or_default(),
            device: body.payload.device().map(|device| device.text(kind)),
            grants: grants.iter().map(ToString::to_string).collect(),
        }
    }
}

/// Applied change of a device or of Grants.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DeviceEvent {
    /// Index of the commit.
    pub(super) commit: u64,
    /// Index of the transaction in the commit. Effects of agreements follow the last transaction.
    pub(crate) leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub(super) time: u64,
    /// Transaction id; zero for the effect of a timer.
    pub(super) id: String,
    /// Body id; zero for the effect of a timer.
    pub(super) body: String,
    /// Address of the issuer; for the effect of an agreement, of its first party.
    pub(crate) issuer: String,
    /// Payload of the body.
    pub(super) content: PayloadView,
}

impl DeviceEvent {
    /// The event of the applied transaction `id`. `None` for other payloads, and after pruning.
    pub(crate) fn stored(
        store: &dyn Store,
        place: Place,
        id: &TxId,
        kind: NetworkKind,
    ) -> Option<Self> {
        let found = stored(store, id).filter(|(_, body)| body.payload.is_device_operation());
        let (body_id, body) = found?;
        Some(Self {
            commit: place.index.0,
            leaf: place.number,
            time: Archive::new(store).record(place.index)?.time.as_millis(),
            id: id.to_string(),
            body: body_id.to_string(),
            issuer: body.issuer.text(kind),
            content: PayloadView::of(&body, kind),
        })
    }
}
