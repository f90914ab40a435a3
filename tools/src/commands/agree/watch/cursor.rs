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
use tokio::time::sleep;
use weft_api::{ClientError, NodeClient, agreements::StepCursor};
use weft_job::{CommitMark, CursorFile, NodeHistory};

use crate::{failure::Failure, output::Output};

/// Minimum interval between two syncs while steps arrive.
const STORE_EVERY: Duration = Duration::from_secs(1);

/// The subject of a watcher, with the position in its steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Position {
    Agreement { id: String, next: u64, ended: bool },
    Account { account: String, after: StepCursor },
}

/// Content of the file.
#[derive(Serialize, Deserialize)]
struct State {
    #[serde(flatten)]
    position: Position,
    /// The last certified commit at that position. Earlier programs store none.
    commit: Option<CommitMark>,
}

pub(super) struct Cursor {
    state: State,
    compared_at: Option<Instant>,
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
        let state = State { position: start, commit: None };
        let stored_at = Instant::now();
        let mut cursor =
            Self { state, compared_at: None, file: None, is_changed: false, stored_at };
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
        if let Some(stored) = file.load::<State>().map_err(invalid)? {
            if stored.position.to_string() != cursor.position().to_string() {
                return Err(unusable(format!("{name} is the cursor of {}", stored.position)));
            }
            cursor.state = stored;
        }
        Ok(Self { file: Some(file), ..cursor })
    }

    pub(super) const fn position(&self) -> &Position {
        &self.state.position
    }

    /// Returns the commit of the cursor if the node has another history. Otherwise the cursor takes
    /// the last certified commit. Waits for a node that lags, and asks at most once per
    /// [`STORE_EVERY`].
    pub(super) async fn find_conflict(
        &mut self,
        node: &NodeClient,
        output: Output,
    ) -> Result<Option<CommitMark>, ClientError> {
        if self.compared_at.is_some_and(|at| at.elapsed() < STORE_EVERY) {
            return Ok(None);
        }
        let mut is_noted = false;
        while let Some(mark) = self.state.commit {
            match mark.compare(node).await? {
                NodeHistory::Other => return Ok(Some(mark)),
                NodeHistory::Behind(_) if mem::replace(&mut is_noted, true) => {
                    sleep(STORE_EVERY).await
                }
                NodeHistory::Behind(_) => {
                    output.note("note: the node is behind the cursor; waiting")
                }
                _ => break,
            }
        }
        self.state.commit = CommitMark::of_certified(node).await?.or(self.state.commit);
        self.compared_at = Some(Instant::now());
        Ok(None)
    }

    /// Makes the next [`Self::find_conflict`] ask the node.
    pub(super) const fn distrust_node(&mut self) {
        self.compared_at = None;
    }

    pub(super) fn advance(&mut self, position: Position) -> Result<(), Failure> {
        self.state.position = position;
        self.is_changed = true;
        if self.stored_at.elapsed() < STORE_EVERY { Ok(()) } else { self.store() }
    }

    /// Syncs a changed position to disk.
    pub(super) fn store(&mut self) -> Result<(), Failure> {
        self.stored_at = Instant::now();
        let is_changed = mem::take(&mut self.is_changed);
        let Some(file) = self.file.as_ref().filter(|_| is_changed) else { return Ok(()) };
        file.store(&self.state).map_err(Failure::failed)
    }
}
