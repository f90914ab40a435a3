//! State of a watch: cursor, alarms and outbox, and the file that has all three.
//!
//! Invariant: the file is replaced atomically, so its alarms and reports are those of its cursor.

use std::{collections::VecDeque, fs::TryLockError, path::PathBuf};

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::json;
use siphasher::sip::SipHasher24;
use weft_job::{CommitMark, CursorFile};
use weft_sdk::{FollowCursor, Tags};
use weft_text::format::hex;
use weft_watch::{Alarms, Finding, Input, Report, Rules, webhook::Content};

use crate::{failure::Failure, output::Output};

/// Version of the file.
const VERSION: u32 = 1;

/// The arguments that decide which reports a watch makes, and who receives them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Definition {
    pub(super) stream: String,
    pub(super) issuer: Option<String>,
    pub(super) tags: Tags,
    pub(super) fields: Vec<String>,
    pub(super) rules: Rules,
    pub(super) has_webhook: bool,
}

/// The place in a ledger after which the watch continues.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Position {
    /// The id of the genesis.
    pub(super) network: String,
    #[serde(deserialize_with = "parse_cursor")]
    pub(super) cursor: FollowCursor,
    /// The last commit that the watch has completed. Earlier programs store none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) commit: Option<CommitMark>,
}

/// The place after an input, in the source of that input.
pub(super) enum Place {
    Ledger(Position),
    Site(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct State {
    version: u32,
    /// Random text that tells the reports of this state from those of each other state.
    id: String,
    pub(super) definition: Definition,
    /// `None` before the first start.
    pub(super) position: Option<Position>,
    /// The place in the private readings of a site after which the watch continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) site_position: Option<String>,
    pub(super) alarms: Alarms,
    /// The reports that are not printed yet, or not accepted by the webhook, with their numbers.
    pub(super) outbox: VecDeque<(u64, Report)>,
    /// Number of reports so far.
    pub(super) reported: u64,
    /// Number of reports that were printed.
    pub(super) printed: u64,
}

/// The state file, if the watch has one.
pub(super) struct Store(Option<CursorFile>);

impl Definition {
    /// Names the selected series.
    pub(super) fn subject(&self) -> String {
        weft_watch::subject(&self.stream, &self.tags, &self.fields)
    }

    /// A name that differs between definitions, so that one folder serves many watches.
    fn file_name(&self) -> Result<PathBuf, Failure> {
        let bytes = serde_json::to_vec(self).map_err(Failure::failed)?;
        Ok(format!("weft-watch-{:08x}.state", SipHasher24::new().hash(&bytes) >> 32).into())
    }
}

impl State {
    fn new(definition: Definition) -> Result<Self, Failure> {
        let mut id = [0; 8];
        getrandom::fill(&mut id).map_err(Failure::failed)?;
        Ok(Self {
            version: VERSION,
            id: hex(&id),
            definition,
            position: None,
            site_position: None,
            alarms: Alarms::default(),
            outbox: VecDeque::new(),
            reported: 0,
            printed: 0,
        })
    }

    /// Passes an input to the alarms, and appends their reports to the outbox.
    pub(super) fn handle(&mut self, input: &Input, output: Output) {
        for report in self.alarms.handle(input, &self.definition.rules) {
            // Only a note, because earlier programs could not read such a report from the file.
            if let Finding::Skipped { .. } = report.finding {
                output.note(&format!("warning: {}", report.message(&self.definition.subject())));
                continue;
            }
            self.outbox.push_back((self.reported, report));
            self.reported += 1;
        }
    }

    pub(super) fn report_id(&self, number: u64) -> String {
        format!("watch_{}_{number}", self.id)
    }

    pub(super) fn content(&self, number: u64, report: &Report) -> Content {
        report.content(&self.report_id(number), None, &self.definition.subject())
    }
}

impl Store {
    /// Locks and reads the file. A watch with a webhook always has one.
    pub(super) fn open(
        path: Option<PathBuf>,
        definition: Definition,
    ) -> Result<(Self, State), Failure> {
        let path = match path {
            Some(path) => path,
            None if definition.has_webhook => definition.file_name()?,
            None => return Ok((Self(None), State::new(definition)?)),
        };
        let name = path.display();
        let unusable = |cause| Failure::usage(cause).next("select another file with --state");
        let file = CursorFile::lock(&path).map_err(|error| match error {
            TryLockError::WouldBlock => Failure::failed(format!("cannot lock {name}: {error}"))
                .next("stop the other `weft watch`, or select another file with --state"),
            TryLockError::Error(error) => {
                unusable(format!("cannot store the state in {name}: {error}"))
            }
        })?;
        let invalid = |error| unusable(format!("{name} is not the state of a watch: {error}"));
        let state = match file.load::<State>().map_err(invalid)? {
            None => State::new(definition)?,
            Some(State { version, .. }) if version != VERSION => {
                let cause = format!("{name} has version {version}; this program reads {VERSION}");
                return Err(unusable(cause));
            }
            Some(stored) if stored.definition != definition => {
                let stored = json!(stored.definition);
                return Err(unusable(format!("{name} is the state of another watch: {stored}")));
            }
            Some(stored) => stored,
        };
        Ok((Self(Some(file)), state))
    }

    /// Syncs the state to disk, once the watch has started.
    pub(super) fn save(&self, state: &State) -> Result<(), Failure> {
        let Some(file) = self.0.as_ref().filter(|_| state.position.is_some()) else {
            return Ok(());
        };
        file.store(state).map_err(Failure::failed)
    }
}

fn parse_cursor<'a, D: Deserializer<'a>>(deserializer: D) -> Result<FollowCursor, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_sample_of_version_1_opens_whole() {
        let text = include_str!("../../../../testing/compat/files/watch.state");
        let state: State = serde_json::from_str(text).unwrap();
        assert_eq!(json!(state), serde_json::from_str::<Value>(text).unwrap());
        // Another name would leave the file of an earlier program unused.
        assert_eq!(
            state.definition.file_name().unwrap(),
            PathBuf::from("weft-watch-28ae1895.state")
        );
    }
}
