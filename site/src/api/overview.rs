//! Overview: the devices with their newest readings and their commands, one page at a time.
//!
//! Invariant: size and number of reads of an answer have limits, whatever the site has.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
    sync::Arc,
};

use axum::{
    Json,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::{Deserialize, Serialize};
use weft_api::machine_time;
use weft_gateway::shared::SharedDevice;
use weft_registry::{CommandDefinition, CommandName, DeviceRecord};
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind, Tags};
use weft_site_api::api::{CopyState, CopyStatus, DeviceSigner};

use super::{Answer, Routes, devices::find_record, readings::parse_filter};
use crate::{
    access::audiences::VIEWING,
    alarms::{
        ListedRule,
        views::{self, OpenAlarms},
    },
    journal::Effect,
    readings::{Scope, StreamSearch},
    site::Site,
    values::{
        Descriptions, is_housekeeping, newest, rhythm,
        sensors::{self, NewestReading},
        switches::{self, SwitchState},
    },
};

/// Devices of a page.
const PAGE_DEVICES: usize = 24;

/// Streams and commands of a device in a page: the first ones by name.
const PAGE_ITEMS: usize = 8;

/// Streams of a single device, where each set of tags counts. A filter finds the others.
const STREAMS_MAX: usize = 100;

/// Streams and commands of a device if the caller shows its sensors. A page ends with the device
/// that brings its streams to this number.
pub(super) const SENSOR_STREAMS_MAX: usize = 300;

/// Names of streams among which sensors are looked for.
const LISTED_STREAMS_MAX: usize = 5_000;

#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields, default)]
struct Selection {
    /// A part of the name, in any case.
    filter: String,
    /// Only later names are selected.
    after: String,
    /// Whether the caller shows the sensors of a bridge. It gets more streams, but none with the
    /// chatter of the bridge, and the filter also finds sensors.
    sensors: bool,
}

/// One answer in the making.
struct Summarizer<'a> {
    site: &'a Site,
    descriptions: Descriptions,
    streams_max: usize,
    /// Whether a filter also finds the chatter of a bridge, which then counts as further streams.
    finds_chatter: bool,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Overview {
    devices: Vec<DeviceSummary>,
    /// Number of the devices that match the filter, on all pages.
    total: usize,
    /// The value of `after` for the next page.
    next: Option<String>,
    /// Of all devices.
    alarms: OpenAlarms,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DeviceDetails {
    #[serde(flatten)]
    summary: DeviceSummary,
    #[serde(flatten)]
    signer: DeviceSigner,
    alarms: OpenAlarms,
    /// At most 100.
    rules: Vec<ListedRule>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DeviceSummary {
    name: String,
    shown_name: Option<String>,
    /// Whether the gateway's registry admits the device.
    enabled: bool,
    removed: bool,
    private: bool,
    has_alarm: bool,
    commands: BTreeMap<CommandName, CommandDefinition>,
    /// The state of each command for which the device reports one.
    states: BTreeMap<String, SwitchState>,
    streams: Vec<NewestReading>,
    has_more_streams: bool,
    /// Only for the device of a partner.
    #[serde(skip_serializing_if = "Option::is_none")]
    copy: Option<CopyStatus>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Returns a page of 24 devices, each with its first 8 streams and commands.
        ///
        /// `filter` is a part of the name or the shown name, in any case. With `sensors`, it also
        /// finds sensors, and a device has up to 300 streams, without the chatter of a bridge.
        get "/site/v1/overview" => list, (VIEWING, Effect::None), (
            operation_id = "overview", params(Selection),
            responses((status = 200, body = Overview)),
        );

        /// Returns a device with its commands, and the newest readings of 100 streams.
        ///
        /// `filter` and `after` select streams by name.
        get "/site/v1/devices/{name}" => show, (VIEWING, Effect::None), (
            operation_id = "showDevice", params(Selection),
            responses((status = 200, body = DeviceDetails)),
        );

        /// Returns a device that a partner shares, with the newest readings of 100 streams.
        ///
        /// `filter` and `after` select streams by name.
        get "/site/v1/shared-devices/{partner}/{name}" => show_shared, (VIEWING, Effect::None), (
            operation_id = "showSharedDevice", params(Selection),
            responses((status = 200, body = DeviceDetails)),
        );
    }
}

async fn list(
    State(site): State<Arc<Site>>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Answer<Overview> {
    let Query(selection) = selection.map_err(Error::usage)?;
    let summarizer =
        Summarizer { finds_chatter: false, ..Summarizer::new(&site, &selection, PAGE_ITEMS) };
    let descriptions = &summarizer.descriptions;
    let mut records = super::devices::records(&site).await?;
    records.retain(|record| !record.removed && (record.entry.is_some() || record.claim.is_some()));
    let mut shared = site.received.copies.devices();
    let by_sensor = summarizer.devices_with_sensor(&selection, &records, &shared).await?;
    let has_name =
        |name: &str| selection.matches(name) || selection.matches(&descriptions.device(name));
    let is_found = |name: &str| has_name(name) || by_sensor.contains(name);
    records.retain(|record| is_found(record.name.as_str()));
    shared.retain(|device| is_found(&device.full_name()));
    let total = records.len() + shared.len();
    // The devices of partners follow the own ones, and only their names have a slash.
    if selection.after.contains('/') {
        records.clear();
        shared.retain(|device| selection.is_later(&device.full_name()));
    }
    records.retain(|record| selection.is_later(record.name.as_str()));
    let remaining = records.len() + shared.len();

    let streams_of = |name: &str| Selection {
        filter: if has_name(name) { String::new() } else { selection.filter.clone() },
        after: String::new(),
        sensors: selection.sensors,
    };
    let is_full = |devices: &[DeviceSummary]| {
        let streams: usize = devices.iter().map(|device| device.streams.len()).sum();
        devices.len() >= PAGE_DEVICES || streams >= SENSOR_STREAMS_MAX
    };
    let mut devices = Vec::new();
    for record in records {
        if !is_full(&devices) {
            let streams = streams_of(record.name.as_str());
            let mut device = summarizer.own(record, &streams).await?;
            device.commands = device.commands.into_iter().take(summarizer.streams_max).collect();
            device.states.retain(|name, _| device.commands.keys().any(|it| it.as_str() == name));
            devices.push(device);
        }
    }
    for device in &shared {
        if !is_full(&devices) {
            devices.push(summarizer.shared(device, &streams_of(&device.full_name())).await);
        }
    }
    let alarms = views::open_alarms(&site, "");
    devices.iter_mut().for_each(|device| device.mark_alarms(&alarms));
    let has_more = devices.len() < remaining;
    let next = if has_more { devices.last().map(|last| last.name.clone()) } else { None };
    Ok(Json(Overview { devices, total, next, alarms }))
}

async fn show(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Answer<DeviceDetails> {
    let Query(selection) = selection.map_err(Error::usage)?;
    let record = find_record(&site, &name).await?;
    let sensor = site.parts()?.live.sensor(&record.name).await.map_err(Error::failed)?;
    let sensor = match sensor {
        Some(sensor) => Some(sensor.text(site.node_client().kind().await.map_err(Error::from)?)),
        None => None,
    };
    let summary = Summarizer::new(&site, &selection, STREAMS_MAX).own(record, &selection).await?;
    Ok(Json(DeviceDetails { signer: DeviceSigner { sensor }, ..add_alarms(&site, summary) }))
}

async fn show_shared(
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
    let summary = Summarizer::new(&site, &selection, STREAMS_MAX).shared(&device, &selection).await;
    Ok(Json(add_alarms(&site, summary)))
}

fn add_alarms(site: &Site, mut summary: DeviceSummary) -> DeviceDetails {
    let prefix = format!("{}/", summary.name);
    let alarms = views::open_alarms(site, &prefix);
    summary.mark_alarms(&alarms);
    let streams = Vec::from_iter(summary.streams.iter().map(|it| it.stream.as_str()));
    let rules = views::rules_of(site, &prefix, &streams);
    for NewestReading { stream, tags, values, limits, .. } in &mut summary.streams {
        limits.extend(values.iter().map(|it| views::limits_of(&rules, stream, tags, &it.name)));
    }
    DeviceDetails { summary, signer: DeviceSigner::default(), alarms, rules }
}

impl DeviceSummary {
    fn mark_alarms(&mut self, alarms: &OpenAlarms) {
        self.has_alarm = alarms.devices.contains(&self.name);
        for reading in &mut self.streams {
            let is_open = |tags: Tags| alarms.series.contains(&(reading.stream.clone(), tags));
            // An alarm without tags concerns the whole stream.
            reading.has_alarm = is_open(reading.tags.clone()) || is_open(Tags::default());
        }
    }
}

impl<'a> Summarizer<'a> {
    /// `streams_max` holds for a caller that shows no sensors.
    fn new(site: &'a Site, selection: &Selection, streams_max: usize) -> Self {
        let streams_max = if selection.sensors { SENSOR_STREAMS_MAX } else { streams_max };
        Self { site, descriptions: Descriptions::of(site), streams_max, finds_chatter: true }
    }

    async fn own(
        &self,
        record: DeviceRecord,
        selection: &Selection,
    ) -> Result<DeviceSummary, Error> {
        let own = slice::from_ref(&record);
        let (streams, has_more_streams) =
            self.readings(record.name.as_str(), own, selection).await?;
        let commands = record.commands.map(|set| set.commands).unwrap_or_default();
        Ok(DeviceSummary {
            name: record.name.to_string(),
            shown_name: record.shown_name,
            enabled: record.entry.is_none_or(|entry| entry.enabled),
            removed: record.removed,
            private: record.private,
            has_alarm: false,
            states: switches::states(&commands, &streams),
            commands,
            streams,
            has_more_streams,
            copy: None,
        })
    }

    async fn shared(&self, device: &SharedDevice, selection: &Selection) -> DeviceSummary {
        let name = device.full_name();
        let mut copy = self.site.received.status(&device.partner, &device.name);
        // A damaged copy must not take the page of the own devices down.
        let found = self.readings(&name, &[], selection).await;
        let (streams, has_more_streams) = found.unwrap_or_else(|error| {
            copy.state = CopyState::Failed;
            copy.problem = Some(error.cause().to_owned());
            (Vec::new(), false)
        });
        DeviceSummary {
            shown_name: self.descriptions.shown_name(&name).map(str::to_owned),
            name,
            enabled: true,
            removed: false,
            private: true,
            has_alarm: false,
            commands: BTreeMap::new(),
            states: BTreeMap::new(),
            streams,
            has_more_streams,
            copy: Some(copy),
        }
    }

    /// The described newest readings of the first streams, and whether the device has further ones.
    async fn readings(
        &self,
        device: &str,
        records: &[DeviceRecord],
        selection: &Selection,
    ) -> Result<(Vec<NewestReading>, bool), Error> {
        let filter = parse_filter(&format!("{device}/*"))?;
        let hides_chatter =
            selection.sensors && (selection.filter.is_empty() || !self.finds_chatter);
        let search = StreamSearch {
            is_wanted: &|name| self.is_selected(name, selection),
            after: &selection.after,
            limit: if hides_chatter { LISTED_STREAMS_MAX } else { self.streams_max + 1 },
            ..StreamSearch::new(&filter, records, Scope::Devices)
        };
        let mut streams = search.run(self.site).await?;
        let listed = streams.len();
        if hides_chatter && !streams.iter().all(|stream| self.is_chatter(&stream.name)) {
            streams.retain(|stream| !self.is_chatter(&stream.name));
        }
        let mut readings = newest::load(self.site, &streams, self.streams_max + 1).await?;
        let has_more = readings.len() > self.streams_max
            || listed == LISTED_STREAMS_MAX
            || (self.finds_chatter && streams.len() < listed);
        readings.truncate(self.streams_max);
        rhythm::add_limits(self.site, &mut readings).await;
        sensors::describe(&self.descriptions, &mut readings, machine_time().as_millis());
        Ok((readings, has_more))
    }

    /// The devices with a stream or a named sensor that the filter finds.
    async fn devices_with_sensor(
        &self,
        selection: &Selection,
        records: &[DeviceRecord],
        shared: &[Arc<SharedDevice>],
    ) -> Result<BTreeSet<String>, Error> {
        let mut devices = BTreeSet::new();
        if !selection.sensors || selection.filter.is_empty() {
            return Ok(devices);
        }
        let partners = BTreeSet::from_iter(shared.iter().map(|it| format!("{}/*", it.partner)));
        for pattern in partners.iter().map(String::as_str).chain(["*"]) {
            let filter = parse_filter(pattern)?;
            let search = StreamSearch {
                is_wanted: &|name| self.is_selected(name, selection) && !self.is_chatter(name),
                limit: LISTED_STREAMS_MAX,
                ..StreamSearch::new(&filter, records, Scope::Devices)
            };
            let streams = search.run(self.site).await?;
            devices.extend(streams.iter().map(|it| self.descriptions.split(&it.name).0.to_owned()));
        }
        Ok(devices)
    }

    fn is_selected(&self, stream: &str, selection: &Selection) -> bool {
        let mut sensors = self.descriptions.of_stream(stream).filter_map(|it| it.sensor.as_ref());
        selection.matches(stream) || (selection.sensors && sensors.any(|it| selection.matches(it)))
    }

    /// A description of exactly this stream says that people want to see it.
    fn is_chatter(&self, stream: &str) -> bool {
        is_housekeeping(stream) && self.descriptions.of_stream(stream).all(|it| it.stream != stream)
    }
}

impl Selection {
    fn matches(&self, name: &str) -> bool {
        name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    fn is_later(&self, name: &str) -> bool {
        name > self.after.as_str()
    }
}
