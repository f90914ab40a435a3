//! Devices: one by its address, those of an owner, and the history of one.

use axum::{Json, extract::State, http::StatusCode};
use serde::{Deserialize, Serialize};
use weft_core::{
    address::Address,
    device::{Device, DeviceState},
    digest::KeyId,
    machine::Archive,
};

use super::{DeviceEvent, LedgerState};
use crate::api::{
    SharedApi,
    history::{behind, place_at},
    network::hex,
    params::{Cursor, Paging, Params, Segment, page},
    problem::{ApiResult, Problem},
    routing::{Routes, routes},
};

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/devices/{address}" => device,
        get "/v1/devices" => devices,
        get "/v1/devices/{address}/history" => changes,
    }
}

/// Claimed device.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DeviceView {
    /// Address of the device.
    address: String,
    /// Address of the owner.
    owner: String,
    /// Ownership generation: 1 at the claim, plus 1 for each sale.
    generation: u32,
    /// Ledger time at which the generation began, in ms since the Unix epoch.
    since: u64,
    /// Whether bodies of the device take effect.
    enabled: bool,
    /// Reason of a disabled device: `unspecified`, `maintenance`, `stolen`, `compromised` or
    /// `sold`.
    reason: Option<String>,
    /// Id of the key that signs while the device is enabled; null after a sale without a new key.
    key: Option<String>,
    /// Manufacturer batch that the claim proved.
    origin: Option<OriginView>,
    /// Open sale.
    sale: Option<SaleView>,
    /// Id of the agreement that prevents sale and retirement until it ends.
    lock: Option<String>,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// The Device, encoded in hexadecimal.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

/// Statement of a manufacturer. Every account can make one.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct OriginView {
    /// Address of the account that published the batch.
    manufacturer: String,
    /// Model.
    model: String,
    /// Ledger time of the batch, in ms since the Unix epoch.
    made: u64,
}

/// Offer to sell a device.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SaleView {
    /// Address of the only account that may buy; null for any account.
    buyer: Option<String>,
    /// Price in base units, as a decimal string.
    price: String,
    /// Last ledger time of a purchase, in ms since the Unix epoch.
    expiry: u64,
}

impl DeviceView {
    fn of(device: &Device, LedgerState { kind, commit, time, .. }: LedgerState<'_>) -> Self {
        Self {
            address: device.id.text(kind),
            owner: device.owner.text(kind),
            generation: device.generation,
            since: device.since.as_millis(),
            enabled: device.state == DeviceState::Enabled,
            reason: match device.state {
                DeviceState::Enabled => None,
                DeviceState::Disabled(reason) => Some(reason.to_string()),
            },
            key: device.key.map(|key| key.to_string()),
            origin: device.origin.as_ref().map(|origin| OriginView {
                manufacturer: origin.manufacturer.text(kind),
                model: origin.model.to_string(),
                made: origin.made.as_millis(),
            }),
            sale: device.open_sale(time).map(|sale| SaleView {
                buyer: sale.buyer.map(|buyer| buyer.text(kind)),
                price: sale.price.to_string(),
                expiry: sale.expiry.as_millis(),
            }),
            lock: device.lock.map(|agreement| agreement.to_string()),
            bond: device.bond.to_string(),
            bytes: hex(device),
            commit: commit.0,
        }
    }
}

impl LedgerState<'_> {
    /// Returns a device, or the reason why the account is none.
    pub(super) fn device(&self, address: &Address) -> ApiResult<Device> {
        self.archive.device(address).ok_or_else(|| {
            let text = address.text(self.kind);
            if self.archive.generation(address).is_none() {
                let detail = format!("device {text} is retired; its address cannot be used again");
                return Problem::new(StatusCode::NOT_FOUND, "retired", detail);
            }
            Problem::not_found(format!(
                "device {text} is not claimed; check the address, or use `weft device claim`"
            ))
        })
    }
}

/// Returns a device. Devices exist from protocol 4 on.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/devices/{address}", tag = "devices", params(("address" = String,)),
    responses(
        (status = 200, body = DeviceView),
        (status = 400, body = Problem),
        (status = 404, description = "Not claimed, or `retired`", body = Problem),
    )
))]
async fn device(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Json<DeviceView>> {
    let address = api.address(&text)?;
    api.read_ledger(move |ledger| Ok(Json(DeviceView::of(&ledger.device(&address)?, ledger))))
        .await?
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct OwnerParam {
    /// Address of the owner.
    owner: String,
}

/// Page of devices.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DevicePage {
    /// Devices in ascending order of the bytes of their addresses.
    devices: Vec<DeviceView>,
    /// Cursor of the next page. The list ends where the cursor no longer changes.
    next: String,
}

/// Lists the devices of an owner.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/devices", tag = "devices", params(OwnerParam, Paging),
    responses((status = 200, body = DevicePage), (status = 400, body = Problem))
))]
async fn devices(
    State(api): State<SharedApi>,
    Params(OwnerParam { owner }): Params<OwnerParam>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<DevicePage>> {
    let (owner, (after, limit)) = (api.address(&owner)?, paging.read_ids::<32>()?);
    let after = after.map(|id| Address::of(KeyId(id)));
    let found = api.read_ledger(move |ledger| {
        let addresses = ledger.archive.devices_of(&owner, after, limit);
        // A commit between the two reads can change the owner.
        let owned = |id: &Address| ledger.archive.device(id).filter(|one| one.owner == owner);
        let show = |id: &Address| Some(DeviceView::of(&owned(id)?, ledger));
        let (devices, next) = page(&addresses, after, |last| Some(*last), show);
        DevicePage { devices, next: next.map_or("0".to_owned(), |last| hex(&last)) }
    });
    Ok(Json(found.await?))
}

/// Page of the history of a device.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DeviceHistoryPage {
    /// Changes in ledger order.
    changes: Vec<DeviceEvent>,
    /// Cursor of the next page, valid at every node.
    #[cfg_attr(test, schema(value_type = String))]
    next: Cursor,
}

/// Lists the claim, updates and purchases of a device, as far back as this node keeps commits. Key
/// rotations by the device are in the history of its account.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/devices/{address}/history", tag = "devices",
    params(Paging, ("address" = String,)),
    responses((status = 200, body = DeviceHistoryPage), (status = 400, body = Problem))
))]
async fn changes(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<DeviceHistoryPage>> {
    let (address, (after, limit), kind) = (api.address(&text)?, paging.read()?, api.genesis.kind);
    let found = api.read(move |store| {
        let found = Archive::new(store).device_history(&address, place_at(after), limit);
        let (changes, next) = page(
            &found,
            after,
            |(place, _)| behind(*place),
            |(place, id)| DeviceEvent::stored(store, *place, id, kind),
        );
        DeviceHistoryPage { changes, next }
    });
    Ok(Json(found.await?))
}
