//! Routes of [imports](crate::imports). Checks and confirmations return at once; callers poll.

use std::sync::Arc;

use axum::{
    Json,
    body::Body,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use weft_sdk::{
    Error,
    site::imports::{ImportSettings, ImportStatus, NewImport, PIECE_BYTES_MAX},
};

use super::{Answer, BODY_BYTES_MAX, JsonBody, read_body};
use crate::{imports, site::Site};

const _: () = assert!(PIECE_BYTES_MAX <= BODY_BYTES_MAX);

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub(super) struct PieceParams {
    offset: u64,
}

pub(super) async fn begin(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<NewImport>,
) -> Answer<ImportStatus> {
    Ok(Json(imports::begin(&site, request.bytes)?))
}

pub(super) async fn add_piece(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
    params: Result<Query<PieceParams>, QueryRejection>,
    body: Body,
) -> Answer<ImportStatus> {
    let piece = read_body(body).await?;
    let Query(PieceParams { offset }) = params.map_err(Error::usage)?;
    let import = site.imports.get(&id)?;
    let added = spawn_blocking(move || import.add_piece(offset, &piece)).await;
    Ok(Json(added.map_err(Error::failed)??))
}

pub(super) async fn check(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
    JsonBody(settings): JsonBody<ImportSettings>,
) -> Answer<ImportStatus> {
    Ok(Json(imports::check(&site, site.imports.get(&id)?, settings)?))
}

pub(super) async fn confirm(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
) -> Answer<ImportStatus> {
    Ok(Json(imports::confirm(&site, site.imports.get(&id)?)?))
}

pub(super) async fn show(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
) -> Answer<ImportStatus> {
    Ok(Json(site.imports.get(&id)?.status()))
}

pub(super) async fn end(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
) -> Answer<ImportStatus> {
    Ok(Json(site.imports.end(&id)?))
}
