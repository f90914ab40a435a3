//! Devices with their counts and commands, and the defaults of a site.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use tokio::task::spawn_blocking;
use weft_core::device::DeviceState;
use weft_registry::{
    CommandChange, DeviceChange, DeviceFiles, DeviceName, DeviceRecord, DeviceUpdate,
    RetentionChange,
};
use weft_routes::routes;
use weft_sdk::{
    Command, CommandReport, CountOptions, DeviceToken, DisableReason, Error, ErrorKind,
    ListedDevice, NewDevice, StreamCount, devices::registry::Request,
};
use weft_site_api::{
    api::CountRequest,
    credentials::{CredentialKind, LoginRole},
};

use super::{Answer, JsonBody, Routes};
use crate::{
    access::{
        audiences::{DEVICES, MONEY, OPERATING, VIEWING},
        caller::LoggedIn,
    },
    credentials,
    journal::Effect,
    owner::claims::ClaimLock,
    signers,
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Lists the devices.
        get "/site/v1/devices" => list, (VIEWING, Effect::None), (
            operation_id = "listDevices", responses((status = 200, body = Vec<ListedDevice>)),
        );

        /// Adds a device.
        ///
        /// The name of a removed device is refused until that device is retired.
        post "/site/v1/devices" => add, (DEVICES, Effect::DEVICE), (
            operation_id = "addDevice", request_body = NewDevice,
            responses((status = 200, body = DeviceToken)),
        );

        /// Starts the counts of streams.
        ///
        /// Without this call, a stream gets its count before its first proof.
        post "/site/v1/counts" => count, (MONEY, Effect::None), (
            operation_id = "countStreams", request_body = CountRequest,
            responses((status = 200, body = Vec<StreamCount>)),
        );

        /// Enables, disables or renames a device, or changes its commands.
        ///
        /// The body has one member. During a standstill, a device is disabled only at the gateway.
        /// Null in place of a definition removes that command.
        patch "/site/v1/devices/{name}" => change, (DEVICES, Effect::DEVICE), (
            operation_id = "changeDevice", request_body = DeviceUpdate,
            responses((status = 200, body = ())),
        );

        /// Disables and hides a device; its readings and shares stay.
        delete "/site/v1/devices/{name}" => remove, (DEVICES, Effect::DEVICE), (
            operation_id = "removeDevice", responses((status = 200, body = ())),
        );

        /// Replaces the token of a device, and brings a removed one back.
        post "/site/v1/devices/{name}/tokens" => replace_token, (DEVICES, Effect::DEVICE), (
            operation_id = "replaceDeviceToken", responses((status = 200, body = DeviceToken)),
        );

        /// Sends a command as the owner.
        ///
        /// A command that has not arrived is a refusal. With the code `open`, it may have.
        post "/site/v1/commands" => send_command, (OPERATING, Effect::None), (
            operation_id = "sendCommand", request_body = Command,
            responses((status = 200, body = CommandReport)),
        );
    }
}

async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedDevice>> {
    Ok(Json(site.client.devices().await?))
}

/// A device of a site has an owner, and is private unless the request says otherwise.
async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(mut device): JsonBody<NewDevice>,
) -> Answer<DeviceToken> {
    if device.private && device.public {
        return Err(Error::usage("a device is private or public").next("select one").into());
    }
    if device.listen.is_some() {
        return Err(Error::usage("a site has one endpoint for all readers")
            .next("change its port with `weft up --set ports.readers=PORT`")
            .into());
    }
    site.require_progress()?;
    let lock = ClaimLock::take(&site).await?;
    login.may_add(&site, &device).await?;
    device.claim = true;
    device.private = !device.public;
    device.input.keep_levels.get_or_insert(true);
    let token = match signers::published(&site, &[&device.name]).await?.is_empty() {
        true => site.client.internal().add_with_free_name(&device).await?,
        false => site.client.add_device(&device).await?,
    };
    drop(lock);
    hand_over(&site, &login, token)
}

async fn count(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<CountRequest>,
) -> Answer<Vec<StreamCount>> {
    site.require_progress()?;
    let streams = Vec::from_iter(request.streams.iter().map(String::as_str));
    let counts = site.client.count_streams(&streams, &CountOptions::default()).await?;
    site.counter.note_counted(counts.iter().map(|count| count.stream.as_str()));
    Ok(Json(counts))
}

async fn change(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(update): JsonBody<DeviceUpdate>,
) -> Answer<()> {
    let record = find_record(&site, &name).await?;
    login.may_change(&site, &record)?;
    let client = site.client.internal();
    match update {
        DeviceUpdate::Enabled(true) => enable(&site, &record).await?,
        DeviceUpdate::Enabled(false) => disable(&site, &record).await?,
        DeviceUpdate::ShownName(shown) => {
            client.manager()?.rename(&record.name, &shown).await?;
        }
        DeviceUpdate::Quota(change) => {
            client.set_device_quota(&record.name, change).await?;
        }
        DeviceUpdate::Erase(span) => {
            login.require(LoginRole::Owner, "an erasure")?;
            let change = RetentionChange::erasing(span);
            client.registry()?.send(&record.name, Request::Retention(change)).await?;
        }
        DeviceUpdate::Commands(commands) => {
            let change = CommandChange { commands, ..CommandChange::default() };
            client.registry()?.send(&record.name, Request::Commands(change)).await?;
        }
    }
    Ok(Json(()))
}

/// Needs the ledger only for a device that is disabled there.
async fn enable(site: &Site, record: &DeviceRecord) -> Result<(), Error> {
    if let Some(claim) = &record.claim
        && site.node_client().device(&claim.address).await?.state != DeviceState::Enabled
    {
        site.require_progress()?;
        return site.client.enable_device(record.name.as_str()).await.map(drop);
    }
    set_entry_enabled(site, &record.name, true).await
}

/// The gateway refuses the device at once. During a standstill, the ledger stays as it is.
async fn disable(site: &Site, record: &DeviceRecord) -> Result<(), Error> {
    if record.entry.is_some() {
        set_entry_enabled(site, &record.name, false).await?;
        if site.require_progress().is_err() {
            return Ok(());
        }
    }
    site.require_progress()?;
    site.client.disable_device(record.name.as_str(), DisableReason::Unspecified).await.map(drop)
}

/// Enables or disables only the entry at the gateway. Waits for no change of the ledger.
async fn set_entry_enabled(site: &Site, name: &DeviceName, enabled: bool) -> Result<(), Error> {
    let change = DeviceChange { enabled: Some(enabled), ..DeviceChange::default() };
    site.client.internal().registry()?.change(name, change).await
}

async fn remove(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
) -> Answer<()> {
    let record = find_record(&site, &name).await?;
    login.may_change(&site, &record)?;
    refuse_source(&site, &record.name)?;
    site.client.internal().manager()?.remove(&record.name).await?;
    Ok(Json(()))
}

/// An agreement would go on without the readings of a removed device, and pay as for a gap.
pub(crate) fn refuse_source(site: &Site, name: &DeviceName) -> Result<(), Error> {
    if !site.parts()?.access.has_agreement(name) {
        return Ok(());
    }
    let cause = format!("the payments of an agreement depend on {name}");
    Err(Error::new(ErrorKind::Refused, cause).next(format!(
        "end it with `weft agree settle`, or lock the sensor out with `weft device off {name}`"
    )))
}

async fn replace_token(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
) -> Answer<DeviceToken> {
    let record = find_record(&site, &name).await?;
    login.may_change(&site, &record)?;
    if record.removed {
        site.history.require_one()?;
        if let Some(token) = site.client.internal().restore_device(&name, None).await? {
            return hand_over(&site, &login, token);
        }
    }
    hand_over(&site, &login, site.client.replace_device_token(&name).await?)
}

/// A login that has ended meanwhile does not learn the token.
fn hand_over(site: &Site, login: &LoggedIn, token: DeviceToken) -> Answer<DeviceToken> {
    credentials::record(site, login, CredentialKind::Device, &token.name)?;
    Ok(Json(token))
}

async fn send_command(
    State(site): State<Arc<Site>>,
    JsonBody(command): JsonBody<Command>,
) -> Answer<CommandReport> {
    Ok(Json(site.client.command(&command, Some(&site.local_url()?)).await?))
}

/// All devices, also the removed ones.
pub(crate) async fn records(site: &Site) -> Result<Vec<DeviceRecord>, Error> {
    Ok(load_files(site).await?.page(None, usize::MAX).devices)
}

pub(crate) async fn load_files(site: &Site) -> Result<DeviceFiles, Error> {
    let registry = site.plan.registry.clone();
    Ok(spawn_blocking(move || DeviceFiles::load(&registry)).await.map_err(Error::failed)??)
}

/// The record of the device with exactly this name.
pub(crate) async fn find_record(site: &Site, name: &str) -> Result<DeviceRecord, Error> {
    let files = load_files(site).await?;
    name.parse().ok().and_then(|name| files.record(&name)).ok_or_else(|| {
        Error::new(ErrorKind::NotFound, format!("the site has no device {name:?}"))
            .next("check the name in the list of devices")
    })
}
