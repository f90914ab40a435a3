//! JSON representation of the applied changes of devices and Grants.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    digest::TxId,
    machine::{Archive, Place},
};
use weft_storage::Store;

use crate::api::{routes::account_history::stored, views::PayloadView};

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
