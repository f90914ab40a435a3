//! Alarm rules. These routes need no progress of the ledger.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use weft_sdk::site::credentials::CredentialKind;

use super::{Answer, JsonBody};
use crate::{
    access::caller::LoggedIn,
    alarms::{self, ListedRule, NewRule},
    credentials,
    site::Site,
};

pub(super) async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(new): JsonBody<NewRule>,
) -> Answer<ListedRule> {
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
