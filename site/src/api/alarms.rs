//! Alarm rules and incidents. These routes need no progress of the ledger.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use weft_sdk::{Error, site::credentials::CredentialKind};
use weft_watch::{Sensor, incidents::Acknowledgement};

use super::{Answer, JsonBody};
use crate::{
    access::caller::LoggedIn,
    alarms::{
        self, IncidentPage, ListedIncident, ListedRule, NewAcknowledgement, NewRule, Pause,
        RuleChange, SensorSelection,
        incidents::{self, IncidentQuery},
    },
    credentials,
    site::Site,
};

pub(super) async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<Value>,
) -> Answer<ListedRule> {
    let name = request.pointer("/rule/name").and_then(Value::as_str).unwrap_or_default().to_owned();
    let new: NewRule = parse(&site, &name, request)?;
    let added = alarms::add(&site, new).await?;
    credentials::record(&site, &login, CredentialKind::Alarm, &added.rule.name)?;
    Ok(Json(added))
}

pub(super) async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedRule>> {
    Ok(Json(alarms::list(&site)))
}

pub(super) async fn test(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<ListedRule> {
    Ok(Json(alarms::test(&site, &name).await?))
}

pub(super) async fn remove(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<ListedRule> {
    Ok(Json(alarms::remove(&site, name).await?))
}

pub(super) async fn edit(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<Value>,
) -> Answer<ListedRule> {
    let change: RuleChange = parse(&site, &name, request)?;
    let edited = alarms::edit(&site, &name, change).await?;
    // The last editor has decided which values go to whom.
    credentials::record(&site, &login, CredentialKind::Alarm, &name)?;
    Ok(Json(edited))
}

/// Reads a request about the rule `name`, which keeps all that the request omits.
fn parse<T: DeserializeOwned>(site: &Site, name: &str, mut request: Value) -> Result<T, Error> {
    alarms::complete(site, name, &mut request);
    serde_json::from_value(request)
        .map_err(|error| Error::usage(format!("invalid request: {error}")))
}

pub(super) async fn pause(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(pause): JsonBody<Pause>,
) -> Answer<ListedRule> {
    Ok(Json(alarms::pause(&site, name, Some(pause), login.name).await?))
}

pub(super) async fn resume(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<ListedRule> {
    Ok(Json(alarms::pause(&site, name, None, None).await?))
}

pub(super) async fn forget(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(selection): JsonBody<SensorSelection>,
) -> Answer<Vec<Sensor>> {
    Ok(Json(alarms::forget(&site, login.actor(), selection).await?))
}

pub(super) async fn list_incidents(
    State(site): State<Arc<Site>>,
    query: Result<Query<IncidentQuery>, QueryRejection>,
) -> Answer<IncidentPage> {
    Ok(Json(incidents::list(&site, &query.map_err(Error::usage)?.0).await?))
}

pub(super) async fn show_incident(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
) -> Answer<ListedIncident> {
    Ok(Json(incidents::show(&site, &id).await?))
}

pub(super) async fn acknowledge(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(new): JsonBody<NewAcknowledgement>,
) -> Answer<Acknowledgement> {
    Ok(Json(incidents::acknowledge(&site, login.actor(), new).await?))
}
