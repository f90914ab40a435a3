//! CSV download: all selected readings of one or more streams in one streamed response.
//!
//! Invariant: a response that ends normally is complete. A failure after the head aborts the
//! connection without the last chunk, which clients report as an error.

mod encoder;
mod scan;

use std::{collections::BTreeSet, io};

use axum::{
    Extension,
    body::Body,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
};
use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use tokio::sync::OwnedSemaphorePermit;
use weft_api::time_text::{self, TimeZone};
use weft_core::time::Time;
use weft_formats::table::{self, CellStyle};
use weft_routes::{audiences::READINGS, routes};
use weft_storage::time_index::RowOrder;

use self::{
    encoder::{CsvEncoder, Layout},
    scan::{Omissions, Scan},
};
use super::selection::{ReadingParams, Selection, parse_filter};
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::{Paging, Params, stream_name},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::reader::Reader,
};

/// The names of [`DownloadParams`] that other queries do not have.
const OWN_PARAMETERS: [&str; 4] = ["columns", "long", "text", "partial"];

/// Number of downloads that may read far ahead at the same time. Further ones take more CPU time.
pub(crate) const WIDE_DOWNLOADS_MAX: usize = 4;

pub(super) fn routes() -> Routes {
    routes! {
        tag "query";

        /// Returns final readings as CSV in one response, with the rows and columns of `weft
        /// export`. The resolution of the name, `at`, `last` and `every` apply to each stream of a
        /// pattern. A reader token restricts a pattern to its streams. Unknown parameters are
        /// refused.
        ///
        /// The header `Weft-Other-Issuers` counts the streams in which readings of other issuers
        /// are omitted. `Weft-Ambiguous` counts the streams that a pattern omits for an ambiguous
        /// name.
        get "/v1/readings.csv" => readings_csv, Rule::streams(&READINGS), (
            params(DownloadParams, ReadingParams),
            responses(
                (status = 200, body = String, content_type = "text/csv"),
                (status = 400, body = Problem),
                (status = 404, description = "Unknown stream, or `pruned`", body = Problem),
                (status = 409, description = "`ambiguous`, with the candidates", body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct DownloadParams {
    /// Stream name, or a pattern with `*`, or with the levels `+` and `#` (`%23`) of MQTT; also
    /// after `OWNER/`.
    stream: String,
    /// Names of the columns, separated by commas. Default: all, for which the node reads the range
    /// once before the first row.
    columns: Option<String>,
    /// Selects one row per value, with fixed columns, if set to 1. Excludes `columns`.
    long: Option<String>,
    /// Treatment of text. Default: an apostrophe before text that a spreadsheet would execute.
    #[cfg_attr(test, param(inline))]
    text: Option<TextStyle>,
    /// Accepts a range of which the node deleted a part, if set to 1.
    partial: Option<String>,
}

/// Treatment of text.
#[derive(Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum TextStyle {
    /// Text stays unchanged.
    Raw,
    /// Text such as `007` stays text in a spreadsheet.
    Spreadsheet,
}

async fn readings_csv(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(params): Params<DownloadParams>,
    Params(paging): Params<Paging>,
    Params(query): Params<ReadingParams>,
) -> ApiResult<Response> {
    let (name, request) = query.name(&params.stream, &api)?;
    let filter = parse_filter(name)?;
    let grant = if filter.has_wildcard() {
        reader.require_no_grant().map(|()| None)?
    } else {
        reader.require_query(filter.as_str())?
    };
    refuse_unused(&query, &paging)?;
    let selection = Selection::by_time(&query, &paging, api.wall.now())?;
    let has_start = selection.range.start.time > Time::ZERO;
    let (request, selection) = selection.restrict(request, grant)?;
    let layout = params.layout()?;
    let style = params.style();
    let is_partial = flag("partial", params.partial.as_deref())?;
    let slot = api.subscribers.clone().try_acquire_owned();
    let slot = slot.map_err(|_| Problem::busy("too many open event streams and downloads"))?;
    if selection.range.end == RowOrder::END {
        let stream = stream_name(filter.as_str())?.id();
        api.await_submissions((!filter.has_wildcard()).then_some(stream)).await?;
    }
    let selection = api.choose_index(selection, matches!(layout, Layout::Wide(_))).await?;
    let far = api.wide_downloads.clone().try_acquire_owned().ok();
    let reads_far = far.is_some();
    let start = selection.range.start.time;
    let is_granted = selection.owned_since.is_some();
    let opened = api.read_indexed(move |store| {
        let scan = Scan::open(store, &filter, &reader, &request, &selection, reads_far)?;
        Ok((scan, store.pruned_before()))
    });
    let (scan, pruned_before) = opened.await?;
    if has_start && !is_partial {
        api.require_stored(start, pruned_before)?;
    }
    // A grant token does not open the figures of other issuers.
    let omissions = if is_granted { Omissions::default() } else { scan.omissions };
    let counts = [
        ("weft-other-issuers", omissions.with_other_issuers.to_string()),
        ("weft-ambiguous", omissions.ambiguous.to_string()),
    ];
    let encoder = CsvEncoder::new(scan, layout, style);
    let download = Download { api, encoder, pruned_before, is_partial, _slot: slot, _far: far };
    Ok(([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], counts, download.into_body().await?)
        .into_response())
}

/// A response in progress.
struct Download {
    api: SharedApi,
    encoder: CsvEncoder,
    /// The retention floor at the start.
    pruned_before: Option<u64>,
    is_partial: bool,
    _slot: OwnedSemaphorePermit,
    _far: Option<OwnedSemaphorePermit>,
}

impl Download {
    /// Reads the first page at once, so that its failure gets a status code.
    async fn into_body(self) -> ApiResult<Body> {
        let (first, rest) = self.next_chunk().await?;
        let rest = stream::try_unfold(rest, async |download| {
            let Some(download) = download else { return Ok(None) };
            download.next_chunk().await.map(Some).map_err(|problem| {
                tracing::debug!(?problem, "download aborted");
                io::Error::other("download aborted")
            })
        });
        Ok(Body::from_stream(stream::iter([Ok(first)]).chain(rest)))
    }

    /// Returns the bytes of one page, and the download unless the page is its last.
    async fn next_chunk(mut self) -> ApiResult<(Vec<u8>, Option<Self>)> {
        if self.api.stopping.is_set() {
            return Err(Problem::stopping());
        }
        let api = self.api.clone();
        let page = api.read_index_as_is(move |store| {
            let needed = self.encoder.oldest_needed().filter(|_| !self.is_partial);
            let bytes = self.encoder.encode_page(store)?;
            let advanced =
                store.pruned_before().filter(|before| Some(*before) > self.pruned_before);
            needed.map_or(Ok(()), |start| self.api.require_stored(start, advanced))?;
            Ok((bytes, (!self.encoder.is_complete()).then_some(self)))
        });
        page.await
    }
}

impl Api {
    fn require_stored(&self, start: Time, pruned_before: Option<u64>) -> ApiResult<()> {
        let Some(before) = pruned_before.map(Time::from_millis).filter(|before| start < *before)
        else {
            return Ok(());
        };
        let before = time_text::format(before, &TimeZone::UTC);
        let detail = format!(
            "this node deleted readings before {before}; ask an archive node, or add partial=1"
        );
        Err(self.pruned_problem(StatusCode::NOT_FOUND, detail))
    }
}

impl DownloadParams {
    fn layout(&self) -> ApiResult<Layout> {
        let columns = self.columns.as_deref().map(table::parse_columns).unwrap_or_default();
        // Repeated columns would multiply the size of a row.
        if BTreeSet::from_iter(&columns).len() < columns.len() {
            return Err(Problem::parameter("columns repeats a name; list each name once"));
        }
        match flag("long", self.long.as_deref())? {
            true if columns.is_empty() => Ok(Layout::Long),
            true => Err(Problem::parameter("long has fixed columns; omit columns")),
            false => Ok(Layout::Wide(columns)),
        }
    }

    const fn style(&self) -> CellStyle {
        match self.text {
            None => CellStyle::Guarded,
            Some(TextStyle::Raw) => CellStyle::Raw,
            Some(TextStyle::Spreadsheet) => CellStyle::Spreadsheet,
        }
    }
}

fn flag(name: &str, text: Option<&str>) -> ApiResult<bool> {
    match text {
        None | Some("0" | "false") => Ok(false),
        Some("" | "1" | "true") => Ok(true),
        Some(_) => Err(Problem::parameter(format!("{name} must be 0 or 1"))),
    }
}

/// CSV has no place for a list of ignored parameters.
fn refuse_unused(query: &ReadingParams, paging: &Paging) -> ApiResult<()> {
    if paging.read_text()? != (None, None) {
        return Err(Problem::parameter(
            "CSV has no pages; replace limit and after by last or since",
        ));
    }
    match query.ignored().iter().find(|name| !OWN_PARAMETERS.contains(&name.as_str())) {
        Some(name) => Err(Problem::parameter(format!(
            "unknown parameter {name:?}; select a range with since, until, at or last"
        ))),
        None => Ok(()),
    }
}
