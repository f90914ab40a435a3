//! Overview: the devices with their newest readings and their commands, one page at a time.
//!
//! Invariant: size and number of reads of an answer have limits, whatever the site has.

use std::{collections::BTreeMap, slice, sync::Arc};

use axum::{
    Json,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::{Deserialize, Serialize};
use weft_client::host::{content::NamedValue, machine_time};
use weft_gateway::{live::LiveQuery, shared::SharedDevice};
use weft_registry::{CommandDefinition, CommandName, DeviceRecord};
use weft_sdk::{
    Error, ErrorKind, Tags,
    site::api::{CopyState, CopyStatus},
    site::rows::SiteRow,
};

use super::{Answer, devices::find_record, readings::parse_filter};
use crate::{
    alarms::{
        ListedRule,
        views::{self, Limits, OpenAlarms},
    },
    readings::{Scope, StreamSearch, newest},
    site::Site,
};

/// Devices of a page.
const PAGE_DEVICES: usize = 24;

/// Streams and commands of a device in a page: the first ones by name.
const PAGE_ITEMS: usize = 8;

/// Streams of a single device, where each set of tags counts. A filter finds the others.
const STREAMS_MAX: usize = 100;

/// Values of a reading, and characters of each text. The rest is cut off.
const VALUES_MAX: usize = 64;
const TEXT_CHARS_MAX: usize = 200;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Selection {
    /// A part of the name, in any case.
    filter: String,
    /// Only later names are selected.
    after: String,
}

#[derive(Serialize)]
pub(super) struct Overview {
    devices: Vec<DeviceSummary>,
    /// Number of the devices that match the filter, on all pages.
    total: usize,
    next: Option<String>,
    /// Of all devices.
    alarms: OpenAlarms,
}

#[derive(Serialize)]
pub(super) struct DeviceDetails {
    #[serde(flatten)]
    summary: DeviceSummary,
    alarms: OpenAlarms,
    rules: Vec<ListedRule>,
}

#[derive(Serialize)]
struct DeviceSummary {
    name: String,
    shown_name: Option<String>,
    /// Whether the gateway's registry admits the device.
    enabled: bool,
    removed: bool,
    private: bool,
    has_alarm: bool,
    commands: BTreeMap<CommandName, CommandDefinition>,
    streams: Vec<NewestReading>,
    has_more_streams: bool,
    /// Only for the device of a partner.
    #[serde(skip_serializing_if = "Option::is_none")]
    copy: Option<CopyStatus>,
}

#[derive(Serialize)]
struct NewestReading {
    stream: String,
    /// The signer of a public reading; `None` for a private one.
    issuer: Option<String>,
    time: u64,
    /// By the clock of the site, because that of a browser can be wrong.
    age_ms: u64,
    tags: Tags,
    /// The fields, under the names that series and alarms have.
    values: Vec<NamedValue>,
    /// For a single device: the limits of each value, in the same order.
    limits: Vec<Limits>,
}

pub(super) async fn list(
    State(site): State<Arc<Site>>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Answer<Overview> {
    let Query(selection) = selection.map_err(Error::usage)?;
    let mut records = super::devices::records(&site).await?;
    records.retain(|record| {
        let is_listed = !record.removed && (record.entry.is_some() || record.claim.is_some());
        let mut names = record.shown_name.as_deref().into_iter().chain([record.name.as_str()]);
        is_listed && names.any(|name| selection.matches(name))
    });
    let mut shared = site.received.copies.devices();
    shared.retain(|device| selection.matches(&device.full_name()));
    let total = records.len() + shared.len();
    // The devices of partners follow the own ones, and only their names have a slash.
    if selection.after.contains('/') {
        records.clear();
        shared.retain(|device| selection.is_later(&device.full_name()));
    }
    records.retain(|record| selection.is_later(record.name.as_str()));
    let has_more = records.len() + shared.len() > PAGE_DEVICES;

    let alarms = views::open_alarms(&site, "");
    let mut devices = Vec::new();
    for record in records.into_iter().take(PAGE_DEVICES) {
        let mut device = summarize(&site, record, &Selection::default(), PAGE_ITEMS).await?;
        device.commands = device.commands.into_iter().take(PAGE_ITEMS).collect();
        devices.push(device);
    }
    for device in shared.iter().take(PAGE_DEVICES - devices.len()) {
        devices.push(summarize_shared(&site, device, &Selection::default(), PAGE_ITEMS).await);
    }
    for device in &mut devices {
        device.has_alarm = alarms.devices.contains(&device.name);
    }
    let next = if has_more { devices.last().map(|last| last.name.clone()) } else { None };
    Ok(Json(Overview { devices, total, next, alarms }))
}

/// The selection applies to the streams of the device.
pub(super) async fn show(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Answer<DeviceDetails> {
    let Query(selection) = selection.map_err(Error::usage)?;
    let record = find_record(&site, &name).await?;
    Ok(Json(add_alarms(&site, summarize(&site, record, &selection, STREAMS_MAX).await?)))
}

pub(super) async fn show_shared(
    State(site): State<Arc<Site>>,
    Path((partner, name)): Path<(String, String)>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Answer<DeviceDetails> {
    let Query(selection) = selection.map_err(Error::usage)?;
    let device =
        site.received.copies.device_of(&format!("{partner}/{name}/")).ok_or_else(|| {
            let cause = format!("the site has no copy of a device {name:?} of {partner:?}");
            Error::new(ErrorKind::NotFound, cause).next("`weft share` lists all shares")
        })?;
    Ok(Json(add_alarms(&site, summarize_shared(&site, &device, &selection, STREAMS_MAX).await)))
}

fn add_alarms(site: &Site, mut summary: DeviceSummary) -> DeviceDetails {
    let prefix = format!("{}/", summary.name);
    let alarms = views::open_alarms(site, &prefix);
    summary.has_alarm = !alarms.devices.is_empty();
    let streams = Vec::from_iter(summary.streams.iter().map(|it| it.stream.as_str()));
    let rules = views::rules_of(site, &prefix, &streams);
    for NewestReading { stream, tags, values, limits, .. } in &mut summary.streams {
        limits.extend(values.iter().map(|it| views::limits_of(&rules, stream, tags, &it.name)));
    }
    DeviceDetails { summary, alarms, rules }
}

async fn summarize(
    site: &Site,
    record: DeviceRecord,
    selection: &Selection,
    streams_max: usize,
) -> Result<DeviceSummary, Error> {
    let own = slice::from_ref(&record);
    let mut streams =
        newest_readings(site, record.name.as_str(), own, selection, streams_max + 1).await?;
    let has_more_streams = streams.len() > streams_max;
    streams.truncate(streams_max);
    Ok(DeviceSummary {
        name: record.name.to_string(),
        shown_name: record.shown_name,
        enabled: record.entry.is_none_or(|entry| entry.enabled),
        removed: record.removed,
        private: record.private,
        has_alarm: false,
        commands: record.commands.map(|set| set.commands).unwrap_or_default(),
        streams,
        has_more_streams,
        copy: None,
    })
}

async fn summarize_shared(
    site: &Site,
    device: &SharedDevice,
    selection: &Selection,
    streams_max: usize,
) -> DeviceSummary {
    let name = device.full_name();
    let mut copy = site.received.status(&device.partner, &device.name);
    // A damaged copy must not take the page of the own devices down.
    let found = newest_readings(site, &name, &[], selection, streams_max + 1).await;
    let mut streams = found.unwrap_or_else(|error| {
        copy.state = CopyState::Failed;
        copy.problem = Some(error.cause().to_owned());
        Vec::new()
    });
    let has_more_streams = streams.len() > streams_max;
    streams.truncate(streams_max);
    DeviceSummary {
        name,
        shown_name: None,
        enabled: true,
        removed: false,
        private: true,
        has_alarm: false,
        commands: BTreeMap::new(),
        streams,
        has_more_streams,
        copy: Some(copy),
    }
}

/// The newest reading of the first `count` streams, and for a private one of each set of tags.
async fn newest_readings(
    site: &Site,
    device: &str,
    records: &[DeviceRecord],
    selection: &Selection,
    count: usize,
) -> Result<Vec<NewestReading>, Error> {
    let filter = parse_filter(&format!("{device}/*"))?;
    let search = StreamSearch {
        is_wanted: &|name| selection.matches(name),
        after: &selection.after,
        limit: count,
        ..StreamSearch::new(&filter, records, Scope::Devices)
    };
    let of_stream = LiveQuery { last: Some(1), ..LiveQuery::default() };
    let of_series = LiveQuery { per_series: true, rows_max: STREAMS_MAX, ..of_stream.clone() };
    let mut found = Vec::new();
    for stream in search.run(site).await? {
        let mut rows = newest(site, &stream, &of_stream.clone().into()).await?;
        // Beyond the limits of such a query, the stream keeps its one newest reading.
        if (stream.has_private || stream.is_shared)
            && rows.iter().any(|row| !row.decoded.series().tags.is_empty())
            && let Ok(all) = newest(site, &stream, &of_series.clone().into()).await
        {
            rows = all;
        }
        found.extend(rows.into_iter().map(NewestReading::new));
    }
    found.sort_by(|a, b| a.stream.cmp(&b.stream).then(a.tags.cmp(&b.tags)));
    Ok(found)
}

impl Selection {
    fn matches(&self, name: &str) -> bool {
        name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    fn is_later(&self, name: &str) -> bool {
        name > self.after.as_str()
    }
}

impl NewestReading {
    fn new(SiteRow { decoded, stream, issuer, private, .. }: SiteRow) -> Self {
        let series = decoded.series();
        let values = series.fields.into_iter().take(VALUES_MAX).map(|field| NamedValue {
            name: field.name,
            value: field.value.value,
            text: field.value.text.as_ref().map(|text| text.chars().take(TEXT_CHARS_MAX).collect()),
            unit: field.value.unit.clone(),
        });
        Self {
            stream,
            issuer: if private { None } else { Some(issuer) },
            time: decoded.time,
            age_ms: machine_time().as_millis().saturating_sub(decoded.time),
            tags: series.tags,
            values: values.collect(),
            limits: Vec::new(),
        }
    }
}
