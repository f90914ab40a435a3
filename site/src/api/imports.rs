//! Routes of [imports](crate::imports). Checks and confirmations return at once; callers poll.

use std::sync::Arc;

use axum::{
    Json,
    body::Body,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use weft_input::ImportSettings;
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::imports::{ImportStatus, NewImport, PIECE_BYTES_MAX};

use super::{Answer, BODY_BYTES_MAX, JsonBody, Routes, read_body};
use crate::{access::audiences::IMPORTS, imports, journal::Effect, site::Site};

const _: () = assert!(PIECE_BYTES_MAX <= BODY_BYTES_MAX);

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct PieceParams {
    offset: u64,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "imports";

        /// Begins the import of a file into private devices.
        ///
        /// Send the pieces, start a check, read its preview, and confirm it. The site deletes an
        /// import that is idle for 30 minutes.
        post "/site/v1/imports" => begin, (IMPORTS, Effect::None), (
            operation_id = "beginImport", request_body = NewImport,
            responses((status = 200, body = ImportStatus)),
        );

        /// Takes up to 256 KiB of the file.
        ///
        /// A piece begins at or before the end of the earlier ones.
        post "/site/v1/imports/{id}/pieces" => add_piece, (IMPORTS, Effect::None), (
            operation_id = "sendImportPiece", params(PieceParams), request_body = Vec<u8>,
            responses((status = 200, body = ImportStatus)),
        );

        /// Starts a check of the whole file.
        ///
        /// The members are the options of `weft import`. The stage becomes `checked` or `failed`.
        post "/site/v1/imports/{id}/checks" => check, (IMPORTS, Effect::None), (
            operation_id = "checkImport", request_body = ImportSettings,
            responses((status = 200, body = ImportStatus)),
        );

        /// Starts to store the readings of the last check.
        ///
        /// The stage becomes `done` when all readings are proved.
        post "/site/v1/imports/{id}/confirmation" => confirm, (IMPORTS, Effect::Writes), (
            operation_id = "confirmImport", responses((status = 200, body = ImportStatus)),
        );

        /// Returns the stage and the progress of an import.
        get "/site/v1/imports/{id}" => show, (IMPORTS, Effect::None), (
            operation_id = "showImport", responses((status = 200, body = ImportStatus)),
        );

        /// Stops an import, and deletes its file.
        ///
        /// Its stored readings stay. A repeat stores only the missing ones.
        delete "/site/v1/imports/{id}" => end, (IMPORTS, Effect::None), (
            operation_id = "endImport", responses((status = 200, body = ImportStatus)),
        );
    }
}

async fn begin(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<NewImport>,
) -> Answer<ImportStatus> {
    Ok(Json(imports::begin(&site, request.bytes)?))
}

async fn add_piece(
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

async fn check(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
    JsonBody(settings): JsonBody<ImportSettings>,
) -> Answer<ImportStatus> {
    Ok(Json(imports::check(&site, site.imports.get(&id)?, settings)?))
}

async fn confirm(State(site): State<Arc<Site>>, Path(id): Path<String>) -> Answer<ImportStatus> {
    Ok(Json(imports::confirm(&site, site.imports.get(&id)?)?))
}

async fn show(State(site): State<Arc<Site>>, Path(id): Path<String>) -> Answer<ImportStatus> {
    Ok(Json(site.imports.get(&id)?.status()))
}

async fn end(State(site): State<Arc<Site>>, Path(id): Path<String>) -> Answer<ImportStatus> {
    Ok(Json(site.imports.end(&id)?))
}
