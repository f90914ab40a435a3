//! Cursor of a watcher: the position after the last handled step, and its file.
//!
//! Invariant: the file is at most [`STORE_EVERY`] behind while steps arrive. After a crash, the
//! steps of that time repeat.

use std::{
    fmt,
    fs::TryLockError,
    mem,
    path::PathBuf,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use weft_client::host::agreements::StepCursor;
use weft_job::CursorFile;

use crate::failure::Failure;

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
    file: Option<CursorFile>,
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
        let Some(path) = file else { return Ok(cursor) };
        let name = path.display();
        let unusable = |cause| Failure::usage(cause).next("select another file with --cursor");
        let file = CursorFile::lock(&path).map_err(|error| match error {
            TryLockError::WouldBlock => Failure::failed(format!("cannot lock {name}: {error}"))
                .next("stop the other `weft agree watch`, or select another file with --cursor"),
            TryLockError::Error(error) => {
                unusable(format!("cannot store the cursor in {name}: {error}"))
            }
        })?;
        let invalid = |error| unusable(format!("{name} is not a cursor: {error}"));
        if let Some(stored) = file.load::<Position>().map_err(invalid)? {
            if stored.to_string() != cursor.position.to_string() {
                return Err(unusable(format!("{name} is the cursor of {stored}")));
            }
            cursor.position = stored;
        }
        Ok(Self { file: Some(file), ..cursor })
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
        let Some(file) = self.file.as_ref().filter(|_| is_changed) else { return Ok(()) };
        file.store(&self.position).map_err(Failure::failed)
    }
}
