//! Absences: finds the sensors that a rule cannot see.
//!
//! ```text
//! overdue         has sent, and has been silent for longer than its rhythm allows
//! never arrived   fits the pattern of a rule, and has sent nothing at all
//! refused         presents a token that the gateway does not accept
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use weft_gateway::{device::DeviceProblem, hosted::next_tick};
use weft_registry::{DeviceFiles, DeviceName, DeviceRecord};
use weft_sdk::{Error, SeriesSelector};
use weft_site_api::sales::device_of;
use weft_watch::{Quiet, Sensor};

use super::{awaited::Expected, definition::Definition};
use crate::{
    api::devices::load_files,
    rights::reaches,
    site::Site,
    values::{
        Descriptions, is_housekeeping,
        rhythm::{OVERDUE_MIN_MS, usual_limit_ms, with_batch},
    },
};

const PERIOD: Duration = Duration::from_secs(10);

/// A large site pauses so many times as long as a look takes.
const PAUSE_FACTOR: u32 = 10;

/// Time without an arrival after which a backlog counts as complete, in ms.
const BACKLOG_END_MS: u64 = 5_000;

/// Longest wait of the upgrade's summary for the rules to read their sensors.
const UPGRADE_PATIENCE: Duration = Duration::from_secs(120);

/// Failed reads of a sensor's past after which it gets the shortest limit, so that it is watched.
const FAILURES_MAX: u8 = 30;

/// Refusals from which a device without a rule is reported. Fewer are somebody's typing error.
const REFUSALS_MIN: u32 = 3;

/// The series of a silence, and the time of the last reading before it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Silence {
    sensor: Sensor,
    fields: Vec<String>,
    last_reading: u64,
}

/// The usual limit of each present silence. All rules share it, and it is looked up once.
type Limits = BTreeMap<Silence, Lookup>;

#[derive(Clone, Copy)]
enum Lookup {
    Found(Option<u64>),
    Failed { times: u8 },
}

/// Runs until the future is dropped.
pub(super) async fn watch(site: &Site) -> ! {
    let start = Instant::now();
    let mut limits = Limits::new();
    loop {
        next_tick(PERIOD).await;
        let began = Instant::now();
        let is_early = {
            let state = site.alarms.state();
            state.is_upgrading && !state.unstarted().is_empty()
        };
        if is_early && start.elapsed() < UPGRADE_PATIENCE {
            continue;
        }
        if let Err(error) = look(site, &mut limits).await {
            tracing::debug!(%error, "cannot look for absent sensors");
        }
        sleep((began.elapsed() * PAUSE_FACTOR).min(PERIOD * 6)).await;
    }
}

async fn look(site: &Site, limits: &mut Limits) -> Result<(), Error> {
    let access = site.parts()?.access.clone();
    let refused = spawn_blocking(move || access.refused_logins()).await.map_err(Error::failed)?;
    if refused.is_empty() && !site.alarms.has_rules() {
        let mut state = site.alarms.state();
        state.refused.clear();
        state.await_first_readings(BTreeMap::new());
        state.summarise_upgrade();
        return Ok(());
    }
    let files = load_files(site).await?;
    report_refused(site, &files, refused).await;
    report_overdue(site, &files, limits).await;
    let expected = unarrived(site, &files).await?;
    let mut state = site.alarms.state();
    state.await_first_readings(expected);
    state.summarise_upgrade();
    Ok(())
}

async fn report_refused(site: &Site, files: &DeviceFiles, refused: BTreeMap<DeviceName, u32>) {
    // A restore can have lost a device that the ledger still has.
    let mut published = Vec::new();
    if refused.keys().any(|device| files.record(device).is_none()) {
        published = site.node_client().names_by(&site.owner).await.unwrap_or_default();
    }
    let mut state = site.alarms.state();
    let mut problems = Vec::new();
    for (device, count) in refused {
        let name = device.as_str();
        let fitting = || state.rules().iter().filter(|it| reaches(&it.definition.stream, name));
        let record = files.record(&device);
        let remedy = match &record {
            Some(record) if !is_in_use(record) => continue,
            _ if count < REFUSALS_MIN && fitting().next().is_none() => continue,
            Some(DeviceRecord { entry: Some(_), .. }) => {
                format!("correct its token, or give it a new one with `weft device token {name}`")
            }
            _ if record.is_some() || published.iter().any(|it| it.name == name) => format!(
                "the site has no token for it, as after a restore, so run `weft device name \
                 {name}` and `weft device token {name}`"
            ),
            // A wildcard alone would also fit each name that a scanner tries.
            _ if fitting().any(|rule| !rule.definition.stream.starts_with(['+', '#', '*'])) => {
                format!("correct that name, or add such a device with `weft device new {name}`")
            }
            _ => continue,
        };
        let text =
            format!("{name} is refused, so its readings are lost and raise no alarm; {remedy}");
        problems.push(DeviceProblem { device: name.to_owned(), subject: "token", text });
    }
    state.refused = problems;
}

async fn report_overdue(site: &Site, files: &DeviceFiles, limits: &mut Limits) {
    let descriptions = Descriptions::of(site);
    let described =
        |quiet: Quiet<'_>| descriptions.overdue_after_ms(&quiet.sensor.stream, &quiet.sensor.tags);
    let mut silences = BTreeSet::new();
    let mut gone = BTreeMap::new();
    {
        let state = site.alarms.state();
        for (rule, quiet) in state.quiet() {
            let stream = &quiet.sensor.stream;
            gone.entry(stream.clone()).or_insert_with(|| is_gone(site, files, stream));
            if quiet.length_ms > OVERDUE_MIN_MS
                && (quiet.idle_ms > BACKLOG_END_MS || state.is_upgrading)
                && !quiet.is_overdue
                && !is_housekeeping(stream)
                && described(quiet).is_none()
            {
                silences.insert(Silence::of(rule, quiet));
            }
        }
    }
    limits.retain(|silence, _| silences.contains(silence));
    for silence in silences {
        let failures = match limits.get(&silence) {
            Some(Lookup::Found(_)) => continue,
            Some(Lookup::Failed { times }) => *times,
            None => 0,
        };
        let Silence { sensor, fields, last_reading } = &silence;
        let selector = SeriesSelector::new(sensor.tags.clone(), fields.clone());
        let lookup = match usual_limit_ms(site, &sensor.stream, &selector, *last_reading).await {
            Ok(limit_ms) => Lookup::Found(limit_ms),
            Err(_) if failures < FAILURES_MAX => Lookup::Failed { times: failures + 1 },
            Err(_) => Lookup::Found(Some(OVERDUE_MIN_MS)),
        };
        limits.insert(silence, lookup);
    }

    site.alarms.state().set_patience(|rule, quiet| {
        if gone.get(&quiet.sensor.stream) == Some(&true) {
            return None;
        }
        match described(quiet) {
            Some(0) => None,
            Some(ms) => Some(ms),
            None if quiet.is_overdue => Some(OVERDUE_MIN_MS),
            None if limits.is_empty() => None,
            None => match limits.get(&Silence::of(rule, quiet))? {
                Lookup::Found(limit_ms) => Some(with_batch((*limit_ms)?, quiet.batch_ms)),
                Lookup::Failed { .. } => None,
            },
        }
    });
}

/// Whether the stream is that of a removed device, or of a share that has ended.
fn is_gone(site: &Site, files: &DeviceFiles, stream: &str) -> bool {
    let record = device_of(stream).parse().ok().and_then(|name| files.record(&name));
    record.is_none_or(|record| record.removed) && site.received.copies.device_of(stream).is_none()
}

/// The devices that a rule covers and that have never sent.
async fn unarrived(site: &Site, files: &DeviceFiles) -> Result<BTreeMap<String, Expected>, Error> {
    let parts = site.parts()?;
    let mut names = files.names();
    {
        let state = site.alarms.state();
        let sensors = state.rules().iter().flat_map(|rule| rule.monitor.sensors());
        let seen = BTreeSet::from_iter(sensors.map(|(sensor, _)| device_of(&sensor.stream)));
        names.retain(|name| !seen.contains(name.as_str()));
    }
    // A device that has sent other streams has arrived: a relay also fits the pattern `+/temp`.
    let access = parts.access.clone();
    let unheard =
        move || Vec::from_iter(names.into_iter().filter(|it| access.last_message(it).is_none()));
    let mut awaited = BTreeMap::new();
    for name in spawn_blocking(unheard).await.map_err(Error::failed)? {
        let limit_ms = site.alarms.state().arrival_limit_ms(name.as_str());
        if let Some(limit_ms) = limit_ms
            && files.record(&name).is_some_and(|record| is_in_use(&record) && is_sensor(&record))
            && parts
                .live
                .streams(&format!("{name}/"))
                .await
                .is_ok_and(|imported| imported.is_empty())
        {
            awaited.insert(name.to_string(), Expected::device(name.as_str(), limit_ms));
        }
    }
    Ok(awaited)
}

/// False for a device that its owner has removed or switched off.
fn is_in_use(record: &DeviceRecord) -> bool {
    !record.removed && record.entry.as_ref().is_none_or(|entry| entry.enabled)
}

/// False for a relay, which can listen for years without sending, and for a company.
fn is_sensor(record: &DeviceRecord) -> bool {
    record.commands.is_none() && record.partners.is_empty() && record.sources.is_empty()
}

impl Silence {
    fn of(rule: &Definition, quiet: Quiet<'_>) -> Self {
        let fields = quiet.field.map_or_else(|| rule.fields.clone(), |field| vec![field.clone()]);
        Self { sensor: quiet.sensor.clone(), fields, last_reading: quiet.last_reading }
    }
}
