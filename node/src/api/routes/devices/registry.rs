//! Devices: one by its address, all or those of an owner, and the history of one.

use axum::{Json, extract::State, http::StatusCode};
use serde::{Deserialize, Serialize};
use weft_api::{codes, lookups::DeviceHistoryPage, names::PublishedName};
use weft_core::{
    address::Address,
    device::Device,
    digest::KeyId,
    machine::{Archive, Table},
};
use weft_routes::{
    audiences::{INVENTORY, LEDGER_OBJECTS, READINGS},
    routes,
};
use weft_views::DeviceView;

use super::{LedgerState, posted_event};
use crate::api::{
    context::{SharedApi, ledger_state::IndexKey},
    http::{
        params::{Paging, Params, Segment, page},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::{
        Routes,
        account_history::{behind, place_at},
    },
    views::hex,
};

/// Grants to a device that are searched for its name. With more Grants, a view may lack the name.
const NAME_GRANTS_MAX: usize = 256;

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Returns a device. Devices exist from protocol 4 on.
        get "/v1/devices/{address}" => device, Rule::public(&LEDGER_OBJECTS), (
            params(("address" = String, Path)),
            responses(
                (status = 200, body = DeviceView),
                (status = 400, body = Problem),
                (status = 404, description = "Not claimed, or `retired`", body = Problem),
            ),
        );

        /// Lists all devices, or those of an owner.
        get "/v1/devices" => devices, Rule::public(&INVENTORY), (
            params(OwnerParam, Paging),
            responses((status = 200, body = DevicePage), (status = 400, body = Problem)),
        );

        /// Lists the claim, updates and purchases of a device, as far back as this node keeps
        /// commits. Key rotations by the device are in the history of its account.
        get "/v1/devices/{address}/history" => changes, Rule::content(&READINGS), (
            params(Paging, ("address" = String, Path)),
            responses((status = 200, body = DeviceHistoryPage), (status = 400, body = Problem)),
        );
    }
}

impl LedgerState<'_> {
    fn device_view(&self, device: &Device) -> DeviceView {
        let view = DeviceView::new(device, self.kind, self.time, self.commit.0);
        let grants = self.archive.grants_to(&device.id, None, NAME_GRANTS_MAX);
        let names = grants.iter().filter_map(|id| PublishedName::of(&self.grant(id).ok()?));
        match names
            .filter(|name| name.device == device.reference())
            .max_by_key(PublishedName::order)
        {
            Some(PublishedName { name, signer, grant, .. }) => view
                .named(name, signer.text(self.kind))
                .confirmed(self.archive.confirmation(&grant)),
            None => view,
        }
    }

    /// Returns a device, or the reason why the account is none.
    pub(super) fn device(&self, address: &Address) -> ApiResult<Device> {
        self.archive.device(address).ok_or_else(|| {
            let text = address.text(self.kind);
            if self.archive.generation(address).is_none() {
                let detail = format!("device {text} is retired; its address cannot be used again");
                return Problem::new(StatusCode::NOT_FOUND, codes::RETIRED, detail);
            }
            Problem::not_found(format!(
                "device {text} is not claimed; check the address, or use `weft device claim`"
            ))
        })
    }
}

async fn device(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Json<DeviceView>> {
    let address = api.address(&text)?;
    api.read_ledger(move |ledger| Ok(Json(ledger.device_view(&ledger.device(&address)?)))).await?
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct OwnerParam {
    /// Address of the owner. Default: all owners.
    owner: Option<String>,
}

/// Page of devices.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DevicePage {
    /// Devices in ascending order of the bytes of owner and address.
    devices: Vec<DeviceView>,
    /// Cursor of the next page. The list ends where the cursor no longer changes.
    next: String,
}

async fn devices(
    State(api): State<SharedApi>,
    Params(OwnerParam { owner }): Params<OwnerParam>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<DevicePage>> {
    let Some(owner) = owner else { return all_devices(&api, &paging).await.map(Json) };
    let owner = api.address(&owner)?;
    let (after, limit) = paging.read_ids::<32>()?;
    let after = after.map(|id| Address::of(KeyId(id)));
    let found = api.read_ledger(move |ledger| {
        let addresses = ledger.archive.devices_of(&owner, after, limit);
        // A commit between the two reads can change the owner.
        let owned = |id: &Address| ledger.archive.device(id).filter(|one| one.owner == owner);
        let show = |id: &Address| Some(ledger.device_view(&owned(id)?));
        let (devices, next) = page(&addresses, after, |last| Some(*last), show);
        DevicePage { devices, next: next.map_or("0".to_owned(), |last| hex(&last)) }
    });
    Ok(Json(found.await?))
}

async fn all_devices(api: &SharedApi, paging: &Paging) -> ApiResult<DevicePage> {
    let (after, limit) = paging.read_ids::<{ IndexKey::BYTES }>()?;
    let after = after.and_then(IndexKey::from_bytes);
    api.read_ledger(move |ledger| {
        let keys = ledger.scan(Table::Devices, after, limit);
        let (devices, next) = page(
            &keys,
            after,
            |last| Some(*last),
            |key| Some(ledger.device_view(&ledger.archive.device(&Address::of(KeyId(key.id)))?)),
        );
        DevicePage { devices, next: IndexKey::cursor(next) }
    })
    .await
}

async fn changes(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<DeviceHistoryPage>> {
    let address = api.address(&text)?;
    let (after, limit) = paging.read()?;
    let kind = api.genesis.kind;
    let found = api.read(move |store| {
        let found = Archive::new(store).device_history(&address, place_at(after), limit);
        let (changes, next) = page(
            &found,
            after,
            |(place, _)| behind(*place),
            |(place, id)| posted_event(store, *place, id, kind),
        );
        DeviceHistoryPage { changes, next: next.into() }
    });
    Ok(Json(found.await?))
}
