//! Export: the readings of one stream as CSV, with the cells of `weft export`.
//!
//! Invariant: a file has all selected readings, private and public. A larger selection is refused.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use weft_client::host::content::table::CellStyle;
use weft_gateway::live::{LiveError, LiveQuery};
use weft_sdk::{Decoded, Error, ErrorKind, ReadOptions, query::is_sealed};

use super::{
    Refusal,
    devices::find_record,
    readings::{READINGS_MAX, failure, parse_filter},
    shares::time_as_text,
};
use crate::site::Site;

/// Maximum length of a file, and of the public readings behind it, in bytes.
const BYTES_MAX: usize = 32 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExportParams {
    stream: String,
    since: Option<u64>,
    until: Option<u64>,
}

pub(super) async fn download(
    State(site): State<Arc<Site>>,
    params: Result<Query<ExportParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(params) = params.map_err(Error::usage)?;
    let ExportParams { ref stream, since, until } = params;
    if parse_filter(stream)?.has_wildcard() {
        return Err(Error::usage("a file has one stream").next("write its whole name").into());
    }
    let record = find_record(&site, stream.split('/').next().unwrap_or_default()).await?;
    let query = LiveQuery { since, until, rows_max: READINGS_MAX, ..LiveQuery::default() };
    let private = match site.parts()?.live.read(stream, query).await {
        Err(LiveError::TooManyRows(_)) => return Err(too_large().into()),
        page => page.map_err(failure)?,
    };
    let mut readings = Vec::from_iter(private.rows.into_iter().map(|row| row.decoded));
    if !record.private || record.was_public {
        match Box::pin(read_public(&site, &params)).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            public => readings.extend(public?),
        }
    }
    readings.sort_by_key(|reading| reading.time);
    let file = spawn_blocking(move || encode(&readings)).await.map_err(Error::failed)??;
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], file).into_response())
}

async fn read_public(site: &Site, params: &ExportParams) -> Result<Vec<Decoded>, Error> {
    let mut options = ReadOptions::default();
    options.since = Some(time_as_text(params.since.unwrap_or(0)));
    options.until = params.until.map(time_as_text);
    // Leaves the batches of private readings closed.
    options.sealed = true;
    let mut source = site.client.read(&params.stream, &options).await?;
    let mut readings = Vec::new();
    let mut bytes = 0;
    while let Some(reading) = source.next().await? {
        let decoded = reading.decoded;
        if !is_sealed(&decoded) {
            bytes += decoded.text.as_ref().or(decoded.data.as_ref()).map_or(0, String::len);
            readings.push(decoded);
        }
        if readings.len() > READINGS_MAX || bytes > BYTES_MAX {
            return Err(too_large());
        }
    }
    Ok(readings)
}

fn encode(readings: &[Decoded]) -> Result<Vec<u8>, Error> {
    let style = CellStyle::Guarded;
    let rows = readings.iter().flat_map(|reading| style.wide_rows(reading, &[]));
    let mut fields = BTreeSet::new();
    rows.for_each(|row| fields.extend(row.into_keys()));

    let mut file = csv::Writer::from_writer(Vec::new());
    file.write_field("time").map_err(Error::failed)?;
    file.write_record(fields.iter().map(|name| style.name(name))).map_err(Error::failed)?;
    for reading in readings {
        for row in style.wide_rows(reading, &[]) {
            let cells = fields.iter().map(|name| row.get(name).map_or("", String::as_str));
            file.write_field(time_as_text(reading.time)).map_err(Error::failed)?;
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
