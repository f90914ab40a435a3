//! Export routes: the readings of the site's devices as one file, also those that are not proved.
//!
//! Invariant: a file has all selected readings, private and public, whatever their number.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::Uri,
    response::Response,
};
use serde::Deserialize;
use weft_client::host::{
    content::{
        table::{WIDE_COLUMNS, parse_columns},
        transfer::LineWriter,
    },
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_gateway::live::LiveQuery;
use weft_sdk::Error;
use weft_text::parse::wildcard_filter;

use super::{
    Refusal,
    devices::find_record,
    download::{Download, Encoder, field_columns},
    readings::parse_filter,
};
use crate::{
    readings::{self, Rows, Scope, StreamSearch},
    site::Site,
};

/// Parameters of `/v1/readings.csv` that ask for the positions or the accounts of the ledger.
const LEDGER_PARAMETERS: [&str; 3] = ["long", "issuer", "caller"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChartParams {
    stream: String,
    since: Option<u64>,
    until: Option<u64>,
    #[serde(default)]
    end_mark: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExportParams {
    format: Format,
    stream: Option<String>,
    since: Option<u64>,
    until: Option<u64>,
    #[serde(default)]
    end_mark: bool,
}

#[derive(Deserialize)]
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
    columns: Option<String>,
    /// Has no effect, because a file has the readings that remain.
    #[serde(rename = "partial")]
    _partial: Option<String>,
}

/// A stream or a pattern, and a range in ms.
struct Selection {
    stream: String,
    since: Option<u64>,
    until: Option<u64>,
}

/// CSV with one column per field.
pub(super) async fn table(
    State(site): State<Arc<Site>>,
    params: Result<Query<ChartParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(ChartParams { stream, since, until, end_mark }) = params.map_err(Error::usage)?;
    let first: &[_] =
        if parse_filter(&stream)?.has_wildcard() { &["time", "stream"] } else { &["time"] };
    let selection = Selection { stream, since, until };
    let rows = selection.open(&site).await?;
    let encoder = selection.all_fields(&site, first).await?;
    Ok(Download { rows, encoder, has_end_mark: end_mark }.respond().await?)
}

/// The content as sent, in a format that an import reads.
pub(super) async fn content(
    State(site): State<Arc<Site>>,
    params: Result<Query<ExportParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(ExportParams { format, stream, since, until, end_mark }) =
        params.map_err(Error::usage)?;
    let stream = stream.unwrap_or_else(|| "#".to_owned());
    let rows = Selection { stream, since, until }.open(&site).await?;
    let encoder = match format {
        Format::Csv => Encoder::AsSent,
        Format::Jsonl => Encoder::JsonLines,
        Format::Lp => Encoder::LineProtocol(LineWriter::default()),
    };
    Ok(Download { rows, encoder, has_end_mark: end_mark }.respond().await?)
}

/// Answers the owner's `/v1/readings.csv` for the private streams of one device, of which the node
/// has only digests. `None` leaves the request to the node.
pub(crate) async fn private_table(site: &Arc<Site>, uri: Uri) -> Result<Option<Response>, Error> {
    if !selects_private_streams(site, &uri).await? {
        return Ok(None);
    }
    let Query(params) = Query::<TableParams>::try_from_uri(&uri).map_err(|error| {
        Error::usage(error).next("for other selections of a private stream, use `weft export`")
    })?;
    let selection = Selection {
        stream: params.stream,
        since: params.since.as_deref().map(parse_time).transpose()?,
        until: params.until.as_deref().map(parse_time).transpose()?,
    };
    let rows = selection.open(site).await?;
    let encoder = match params.columns {
        Some(list) => Encoder::Selected { columns: parse_columns(&list) },
        None => selection.all_fields(site, &WIDE_COLUMNS).await?,
    };
    Download { rows, encoder, has_end_mark: false }.respond().await.map(Some)
}

/// False unless the stream of `uri` begins with the name of a device.
async fn selects_private_streams(site: &Site, uri: &Uri) -> Result<bool, Error> {
    let params = Query::<BTreeMap<String, String>>::try_from_uri(uri);
    let params = params.map(|query| query.0).unwrap_or_default();
    let stream = params.get("stream").map_or("", String::as_str);
    let Ok(filter) = parse_filter(stream) else { return Ok(false) };
    let is_for_ledger = LEDGER_PARAMETERS.iter().any(|name| params.contains_key(*name));
    if is_for_ledger || wildcard_filter(device_of(stream)).is_some() {
        return Ok(false);
    }
    if !readings::shared::streams(site, &filter).await?.is_empty() {
        return Ok(true);
    }
    let devices = readings::devices(site, &filter).await?;
    Ok(!StreamSearch::new(&filter, &devices, Scope::Private).run(site).await?.is_empty())
}

fn device_of(stream: &str) -> &str {
    stream.split('/').next().unwrap_or_default()
}

fn parse_time(text: &str) -> Result<u64, Error> {
    let time = time_text::parse_past(text, machine_time(), &TimeZone::UTC);
    time.map(Time::as_millis).map_err(Error::usage)
}

impl Selection {
    async fn open(&self, site: &Arc<Site>) -> Result<Rows, Error> {
        let filter = parse_filter(&self.stream)?;
        let device = device_of(&self.stream);
        let is_shared = !readings::shared::streams(site, &filter).await?.is_empty();
        let devices = match wildcard_filter(device) {
            _ if is_shared => Vec::new(),
            Some(_) => readings::devices(site, &filter).await?,
            None => vec![find_record(site, device).await?],
        };
        let streams = StreamSearch::new(&filter, &devices, Scope::Devices).run(site).await?;
        let query = LiveQuery { since: self.since, until: self.until, ..LiveQuery::default() };
        Rows::open(site, streams, query.into()).await
    }

    /// The columns `first`, and then all fields. The header needs a read of its own, which must be
    /// opened after that of the rows, so that it sees each of their private readings.
    async fn all_fields(&self, site: &Arc<Site>, first: &[&str]) -> Result<Encoder, Error> {
        let fields = field_columns(self.open(site).await?).await?;
        let first = first.iter().copied().map(str::to_owned);
        Ok(Encoder::AllFields { columns: first.chain(fields).collect() })
    }
}
