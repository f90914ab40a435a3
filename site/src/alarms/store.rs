//! Alarm store: the state of the alarms in memory and in `alarms.json`.
//!
//! Invariants: a change of the rules is on disk before it has an effect. A report is sent only
//! after an attempt to store it, so a kill loses none, and a full disk still raises its alarm.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch},
    task::spawn_blocking,
};
use weft_gateway::{device::DeviceProblem, hosted::QueueHandle};
use weft_sdk::Error;
use weft_watch::{Event, Finding, Report};

use super::{erasures::Applied, now, state::State};
use crate::{
    backup::BackupHealth,
    disk::Shortage,
    folder::{Folder, read_optional, write_secret},
    site::new_secret,
};

pub(crate) struct AlarmStore {
    path: PathBuf,
    state: Mutex<State>,
    /// Held from the copy of the state until the file has that copy. Locked before `state`.
    writing: Mutex<()>,
    /// Without a rule, no reading is examined.
    pub(super) has_rules: watch::Sender<bool>,
    /// The number of the newest step of an incident that the file has.
    pub(super) stored_records: watch::Sender<u64>,
    /// Held while steps move from the file to the journal.
    moving: Arc<AsyncMutex<()>>,
    /// Held from the count of the acknowledgements until the state has a further one.
    pub(super) acknowledging: AsyncMutex<()>,
    pub(super) erasures: AsyncMutex<Applied>,
    /// Has the clock of the readings, once the gateway runs.
    pub(crate) queue: OnceLock<QueueHandle>,
}

impl AlarmStore {
    pub(crate) fn open(folder: &Folder) -> Result<Arc<Self>, Error> {
        let path = folder.alarms();
        // The text of the error could quote a secret.
        let invalid = |error: serde_json::Error| {
            let place = format!("line {}, column {}", error.line(), error.column());
            Error::failed(format!("{} is invalid at {place}", path.display()))
                .next("use the release that wrote the file, or delete it and add the rules again")
        };
        let mut state = match read_optional(&path)? {
            Some(text) => serde_json::from_str(&text).map_err(invalid)?,
            None => State::new(now()),
        };
        let stored_records = watch::Sender::new(state.log.recorded());
        state.resume(now());
        state.upgrade();
        state.outboxes.run = format!("{:.16}", String::from(new_secret()?.hash()));
        let has_rules = watch::Sender::new(!state.rules().is_empty());
        Ok(Arc::new(Self {
            path,
            state: state.into(),
            writing: Mutex::default(),
            has_rules,
            stored_records,
            moving: Arc::default(),
            acknowledging: AsyncMutex::default(),
            erasures: AsyncMutex::default(),
            queue: OnceLock::new(),
        }))
    }

    /// The time by which the gateway dates readings. Under a wrong system clock, a rule would
    /// otherwise take a live thaw for a backlog, and blame the clock of its sensor.
    pub(super) fn now(&self) -> u64 {
        match self.queue.get().and_then(QueueHandle::now) {
            Some(time) => time.as_millis(),
            None => now(),
        }
    }

    pub(crate) fn has_rules(&self) -> bool {
        *self.has_rules.borrow()
    }

    /// The cause and the next step, if no receiver would get an alarm about `failure`.
    pub(crate) fn unheard(&self, failure: &str) -> Option<String> {
        if self.state().outboxes.has_listener() {
            return None;
        }
        Some(format!("no receiver would hear of {failure}; set one up with `weft receiver add`"))
    }

    /// Keeps the steps of incidents in their place. A snapshot copies the file and the journal at
    /// different moments, and could otherwise find a step in neither.
    pub(crate) async fn hold_history(&self) -> OwnedMutexGuard<()> {
        self.moving.clone().lock_owned().await
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.state().warnings()
    }

    /// The devices whose logins are refused.
    pub(crate) fn refused_devices(&self) -> Vec<DeviceProblem> {
        self.state().refused.clone()
    }

    /// Lets the rules that these logins have paused apply again, and returns their names.
    pub(crate) fn end_pauses(&self, logins: &BTreeSet<String>) -> Vec<String> {
        self.state().end_pauses(logins)
    }

    pub(crate) fn report_backups(&self, backups: BackupHealth) {
        self.state().handle_backups(self.now(), backups);
    }

    /// Tells all receivers of a problem of the site, and of its end. `subject` follows the words
    /// "the warning about the", and enters the journal. A repeated call reports nothing.
    pub(crate) fn report_problem(&self, subject: &str, health: BackupHealth) {
        self.state().handle_problem(self.now(), subject, health);
    }

    /// The same for all subjects that begin with `prefix`. The problem of a missing one has ended.
    pub(crate) fn report_problems(&self, prefix: &str, subjects: BTreeMap<String, BackupHealth>) {
        self.state().handle_problems(self.now(), prefix, subjects);
    }

    /// Tells all receivers of something that has no end, and so is no incident.
    pub(crate) fn report_notice(&self, subject: String, cause: String) {
        let finding = Finding::Site { subject, cause };
        let report = Report { event: Event::Notice, time: self.now(), finding };
        self.state().report_to_all(report);
    }

    /// The cause and the next step of the reported problem with `subject`.
    pub(crate) fn problem(&self, subject: &str) -> Option<String> {
        self.state().health.causes(subject).next()
    }

    /// Tells all receivers of each change of the shortage, with its warning, and of its end.
    pub(crate) fn report_disk(&self, found: Option<(Shortage, String)>) {
        let now = self.now();
        let mut state = self.state();
        if let Some(report) = state.health.check_disk(now, found) {
            state.report_to_all(report);
        }
    }

    /// The lack of space that the receivers know of.
    pub(crate) fn shortage(&self) -> Option<Shortage> {
        self.state().health.shortage
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Applies and stores the change of a person. After an error, nothing has changed.
    pub(super) async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut State) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.write_with(move |store| {
            let mut state = store.state();
            let mut changed = state.clone();
            changed.now = store.now();
            let result = change(&mut changed)?;
            write_secret(&store.path, &to_json(&changed))?;
            *state = changed;
            store.has_rules.send_replace(!state.rules().is_empty());
            store.stored_records.send_replace(state.log.recorded());
            Ok(result)
        })
        .await
    }

    /// Stores the state, and releases its reports.
    pub(super) async fn save(self: &Arc<Self>) -> Result<(), Error> {
        self.write_with(|store| {
            let mut state = store.state();
            state.is_unsaved = false;
            let reported = state.outboxes.reported;
            let recorded = state.log.recorded();
            let text = to_json(&state);
            drop(state);
            let written = write_secret(&store.path, &text);
            store.state().outboxes.released = reported;
            written?;
            store.stored_records.send_replace(recorded);
            Ok(())
        })
        .await
    }

    async fn write_with<T: Send + 'static>(
        self: &Arc<Self>,
        write: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let store = self.clone();
        let task = spawn_blocking(move || {
            let _writing = store.writing.lock();
            write(&store)
        });
        task.await.map_err(Error::failed)?
    }
}

pub(super) fn to_json(state: &State) -> String {
    serde_json::to_string(state).expect("each map of the state has texts as keys") + "\n"
}
