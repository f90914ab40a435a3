//! Cursor file of a connector: the last position whose messages the target has acknowledged.
//!
//! Invariant: the file is replaced atomically, and one process uses it at a time.

use std::{
    fs::File,
    io::{self, ErrorKind},
    path::PathBuf,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use weft_job::Forward;

use crate::{failure::Failure, source::Source};

/// Interval at which the cursor passes records without messages.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct CursorFile {
    path: PathBuf,
    state: State,
    stored: Option<Instant>,
    _lock: File,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct State {
    genesis: String,
    feed: String,
    target: String,
    position: Option<u64>,
}

impl CursorFile {
    /// Refuses the file of another connector, whose position would skip messages.
    pub(super) fn open(job: &Forward, source: &Source, target: &str) -> Result<Self, Failure> {
        let (path, name) = (job.cursor.clone(), job.cursor.display());
        let unusable = |cause: &dyn std::fmt::Display| {
            Failure::usage(format!("cannot use the cursor {name}: {cause}"))
                .next("select another file with --cursor FILE")
        };
        let lock = File::create(path.with_added_extension("lock")).map_err(|it| unusable(&it))?;
        lock.try_lock().map_err(|_| unusable(&"another connector uses the file"))?;
        let (genesis, feed) = (source.genesis.id().to_string(), source.feed.app_id());
        let mut state = State { genesis, feed, target: target.to_owned(), position: None };
        match weft_durable::read_file(&path) {
            Ok(bytes) => {
                let found: State = serde_json::from_slice(&bytes).map_err(|it| unusable(&it))?;
                state.position = found.position;
                if found != state {
                    let State { target, feed, genesis, .. } = found;
                    return Err(unusable(&format!(
                        "it is for {target}, {feed}, genesis {genesis}"
                    )));
                }
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(unusable(&error)),
        }
        Ok(Self { path, state, stored: None, _lock: lock })
    }

    pub(super) const fn position(&self) -> Option<u64> {
        self.state.position
    }

    pub(super) fn is_stale(&self) -> bool {
        self.stored.is_none_or(|stored| stored.elapsed() > IDLE_INTERVAL)
    }

    pub(super) fn store(&mut self, position: u64) -> Result<(), Failure> {
        (self.state.position, self.stored) = (Some(position), Some(Instant::now()));
        self.write().map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", self.path.display()))
                .next("free disk space and start again; some messages are then repeated")
        })
    }

    fn write(&self) -> io::Result<()> {
        weft_durable::replace_file(&self.path, &serde_json::to_vec(&self.state)?)
    }
}
