//! List of streams, each with its newest reading, its rate and its issuers.

use axum::{Extension, Json, extract::State};
use serde::{Deserialize, Serialize};
use weft_client::host::StreamPattern;
use weft_core::address::Address;
use weft_storage::time_index::{Row, RowOrder};

use super::indexed::{FinalReading, IndexedStore, IssuerList};
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::SharedApi,
    http::{
        params::{LIMIT_MAX, Paging, Params, stream_name},
        problem::ApiResult,
    },
    routes::table::{Routes, routes},
    services::reader::Reader,
};

/// Number of newest readings from which the rate is calculated.
const RATE_SAMPLE: usize = 64;

pub(super) fn routes() -> Routes {
    routes! { get "/v1/streams" => streams }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct StreamsParams {
    /// Stream name in which `*` stands for any characters, such as `hall/*`. Default: all streams.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pattern: Option<StreamPattern>,
    /// Address of an account: lists only its streams, with its figures.
    issuer: Option<String>,
}

/// Page of streams.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct StreamPage {
    /// Streams, sorted by name.
    streams: Vec<StreamSummary>,
    /// Cursor of the next page: the last listed name.
    next: String,
    /// Whether further streams can follow `next`.
    more: bool,
    /// Ledger time before which this node has no readings, in ms since the Unix epoch; null if the
    /// node has all history.
    pruned_before: Option<u64>,
}

/// Stream with the figures of one issuer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct StreamSummary {
    /// Stream name.
    name: String,
    /// The requested issuer, or else the account that posted to the stream first.
    issuer: String,
    /// Number of stored readings.
    readings: u64,
    /// Rate of the newest 64 readings; null without two readings of different times.
    per_minute: Option<f64>,
    /// Newest reading; null if the node has just pruned that reading.
    last: Option<FinalReading>,
    #[serde(flatten)]
    issuers: IssuerList,
}

/// Lists the streams that have final readings at this node. The default of `limit` is 1,000 here.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/streams", tag = "query", params(StreamsParams, Paging),
    responses((status = 200, body = StreamPage), (status = 400, body = Problem))
))]
async fn streams(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(StreamsParams { pattern, issuer }): Params<StreamsParams>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<StreamPage>> {
    reader.require_no_grant()?;
    let issuer = issuer.map(|text| api.address(&text)).transpose()?;
    let (after, limit) = paging.read_text()?;
    let after = after.filter(|name| !name.is_empty()).map(stream_name).transpose()?;
    if after.is_none() {
        api.await_submissions(None).await?;
    }
    let page = api.read_indexed(move |store| {
        let prefix = pattern.as_ref().map_or("", StreamPattern::prefix);
        let after = after.as_ref().map_or("", |name| name.as_str());
        let (mut streams, mut next, mut more) = (Vec::new(), after.to_owned(), false);
        for name in store.index.streams(prefix, after) {
            let name = name?;
            if !reader.reads(&name)
                || !pattern.as_ref().is_none_or(|pattern| pattern.matches(&name))
            {
                continue;
            }
            more = streams.len() == limit.unwrap_or(LIMIT_MAX) || store.is_page_full();
            if more {
                break;
            }
            streams.extend(summarize(store, &name, issuer)?);
            next = name;
        }
        Ok(StreamPage { streams, next, more, pruned_before: store.pruned_before() })
    });
    Ok(Json(page.await?))
}

/// `None` if `issuer` has no readings there, or if the node pruned the stream meanwhile.
fn summarize(
    store: &mut IndexedStore<'_>,
    name: &str,
    issuer: Option<Address>,
) -> ApiResult<Option<StreamSummary>> {
    let series = match issuer {
        Some(issuer) => store.index.series(name, &issuer)?,
        None => store.index.issuers(name, 1)?.pop(),
    };
    let Some(series) = series else { return Ok(None) };
    let rows = store.rows(&[series], &(RowOrder::default()..RowOrder::END), true);
    let rows: Vec<Row> = rows.take(RATE_SAMPLE).collect::<Result<_, _>>()?;
    let (Some(newest), Some(oldest)) = (rows.first(), rows.last()) else { return Ok(None) };
    let span_ms = newest.order.time.since(oldest.order.time).as_millis();
    Ok(Some(StreamSummary {
        name: name.to_owned(),
        issuer: series.issuer.text(store.kind),
        readings: series.rows,
        per_minute: (span_ms > 0).then(|| (rows.len() - 1) as f64 * 60_000.0 / span_ms as f64),
        last: store.reading(newest)?,
        issuers: store.issuers(name)?,
    }))
}
