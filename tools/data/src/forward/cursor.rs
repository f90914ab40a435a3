//! Cursor file of a connector: the last position whose messages the target has acknowledged.

use std::{
    fs::TryLockError,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use weft_job::{CursorFile, Forward};

use crate::{failure::Failure, source::Source};

/// Interval at which the cursor passes records without messages.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Cursor {
    file: CursorFile,
    state: State,
    stored: Option<Instant>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct State {
    genesis: String,
    feed: String,
    target: String,
    position: Option<u64>,
}

impl Cursor {
    /// Refuses the file of another connector, whose position would skip messages.
    pub(super) fn open(job: &Forward, source: &Source, target: &str) -> Result<Self, Failure> {
        let name = job.cursor.display();
        let unusable = |cause: &dyn std::fmt::Display| {
            Failure::usage(format!("cannot use the cursor {name}: {cause}"))
                .next("select another file with --cursor FILE")
        };
        let file = CursorFile::lock(&job.cursor).map_err(|error| match error {
            TryLockError::WouldBlock => unusable(&"another connector uses the file"),
            TryLockError::Error(error) => unusable(&error),
        })?;
        let (genesis, feed) = (source.genesis.id().to_string(), source.feed.app_id());
        let mut state = State { genesis, feed, target: target.to_owned(), position: None };
        if let Some(found) = file.load::<State>().map_err(|error| unusable(&error))? {
            state.position = found.position;
            if found != state {
                let State { target, feed, genesis, .. } = found;
                return Err(unusable(&format!("it is for {target}, {feed}, genesis {genesis}")));
            }
        }
        Ok(Self { file, state, stored: None })
    }

    pub(super) const fn position(&self) -> Option<u64> {
        self.state.position
    }

    pub(super) fn is_stale(&self) -> bool {
        self.stored.is_none_or(|stored| stored.elapsed() > IDLE_INTERVAL)
    }

    pub(super) fn store(&mut self, position: u64) -> Result<(), Failure> {
        (self.state.position, self.stored) = (Some(position), Some(Instant::now()));
        self.file.store(&self.state).map_err(|error| {
            Failure::failed(error)
                .next("free disk space and start again; some messages are then repeated")
        })
    }
}
