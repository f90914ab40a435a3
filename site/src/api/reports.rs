//! Routes for reports: a whole file for the console, and the site's part of one for `weft proof`.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};
use serde::Serialize;
use weft_registry::ErasedSpan;
use weft_sdk::site::reports::{LostProof, ReportContext, ReportSubject};

use super::{Answer, JsonBody};
use crate::{
    reports::{self, MadeReport, ReportRequest},
    site::Site,
};

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct CommitteeFile {
    text: String,
}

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

pub(super) async fn committee_file(State(site): State<Arc<Site>>) -> Answer<CommitteeFile> {
    Ok(Json(CommitteeFile { text: reports::committee_file(&site).await? }))
}

pub(super) async fn preview_erasure(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    JsonBody(span): JsonBody<ErasedSpan>,
) -> Answer<Vec<LostProof>> {
    Ok(Json(reports::preview_erasure(&site, &name, &span).await?))
}
