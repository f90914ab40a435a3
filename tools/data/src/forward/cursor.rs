//! Cursor file of a connector: the last position whose messages the target has acknowledged.

use std::{
    fs::TryLockError,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use weft_formats::Rules;
use weft_job::{CursorFile, Forward};

use super::{address::TargetAddress, partitioner::Partitioner};
use crate::{failure::Failure, source::Source};

/// Interval at which the cursor passes records without messages.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Cursor {
    file: CursorFile,
    state: State,
    /// The rules at the creation of the file, so that a repeated id has the same content.
    pub(super) rules: Rules,
    stored: Option<Instant>,
}

#[derive(Serialize, Deserialize)]
struct State {
    genesis: String,
    feed: String,
    target: String,
    position: Option<u64>,
    #[serde(default)]
    partitioner: Partitioner,
    /// Version of the decoding rules; 1 if missing.
    rules: Option<u16>,
}

impl Cursor {
    /// Refuses the file of another connector, whose position would skip messages.
    pub(super) fn open(
        job: &Forward,
        source: &Source,
        target: &TargetAddress,
    ) -> Result<Self, Failure> {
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
        let (partitioner, rules) = (Partitioner::Murmur2, Some(Rules::LATEST.number()));
        let mut state =
            State { genesis, feed, target: target.name(), position: None, partitioner, rules };
        if let Some(found) = file.load::<State>().map_err(|error| unusable(&error))? {
            let State { target: name, feed, genesis, .. } = &found;
            if (genesis, feed) != (&state.genesis, &state.feed) || !target.is_named(name) {
                return Err(unusable(&format!("it is for {name}, {feed}, genesis {genesis}")));
            }
            state = State { target: state.target, ..found };
        }
        let rules = state.rules.map_or(Some(Rules::V1), Rules::from_number);
        let rules =
            rules.ok_or_else(|| unusable(&"unknown rules").next("upgrade weft and weft-data"))?;
        Ok(Self { file, state, rules, stored: None })
    }

    pub(super) const fn position(&self) -> Option<u64> {
        self.state.position
    }

    pub(super) const fn partitioner(&self) -> Partitioner {
        self.state.partitioner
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
