//! Alarm store: the state of the alarms in memory and in `alarms.json`.
//!
//! Invariants: a change of the rules is on disk before it has an effect. A report is sent only
//! after an attempt to store it, so a kill loses none, and a full disk still raises its alarm.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::{
    sync::{Mutex as AsyncMutex, watch},
    task::spawn_blocking,
};
use weft_registry::Retentions;
use weft_sdk::Error;

use super::{
    now,
    state::{Rule, State},
};
use crate::{
    backup::BackupHealth,
    folder::{Folder, read_optional, write_secret},
    site::new_secret,
};

pub(crate) struct AlarmStore {
    path: PathBuf,
    state: Mutex<State>,
    /// Held from the copy of the state until the file has that copy. Locked before `state`.
    writing: Mutex<()>,
    /// Without a rule, no task of the alarms runs.
    pub(super) has_rules: watch::Sender<bool>,
    /// The erasures of which the file has nothing any more.
    pub(super) erasures: AsyncMutex<Retentions>,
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
        state.outboxes.run = format!("{:.16}", String::from(new_secret()?.hash()));
        let has_rules = watch::Sender::new(!state.rules().is_empty());
        Ok(Arc::new(Self {
            path,
            state: state.into(),
            writing: Mutex::default(),
            has_rules,
            erasures: AsyncMutex::default(),
        }))
    }

    pub(crate) fn has_rules(&self) -> bool {
        *self.has_rules.borrow()
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.state().warnings()
    }

    pub(crate) fn report_backups(&self, backups: BackupHealth) {
        if self.has_rules() {
            self.state().handle_backups(now(), backups);
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the rule `name` by the result of `decide`. After an error, nothing has changed.
    pub(super) async fn change(
        self: &Arc<Self>,
        name: String,
        decide: impl FnOnce(&mut State) -> Result<Option<Rule>, Error> + Send + 'static,
    ) -> Result<(), Error> {
        self.write_with(move |store| {
            let mut state = store.state();
            let rule = decide(&mut state)?;
            let outboxes = state.outboxes.clone();
            let earlier = state.exchange(&name, rule);
            if let Err(error) = write_secret(&store.path, &to_json(&state)) {
                state.exchange(&name, earlier);
                state.outboxes = outboxes;
                return Err(error);
            }
            store.has_rules.send_replace(!state.rules().is_empty());
            Ok(())
        })
        .await
    }

    /// Stores the state, and releases its reports.
    pub(super) async fn save(self: &Arc<Self>) -> Result<(), Error> {
        self.write_with(|store| {
            let state = store.state();
            let reported = state.outboxes.reported;
            let text = to_json(&state);
            drop(state);
            let written = write_secret(&store.path, &text);
            store.state().outboxes.released = reported;
            written
        })
        .await
    }

    async fn write_with(
        self: &Arc<Self>,
        write: impl FnOnce(&Self) -> Result<(), Error> + Send + 'static,
    ) -> Result<(), Error> {
        let store = self.clone();
        let task = spawn_blocking(move || {
            let _writing = store.writing.lock().unwrap_or_else(PoisonError::into_inner);
            write(&store)
        });
        task.await.map_err(Error::failed)?
    }
}

pub(super) fn to_json(state: &State) -> String {
    serde_json::to_string(state).expect("each map of the state has texts as keys") + "\n"
}
