//! Cursor file of a connector: the last position whose messages the target has acknowledged.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::TryLockError,
    path::Path,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use serde_json::json;
use weft_api::StreamSigner;
use weft_formats::{Rules, series::Tags};
use weft_job::{CommitMark, CursorFile};

use super::{Connector, address::TargetAddress, partitioner::Partitioner};
use crate::{
    failure::Failure,
    source::{Resume, Source},
};

/// Interval at which the cursor passes records without messages.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of streams with a stored sensor, since each delivery rewrites the file. None is
/// ever dropped, because any account could force that with new streams.
const SENSORS_MAX: usize = 10_000;

const JOB_CHOICES: &str = "select another file with --cursor FILE to send all stored readings, or \
                           pass --adopt-cursor to continue at this position";

const HISTORY_CHOICES: &str = "select a node with the history of the cursor with --node, or begin \
                               again with another --cursor FILE; new messages can then have the \
                               ids of lost ones";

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
    /// Digest of path and query. Earlier programs store no receiver, selection or commit.
    receiver: Option<String>,
    selection: Option<Selection>,
    position: Option<u64>,
    commit: Option<CommitMark>,
    #[serde(default)]
    partitioner: Partitioner,
    /// Version of the decoding rules; 1 if missing.
    rules: Option<u16>,
    /// Whether the target gets one sensor per name. Up to 0.4.0, it got all issuers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    selects_sensors: bool,
    /// The sensor that the node has last named for each stream.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    sensors: BTreeMap<String, Vec<StreamSigner>>,
}

/// The arguments that select messages, in any order.
#[derive(PartialEq, Serialize, Deserialize)]
struct Selection {
    streams: BTreeSet<String>,
    tags: Tags,
    fields: BTreeSet<String>,
}

impl State {
    /// Describes the job of this state, if that job differs from the `wanted` one.
    fn other_job(&self, wanted: &Self, target: &TargetAddress) -> Option<String> {
        if !target.is_named(&self.target) {
            return Some(format!("it is for {}", self.target));
        }
        if self.receiver.is_some() && self.receiver != wanted.receiver {
            return Some(format!("it is for another path or query at {}", self.target));
        }
        let is_other = self.selection.is_some() && self.selection != wanted.selection;
        is_other.then(|| format!("it is for the selection {}", json!(self.selection)))
    }
}

impl Cursor {
    /// Refuses the file of another job, whose position would skip messages, unless the user adopts
    /// it. A file of an earlier program gets the parts of the job that it lacks.
    pub(super) fn open(
        path: &Path,
        connector: &Connector<'_>,
        source: &Source,
    ) -> Result<Self, Failure> {
        let Connector { job, address: target, .. } = connector;
        let name = path.display();
        let unusable = |cause: &dyn std::fmt::Display| {
            Failure::usage(format!("cannot use the cursor {name}: {cause}"))
                .next("select another file with --cursor FILE")
        };
        let file = CursorFile::lock(path).map_err(|error| match error {
            TryLockError::WouldBlock => unusable(&"another connector uses the file"),
            TryLockError::Error(error) => unusable(&error),
        })?;
        let mut state = State {
            genesis: source.genesis.id().to_string(),
            feed: source.feed.app_id(),
            target: target.name(),
            receiver: Some(target.private_digest()),
            selection: Some(Selection {
                streams: job.streams.iter().cloned().collect(),
                tags: job.selector.tags.clone(),
                fields: job.selector.fields.iter().cloned().collect(),
            }),
            position: None,
            commit: None,
            partitioner: Partitioner::Murmur2,
            rules: Some(Rules::LATEST.number()),
            selects_sensors: !job.all_issuers,
            sensors: BTreeMap::new(),
        };
        if let Some(found) = file.load::<State>().map_err(|error| unusable(&error))? {
            let State { target: name, feed, genesis, position, commit, partitioner, rules, .. } =
                &found;
            if (genesis, feed) != (&state.genesis, &state.feed) {
                return Err(unusable(&format!("it is for {name}, {feed}, genesis {genesis}")));
            }
            if let Some(other) = found.other_job(&state, target).filter(|_| !job.adopt_cursor) {
                return Err(unusable(&other).next(JOB_CHOICES));
            }
            state.position = *position;
            state.commit = *commit;
            state.partitioner = *partitioner;
            state.rules = *rules;
            state.selects_sensors &= found.selects_sensors || job.adopt_cursor;
            state.sensors = found.sensors;
        }
        let rules = state.rules.map_or(Some(Rules::V1), Rules::from_number);
        let rules =
            rules.ok_or_else(|| unusable(&"unknown rules").next("upgrade weft and weft-data"))?;
        Ok(Self { file, state, rules, stored: None })
    }

    /// Lets the source continue here. The file then gets the parts of the job that it lacked.
    pub(super) async fn resume(&mut self, source: &mut Source) -> Result<(), Failure> {
        let State { position: cursor, commit, .. } = self.state;
        let marks = Vec::from_iter(commit);
        source.resume(Resume { cursor, marks, choices: HISTORY_CHOICES }).await?;
        cursor.into_iter().try_for_each(|position| self.store(position, None))
    }

    pub(super) const fn position(&self) -> Option<u64> {
        self.state.position
    }

    pub(super) const fn partitioner(&self) -> Partitioner {
        self.state.partitioner
    }

    pub(super) const fn selects_sensors(&self) -> bool {
        self.state.selects_sensors
    }

    pub(super) fn sensor(&self, stream: &str) -> Option<&Vec<StreamSigner>> {
        self.state.sensors.get(stream)
    }

    /// The file gets the sensor with the next position, so before the cursor passes its reading.
    pub(super) fn set_sensor(&mut self, stream: &str, signers: &[StreamSigner]) {
        let sensors = &mut self.state.sensors;
        if sensors.len() < SENSORS_MAX || sensors.contains_key(stream) {
            sensors.insert(stream.to_owned(), signers.to_vec());
        }
    }

    pub(super) fn is_stale(&self) -> bool {
        self.stored.is_none_or(|stored| stored.elapsed() > IDLE_INTERVAL)
    }

    /// Keeps the earlier commit if the record has none.
    pub(super) fn store(
        &mut self,
        position: u64,
        commit: Option<CommitMark>,
    ) -> Result<(), Failure> {
        self.state.commit = commit.or(self.state.commit);
        self.state.position = Some(position);
        self.stored = Some(Instant::now());
        self.file.store(&self.state).map_err(|error| {
            Failure::failed(error)
                .next("free disk space and start again; some messages are then repeated")
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_sample_opens_whole_and_fits_its_target() {
        let text = include_str!("../../../../testing/compat/files/forward.cursor");
        let state: State = serde_json::from_str(text).unwrap();
        assert_eq!(json!(state), serde_json::from_str::<Value>(text).unwrap());
        let target = TargetAddress::parse(&format!("{}/billing?site=1", state.target)).unwrap();
        assert_eq!(state.receiver, Some(target.private_digest()));
        assert!(!state.selects_sensors);
    }

    #[test]
    fn the_sample_with_sensors_opens_whole() {
        let text = include_str!("../../../../testing/compat/files/forward-sensors.cursor");
        let state: State = serde_json::from_str(text).unwrap();
        assert_eq!(json!(state), serde_json::from_str::<Value>(text).unwrap());
    }
}
