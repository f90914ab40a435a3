//! Routes for the holder of a link: the final readings and the commands that its Grants open.
//!
//! Invariants: a GET uses nothing up. The gateway decides about each reading and each command by
//! the Grant, and writes its access receipt.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{
    Extension, Json,
    extract::{Query, Request, State, rejection::QueryRejection},
    http::{HeaderMap, header::AUTHORIZATION},
    response::Response,
};
use serde::Serialize;
use tokio::time::sleep;
use weft_api::{commands::EXPIRY_DEFAULT, machine_time};
use weft_core::{
    address::Address,
    device::{Grant, Scope},
    time::Time,
};
use weft_gateway::hosted::{FieldQuery, HostedReader, HostedSender, NewestQuery, NewestRow};
use weft_registry::{CommandDefinition, CommandName, DeviceRecord};
use weft_routes::routes;
use weft_sdk::{
    Command, CommandReport, Error, ErrorKind,
    commands::require_success,
    grants::{start_of, streams_of},
};
use weft_site_api::credentials::CredentialKind;

use super::{
    Answer, JsonBody, Refusal, Routes, devices::find_record, overview::SENSOR_STREAMS_MAX,
    readings::prove_waiting, values::StateParams,
};
use crate::{
    access::audiences::GUESTS,
    front::{GatewayRoutes, bearer_token},
    journal::Effect,
    readings::failure,
    site::{Site, stalled_since},
    values::{
        Descriptions, is_housekeeping, rhythm,
        sensors::{self, NewestReading},
        switches::{self, SwitchState},
        timeline::{Timeline, TimelineBuilder},
    },
};

/// The time in which a relay reports its new state.
const REPLY_TIME: Duration = Duration::from_secs(1);

/// Answer of `GET /guest/share`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct GuestShare {
    /// Name of the site.
    site: String,
    device: String,
    /// The earliest reading that the link opens; 0 for all history.
    since: u64,
    until: Option<u64>,
    shown_name: Option<String>,
    /// Whether the link has a Grant for commands.
    may_switch: bool,
    /// The commands that the link may send now, each with only its values.
    commands: BTreeMap<String, CommandDefinition>,
    /// The time of the site.
    now: u64,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GuestValues {
    streams: Vec<NewestReading>,
    states: BTreeMap<String, SwitchState>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "guests";

        /// Returns the device and the period of a link.
        get "/site/v1/guest/share" => share, (GUESTS, Effect::None), (
            operation_id = "guestShare", responses((status = 200, body = GuestShare)),
        );

        /// Returns the final readings of a link, with the parameters and the answer of
        /// `/v1/series`.
        get "/site/v1/guest/series" => series, (GUESTS, Effect::None), (
            operation_id = "guestSeries", params(weft_api::SeriesParams),
            responses((status = 200, body = weft_series::SeriesPage)),
        );

        /// Returns the newest final readings of a link, and the states of its commands.
        get "/site/v1/guest/values" => values, (GUESTS, Effect::None), (
            operation_id = "guestValues", responses((status = 200, body = GuestValues)),
        );

        /// As `/site/v1/states`, for the final readings of a link.
        get "/site/v1/guest/states" => states, (GUESTS, Effect::None), (
            operation_id = "guestStates", params(StateParams),
            responses((status = 200, body = Timeline)),
        );

        /// Sends a command that a link permits.
        ///
        /// An id has up to 47 characters.
        post "/site/v1/guest/commands" => send_command, (GUESTS, Effect::None), (
            operation_id = "guestCommand", request_body = Command,
            responses((status = 200, body = CommandReport)),
        );
    }
}

async fn share(State(site): State<Arc<Site>>, headers: HeaderMap) -> Answer<GuestShare> {
    let grant = find_grant(&site, &headers).await?;
    let device = device_of(&grant);
    let record = find_record(&site, &device).await?;
    let sender = sender_of(&site, &grant)?;
    let commands = allowed_commands(&site, &grant, &record).await?.into_iter();
    let commands = commands.map(|(name, it)| (name.to_string(), only_values(it))).collect();
    Ok(Json(GuestShare {
        site: site.name().to_owned(),
        device,
        shown_name: record.shown_name,
        commands,
        may_switch: sender.is_some(),
        since: start_of(&grant.rights).map_or(0, Time::as_millis),
        until: grant.expiry.map(Time::as_millis),
        now: machine_time().as_millis(),
    }))
}

async fn series(
    State(site): State<Arc<Site>>,
    Extension(gateway): Extension<GatewayRoutes>,
    mut request: Request,
) -> Result<Response, Refusal> {
    let grant = find_grant(&site, request.headers()).await?;
    let reader = reader_of(&grant)?;
    let path = format!("/v1/series?{}", request.uri().query().unwrap_or_default());
    *request.uri_mut() = path.parse().map_err(Error::usage)?;
    request.headers_mut().remove(AUTHORIZATION);
    request.extensions_mut().insert(reader);
    Ok(gateway.call(request).await)
}

/// The newest final readings, described as on Home, with the state of each command of the link.
async fn values(State(site): State<Arc<Site>>, headers: HeaderMap) -> Answer<GuestValues> {
    let grant = find_grant(&site, &headers).await?;
    let device = device_of(&grant);
    let query = NewestQuery {
        prefix: format!("{device}/"),
        is_minor: is_housekeeping,
        series_max: SENSOR_STREAMS_MAX,
    };
    let rows = site.parts()?.guest_rows.newest(reader_of(&grant)?, query).await.map_err(failure)?;
    let convert =
        |NewestRow { stream, tags, values, time }| NewestReading::new(stream, tags, time, values);
    let mut streams = Vec::from_iter(rows.into_iter().map(convert));
    rhythm::add_limits(&site, &mut streams).await;
    sensors::describe(&Descriptions::of(&site), &mut streams, machine_time().as_millis());
    let commands = allowed_commands(&site, &grant, &find_record(&site, &device).await?).await?;
    Ok(Json(GuestValues { states: switches::states(&commands, &streams), streams }))
}

async fn states(
    State(site): State<Arc<Site>>,
    headers: HeaderMap,
    params: Result<Query<StateParams>, QueryRejection>,
) -> Answer<Timeline> {
    let grant = find_grant(&site, &headers).await?;
    let Query(params) = params.map_err(Error::usage)?;
    let tags = params.tags()?;
    let period = params.period();
    let value = Descriptions::of(&site).value(&params.stream, &tags, &params.field);
    let timeline = TimelineBuilder::new(value, &period);
    let query = FieldQuery { stream: params.stream, tags, field: params.field, period };
    let timeline = site.parts()?.guest_rows.visit(reader_of(&grant)?, query, timeline).await;
    Ok(Json(timeline.map_err(failure)?.finish()))
}

async fn send_command(
    State(site): State<Arc<Site>>,
    headers: HeaderMap,
    JsonBody(mut command): JsonBody<Command>,
) -> Answer<CommandReport> {
    let grant = find_grant(&site, &headers).await?;
    let refused = || {
        Error::new(ErrorKind::Refused, "this link does not switch that device")
            .next("ask its sender for another one")
    };
    let sender = sender_of(&site, &grant)?.ok_or_else(refused)?;
    // The gateway's refusal would tell which other devices exist.
    if command.device != device_of(&grant) {
        return Err(refused().into());
    }
    // All guests have one account, and must not get the results of each other.
    command.id = command.id.map(|id| format!("{:.16}-{id}", grant.id.to_string()));
    command.expires_ms = command.expires_ms.map(|ms| ms.min(EXPIRY_DEFAULT.as_millis()));
    let report = site.parts()?.commands.send(sender, command).await.map_err(Error::failed)?;
    let report = require_success(report)?;
    // A guest reads only proved readings, and would otherwise see the old state for a minute.
    tokio::spawn(async move {
        sleep(REPLY_TIME).await;
        if let Err(error) = prove_waiting(&site).await {
            tracing::debug!(%error, "a guest sees the effect of a command later");
        }
    });
    Ok(Json(report))
}

async fn allowed_commands(
    site: &Site,
    reading: &Grant,
    record: &DeviceRecord,
) -> Result<BTreeMap<CommandName, CommandDefinition>, Error> {
    let Some((sender, set)) = sender_of(site, reading)?.zip(record.commands.as_ref()) else {
        return Ok(BTreeMap::new());
    };
    let allowed = site.parts()?.commands.allowed(sender, record.name.as_str()).await;
    let mut commands = set.commands.clone();
    commands.retain(|name, _| allowed.contains(&name.to_string()));
    Ok(commands)
}

fn reader_of(reading: &Grant) -> Result<HostedReader, Error> {
    Ok(HostedReader {
        account: account_of(reading)?,
        device: reading.rights.device.ok_or_else(ended)?,
        grant: reading.id,
        streams: Scope::all(),
    })
}

fn account_of(reading: &Grant) -> Result<Address, Error> {
    Ok(reading.rights.receiver.account().ok_or_else(ended)?.address)
}

fn device_of(reading: &Grant) -> String {
    streams_of(&reading.rights).as_str().split('/').next().unwrap_or_default().to_owned()
}

/// `None` for a link without commands.
fn sender_of(site: &Site, reading: &Grant) -> Result<Option<HostedSender>, Error> {
    let access = site.access.get();
    let guest = access.guest(&reading.id.to_string());
    let Some(grant) = guest.and_then(|guest| guest.commands.as_ref()) else { return Ok(None) };
    let account = account_of(reading)?;
    Ok(Some(HostedSender { account, grant: grant.parse().map_err(Error::failed)? }))
}

/// Leaves out topics and payload, which can have a secret of the device.
fn only_values(definition: CommandDefinition) -> CommandDefinition {
    let CommandDefinition { values, range, step, .. } = definition;
    CommandDefinition { values, range, step, ..CommandDefinition::default() }
}

/// The Grant of the secret in `headers`, if that Grant is in force.
async fn find_grant(site: &Site, headers: &HeaderMap) -> Result<Grant, Error> {
    let secret = bearer_token(headers).unwrap_or_default();
    let access = site.access.get();
    let found = access.links.iter().find(|(_, link)| link.secret.matches(secret.as_bytes()));
    let (grant, _) = found.ok_or_else(ended)?;
    site.last_uses.note(CredentialKind::Link, grant, machine_time().as_millis());
    let id = grant.parse().map_err(Error::failed)?;
    if stalled_since(&site.node).is_some() {
        let cause = "the site cannot check this link now, because its ledger stands still";
        return Err(Error::new(ErrorKind::Unreachable, cause)
            .with_code("stalled")
            .next("retry later"));
    }
    match site.node_client().grant(id).await {
        Ok(info) if !info.void && !info.decoded().is_over(machine_time()) => {
            Ok(info.decoded().clone())
        }
        Err(error) if error.is_transient() => Err(error.into()),
        _ => Err(ended()),
    }
}

fn ended() -> Error {
    Error::new(ErrorKind::Refused, "this link has ended, or is incomplete")
        .with_code("login")
        .next("ask its sender for a new one")
}
