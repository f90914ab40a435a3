//! Export routes: the readings of the site's devices as one file, also those that are not proved.
//!
//! Invariant: a file has all selected readings, private and public, whatever their number.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::{NonZeroU32, NonZeroU64},
    sync::Arc,
};

use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::{HeaderValue, Uri},
    response::Response,
};
use serde::Deserialize;
use weft_api::{
    ReadRights, SeriesParams, StreamFilter, codes,
    content::{
        table::{CellStyle, WIDE_COLUMNS, parse_columns},
        transfer::LineWriter,
    },
    machine_time,
    time_text::TimeZone,
};
use weft_core::time::Time;
use weft_gateway::live::LiveQuery;
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind};
use weft_text::parse::wildcard_filter;

use super::{
    Refusal, Routes,
    devices::find_record,
    download::{Download, Encoder, field_columns},
    readings::parse_filter,
};
use crate::{
    access::audiences::VIEWING,
    journal::Effect,
    readings::{self, Omissions, Order, RowQuery, Rows, Scope, SiteStream, StreamSearch},
    site::Site,
};

/// Parameters of `/v1/readings.csv` that ask for the positions or the accounts of the ledger.
const LEDGER_PARAMETERS: [&str; 4] = ["long", "issuer", "owner", "caller"];

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct ChartParams {
    stream: String,
    since: Option<u64>,
    until: Option<u64>,
    #[serde(default)]
    end_mark: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub(super) struct ExportParams {
    #[cfg_attr(test, param(inline))]
    format: Format,
    stream: Option<String>,
    since: Option<u64>,
    until: Option<u64>,
    #[serde(default)]
    end_mark: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum Format {
    Csv,
    Jsonl,
    Lp,
}

/// The parameters of `/v1/readings.csv` that apply to private streams.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableParams {
    stream: String,
    since: Option<String>,
    until: Option<String>,
    at: Option<String>,
    last: Option<NonZeroU32>,
    order: Option<Order>,
    every: Option<NonZeroU64>,
    per: Option<Per>,
    tags: Option<String>,
    fields: Option<String>,
    columns: Option<String>,
    text: Option<TextStyle>,
    partial: Option<String>,
    /// These have no effect on a file.
    #[serde(rename = "final")]
    _final: Option<String>,
    #[serde(rename = "protocol")]
    _protocol: Option<String>,
    #[serde(rename = "access_token")]
    _access_token: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Per {
    Stream,
    Series,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum TextStyle {
    Raw,
    Spreadsheet,
}

/// The readings of a file.
struct Selection {
    filter: StreamFilter,
    query: RowQuery,
    rights: ReadRights,
    /// Whether the public streams of other companies count too.
    has_ledger: bool,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "readings";

        /// Returns the readings of a stream or a pattern as CSV with one column per field.
        ///
        /// It also has readings that are not proved yet. A pattern adds the column `stream`. The
        /// other parameters are those of `/site/v1/readings/export`.
        get "/site/v1/readings.csv" => table, (VIEWING, Effect::None), (
            operation_id = "exportReadings", params(ChartParams),
            responses((status = 200, body = String, content_type = "text/csv")),
        );

        /// Returns the readings of all devices, or of a pattern, with their content as sent.
        ///
        /// A file of any size, also with readings that are not proved yet. `until` is exclusive. A
        /// failure aborts the answer. With `end_mark`, and always in line protocol, a complete file
        /// ends with the line `# end of weft export`. The header `Weft-Pruned-Before` has the time
        /// before which the site has deleted public readings.
        get "/site/v1/readings/export" => content, (VIEWING, Effect::None), (
            operation_id = "exportContent", params(ExportParams),
            responses((status = 200, content(
                (String = "text/csv"), (String = "application/x-ndjson"), (String = "text/plain"),
            ))),
        );
    }
}

async fn table(
    State(site): State<Arc<Site>>,
    params: Result<Query<ChartParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(ChartParams { stream, since, until, end_mark }) = params.map_err(Error::usage)?;
    let selection = Selection::of_devices(&stream, since, until)?;
    let first: &[_] = if selection.filter.has_wildcard() { &["time", "stream"] } else { &["time"] };
    let rows = selection.open(&site).await?;
    let encoder = selection.all_fields(&site, first, CellStyle::Guarded).await?;
    Ok(Download { rows, encoder, has_end_mark: end_mark }.respond().await?)
}

/// The content as sent, in a format that an import reads.
async fn content(
    State(site): State<Arc<Site>>,
    params: Result<Query<ExportParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(ExportParams { format, stream, since, until, end_mark }) =
        params.map_err(Error::usage)?;
    let stream = stream.unwrap_or_else(|| "#".to_owned());
    let rows = Selection::of_devices(&stream, since, until)?.open(&site).await?;
    let encoder = match format {
        Format::Csv => Encoder::AsSent,
        Format::Jsonl => Encoder::JsonLines,
        Format::Lp => Encoder::LineProtocol(LineWriter::default()),
    };
    Ok(Download { rows, encoder, has_end_mark: end_mark }.respond().await?)
}

/// Answers `/v1/readings.csv` if it selects a private or a shared stream that `rights` open. The
/// node has only their digests. `None` leaves the request to the node.
pub(crate) async fn private_table(
    site: &Arc<Site>,
    uri: Uri,
    rights: ReadRights,
) -> Result<Option<Response>, Error> {
    if !selects_local_streams(site, &uri, &rights).await? {
        return Ok(None);
    }
    let Query(params) = Query::<TableParams>::try_from_uri(&uri).map_err(|error| {
        Error::usage(error).next(
            "for other selections of private streams, use `weft export`; for the ledger alone, set \
             issuer or caller",
        )
    })?;
    let selection = params.selection(rights)?;
    let (streams, omissions) = selection.streams(site).await?;
    let mut rows = Rows::open(site, streams, selection.query.clone()).await?;
    let is_partial = params.partial.as_deref().is_some_and(|it| !matches!(it, "0" | "false"));
    if selection.has_ledger && !is_partial {
        require_stored(&mut rows, selection.query.selection.since).await?;
    }
    let style = match params.text {
        None => CellStyle::Guarded,
        Some(TextStyle::Raw) => CellStyle::Raw,
        Some(TextStyle::Spreadsheet) => CellStyle::Spreadsheet,
    };
    let columns = params.columns.as_deref().map(parse_columns).unwrap_or_default();
    if BTreeSet::from_iter(&columns).len() < columns.len() {
        return Err(Error::usage("columns repeats a name").next("list each name once"));
    }
    let encoder = if columns.is_empty() {
        selection.all_fields(site, &WIDE_COLUMNS, style).await?
    } else {
        Encoder::Selected { columns, style }
    };
    let mut response = Download { rows, encoder, has_end_mark: false }.respond().await?;
    let headers = response.headers_mut();
    headers.insert("weft-other-issuers", HeaderValue::from(omissions.with_other_issuers));
    headers.insert("weft-ambiguous", HeaderValue::from(omissions.ambiguous));
    Ok(Some(response))
}

async fn selects_local_streams(site: &Site, uri: &Uri, rights: &ReadRights) -> Result<bool, Error> {
    let params = Query::<BTreeMap<String, String>>::try_from_uri(uri);
    let params = params.map(|query| query.0).unwrap_or_default();
    let stream = params.get("stream").map_or("", String::as_str);
    let Ok(filter) = parse_filter(stream) else { return Ok(false) };
    if LEDGER_PARAMETERS.iter().any(|name| params.contains_key(*name)) {
        return Ok(false);
    }
    let streams = readings::local(site)?.streams(&filter).await.map_err(readings::failure)?;
    Ok(streams.iter().any(|stream| rights.opens(stream.name(), stream.origin())))
}

/// Refuses a range of which the node has deleted a part, as the node itself does.
async fn require_stored(rows: &mut Rows, since: Option<u64>) -> Result<(), Error> {
    let Some(since) = since.filter(|since| *since > 0) else { return Ok(()) };
    if rows.find_pruning().await?.is_some_and(|before| since < before) {
        return Err(Error::new(ErrorKind::NotFound, "this node has deleted a part of the range")
            .with_code(codes::PRUNED)
            .next("ask an archive node, or add partial=1"));
    }
    Ok(())
}

/// The device that a stream or a pattern names; `None` if its first level has a wildcard.
fn named_device(stream: &str) -> Option<&str> {
    stream.split('/').next().filter(|level| wildcard_filter(level).is_none())
}

impl TableParams {
    fn selection(&self, rights: ReadRights) -> Result<Selection, Error> {
        let now = machine_time();
        let time = |name, text: &Option<String>| {
            let time = SeriesParams::time(name, text.as_deref(), now, &TimeZone::UTC);
            Ok::<_, Error>(time.map_err(Error::usage)?.map(Time::as_millis))
        };
        let after_at = time("at", &self.at)?.map(|at| at.saturating_add(1));
        let selector = SeriesParams::selector(self.tags.as_deref(), self.fields.as_deref());
        let query = LiveQuery {
            since: time("since", &self.since)?,
            until: time("until", &self.until)?.into_iter().chain(after_at).min(),
            last: self.last.map(NonZeroU32::get).or(after_at.map(|_| 1)),
            per_series: self.per == Some(Per::Series),
            selector: selector.map_err(Error::usage)?,
            ..LiveQuery::default()
        };
        let order = self.order.unwrap_or_default();
        let query = RowQuery { order, every_ms: self.every, ..query.into() };
        let has_ledger = named_device(&self.stream).is_none();
        Ok(Selection { filter: parse_filter(&self.stream)?, query, rights, has_ledger })
    }
}

impl Selection {
    fn of_devices(stream: &str, since: Option<u64>, until: Option<u64>) -> Result<Self, Error> {
        let query = LiveQuery { since, until, ..LiveQuery::default() }.into();
        Ok(Self {
            filter: parse_filter(stream)?,
            query,
            rights: ReadRights::LOGIN,
            has_ledger: false,
        })
    }

    async fn streams(&self, site: &Site) -> Result<(Vec<SiteStream>, Omissions), Error> {
        let devices = readings::devices(site, &self.filter).await?;
        let mut streams =
            StreamSearch::new(&self.filter, &devices, Scope::Devices).run(site).await?;
        if streams.is_empty()
            && let Some(device) = named_device(self.filter.as_str())
        {
            // A device without readings has an empty file, and an unknown one an error.
            find_record(site, device).await?;
        }
        streams.retain(|stream| self.rights.opens(&stream.name, stream.origin()));
        let mut omissions = Omissions::default();
        if self.has_ledger {
            omissions =
                readings::add_ledger_streams(site, &self.filter, &self.rights, &mut streams)
                    .await?;
        }
        Ok((streams, omissions))
    }

    async fn open(&self, site: &Arc<Site>) -> Result<Rows, Error> {
        let (streams, _) = self.streams(site).await?;
        Rows::open(site, streams, self.query.clone()).await
    }

    /// The columns `first`, and then all fields. The header needs a read of its own, which must be
    /// opened after that of the rows, so that it sees each of their private readings.
    async fn all_fields(
        &self,
        site: &Arc<Site>,
        first: &[&str],
        style: CellStyle,
    ) -> Result<Encoder, Error> {
        let fields = field_columns(self.open(site).await?, style).await?;
        let first = first.iter().copied().map(str::to_owned);
        Ok(Encoder::AllFields { columns: first.chain(fields).collect(), style })
    }
}
