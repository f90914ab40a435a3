//! Routes for reports: a whole file for the console, and the site's part of one for `weft proof`.

use std::sync::Arc;

use axum::{Json, extract::State};
use weft_sdk::site::reports::{ReportContext, ReportSubject};

use super::{Answer, JsonBody};
use crate::{
    reports::{self, MadeReport, ReportRequest},
    site::Site,
};

pub(super) async fn make(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<ReportRequest>,
) -> Answer<MadeReport> {
    reports::require_turn(&site)?;
    Ok(Json(reports::make(&site, request).await?))
}

pub(super) async fn context(
    State(site): State<Arc<Site>>,
    JsonBody(subject): JsonBody<ReportSubject>,
) -> Answer<ReportContext> {
    Ok(Json(reports::context(&site, &subject).await?))
}
