//! Replays: sorts the repeats of retained messages in the backlog of a broker.
//!
//! A repeat is a replay, or an equal value that a sensor published during the outage, and both look
//! alike. Only their number tells: mosquitto ends a backlog with the last message of each topic. It
//! sends that once, or twice if it was built with asynchronous DNS, as in Debian. Such a build also
//! queues one more at each failed attempt to connect.
//!
//! Invariants: only those last repeats are dropped, and only if their topic has not changed. Each
//! other repeat of an earlier reading is stored with the time of that one, and is no sign of life.

use std::{collections::BTreeMap, mem};

use weft_core::time::Time;

use super::packets::Publish;
use crate::{
    ingest::{RetainedCopy, Submission},
    upload::delivery_key,
};

/// Maximum topics of one backlog. Each repeat at a further topic is stored.
const TOPICS_MAX: usize = 1 << 16;

/// Maximum size of the held repeats of one backlog, in bytes. Further ones are stored.
const HELD_BYTES_MAX: u64 = 8 << 20;

/// Size of a held repeat without its payload. It keeps their number below that of the messages
/// which the writer can take at once.
const MESSAGE_BYTES: u64 = 4 << 10;

/// The retained messages of one backlog.
#[derive(Default)]
pub(super) struct Replays {
    /// By the hash of their topic.
    runs: BTreeMap<[u8; 32], Run>,
    held_bytes: u64,
}

/// The last equal messages of a topic.
struct Run {
    payload: [u8; 32],
    /// Time of the reading that they repeat; `None` if that is in this backlog too.
    time: Option<Time>,
    repeats: usize,
    is_acknowledged: bool,
    /// Acknowledged repeats that are replays, unless the rest of the backlog shows otherwise.
    held: Vec<(String, Submission)>,
}

/// The effect of one message.
#[derive(Default)]
pub(super) struct Sorted {
    /// Earlier repeats that are to be stored after all, with their topics.
    pub(super) released: Vec<(String, Submission)>,
    /// `None` for a replay.
    pub(super) stored: Option<Submission>,
    /// Whether the message is stored as a repeat of a reading from before the connection.
    pub(super) is_backdated: bool,
}

impl Replays {
    /// Whether the backlog has had a message at `topic`, so that the store need not be read.
    pub(super) fn knows(&self, topic: &str) -> bool {
        self.runs.contains_key(&delivery_key(&[topic.as_bytes()]))
    }

    /// Takes a retained message. `copy` counts only for a topic that is not [known](Self::knows).
    /// `is_replayed`: whether the broker is known to end its backlog with replays.
    pub(super) fn sort(
        &mut self,
        message: &Publish,
        mut submission: Submission,
        copy: RetainedCopy,
        is_replayed: bool,
    ) -> Sorted {
        let topic = delivery_key(&[message.topic.as_bytes()]);
        let payload = delivery_key(&[&message.payload]);
        let is_acknowledged = message.id.is_some();
        let begin = |time| Run { payload, time, repeats: 0, is_acknowledged, held: Vec::new() };
        let mut sorted = Sorted::default();
        let (mut run, is_repeat) = match (self.runs.remove(&topic), copy) {
            (Some(run), _) if run.payload == payload => (run, true),
            // The broker replays the new value, so the earlier repeats can all be readings.
            (Some(run), _) => {
                sorted.released = run.held;
                (begin(None), false)
            }
            (None, RetainedCopy::Equal(time)) => (begin(Some(time)), true),
            (None, RetainedCopy::Different | RetainedCopy::Deleted) => (begin(None), false),
        };
        if let Some(time) = run.time {
            submission.set_default_time(time);
        }
        let has_room = self.runs.len() < TOPICS_MAX;
        // The writer knows whether it has a resent message, and an empty one is never retained.
        let can_be_replay = is_repeat
            && is_replayed
            && has_room
            && !message.is_resent
            && !message.payload.is_empty();
        run.repeats += usize::from(can_be_replay);
        let held_bytes = self.held_bytes + MESSAGE_BYTES + submission.bytes();
        // A new value shows a living sensor, which can also have repeated it after the replays.
        match (can_be_replay && run.time.is_some(), message.id, run.repeats) {
            // An outage queues nothing with QoS 0, so the first repeat is the replay.
            (true, None, 1) => {}
            (true, Some(_), 1 | 2) if held_bytes <= HELD_BYTES_MAX => {
                self.held_bytes = held_bytes;
                run.held.push((message.topic.clone(), submission));
            }
            _ => {
                sorted.is_backdated = run.time.is_some();
                sorted.stored = Some(submission);
            }
        }
        if has_room {
            self.runs.insert(topic, run);
        }
        sorted
    }

    /// Ends the backlog, and returns the repeats that are readings after all, with their topics.
    pub(super) fn finish(&mut self) -> Vec<(String, Submission)> {
        let runs = mem::take(self).runs;
        // A broker replays all its topics equally often.
        let replays_once = runs.values().any(|run| run.is_acknowledged && run.repeats == 1);
        let mut released = Vec::new();
        for mut run in runs.into_values() {
            if replays_once && run.held.len() == 2 {
                released.extend(run.held.pop());
            }
        }
        released
    }
}
