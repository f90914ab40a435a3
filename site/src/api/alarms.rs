//! Alarm rules. These routes need no progress of the ledger.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};

use super::{Answer, JsonBody};
use crate::{
    alarms::{self, ListedRule, NewRule},
    site::Site,
};

pub(super) async fn add(
    State(site): State<Arc<Site>>,
    JsonBody(new): JsonBody<NewRule>,
) -> Answer<ListedRule> {
    Ok(Json(alarms::add(&site, new).await?))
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
