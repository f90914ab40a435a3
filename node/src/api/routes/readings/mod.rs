//! Readings of a stream: by cursor in the order of arrival, or by time from the time index.

mod activity;
mod by_cursor;
mod by_time;
mod download;
pub(in crate::api::routes) mod followed;
mod indexed;
mod selection;
mod sensor;
mod series;
mod stream_rows;
mod streams;

use axum::{
    Extension, Json,
    extract::{Request, State},
};
use serde::{Deserialize, Serialize};
use weft_api::FinalReading;
use weft_routes::{audiences::READINGS, routes};

#[cfg(test)]
pub(in crate::api) use self::selection::{EVERY_MAX_MS, LAST_MAX};
use self::{
    by_time::TimePageFields,
    selection::{ReadingParams, Selection},
};
pub(crate) use self::{download::WIDE_DOWNLOADS_MAX, series::QUERIES_MAX as SERIES_QUERIES_MAX};
use super::Routes;
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::{Paging, Params, Segment, stream_name},
        problem::ApiResult,
    },
    middleware::classes::Rule,
    services::reader::Reader,
    views::Reading,
};

/// Bytes that one page may read and decode. A page ends early above this size.
const PAGE_BYTES: usize = 4 << 20;

pub(super) fn routes() -> Routes {
    let mut all = routes! {
        tag "query";

        /// Lists the readings of a stream. A page can have fewer items than `limit`, or none.
        ///
        /// With `at`, `since`, `until`, `last`, `order`, `every`, `tags`, `fields`, `per` or
        /// `final`, the request is a query by time: final readings, decoded, sorted by time and
        /// then by ledger position. The list ends where `more` is false. A node that builds its
        /// index answers 503 with the code `indexing`.
        ///
        /// The stream name means one sensor, in this order: the owner or issuer of the request; a
        /// device or the readings of `caller`, and then of the owner of a site; the oldest
        /// published name; the only issuer. Otherwise the name is ambiguous: the page has no
        /// readings, and `issuers` lists the candidates.
        ///
        /// Each other request is a query by cursor: each body once, in the order of arrival at this
        /// node, final or not. The list ends where `next` no longer changes. The name means the
        /// same sensor, and an ambiguous one gets the code `ambiguous`. A page has all members that
        /// a bundle has in the stream, so it can exceed `limit`.
        get "/v1/readings" => readings, Rule::streams(&READINGS), (
            params(StreamParam, Paging, ReadingParams),
            responses(
                (status = 200, body = ReadingPage),
                (status = 400, body = Problem),
                (status = 409, description = "`ambiguous`", body = Problem),
            ),
        );

        /// Lists readings like `/v1/readings`, with the stream in the path. A slash in the name can
        /// be written as `/` or as `%2F`; many reverse proxies reject `%2F`.
        get "/v1/streams/{stream}/readings" => readings_of, Rule::streams(&READINGS), (
            params(Paging, ReadingParams, ("stream" = String, Path)),
            responses(
                (status = 200, body = ReadingPage),
                (status = 400, body = Problem),
                (status = 409, description = "`ambiguous`", body = Problem),
            ),
        );
    };
    all.extend(streams::routes());
    all.extend(download::routes());
    all.extend(series::routes());
    all
}

/// Page of readings.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ReadingPage {
    /// Readings: `Reading` in a query by cursor, `FinalReading` in a query by time.
    readings: Vec<PageItem>,
    /// Cursor of the next page. The cursor of a query by time is valid on every node.
    next: String,
    /// Ledger time before which this node has no readings, in ms since the Unix epoch; null if the
    /// node has all history.
    pruned_before: Option<u64>,
    /// Unknown parameters of the request, which had no effect.
    ignored: Vec<String>,
    #[serde(flatten)]
    by_time: Option<TimePageFields>,
}

/// Item of a page of readings.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum PageItem {
    /// Body, in a query by cursor.
    Attached(Reading),
    /// Decoded reading, in a query by time.
    Final(FinalReading),
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct StreamParam {
    /// Stream name, or `OWNER/DEVICE/STREAM` with the address of the owner.
    stream: String,
}

async fn readings(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(StreamParam { stream }): Params<StreamParam>,
    Params(paging): Params<Paging>,
    Params(query): Params<ReadingParams>,
) -> ApiResult<Json<ReadingPage>> {
    api.readings(&reader, &stream, &paging, &query).await
}

async fn readings_of(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Segment(stream): Segment<String>,
    Params(paging): Params<Paging>,
    Params(query): Params<ReadingParams>,
) -> ApiResult<Json<ReadingPage>> {
    api.readings(&reader, &stream, &paging, &query).await
}

/// Encodes the slashes of a stream name in the path, so that the router sees one segment.
pub(in crate::api) async fn encode_stream_name(mut request: Request) -> Request {
    let uri = request.uri();
    let name = uri.path().strip_prefix("/v1/streams/").and_then(|it| it.strip_suffix("/readings"));
    if let Some(name) = name {
        let name = name.replace('/', "%2F");
        let query = uri.query().unwrap_or_default();
        if let Ok(encoded) = format!("/v1/streams/{name}/readings?{query}").parse() {
            *request.uri_mut() = encoded;
        }
    }
    request
}

impl Api {
    async fn readings(
        &self,
        reader: &Reader,
        stream: &str,
        paging: &Paging,
        query: &ReadingParams,
    ) -> ApiResult<Json<ReadingPage>> {
        let (stream, request) = query.name(stream, self)?;
        let grant = reader.require_query(stream)?;
        let stream = stream_name(stream)?;
        let page = match (Selection::parse(query, paging, self.wall.now())?, grant) {
            (Some(selection), _) => {
                let (request, selection) = selection.restrict(request, grant)?;
                self.readings_by_time(stream, request, selection).await?
            }
            (None, None) => self.readings_by_cursor(&stream, &request, paging).await?,
            (None, Some(grant)) => return Err(grant.refusal()),
        };
        Ok(Json(ReadingPage { ignored: query.ignored(), ..page }))
    }
}
