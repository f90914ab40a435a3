//! Time stamps: their authority, their state, and the stamps of a report.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
};
use data_encoding::BASE64;
use serde::Deserialize;
use tokio::task::spawn_blocking;
use weft_core::codec::Encode as _;
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind, counts::StampSource as _};
use weft_site_api::stamps::{ExportedStamp, NewAuthority, StampSearch, StampStatus};

use super::{Answer, JsonBody, Refusal, Routes};
use crate::{
    access::audiences::{STAMPING, STAMPS},
    journal::{Effect, Source},
    site::Site,
    stamps,
};

/// Query of `GET /stamps/token`.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct ExportParams {
    /// Selects the first stamp from this time on. The default is the newest stamp.
    since: Option<u64>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "time";

        /// Returns the authority and the newest time stamp.
        ///
        /// The site requests a stamp by RFC 3161 on all its counts each hour.
        get "/site/v1/stamps" => show, (STAMPS, Effect::None), (
            operation_id = "showStamps", responses((status = 200, body = StampStatus)),
        );

        /// Names the time-stamp authority.
        ///
        /// The site requests a first stamp, and changes nothing if that fails.
        post "/site/v1/stamp-authority" => set_authority,
            (STAMPING, Effect::Changes(&[Source::Stamps])), (
            operation_id = "setStampAuthority", request_body = NewAuthority,
            responses((status = 200, body = StampStatus)),
        );

        /// Requests no further time stamps.
        ///
        /// The stored ones stay.
        delete "/site/v1/stamp-authority" => remove_authority,
            (STAMPING, Effect::Changes(&[Source::Stamps])), (
            operation_id = "removeStampAuthority", responses((status = 200, body = StampStatus)),
        );

        /// Gets a time stamp at once.
        ///
        /// The site first proves its waiting readings.
        post "/site/v1/stamps" => stamp_now, (STAMPING, Effect::None), (
            operation_id = "stampNow", responses((status = 200, body = StampStatus)),
        );

        /// Returns one time stamp, with the stamped data.
        ///
        /// `openssl ts -verify -token_in` checks the token against the data.
        get "/site/v1/stamps/token" => export, (STAMPS, Effect::None), (
            operation_id = "exportStamp", params(ExportParams),
            responses((status = 200, body = ExportedStamp)),
        );

        /// Returns the time stamps of a count that a report can need.
        ///
        /// The answer is a stamp list of docs/spec/stamps.md.
        get "/site/v1/stamps/list" => list, (STAMPS, Effect::None), (
            operation_id = "listStamps", params(StampSearch),
            responses((status = 200, body = Vec<u8>)),
        );
    }
}

async fn show(State(site): State<Arc<Site>>) -> Json<StampStatus> {
    Json(site.stamps.status())
}

async fn set_authority(
    State(site): State<Arc<Site>>,
    JsonBody(new): JsonBody<NewAuthority>,
) -> Answer<StampStatus> {
    let refusal = |_| Error::usage("`weft dev` has no time stamps").next("use `weft up`");
    site.settings().map_err(refusal)?;
    stamps::set_authority(&site, new).await?;
    let mut status = site.stamps.status();
    status.warning = status.warning.or_else(|| site.alarms.unheard("a missing stamp"));
    Ok(Json(status))
}

async fn remove_authority(State(site): State<Arc<Site>>) -> Answer<StampStatus> {
    site.stamps.remove_authority()?;
    Ok(Json(site.stamps.status()))
}

async fn stamp_now(State(site): State<Arc<Site>>) -> Answer<StampStatus> {
    stamps::stamp_now(&site).await?;
    Ok(Json(site.stamps.status()))
}

async fn export(
    State(site): State<Arc<Site>>,
    params: Result<Query<ExportParams>, QueryRejection>,
) -> Answer<ExportedStamp> {
    let Query(ExportParams { since }) = params.map_err(Error::usage)?;
    let store = site.stamps.store.clone();
    let found = spawn_blocking(move || since.map_or_else(|| store.newest(), |it| store.first(it)));
    let stamp = found.await.map_err(Error::failed)??.ok_or_else(|| {
        Error::new(ErrorKind::NotFound, "the site has no such time stamp")
            .next("`weft stamp` shows the newest one")
    })?;
    Ok(Json(ExportedStamp {
        stamp: stamps::listed(&stamp),
        token: BASE64.encode(&stamp.token()),
        data: BASE64.encode(&stamp.batch.message()),
    }))
}

async fn list(
    State(site): State<Arc<Site>>,
    search: Result<Query<StampSearch>, QueryRejection>,
) -> Result<Vec<u8>, Refusal> {
    let Query(search) = search.map_err(Error::usage)?;
    Ok(site.stamps.search(search).await?.to_bytes())
}
