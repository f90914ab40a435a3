//! Absences: finds the sensors that a rule cannot see.
//!
//! ```text
//! overdue         has sent, and has been silent for longer than its rhythm allows
//! never arrived   fits the pattern of a rule, and has sent nothing at all
//! refused         presents a token that the gateway does not accept
//! ```
//!
//! Invariant: the sensors that were overdue before the upgrade to 0.5.0 share one message.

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
use weft_sdk::{Error, SeriesSelector, site::sales::device_of};
use weft_text::format::span;
use weft_watch::{Event, Finding, Quiet, Report, Sensor};

use super::{definition::Definition, state::State};
use crate::{
    api::devices::load_files,
    backup::BackupHealth,
    rights::reaches,
    site::Site,
    values::{
        Descriptions, is_housekeeping,
        rhythm::{OVERDUE_MIN_MS, usual_limit_ms},
    },
};

/// The start of the subject of a device that has never sent.
pub(super) const ARRIVAL_PREFIX: &str = "first reading of ";
pub(super) const UPGRADE_SUBJECT: &str = "upgrade";

const PERIOD: Duration = Duration::from_secs(10);

/// A large site pauses so many times as long as a look takes.
const PAUSE_FACTOR: u32 = 10;

/// Time without an arrival after which a backlog counts as complete, in ms.
const BACKLOG_END_MS: u64 = 5_000;

/// Longest wait of the upgrade's summary for the rules to read their sensors.
const UPGRADE_PATIENCE: Duration = Duration::from_secs(120);

/// Devices that get an alarm of their own, and streams that a summary names.
const DEVICES_MAX: usize = 16;
const NAMED_MAX: usize = 8;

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
type Limits = BTreeMap<Silence, Option<u64>>;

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
        state.await_devices(&BTreeMap::new());
        state.summarise_upgrade();
        return Ok(());
    }
    let files = load_files(site).await?;
    report_refused(site, &files, refused);
    report_overdue(site, &files, limits).await;
    report_unarrived(site, &files).await
}

fn report_refused(site: &Site, files: &DeviceFiles, refused: BTreeMap<DeviceName, u32>) {
    let mut state = site.alarms.state();
    let mut problems = Vec::new();
    for (device, count) in refused {
        let is_watched = state.arrival_limit_ms(device.as_str()).is_some();
        let Some(record) = files.record(&device).filter(is_in_use) else { continue };
        if !is_watched && count < REFUSALS_MIN {
            continue;
        }
        let remedy = match record.entry {
            Some(_) => {
                format!("correct its token, or give it a new one with `weft device token {device}`")
            }
            None => format!(
                "the site has no token for it, as after a restore, so run `weft device name \
                 {device}` and `weft device token {device}`"
            ),
        };
        let text =
            format!("{device} is refused, so its readings are lost and raise no alarm; {remedy}");
        problems.push(DeviceProblem { device: device.into(), subject: "token", text });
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
        if limits.contains_key(&silence) {
            continue;
        }
        let Silence { sensor, fields, last_reading } = &silence;
        let selector = SeriesSelector::new(sensor.tags.clone(), fields.clone());
        // A sensor whose past cannot be read must not stay unwatched.
        let found = usual_limit_ms(site, &sensor.stream, &selector, *last_reading).await;
        limits.insert(silence, found.unwrap_or(Some(OVERDUE_MIN_MS)));
    }

    let mut state = site.alarms.state();
    state.set_patience(|rule, quiet| {
        if gone.get(&quiet.sensor.stream) == Some(&true) {
            return None;
        }
        match described(quiet) {
            Some(0) => None,
            Some(ms) => Some(ms),
            None if quiet.is_overdue => Some(OVERDUE_MIN_MS),
            None if limits.is_empty() => None,
            None => limits.get(&Silence::of(rule, quiet)).copied().flatten(),
        }
    });
    state.summarise_upgrade();
}

/// Whether the stream is that of a removed device, or of a share that has ended.
fn is_gone(site: &Site, files: &DeviceFiles, stream: &str) -> bool {
    let record = device_of(stream).parse().ok().and_then(|name| files.record(&name));
    record.is_none_or(|record| record.removed) && site.received.copies.device_of(stream).is_none()
}

async fn report_unarrived(site: &Site, files: &DeviceFiles) -> Result<(), Error> {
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
            awaited.insert(String::from(name), limit_ms);
        }
    }
    site.alarms.state().await_devices(&awaited);
    Ok(())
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

impl State {
    /// The time within which the rules expect a first reading; `None` if none fits the device.
    fn arrival_limit_ms(&self, device: &str) -> Option<u64> {
        let rules = self.rules().iter().map(|rule| &rule.definition);
        let fitting = rules.filter(|rule| reaches(&rule.stream, device));
        fitting.map(|rule| rule.when.silence_ms.unwrap_or(OVERDUE_MIN_MS)).min()
    }

    /// Takes the devices that have never sent, each with the time after which that is an alarm.
    pub(super) fn await_devices(&mut self, limits: &BTreeMap<String, u64>) {
        let now = self.now;
        self.is_unsaved |= !self.awaited.keys().eq(limits.keys());
        self.awaited.retain(|device, _| limits.contains_key(device));
        let reported = self.health.subjects(ARRIVAL_PREFIX);
        let mut late = Vec::new();
        for (device, limit_ms) in limits {
            let since = self.awaited.entry(device.clone()).or_insert(now);
            *since = now.min(*since);
            let subject = format!("{ARRIVAL_PREFIX}{device}");
            if now - *since > *limit_ms || reported.contains(&subject) {
                late.push((subject, device, *limit_ms));
            }
        }
        // A device keeps its alarm until it sends, however many others follow.
        late.sort_by_key(|(subject, ..)| !reported.contains(subject));
        let further = late.split_off(late.len().min(DEVICES_MAX));
        let mut problems = BTreeMap::new();
        for (subject, device, limit_ms) in late {
            let text = format!(
                "{device} has not sent its first reading within {}, so no rule can watch it; check \
                 its address and token, or run `weft device remove {device}`",
                span(limit_ms)
            );
            problems.insert(subject, BackupHealth::Problem(text));
        }
        if !further.is_empty() {
            let names =
                name_some(&BTreeSet::from_iter(further.iter().map(|(_, it, _)| it.as_str())));
            let text = format!("further devices have never sent: {names}; see `weft device list`");
            problems
                .insert(format!("{ARRIVAL_PREFIX}further devices"), BackupHealth::Problem(text));
        }
        self.handle_problems(now, ARRIVAL_PREFIX, problems);
    }

    /// Sends the one message of the upgrade. Its incident lasts while a sensor has its excuse.
    pub(super) fn summarise_upgrade(&mut self) {
        let excused = self.quiet().filter(|(_, quiet)| quiet.is_excused);
        let streams = BTreeSet::from_iter(excused.map(|(_, quiet)| quiet.sensor.stream.as_str()));
        let overdue = (!streams.is_empty()).then(|| {
            format!(
                "these sensors were overdue before the upgrade, and get no alarm for that: {}; \
                 repair each one, or run `weft alarm forget STREAM`. `weft value list` marks all",
                name_some(&streams)
            )
        });
        let now = self.now;
        if !std::mem::take(&mut self.is_upgrading) {
            let health = overdue.map_or(BackupHealth::Fine, BackupHealth::Problem);
            return self.handle_problem(now, UPGRADE_SUBJECT, health);
        }
        self.is_unsaved = true;
        let change = "since Weft 0.5.0, alarm rules also report overdue sensors, and a rule \
                      without receivers sends to all; see `weft alarm list`";
        let has_overdue = overdue.is_some();
        let parts = overdue.into_iter().chain([change.to_owned()]).chain(self.open_for_all());
        let cause = Vec::from_iter(parts).join(". Also, ");
        if has_overdue {
            self.handle_problem(now, UPGRADE_SUBJECT, BackupHealth::Problem(cause));
        } else {
            let finding = Finding::Site { subject: UPGRADE_SUBJECT.to_owned(), cause };
            self.report_to_all(Report { event: Event::Notice, time: now, finding });
        }
    }
}

fn name_some(names: &BTreeSet<&str>) -> String {
    let named = Vec::from_iter(names.iter().copied().take(NAMED_MAX)).join(", ");
    match names.len().saturating_sub(NAMED_MAX) {
        0 => named,
        further => format!("{named}, and {further} more"),
    }
}
