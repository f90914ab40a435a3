//! Named receivers. These routes need no progress of the ledger.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use weft_sdk::site::credentials::CredentialKind;

use super::{Answer, JsonBody};
use crate::{
    access::caller::LoggedIn,
    alarms::{NamedReceiver, NewReceiver, receivers},
    credentials,
    site::Site,
};

pub(super) async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(new): JsonBody<NewReceiver>,
) -> Answer<NamedReceiver> {
    let added = receivers::add(&site, &login, new).await?;
    credentials::record(&site, &login, CredentialKind::Receiver, &added.name)?;
    Ok(Json(added))
}

pub(super) async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<NamedReceiver>> {
    Ok(Json(receivers::list(&site)))
}

pub(super) async fn test(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<NamedReceiver> {
    Ok(Json(receivers::test(&site, &name).await?))
}

pub(super) async fn remove(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<NamedReceiver> {
    Ok(Json(receivers::remove(&site, &name)?))
}
