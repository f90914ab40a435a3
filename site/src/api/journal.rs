//! The journal as JSON and as CSV, and notes on devices.

use std::{io, sync::Arc};

use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, Query, State, rejection::QueryRejection},
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize;
use weft_api::{
    content::transfer::LINES_END,
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_routes::routes;
use weft_sdk::Error;
use weft_series::Intervals;
use weft_site_api::credentials::LoginRole;

use super::{Answer, JsonBody, Refusal, Routes, download::csv_bytes};
use crate::{
    access::{
        audiences::{JOURNAL, NOTES},
        caller::LoggedIn,
    },
    journal::{
        self, Effect, Entry, JournalPage, JournalQuery, NewNote, OPEN_KINDS, OWNER_KINDS,
        text::{CSV_COLUMNS, csv_row},
    },
    site::Site,
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct JournalParams {
    /// The earliest time, such as `2027-01-04` or `7d`.
    since: Option<String>,
    /// The end of the times, exclusive.
    until: Option<String>,
    /// For `since` and `until`, and for the times of a CSV file. The default is the zone of the
    /// site.
    zone: Option<String>,
    /// Only the entries about this device.
    device: Option<String>,
    /// Kinds, separated by commas.
    kind: Option<String>,
    /// The `next` of the page before.
    before: Option<u64>,
    /// 100 by default, and at most 1,000. The entries of one millisecond stay together.
    #[serde(default)]
    limit: usize,
    /// Whether a CSV file ends with the mark of a complete export.
    #[serde(default)]
    end_mark: bool,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "journal";

        /// Returns a page of the journal, the newest entries first.
        ///
        /// Only an owner gets the entries about shares, members, logins, tokens, sales, money,
        /// keys, backups and settings. A page can be short or empty although `next` is set.
        get "/site/v1/journal" => list, (JOURNAL, Effect::None), (
            operation_id = "listJournal", params(JournalParams),
            responses((status = 200, body = JournalPage)),
        );

        /// Returns all selected entries of the journal as CSV.
        ///
        /// The newest entry is first, and times are in `zone`.
        get "/site/v1/journal.csv" => table, (JOURNAL, Effect::None), (
            operation_id = "exportJournal", params(JournalParams),
            responses((status = 200, body = String, content_type = "text/csv")),
        );

        /// Adds a note on a device to the journal.
        ///
        /// Nobody can change or erase a note.
        post "/site/v1/devices/{name}/notes" => add_note, (NOTES, Effect::Writes), (
            operation_id = "addNote", request_body = NewNote,
            responses((status = 200, body = Entry)),
        );
    }
}

async fn list(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    params: Result<Query<JournalParams>, QueryRejection>,
) -> Answer<JournalPage> {
    let (query, _) = params.map_err(Error::usage)?.0.parse(&site, &login)?;
    // The first page has each change that the caller has seen complete.
    if query.until.is_none() && query.has_kind(|kind| !journal::is_of_devices(kind)) {
        journal::catch_up(&site).await;
    }
    Ok(Json(journal::read(&site, &query, login.role).await?))
}

/// All selected entries. An error after the first page cuts the answer.
async fn table(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    params: Result<Query<JournalParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(params) = params.map_err(Error::usage)?;
    let end = params.end_mark.then(|| Ok(format!("{LINES_END}\n").into_bytes()));
    let (query, zone) = params.parse(&site, &login)?;
    let query = JournalQuery { limit: usize::MAX, ..query };
    journal::catch_up(&site).await;
    let first = journal::read(&site, &query, login.role).await?;
    let later = stream::try_unfold(first.next, move |until| {
        let site = site.clone();
        let query = JournalQuery { until, ..query.clone() };
        async move {
            if until.is_none() {
                return Ok(None);
            }
            let page = journal::read(&site, &query, login.role).await;
            let page = page.map_err(|error| io::Error::other(error.to_string()))?;
            let next = page.next;
            Ok(Some((page, next)))
        }
    });
    let pages = stream::iter([Ok::<_, io::Error>(first)]).chain(later);
    let rows = pages.and_then(move |page| std::future::ready(encode(&page, &zone)));
    let head = format!("{}\n", CSV_COLUMNS.join(",")).into_bytes();
    let body = Body::from_stream(stream::iter([Ok(head)]).chain(rows).chain(stream::iter(end)));
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], body).into_response())
}

async fn add_note(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(note): JsonBody<NewNote>,
) -> Answer<Entry> {
    Ok(Json(journal::add_note(&site, &login, &name, note).await?))
}

impl JournalParams {
    fn parse(self, site: &Site, login: &LoggedIn) -> Result<(JournalQuery, TimeZone), Error> {
        let zone = self.zone.as_deref().map(Intervals::parse_zone).transpose();
        let zone = zone.map_err(|error| Error::usage(error).during("zone"))?;
        let zone = zone.unwrap_or_else(|| site.time_zone());
        let parse_time = |name: &str, text: Option<String>| {
            let time = text.map(|text| time_text::parse_past(&text, machine_time(), &zone));
            let time = time.transpose().map_err(|error| Error::usage(error).during(name))?;
            Ok::<_, Error>(time.map(Time::as_millis))
        };
        let kinds = self.kind.iter().flat_map(|list| list.split(','));
        let kinds = Vec::from_iter(kinds.map(|kind| kind.trim().to_ascii_lowercase()));
        for kind in kinds.iter().filter(|kind| !OPEN_KINDS.contains(&kind.as_str())) {
            if !journal::is_listed(kind) {
                let known = [OPEN_KINDS.join(", "), OWNER_KINDS.join(", ")].join(", ");
                return Err(Error::usage(format!("the journal has no kind {kind:?}"))
                    .next(format!("select among {known}")));
            }
            login.require(LoginRole::Owner, &format!("the entries of the kind {kind}"))?;
        }
        let since = parse_time("since", self.since)?;
        let until = parse_time("until", self.until)?.into_iter().chain(self.before).min();
        Ok((JournalQuery { since, until, device: self.device, kinds, limit: self.limit }, zone))
    }
}

fn encode(page: &JournalPage, zone: &TimeZone) -> io::Result<Vec<u8>> {
    csv_bytes(|file| {
        page.entries.iter().try_for_each(|listed| {
            let time = time_text::format(Time::from_millis(listed.entry.time), zone);
            Ok(file.write_record(csv_row(listed, &time))?)
        })
    })
}
