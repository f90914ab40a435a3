//! Download: encodes the rows of a read while the client receives them, for a file of any size.
//!
//! Invariant: a failure aborts the answer, so that no client takes a part for the whole file.

use std::{collections::BTreeSet, io};

use axum::{
    body::Body,
    http::{
        HeaderValue,
        header::{CACHE_CONTROL, CONTENT_TYPE},
    },
    response::{IntoResponse as _, Response},
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;
use tokio::task::spawn_blocking;
use weft_api::{
    content::{
        table::{CellStyle, FIELDS_MAX, WIDE_COLUMNS},
        transfer::{self, CSV_COLUMNS, JsonContent, LINES_END, LINES_HEAD, LineWriter},
    },
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_sdk::Error;
use weft_site_api::rows::SiteRow;

use crate::readings::Rows;

/// The ledger time before which the node has deleted public readings, in ms.
const PRUNED_HEADER: &str = "weft-pruned-before";

/// The layout of a file.
pub(super) enum Encoder {
    /// CSV with the `columns` that the client has selected.
    Selected {
        columns: Vec<String>,
        style: CellStyle,
    },
    /// CSV with a column for each field.
    AllFields {
        columns: Vec<String>,
        style: CellStyle,
    },
    AsSent,
    JsonLines,
    LineProtocol(LineWriter),
}

#[derive(Serialize)]
struct JsonLine<'a> {
    time: String,
    stream: &'a str,
    issuer: &'a str,
    proved: bool,
    #[serde(flatten)]
    content: JsonContent<'a>,
}

pub(super) struct Download {
    pub(super) rows: Rows,
    pub(super) encoder: Encoder,
    /// Whether the last line is that of line protocol in each format. A proxy that speaks HTTP/1.0
    /// passes an aborted answer on as a complete one.
    pub(super) has_end_mark: bool,
}

impl Download {
    /// Reads the first rows before the status is sent, so that most errors have their cause.
    pub(super) async fn respond(self) -> Result<Response, Error> {
        let Self { mut rows, encoder, has_end_mark } = self;
        let content_type = encoder.content_type();
        let has_end_mark = has_end_mark || matches!(encoder, Encoder::LineProtocol(_));
        let end = if has_end_mark { format!("{LINES_END}\n") } else { String::new() };
        let head = encoder.head().map_err(Error::failed)?;
        let first = next_rows(&mut rows).await?;
        let pruned_before = rows.pruned_before;

        let pages = stream::try_unfold((rows, encoder, first), Self::encode_page);
        let pieces = stream::iter([Ok(head)]).chain(pages).chain(stream::iter([Ok(end.into())]));
        let pieces = pieces.map_err(|error: Error| {
            tracing::warn!(%error, "an export is incomplete");
            io::Error::other(error.to_string())
        });
        let headers = [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-store")];
        let mut response = (headers, Body::from_stream(pieces)).into_response();
        if let Some(before) = pruned_before {
            response.headers_mut().insert(PRUNED_HEADER, HeaderValue::from(before));
        }
        Ok(response)
    }

    /// Encodes the page of `progress`, and reads the next one.
    async fn encode_page(progress: Progress) -> Result<Option<(Vec<u8>, Progress)>, Error> {
        let (mut rows, mut encoder, page) = progress;
        let Some(position) = page.last().map(|row| row.decoded.time) else { return Ok(None) };
        let encode = move || encoder.encode(&page).map(|bytes| (encoder, bytes));
        let (encoder, bytes) =
            spawn_blocking(encode).await.map_err(Error::failed)?.map_err(Error::failed)?;
        let known = rows.pruned_before;
        let page = next_rows(&mut rows).await?;
        if rows.pruned_before > known.max(Some(position)) {
            return Err(Error::failed("the node has deleted readings that the file still needs"));
        }
        Ok(Some((bytes, (rows, encoder, page))))
    }
}

type Progress = (Rows, Encoder, Vec<SiteRow>);

/// Returns no rows only at the end.
async fn next_rows(rows: &mut Rows) -> Result<Vec<SiteRow>, Error> {
    while let Some(page) = rows.next_page().await? {
        if !page.is_empty() {
            return Ok(page);
        }
    }
    Ok(Vec::new())
}

/// The sorted columns of all fields in `rows`.
pub(super) async fn field_columns(
    mut rows: Rows,
    style: CellStyle,
) -> Result<BTreeSet<String>, Error> {
    let mut fields = BTreeSet::new();
    while let Some(page) = rows.next_page().await? {
        let collect = move || {
            let cells = page.iter().flat_map(|row| style.wide_rows(&row.decoded, &[]));
            BTreeSet::from_iter(cells.flat_map(|cells| cells.into_keys()))
        };
        fields.extend(spawn_blocking(collect).await.map_err(Error::failed)?);
        if fields.len() > FIELDS_MAX {
            return Err(Error::usage(format!("the readings have more than {FIELDS_MAX} fields"))
                .next("select fewer streams, or export the content as sent"));
        }
    }
    Ok(fields)
}

impl Encoder {
    const fn content_type(&self) -> &'static str {
        match self {
            Self::Selected { .. } | Self::AllFields { .. } | Self::AsSent => {
                "text/csv; charset=utf-8"
            }
            Self::JsonLines => "application/x-ndjson",
            Self::LineProtocol(_) => "text/plain; charset=utf-8",
        }
    }

    fn head(&self) -> io::Result<Vec<u8>> {
        match self {
            Self::Selected { columns, style } | Self::AllFields { columns, style } => {
                csv_bytes(|file| Ok(file.write_record(columns.iter().map(|it| style.name(it)))?))
            }
            Self::AsSent => csv_bytes(|file| Ok(file.write_record(CSV_COLUMNS)?)),
            Self::JsonLines => Ok(Vec::new()),
            Self::LineProtocol(_) => Ok(LINES_HEAD.into()),
        }
    }

    fn encode(&mut self, page: &[SiteRow]) -> io::Result<Vec<u8>> {
        match self {
            Self::Selected { columns, style } => csv_bytes(|file| {
                page.iter().try_for_each(|row| write_wide(file, row, columns, columns, *style))
            }),
            Self::AllFields { columns, style } => csv_bytes(|file| {
                page.iter().try_for_each(|row| write_wide(file, row, columns, &[], *style))
            }),
            Self::AsSent => csv_bytes(|file| page.iter().try_for_each(|row| write_sent(file, row))),
            Self::JsonLines => {
                let mut bytes = Vec::new();
                for row in page {
                    let SiteRow { decoded, stream, issuer, proved, .. } = row;
                    let content = JsonContent::of(decoded)?;
                    let line =
                        JsonLine { time: time_of(row), stream, issuer, proved: *proved, content };
                    serde_json::to_writer(&mut bytes, &line)?;
                    bytes.push(b'\n');
                }
                Ok(bytes)
            }
            Self::LineProtocol(writer) => {
                let lines =
                    |row: &SiteRow| writer.write(&row.stream, &row.decoded, || time_of(row));
                Ok(page.iter().map(lines).collect::<String>().into())
            }
        }
    }
}

type CsvFile = csv::Writer<Vec<u8>>;

pub(super) fn csv_bytes(write: impl FnOnce(&mut CsvFile) -> io::Result<()>) -> io::Result<Vec<u8>> {
    let mut file = CsvFile::from_writer(Vec::new());
    write(&mut file)?;
    file.into_inner().map_err(csv::IntoInnerError::into_error)
}

fn write_sent(file: &mut CsvFile, row: &SiteRow) -> io::Result<()> {
    let time = time_of(row);
    let cells = transfer::cells(&time, &row.stream, &row.decoded);
    Ok(file.write_record(cells.iter().map(|cell| cell.as_bytes()))?)
}

/// Writes the fields of `selected`, or else all fields.
fn write_wide(
    file: &mut CsvFile,
    row: &SiteRow,
    columns: &[String],
    selected: &[String],
    style: CellStyle,
) -> io::Result<()> {
    for mut cells in style.wide_rows(&row.decoded, selected) {
        // A public reading can arrive after the columns were listed.
        if selected.is_empty() && cells.keys().any(|name| !has_field(columns, name)) {
            return Err(io::Error::other("a new field has appeared since the header was sent"));
        }
        let origin = [time_of(row), style.name(&row.stream), row.issuer.clone()];
        cells.extend(WIDE_COLUMNS.map(str::to_owned).into_iter().zip(origin));
        file.write_record(columns.iter().map(|name| cells.get(name).map_or("", String::as_str)))?;
    }
    Ok(())
}

/// The fields follow the fixed columns, and are sorted.
fn has_field(columns: &[String], name: &str) -> bool {
    let is_before = |column: &String| WIDE_COLUMNS.contains(&column.as_str()) || **column < *name;
    columns.get(columns.partition_point(is_before)).is_some_and(|column| column == name)
}

fn time_of(row: &SiteRow) -> String {
    time_text::format(Time::from_millis(row.decoded.time), &TimeZone::UTC)
}
