//! Cursor of a watcher: the position after the last handled step, and its file.
//!
//! Invariant: the file is at most [`STORE_EVERY`] behind while steps arrive. After a crash, the
//! steps of that time repeat.

use std::{
    fmt,
    fs::File,
    mem,
    path::PathBuf,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use weft_client::host::agreements::StepCursor;

use crate::{account::beside, failure::Failure, text_file};

/// Minimum interval between two syncs while steps arrive.
const STORE_EVERY: Duration = Duration::from_secs(1);

/// The subject of a watcher, with the position in its steps. This is the content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Position {
    Agreement { id: String, next: u64, ended: bool },
    Account { account: String, after: StepCursor },
}

pub(super) struct Cursor {
    position: Position,
    /// The file, and the lock that excludes other watchers.
    file: Option<(PathBuf, File)>,
    is_changed: bool,
    stored_at: Instant,
}

impl fmt::Display for Position {
    /// Writes the subject.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agreement { id, .. } => write!(f, "agreement {id}"),
            Self::Account { account, .. } => write!(f, "account {account}"),
        }
    }
}

impl Cursor {
    /// Continues at the position in `file`, or begins at `start`.
    pub(super) fn open(file: Option<PathBuf>, start: Position) -> Result<Self, Failure> {
        let mut cursor =
            Self { position: start, file: None, is_changed: false, stored_at: Instant::now() };
        let Some(file) = file else { return Ok(cursor) };
        let name = file.display();
        let lock = File::create(beside(&file, ".lock")).map_err(|error| {
            Failure::usage(format!("cannot store the cursor in {name}: {error}"))
                .next("select another file with --cursor")
        })?;
        lock.try_lock().map_err(|error| {
            Failure::failed(format!("cannot lock {name}: {error}"))
                .next("stop the other `weft agree watch`, or select another file with --cursor")
        })?;
        if file.exists() {
            let parse = |text: &str| serde_json::from_str::<Position>(text);
            let stored = text_file::load(&file, "a cursor", parse)?;
            if stored.to_string() != cursor.position.to_string() {
                return Err(Failure::usage(format!("{name} is the cursor of {stored}"))
                    .next("select another file with --cursor"));
            }
            cursor.position = stored;
        }
        Ok(Self { file: Some((file, lock)), ..cursor })
    }

    pub(super) const fn position(&self) -> &Position {
        &self.position
    }

    pub(super) fn advance(&mut self, position: Position) -> Result<(), Failure> {
        (self.position, self.is_changed) = (position, true);
        if self.stored_at.elapsed() < STORE_EVERY { Ok(()) } else { self.store() }
    }

    /// Syncs a changed position to disk.
    pub(super) fn store(&mut self) -> Result<(), Failure> {
        self.stored_at = Instant::now();
        let is_changed = mem::take(&mut self.is_changed);
        let Some((file, _)) = self.file.as_ref().filter(|_| is_changed) else { return Ok(()) };
        let text = serde_json::to_string(&self.position).map_err(Failure::failed)?;
        text_file::replace(file, &format!("{text}\n"))
    }
}
