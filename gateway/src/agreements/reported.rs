//! Reported streams in force, and the fuel of their bodies.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard},
};

use weft_core::{
    address::Address,
    agreement::FUEL_MAX,
    digest::BodyId,
    time::Time,
    tx::{AgreementCall, CallInput, Data, Payload},
};

use crate::{
    device::{FileWatch, RegistryError, Reports, parse_address},
    lock::lock,
    queue::{Content, Entry},
};

/// Fuel per reading. The most expensive rule of the templates needs 2,500.
const READING_FUEL: u32 = 3_000;

/// Fuel per byte of a reading. The JSON scanner of the templates needs 250.
const BYTE_FUEL: u32 = 400;

/// The entries of `reports.toml` for the account of this gateway.
pub(crate) struct ReportedStreams {
    registry: PathBuf,
    pub(super) account: Address,
    state: Mutex<State>,
}

struct State {
    file: FileWatch,
    streams: BTreeMap<String, ActiveReport>,
    /// Agreements of `streams` that have ended.
    ended: BTreeSet<BodyId>,
}

/// A checked entry of the file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActiveReport {
    pub(super) agreement: BodyId,
    /// A ledger time at which the agreement existed.
    pub(super) since: Time,
    end: Time,
    base_fuel: u32,
}

impl ReportedStreams {
    /// Reads the file beside `registry`, for the gateway with `account`.
    pub(crate) fn open(registry: &Path, account: Address) -> Result<Self, RegistryError> {
        let file = FileWatch::new(Reports::path(registry));
        let state = State { file, streams: load(registry, account)?, ended: BTreeSet::new() };
        Ok(Self { registry: registry.to_owned(), account, state: Mutex::new(state) })
    }

    /// Returns index and report of the first reported message, at the network's time `now`.
    pub(crate) fn first_in(&self, entries: &[Entry], now: Time) -> Option<(usize, ActiveReport)> {
        let state = self.current();
        let mut numbered = entries.iter().enumerate();
        numbered.find_map(|(index, entry)| Some((index, state.report(parts(entry)?.0, now)?)))
    }

    /// Whether an agreement reads `stream` at the network's time `now`.
    pub(crate) fn contains(&self, stream: &str, now: Time) -> bool {
        self.current().report(stream, now).is_some()
    }

    /// Returns the reports whose agreements are not known to have ended.
    pub(super) fn open_reports(&self) -> Vec<ActiveReport> {
        let state = self.current();
        let reports = state.streams.values().copied();
        reports.filter(|report| !state.ended.contains(&report.agreement)).collect()
    }

    /// Makes the streams of an ended agreement plain again.
    pub(super) fn handle_end(&self, agreement: BodyId) {
        let mut state = self.current();
        let is_reported = state.streams.values().any(|report| report.agreement == agreement);
        if is_reported && state.ended.insert(agreement) {
            tracing::info!(%agreement, "an agreement has ended; its readings are plain again");
        }
    }

    /// Locks the state, and reads a changed file. So a change applies to the next reading.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = lock(&self.state);
        if !state.file.has_changed() {
            return state;
        }
        match load(&self.registry, self.account) {
            Ok(streams) => {
                let named = BTreeSet::from_iter(streams.values().map(|report| report.agreement));
                state.ended.retain(|agreement| named.contains(agreement));
                state.streams = streams;
            }
            Err(error) => tracing::warn!(%error, "cannot reload the reports; keeping the old ones"),
        }
        state
    }
}

impl State {
    fn report(&self, stream: &str, now: Time) -> Option<ActiveReport> {
        let report = self.streams.get(stream)?;
        (now <= report.end && !self.ended.contains(&report.agreement)).then_some(*report)
    }
}

impl ActiveReport {
    /// Returns the first message, and the next ones of its stream for which the fuel suffices.
    pub(crate) fn select(&self, entries: Vec<Entry>) -> Vec<Entry> {
        let (mut selected, mut fuel) = (Vec::<Entry>::new(), self.base_fuel);
        for entry in entries {
            // Later messages stay behind a body that the device sealed.
            let Some((stream, cost)) = parts(&entry) else { break };
            if selected.first().and_then(parts).is_some_and(|(first, _)| first != stream) {
                continue;
            }
            fuel = fuel.saturating_add(cost);
            if fuel > FUEL_MAX && !selected.is_empty() {
                break;
            }
            selected.push(entry);
        }
        selected
    }

    /// Returns the payload that reports `data`, which contains the messages `entries`.
    pub(crate) fn payload(&self, data: Data, entries: &[Entry]) -> Payload {
        let costs = entries.iter().filter_map(parts).map(|(_, cost)| cost);
        let fuel = costs.fold(self.base_fuel, u32::saturating_add).min(FUEL_MAX);
        let input = CallInput::Reading(data);
        Payload::AgreementCall(Box::new(AgreementCall { agreement: self.agreement, fuel, input }))
    }
}

/// Returns stream and fuel of a public reading.
fn parts(entry: &Entry) -> Option<(&str, u32)> {
    let Content::Reading { stream, bytes, .. } = &entry.content else { return None };
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    Some((stream, length.saturating_mul(BYTE_FUEL).saturating_add(READING_FUEL)))
}

fn load(registry: &Path, own: Address) -> Result<BTreeMap<String, ActiveReport>, RegistryError> {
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
        let (since, end) = (Time::from_millis(report.since), Time::from_millis(report.end));
        streams.insert(stream, ActiveReport { agreement, since, end, base_fuel: report.fuel });
    }
    Ok(streams)
}
