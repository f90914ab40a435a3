//! Reported streams in force.
//!
//! The operator lists reports in `reports.toml`. Those that owners accepted come from the ledger;
//! their copy in the folder of the queue bridges a restart without a node.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::Bound,
    path::{Path, PathBuf},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::watch, task::spawn_blocking, time::timeout};
use weft_api::derived::{DerivedStream, is_selector, stream_of};
use weft_core::{
    address::Address, agreement::Agreement, device::Device, digest::BodyId, time::Time,
};
use weft_registry::{DeviceName, RegistryError, Reports, parse_address};

use super::{
    ActiveReport,
    consent::{device_name, is_sold_since},
};
use crate::{
    config::{Config, SealMode},
    device::FileWatch,
    queue::{Content, Entry},
};

/// Longest wait for the follower, which is longer than it needs to replace a silent connection.
const FOLLOWER_PATIENCE: Duration = Duration::from_secs(90);

const ACCEPTED_FILE: &str = "accepted-reports.json";

/// Reports by the definition of their stream.
type ReportsByStream = BTreeMap<String, ActiveReport>;

/// The reports for the account of this gateway.
pub(crate) struct ReportedStreams {
    registry: PathBuf,
    accepted_file: PathBuf,
    pub(super) account: Address,
    /// Whether the readings of all devices are sealed, so that only a field may become public.
    is_fleet_sealed: bool,
    state: Mutex<State>,
    /// The commit up to which the follower knows all starts; the maximum if the node shows none.
    pub(super) followed: watch::Sender<Option<u64>>,
    /// Counts the changes of the reports.
    pub(super) version: watch::Sender<u64>,
    /// The version whose reports have their readings from all messages of the queue.
    pub(super) derived: watch::Sender<u64>,
}

struct State {
    file: FileWatch,
    listed: ReportsByStream,
    accepted: ReportsByStream,
    /// Entries of `listed` whose agreement has ended, or whose device was sold.
    stopped: BTreeSet<String>,
    /// The end of each running agreement that halts have extended.
    extended: BTreeMap<BodyId, Time>,
    /// The definition of each reported stream that has the name of a selector.
    selectors: BTreeMap<String, String>,
}

/// A report in force whose stream is derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DerivedReport {
    pub(super) agreement: BodyId,
    pub(super) end: Time,
    /// Whether the owner has accepted the agreement. No other report opens a private stream.
    pub(super) is_accepted: bool,
}

impl ReportedStreams {
    /// Reads both files, for the gateway with `account`.
    pub(crate) fn open(
        Config { gateway: config, queue, .. }: &Config,
        account: Address,
    ) -> Result<Self, RegistryError> {
        let registry = &config.devices_file;
        let accepted_file = config.data_dir.join(ACCEPTED_FILE);
        let state = State {
            file: FileWatch::new(Reports::path(registry)),
            listed: load(registry, account)?,
            accepted: load_accepted(&accepted_file).unwrap_or_default(),
            stopped: BTreeSet::new(),
            extended: BTreeMap::new(),
            selectors: BTreeMap::new(),
        };
        let reported = Self {
            registry: registry.to_owned(),
            accepted_file,
            account,
            is_fleet_sealed: queue.seal == SealMode::Fleet,
            state: Mutex::new(state),
            followed: watch::Sender::default(),
            version: watch::Sender::default(),
            derived: watch::Sender::default(),
        };
        reported.note_change(&mut reported.state.lock());
        Ok(reported)
    }

    /// Waits until the reports that started up to `commit` have their readings from all messages
    /// of the queue. Returns `false` after a timeout.
    pub(crate) async fn await_derived(&self, commit: u64) -> bool {
        let mut followed = self.followed.subscribe();
        let mut derived = self.derived.subscribe();
        let both = async {
            let _ = followed.wait_for(|followed| *followed >= Some(commit)).await;
            let version = *self.version.borrow();
            let _ = derived.wait_for(|derived| *derived >= version).await;
        };
        let is_done = timeout(FOLLOWER_PATIENCE, both).await.is_ok();
        if !is_done {
            let message = "timeout: the node sends no events of agreements; a new agreement \
                           can miss readings, so check the node";
            tracing::warn!(commit, "{message}");
        }
        is_done
    }

    /// Returns the reports of derived streams by definition, if their version is not `known`.
    pub(super) fn derived_reports(
        &self,
        known: u64,
    ) -> Option<(u64, BTreeMap<String, DerivedReport>)> {
        let state = self.current();
        let version = Some(*self.version.borrow()).filter(|version| *version != known)?;
        let definitions = state.listed.keys().chain(state.accepted.keys());
        let reports = definitions.filter(|it| is_derived(it)).filter_map(|definition| {
            let report = state.reports(definition).max_by_key(|report| state.end(report))?;
            let is_accepted = state.accepted_report(definition).is_some();
            let agreement = report.agreement;
            let end = state.end(report);
            Some((definition.clone(), DerivedReport { agreement, end, is_accepted }))
        });
        Some((version, reports.collect()))
    }

    /// Returns the agreements that receive a stream of `device`.
    pub(crate) fn agreements_of(&self, device: &DeviceName) -> BTreeSet<BodyId> {
        let state = self.state.lock();
        let prefix = format!("{device}/");
        let definitions = [&state.listed, &state.accepted].into_iter().flat_map(|reports| {
            let later = reports.range::<str, _>((Bound::Included(&*prefix), Bound::Unbounded));
            later.map(|(definition, _)| definition).take_while(|it| it.starts_with(&prefix))
        });
        let reports = definitions.flat_map(|it| state.reports(it));
        reports.map(|report| report.agreement).collect()
    }

    /// Returns index and report of the first reported message, at the network's time `now`. A
    /// reading from before the last time of a report counts, because a halt extends that time.
    pub(crate) fn first_in(&self, entries: &[Entry], now: Time) -> Option<(usize, ActiveReport)> {
        let state = self.current();
        let mut numbered = entries.iter().enumerate();
        numbered.find_map(|(index, entry)| {
            let Content::Reading { stream, time, .. } = &entry.content else { return None };
            Some((index, state.report(stream, now.min(*time))?))
        })
    }

    /// Returns the agreement that receives a reading of `stream` with this time.
    pub(crate) fn agreement_at(&self, stream: &str, time: Time) -> Option<BodyId> {
        self.state.lock().report(stream, time).map(|report| report.agreement)
    }

    /// Whether `stream` has a report that was not stopped. Reads no file.
    pub(crate) fn lists(&self, stream: &str) -> bool {
        self.state.lock().report(stream, Time::ZERO).is_some()
    }

    /// Whether an agreement reads `stream` at the network's time `now`.
    pub(crate) fn contains(&self, stream: &str, now: Time) -> bool {
        self.current().report(stream, now).is_some()
    }

    /// Returns the reports that were not stopped, with their streams.
    pub(super) fn open_reports(&self) -> Vec<(String, ActiveReport)> {
        let state = self.current();
        let listed =
            state.listed.iter().filter(|(stream, _)| state.listed_report(stream).is_some());
        listed.chain(&state.accepted).map(|(stream, report)| (stream.clone(), *report)).collect()
    }

    /// Adds accepted reports, in place of those that started before `replaced`. A stream keeps its
    /// first agreement.
    pub(super) async fn accept(&self, mut reports: Vec<(String, ActiveReport)>, replaced: Time) {
        {
            let mut state = self.state.lock();
            // A report of whole readings that an earlier release began must continue.
            reports.retain(|(stream, report)| {
                let running = state.accepted.get(stream).map(|running| running.agreement);
                !self.is_fleet_sealed || is_derived(stream) || running == Some(report.agreement)
            });
            state.accepted.retain(|_, report| report.since >= replaced);
            for (stream, report) in reports {
                state.accepted.entry(stream).or_insert(report);
            }
            self.note_change(&mut state);
        }
        self.store_accepted().await;
    }

    /// Continues the reports to `agreement` until its end in force.
    pub(super) fn extend(&self, agreement: &Agreement) {
        if let Some(extension) = &agreement.extension {
            let mut state = self.state.lock();
            state.extended.insert(agreement.id, extension.end);
            self.note_change(&mut state);
        }
    }

    /// Stops the reports to `agreement`: that of one stream, or all.
    pub(super) async fn stop(&self, agreement: BodyId, only: Option<&str>) {
        let is_meant = |stream: &str, report: &ActiveReport| {
            report.agreement == agreement && only.is_none_or(|only| only == stream)
        };
        let removed = {
            let state = &mut *self.current();
            let State { listed, accepted, stopped, extended, .. } = state;
            if only.is_none() {
                extended.remove(&agreement);
            }
            for (stream, _) in listed.iter().filter(|(stream, report)| is_meant(stream, report)) {
                tracing::info!(%agreement, stream, "a report has ended");
                stopped.insert(stream.clone());
            }
            let is_listed = listed.iter().any(|(stream, report)| is_meant(stream, report));
            let before = accepted.len();
            accepted.retain(|stream, report| !is_meant(stream, report));
            let removed = before - accepted.len();
            if is_listed || removed > 0 {
                self.note_change(state);
            }
            removed
        };
        if removed > 0 {
            self.store_accepted().await;
        }
    }

    /// Stops the reports of `name` that began under an earlier owner of `device`.
    pub(crate) async fn stop_sold(&self, name: &DeviceName, device: &Device) {
        for (stream, report) in self.open_reports() {
            if is_sold_since(device, report.since) && device_name(&stream).as_ref() == Some(name) {
                self.stop(report.agreement, Some(&stream)).await;
            }
        }
    }

    async fn store_accepted(&self) {
        let file = self.accepted_file.clone();
        let reports = self.state.lock().accepted.clone();
        if let Ok(Err(error)) = spawn_blocking(move || write_accepted(&file, &reports)).await {
            tracing::warn!(%error, "cannot store the accepted reports; a restart needs the node");
        }
    }

    /// Reloads the file, also if it seems unchanged.
    pub(crate) fn reload_file(&self) {
        let mut state = self.state.lock();
        state.file.invalidate();
        self.reload(&mut state);
    }

    /// Returns a cause if the file has vanished or cannot be loaded.
    pub(crate) fn file_problem(&self) -> Option<String> {
        self.current().file.problem()
    }

    /// Locks the state, and reads a changed file. So a change applies to the next reading.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        self.reload(&mut state);
        state
    }

    fn reload(&self, state: &mut State) {
        if !state.file.has_changed() {
            return;
        }
        let loaded = load(&self.registry, self.account);
        state.file.set_failed(loaded.is_err());
        match loaded {
            Ok(listed) => {
                state.stopped.retain(|stream| listed.get(stream) == state.listed.get(stream));
                state.listed = listed;
                self.note_change(state);
            }
            Err(error) => tracing::warn!(%error, "cannot reload the reports; keeping the old ones"),
        }
    }

    fn note_change(&self, state: &mut State) {
        let named = state.listed.keys().chain(state.accepted.keys()).filter_map(|definition| {
            let stream = stream_of(definition).filter(|stream| stream.as_str() != definition)?;
            Some((stream.to_string(), definition.clone()))
        });
        state.selectors = named.collect();
        self.version.send_modify(|version| *version += 1);
    }
}

impl State {
    fn report(&self, stream: &str, now: Time) -> Option<ActiveReport> {
        let definition = if is_selector(stream) { self.selectors.get(stream)? } else { stream };
        self.reports(definition).find(|report| now <= self.end(report)).copied()
    }

    /// The reports of a stream that were not stopped. That of the operator comes first.
    fn reports(&self, definition: &str) -> impl Iterator<Item = &ActiveReport> + use<'_> {
        self.listed_report(definition).into_iter().chain(self.accepted_report(definition))
    }

    fn listed_report(&self, definition: &str) -> Option<&ActiveReport> {
        let report = self.listed.get(definition)?;
        (!report.is_stop() && !self.stopped.contains(definition)).then_some(report)
    }

    fn accepted_report(&self, definition: &str) -> Option<&ActiveReport> {
        let stop = self.listed.get(definition).filter(|listed| listed.is_stop());
        let report = self.accepted.get(definition)?;
        stop.is_none_or(|stop| stop.since < report.since).then_some(report)
    }

    fn end(&self, report: &ActiveReport) -> Time {
        self.extended.get(&report.agreement).map_or(report.end, |end| *end)
    }
}

fn is_derived(definition: &str) -> bool {
    DerivedStream::parse(definition).is_some()
}

fn load(registry: &Path, own: Address) -> Result<ReportsByStream, RegistryError> {
    let mut streams = BTreeMap::new();
    for (stream, report) in Reports::load(registry)?.streams {
        let agreement = report.agreement.parse::<BodyId>().map_err(|error| {
            let cause = format!("agreement of {stream}: {error}");
            RegistryError::Syntax { path: Reports::path(registry), cause }
        })?;
        if !report.accounts.iter().any(|text| parse_address(text).is_ok_and(|one| one == own)) {
            let message = "stream not reported: the agreement takes it from another account";
            tracing::warn!(stream, %agreement, "{message}");
            continue;
        }
        let since = Time::from_millis(report.since);
        let end = Time::from_millis(report.end);
        streams.insert(stream, ActiveReport { agreement, since, end, base_fuel: report.fuel });
    }
    Ok(streams)
}

/// Reads agreement, start and end by stream. The ledger replaces a missing or damaged file.
fn load_accepted(file: &Path) -> Option<ReportsByStream> {
    let stored: BTreeMap<String, (String, u64, u64)> =
        serde_json::from_slice(&fs::read(file).ok()?).ok()?;
    let reports = stored.into_iter().map(|(stream, (agreement, since, end))| {
        let [since, end] = [since, end].map(Time::from_millis);
        Some((stream, ActiveReport::new(agreement.parse().ok()?, since, end)))
    });
    reports.collect()
}

fn write_accepted(file: &Path, reports: &ReportsByStream) -> io::Result<()> {
    if load_accepted(file).unwrap_or_default() == *reports {
        return Ok(());
    }
    let stored = reports.iter().map(|(stream, ActiveReport { agreement, since, end, .. })| {
        (stream, (agreement.to_string(), since.as_millis(), end.as_millis()))
    });
    weft_durable::replace_file(file, &serde_json::to_vec(&BTreeMap::from_iter(stored))?)
}

/// Tests of reported streams: the stored file, restarts and sales.
#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt as _;
    use weft_core::{
        digest::KeyId,
        market::batch::Reading,
        tx::{ContentType, StreamName},
        units::Amount,
    };

    use super::*;
    use crate::{agreements::Deriver, upload::MessageId};

    #[test]
    fn the_sample_of_version_1_is_read() {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
        let reports = load_accepted(&samples.join(ACCEPTED_FILE)).unwrap();
        let ActiveReport { agreement, since, end, .. } = reports["van-4/air#temp@Cel"];
        assert!(agreement.to_string().starts_with("6b27e873"));
        assert_eq!([since, end].map(Time::as_millis), [1_798_410_843_250, 1_799_966_042_454]);
    }

    #[test]
    fn the_sample_of_a_stopped_report_is_read() {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
        let account = "tweft1stpfqxejuutqy7p66e55f8hmcy0cv7wm8g59pdjw3han2fhwzdss7aeaq8";
        let listed = load(&samples.join("devices.toml"), parse_address(account).unwrap()).unwrap();
        let (definition, report) = listed.first_key_value().unwrap();
        assert!(report.is_stop() && report.since.as_millis() == 1_798_728_412_702);
        // The name that the ledger had for this source.
        let stream = "series-cdbd2b03cfaea9cd43d3de133454766c47fd75d0d4abca2b3c04f6364";
        assert_eq!(stream_of(definition).unwrap().as_str(), stream);
    }

    fn config(dir: &Path, seal: SealMode) -> Config {
        let mut config = Config::default();
        config.gateway.devices_file = dir.join("devices.toml");
        config.gateway.data_dir = dir.into();
        config.queue.seal = seal;
        config
    }

    fn reading(stream: &str, text: &str) -> Content {
        let (content_type, time) = (ContentType::TEXT, Time::ZERO);
        Content::Reading { stream: stream.into(), content_type, time, bytes: text.into() }
    }

    fn derive(reported: ReportedStreams, content: Content, now: Time) -> Vec<Content> {
        let mut deriver = Deriver::new(Arc::new(reported));
        deriver.refresh();
        let device = "box".parse().unwrap();
        deriver.derive(&Entry { id: MessageId(0), device, received: now, content }, now)
    }

    #[test]
    fn the_reports_of_the_start_wake_the_writer() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path(), SealMode::Device);
        let reported = ReportedStreams::open(&config, Address::of(KeyId([1; 32]))).unwrap();
        let mut deriver = Deriver::new(Arc::new(reported));
        assert!(deriver.changed().now_or_never().is_some());
        assert!(deriver.changed().now_or_never().is_none());
    }

    #[tokio::test]
    async fn an_accepted_report_derives_readings_after_a_restart_until_it_stops() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Time::from_millis(5));
        let account = Address::of(KeyId([1; 32]));
        let restart =
            || ReportedStreams::open(&config(dir.path(), SealMode::Device), account).unwrap();
        let (name, text) = ("box/env#temp", r#"{"temp":3.5,"hum":61}"#);
        let private = |stream| Content::Private {
            device: Device::new(account, account, KeyId([2; 32]), now, Amount::ZERO).reference(),
            stream: StreamName::parse(stream).unwrap(),
            reading: Reading {
                time: Time::ZERO,
                content_type: ContentType::TEXT,
                bytes: text.into(),
            },
        };
        let report = ActiveReport::new(BodyId::ZERO, now, now);
        let listing = |report| {
            let reported = restart();
            reported.current().listed.insert(name.into(), report);
            reported
        };
        restart().accept(vec![(name.into(), report)], Time::ZERO).await;
        assert_eq!(derive(restart(), private("box/env"), now), [reading(name, "3.5")]);
        assert_eq!(derive(restart(), private("box/env"), Time::from_millis(6)), []);
        assert_eq!(derive(restart(), private("box/door"), now), []);
        let stop = |since| listing(ActiveReport::new(BodyId([1; 32]), since, Time::ZERO));
        assert_eq!(derive(stop(now), private("box/env"), now), []);
        assert_eq!(derive(stop(Time::from_millis(4)), private("box/env"), now).len(), 1);
        restart().stop(BodyId::ZERO, None).await;
        assert_eq!(derive(restart(), private("box/env"), now), []);

        assert_eq!(derive(listing(report), reading("box/env", text), now), [reading(name, "3.5")]);
        assert_eq!(derive(listing(report), private("box/env"), now), []);
    }

    #[tokio::test]
    async fn a_sealed_fleet_begins_no_report_of_whole_readings() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Time::from_millis(5));
        let open =
            |seal| ReportedStreams::open(&config(dir.path(), seal), Address::of(KeyId([1; 32])));
        let streams = ["box/running", "box/whole", "box/whole#temp"];
        let reports = streams.map(|it| (it.to_owned(), ActiveReport::new(BodyId::ZERO, now, now)));
        open(SealMode::Device).unwrap().accept(reports[..1].to_vec(), Time::ZERO).await;
        let sealed = open(SealMode::Fleet).unwrap();
        sealed.accept(reports.into(), Time::from_millis(6)).await;
        assert_eq!(streams.map(|stream| sealed.contains(stream, now)), [true, false, true]);
    }

    #[tokio::test]
    async fn a_sale_stops_only_the_earlier_reports_of_its_device() {
        let (dir, account) = (tempfile::tempdir().unwrap(), Address::of(KeyId([1; 32])));
        let reported =
            ReportedStreams::open(&config(dir.path(), SealMode::Device), account).unwrap();
        let [before, sale, now] = [1, 2, 3].map(Time::from_millis);
        let streams = [("box/old", before), ("box/new", now), ("box-2/old", before)];
        let reports = streams
            .map(|(stream, since)| (stream.into(), ActiveReport::new(BodyId::ZERO, since, now)));
        reported.accept(reports.into(), Time::ZERO).await;
        let mut device = Device::new(account, account, KeyId([2; 32]), sale, Amount::ZERO);
        for (generation, expected) in [(1, [true; 3]), (2, [false, true, true])] {
            device.generation = generation;
            reported.stop_sold(&"box".parse().unwrap(), &device).await;
            assert_eq!(streams.map(|(stream, _)| reported.contains(stream, now)), expected);
        }
    }
}
