//! Management routes: the operator reads and changes devices, with one record per device.
//!
//! Invariant: one layer checks the operator token for all of them. No answer contains a secret.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::{Path, RawQuery, Request, State},
    http::{HeaderMap, HeaderValue, StatusCode, header::CACHE_CONTROL},
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use weft_api::GatewayDescription;
use weft_formats::form;
use weft_registry::{
    ChangeError, CommandChange, DeviceChange, DeviceFiles, DeviceName, NewEntry, PrivacyChange,
    PrivateDevices, ProfileChange, QuotaRequest, RetentionChange,
};
use weft_routes::{
    audiences::{DEVICE_ADDITION, DEVICE_CHANGES, DEVICE_SETTINGS},
    routes,
};

use super::{Http, Routes, json_answer, login, problem_text, read_body};
use crate::upload::Refusal;

/// Maximum length of a request body, in bytes. A longer one gets 413.
const BODY_BYTES_MAX: usize = 256 << 10;

/// Maximum and default number of records in a page.
const PAGE_MAX: usize = 10_000;

/// The members that make the body of a change another type than a [`DeviceChange`].
#[derive(Default, Deserialize)]
struct Members {
    commands: Option<IgnoredAny>,
    max_age_ms: Option<IgnoredAny>,
    keep_ms: Option<IgnoredAny>,
    erase: Option<IgnoredAny>,
    private: Option<IgnoredAny>,
    shown_name: Option<IgnoredAny>,
    remove: Option<IgnoredAny>,
    quota: Option<IgnoredAny>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "management";

        /// Returns the account of the gateway, and its endpoint for readers.
        get "/admin" => describe, &DEVICE_SETTINGS, (
            security(("operator_token" = [])),
            responses((status = 200, body = GatewayDescription)),
        );

        /// Lists the records in `devices`, in the order of their names.
        get "/admin/devices" => list, &DEVICE_SETTINGS, (
            security(("operator_token" = [])),
            params(
                ("after" = Option<String>, Query, description = "`next` of the previous page"),
                ("limit" = Option<usize>, Query, minimum = 1, maximum = 10000),
            ),
            responses((status = 200, body = Object)),
        );

        /// Returns the record of a device. docs/reference/management.md has its members.
        get "/admin/devices/{name}" => show, &DEVICE_SETTINGS, (
            security(("operator_token" = [])),
            responses((status = 200, body = Object)),
        );

        /// Adds a device with the `token` of the request. A repeat has no further effect.
        put "/admin/devices/{name}" => add, &DEVICE_ADDITION, (
            security(("operator_token" = [])),
            request_body = Object,
            responses((status = 201)),
        );

        /// Changes a device. The change is on disk, and applies to the next message.
        patch "/admin/devices/{name}" => change, &DEVICE_CHANGES, (
            security(("operator_token" = [])),
            request_body = Object,
            responses((status = 204)),
        );
    }
}

pub(super) fn router(http: &Arc<Http>) -> Router<Arc<Http>> {
    weft_routes::router(routes()).route_layer(from_fn_with_state(http.clone(), authenticate))
}

/// Returns the refusal of a request without the operator token.
pub(super) fn refuse_stranger(http: &Http, headers: &HeaderMap) -> Option<Response> {
    if http.operator.matches(login::header_token(headers, "operator").as_bytes()) {
        return None;
    }
    http.ingest.refused(&Refusal::Login);
    let detail = "authentication failed: send the token of operator.token, which lies beside the \
        registry of this gateway";
    Some(problem_text(StatusCode::UNAUTHORIZED, "login", detail, None))
}

/// `http.cors_origins` is meant for devices, so no web page may use the operator token.
async fn authenticate(State(http): State<Arc<Http>>, request: Request, next: Next) -> Response {
    if let Some(refusal) = refuse_stranger(&http, request.headers()) {
        return refusal;
    }
    if login::is_from_page(request.headers()) {
        let detail = "web pages cannot manage devices; send the request from a server";
        return problem_text(StatusCode::FORBIDDEN, "forbidden", detail, None);
    }
    let mut response = next.run(request).await;
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn describe(State(http): State<Arc<Http>>) -> Result<Response, Response> {
    let management = &http.management;
    let private = management.read(|registry| Ok(PrivateDevices::load(registry)?));
    let endpoint = private.await.map_err(refused)?.and_then(|private| private.endpoint().ok());
    let address = management.address().await;
    Ok(answer(&GatewayDescription {
        account: management.account.first_key(),
        address,
        endpoint: endpoint.map(|endpoint| format!("{}@{}", endpoint.id, endpoint.address)),
        routes: routes().iter().map(|route| format!("{} {}", route.method, route.path)).collect(),
    }))
}

async fn list(
    State(http): State<Arc<Http>>,
    RawQuery(query): RawQuery,
) -> Result<Response, Response> {
    let (after, limit) = parse_paging(&query.unwrap_or_default()).map_err(refused)?;
    let page = http.management.read(move |registry| {
        Ok(answer(&DeviceFiles::load(registry)?.page(after.as_ref(), limit)))
    });
    page.await.map_err(refused)
}

async fn show(
    State(http): State<Arc<Http>>,
    Path(name): Path<String>,
) -> Result<Response, Response> {
    let name = parse_name(&name).map_err(refused)?;
    let record = http.management.read(move |registry| {
        let record = DeviceFiles::load(registry)?.record(&name);
        record.ok_or_else(|| ChangeError::unknown(registry, &name))
    });
    Ok(answer(&record.await.map_err(refused)?))
}

async fn add(
    State(http): State<Arc<Http>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, Response> {
    let entry: NewEntry = parse_json(&read(&headers, body).await?).map_err(refused)?;
    let name = parse_name(&name).map_err(refused)?;
    let added = http.management.change(move |registry| {
        entry.apply(registry, &name)?;
        tracing::info!(device = %name, "the operator added a device");
        Ok(())
    });
    added.await.map(|()| StatusCode::CREATED).map_err(refused)
}

async fn change(
    State(http): State<Arc<Http>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, Response> {
    let bytes = read(&headers, body).await?;
    let name = parse_name(&name).map_err(refused)?;
    let members = parse_json::<Members>(&bytes).unwrap_or_default();
    let changed = if members.commands.or(members.max_age_ms).is_some() {
        let change: CommandChange = parse_json(&bytes).map_err(refused)?;
        http.management.change(move |registry| change.apply(registry, &name)).await
    } else if members.keep_ms.or(members.erase).is_some() {
        change_retention(&http, name, parse_json(&bytes).map_err(refused)?).await
    } else if members.private.is_some() {
        change_privacy(&http, name, parse_json(&bytes).map_err(refused)?).await
    } else if members.shown_name.or(members.remove).is_some() {
        change_profile(&http, name, parse_json(&bytes).map_err(refused)?).await
    } else if members.quota.is_some() {
        change_quota(&http, name, parse_json(&bytes).map_err(refused)?).await
    } else {
        change_device(&http, name, parse_json(&bytes).map_err(refused)?).await
    };
    changed.map(|()| StatusCode::NO_CONTENT).map_err(refused)
}

async fn change_device(
    http: &Http,
    name: DeviceName,
    change: DeviceChange,
) -> Result<(), ChangeError> {
    let devices = http.management.devices.clone();
    let changed = http.management.change(move |registry| {
        if change.enabled == Some(true) {
            // Announced first, or the site would take the returning device for a new one and
            // withhold its shares.
            devices.tell_site(|rights| rights.note_enabling(&name))?;
        }
        change.apply(registry, &name)?;
        let has_new_token = change.token.is_some();
        tracing::info!(
            device = %name, enabled = change.enabled, has_new_token,
            "the operator changed a device"
        );
        Ok(())
    });
    changed.await
}

async fn change_privacy(
    http: &Http,
    name: DeviceName,
    change: PrivacyChange,
) -> Result<(), ChangeError> {
    let now = http.clock.date(http.clock.now());
    let changed = http.management.change(move |registry| {
        change.apply(registry, &name, now)?;
        tracing::info!(
            device = %name, private = change.private,
            "the operator changed the privacy of a device"
        );
        Ok(())
    });
    changed.await
}

async fn change_profile(
    http: &Http,
    name: DeviceName,
    change: ProfileChange,
) -> Result<(), ChangeError> {
    let changed = http.management.change(move |registry| {
        change.apply(registry, &name)?;
        tracing::info!(device = %name, ?change, "the operator renamed or removed a device");
        Ok(())
    });
    changed.await
}

async fn change_quota(
    http: &Http,
    name: DeviceName,
    QuotaRequest { quota }: QuotaRequest,
) -> Result<(), ChangeError> {
    let changed = http.management.change(move |registry| {
        quota.apply(registry, &name)?;
        tracing::info!(device = %name, ?quota, "the operator changed the quota of a device");
        Ok(())
    });
    changed.await
}

/// The network's time limits an erasure, so a clock that is ahead erases no future readings.
async fn change_retention(
    http: &Http,
    name: DeviceName,
    change: RetentionChange,
) -> Result<(), ChangeError> {
    let now = http.clock.date(http.clock.now());
    let changed = http.management.change(move |registry| {
        change.apply(registry, &name, now)?;
        tracing::info!(device = %name, ?change, "the operator deletes private readings");
        Ok(())
    });
    changed.await?;
    http.management.apply_deletions().await
}

fn parse_name(text: &str) -> Result<DeviceName, ChangeError> {
    text.parse::<DeviceName>().map_err(|error| ChangeError::Invalid(error.to_string()))
}

fn parse_paging(query: &str) -> Result<(Option<DeviceName>, usize), ChangeError> {
    let mut fields = BTreeMap::from_iter(
        form::fields(query).map(|field| (field.name.to_string(), field.value.to_string())),
    );
    let after = fields.remove("after").map(|name| parse_name(&name)).transpose()?;
    let limit = fields.remove("limit").map_or(Some(PAGE_MAX), |text| text.parse().ok());
    match limit.filter(|limit| fields.is_empty() && (1..=PAGE_MAX).contains(limit)) {
        Some(limit) => Ok((after, limit)),
        None => Err(ChangeError::Invalid(format!(
            "invalid query; the parameters are after=NAME, and limit with 1 to {PAGE_MAX}"
        ))),
    }
}

async fn read(headers: &HeaderMap, body: Body) -> Result<Vec<u8>, Response> {
    let too_long = |bytes| {
        let detail = format!("the request has {bytes} bytes; the limit is {BODY_BYTES_MAX}");
        problem_text(StatusCode::PAYLOAD_TOO_LARGE, ChangeError::INVALID, &detail, None)
    };
    read_body(headers, body, BODY_BYTES_MAX, too_long).await
}

fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ChangeError> {
    serde_json::from_slice(bytes)
        .map_err(|error| ChangeError::Invalid(format!("invalid request: {error}")))
}

fn answer(value: &impl Serialize) -> Response {
    json_answer(serde_json::to_vec(value).expect("the content of a TOML file is valid JSON"))
}

fn refused(error: ChangeError) -> Response {
    let status = match error.code() {
        ChangeError::INVALID => StatusCode::BAD_REQUEST,
        ChangeError::UNKNOWN => StatusCode::NOT_FOUND,
        ChangeError::EXISTS | ChangeError::NAME_TAKEN | ChangeError::PRIVATE => {
            StatusCode::CONFLICT
        }
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    problem_text(status, error.code(), &error.to_string(), None)
}
