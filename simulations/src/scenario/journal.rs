//! Event journal of a run on nodes, as JSON lines, for evaluations by other tools.
//!
//! Invariant: ordered by time, type and node, so a seed always gives the same bytes. Left out on
//! purpose: single frames, as there are thousands per second (the trace hashes them), and addresses
//! of issuers, which are numbered.

use serde::Serialize;
use weft_core::time::Time;
use weft_sim_network::{World, world::measure::Issuer};

use crate::scenario::campaign::hex;

/// One line.
#[derive(Debug, Serialize)]
struct Line {
    /// Virtual milliseconds since the start.
    at_ms: u64,
    #[serde(flatten)]
    event: Event,
    /// Number of the node.
    node: usize,
}

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Event {
    /// A transaction was created and submitted to the node.
    Submitted { tx: String, body: String, issuer: String, bytes: u64 },
    /// The node acknowledged the transaction.
    Attached { tx: String },
    /// The node reported a commit.
    Committed { index: u64, round: u64, bodies: Vec<BodyOutcome> },
}

#[derive(Debug, Serialize)]
struct BodyOutcome {
    body: String,
    /// Outcome, as named in docs/spec/README.md.
    outcome: String,
}

/// All lines of a run that started at `begin`.
pub(super) fn of(world: &World, begin: Time) -> Vec<String> {
    let mut lines: Vec<Line> = Vec::new();
    let ms = |at: Time| at.since(begin).as_millis();
    for (tx, one) in world.submissions() {
        let event = Event::Submitted {
            tx: hex(tx.as_bytes()),
            body: hex(one.body.as_bytes()),
            issuer: issuer(one.issuer),
            bytes: one.bytes,
        };
        lines.push(Line { at_ms: ms(one.submitted), event, node: one.node });
        if let Some(at) = one.attached {
            let event = Event::Attached { tx: hex(tx.as_bytes()) };
            lines.push(Line { at_ms: ms(at), event, node: one.node });
        }
    }
    for node in world.honest_numbers() {
        for commit in &world.node(node).events().commits {
            let leaves = commit.leaves.iter();
            let bodies = leaves.map(|leaf| BodyOutcome {
                body: hex(leaf.body.as_bytes()),
                outcome: format!("{:?}", leaf.outcome),
            });
            let record = &commit.record;
            let event = Event::Committed {
                index: record.index.0,
                round: record.leader.round.count(),
                bodies: bodies.collect(),
            };
            lines.push(Line { at_ms: ms(commit.at), event, node });
        }
    }
    // The sort is stable: at equal keys, entries keep the order of their ids.
    lines.sort_by_key(|line| (line.at_ms, line.event.rank(), line.node));
    lines.iter().filter_map(|line| serde_json::to_string(line).ok()).collect()
}

impl Event {
    const fn rank(&self) -> u8 {
        match self {
            Self::Submitted { .. } => 0,
            Self::Attached { .. } => 1,
            Self::Committed { .. } => 2,
        }
    }
}

fn issuer(issuer: Issuer) -> String {
    match issuer {
        Issuer::Client(number) => format!("client {number}"),
        Issuer::Poster(number) => format!("poster {number}"),
        Issuer::Stream(number) => format!("stream {number}"),
        Issuer::Nobody => "nobody".into(),
    }
}
