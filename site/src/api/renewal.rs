//! Renewal of the site's secrets. Between the creation of the keys and their confirmation, the
//! caller downloads and checks a backup.

use std::sync::Arc;

use axum::{Json, extract::State};

use super::{Answer, JsonBody};
use crate::{
    renewal::{self, CreatedKeys, Plan, Progress, Request},
    site::Site,
};

pub(super) async fn plan(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<Request>,
) -> Answer<Plan> {
    Ok(Json(renewal::plan(&site, &request).await?))
}

pub(super) async fn create_keys(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<Request>,
) -> Answer<CreatedKeys> {
    Ok(Json(renewal::create_keys(&site, &request).await?))
}

pub(super) async fn confirm(
    State(site): State<Arc<Site>>,
    JsonBody(keys): JsonBody<CreatedKeys>,
) -> Answer<Progress> {
    site.renewal.confirm(&keys).await?;
    Ok(Json(site.renewal.progress()))
}

pub(super) async fn show(State(site): State<Arc<Site>>) -> Answer<Progress> {
    Ok(Json(site.renewal.progress()))
}
