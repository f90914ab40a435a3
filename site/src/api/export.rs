//! Export: the readings of one device as CSV, with the cells of `weft export`.
//!
//! Invariant: a file has all selected readings, private and public. A larger selection is refused.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::{
        Uri,
        header::{CACHE_CONTROL, CONTENT_TYPE},
    },
    response::{IntoResponse as _, Response},
};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use weft_client::host::{
    content::table::{CellStyle, WIDE_COLUMNS, parse_columns},
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_gateway::live::LiveQuery;
use weft_sdk::{Error, site::rows::SiteRow};
use weft_text::parse::wildcard_filter;

use super::{
    Refusal,
    devices::find_record,
    readings::{READINGS_MAX, parse_filter},
};
use crate::{
    readings::{self, Rows, Scope, StreamSearch},
    site::Site,
};

/// Maximum length of a file, and of the readings behind it, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// Parameters of `/v1/readings.csv` that ask for the positions or the accounts of the ledger.
const LEDGER_PARAMETERS: [&str; 3] = ["long", "issuer", "caller"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExportParams {
    stream: String,
    since: Option<u64>,
    until: Option<u64>,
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

enum Columns {
    /// These columns, and then all fields.
    AllAfter(&'static [&'static str]),
    Selected(Vec<String>),
}

pub(super) async fn download(
    State(site): State<Arc<Site>>,
    params: Result<Query<ExportParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(params) = params.map_err(Error::usage)?;
    if parse_filter(&params.stream)?.has_wildcard() {
        return Err(Error::usage("a file has one stream").next("write its whole name").into());
    }
    let readings = read(&site, &params).await?;
    Ok(respond(readings, Columns::AllAfter(&["time"])).await?)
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
    let range = ExportParams {
        stream: params.stream,
        since: params.since.as_deref().map(parse_time).transpose()?,
        until: params.until.as_deref().map(parse_time).transpose()?,
    };
    let columns = match params.columns {
        Some(list) => Columns::Selected(parse_columns(&list)),
        None => Columns::AllAfter(&WIDE_COLUMNS),
    };
    let readings = read(site, &range).await?;
    respond(readings, columns).await.map(Some)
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

/// The readings of `params`, the oldest first.
async fn read(site: &Arc<Site>, params: &ExportParams) -> Result<Vec<SiteRow>, Error> {
    let ExportParams { since, until, .. } = *params;
    let filter = parse_filter(&params.stream)?;
    let device = [find_record(site, device_of(&params.stream)).await?];
    let streams = StreamSearch::new(&filter, &device, Scope::Devices).run(site).await?;
    let query = LiveQuery { since, until, ..LiveQuery::default() };
    let mut rows = Rows::open(site, streams, query.into()).await?;
    let mut readings = Vec::new();
    let mut bytes = 0;
    while let Some(page) = rows.next_page().await? {
        for SiteRow { decoded, .. } in &page {
            bytes += decoded.text.as_ref().or(decoded.data.as_ref()).map_or(0, String::len);
        }
        readings.extend(page);
        if readings.len() > READINGS_MAX || bytes > BYTES_MAX {
            return Err(too_large());
        }
    }
    Ok(readings)
}

async fn respond(readings: Vec<SiteRow>, columns: Columns) -> Result<Response, Error> {
    let file =
        spawn_blocking(move || encode(&readings, columns)).await.map_err(Error::failed)??;
    let headers = [(CONTENT_TYPE, "text/csv; charset=utf-8"), (CACHE_CONTROL, "no-store")];
    Ok((headers, file).into_response())
}

fn encode(readings: &[SiteRow], columns: Columns) -> Result<Vec<u8>, Error> {
    let style = CellStyle::Guarded;
    let (header, selected) = match columns {
        Columns::Selected(names) => (names.clone(), names),
        Columns::AllAfter(first) => {
            let rows = readings.iter().flat_map(|reading| style.wide_rows(&reading.decoded, &[]));
            let mut fields = BTreeSet::new();
            rows.for_each(|row| fields.extend(row.into_keys()));
            let first = first.iter().copied().map(str::to_owned);
            (Vec::from_iter(first.chain(fields)), Vec::new())
        }
    };

    let mut file = csv::Writer::from_writer(Vec::new());
    file.write_record(header.iter().map(|name| style.name(name))).map_err(Error::failed)?;
    for SiteRow { decoded, stream, issuer, .. } in readings {
        for mut row in style.wide_rows(decoded, &selected) {
            let origin = [time_as_text(decoded.time), style.name(stream), issuer.clone()];
            row.extend(WIDE_COLUMNS.map(str::to_owned).into_iter().zip(origin));
            let cells = header.iter().map(|name| row.get(name).map_or("", String::as_str));
            file.write_record(cells).map_err(Error::failed)?;
            if file.get_ref().len() > BYTES_MAX {
                return Err(too_large());
            }
        }
    }
    file.into_inner().map_err(Error::failed)
}

fn too_large() -> Error {
    Error::usage(format!("a file has at most {READINGS_MAX} readings and {} MiB", BYTES_MAX >> 20))
        .next("select a shorter period, or use `weft export`")
}

fn time_as_text(ms: u64) -> String {
    time_text::format(Time::from_millis(ms), &TimeZone::UTC)
}
