//! Request and result of a trace, as gateway, command line and explorer exchange them in JSON.
//!
//! Times are in ms since 1970. All texts come from events, so an output must escape them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{Company, Id};

/// The question of a trace. Without `backward` and `forward`, a trace follows both directions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    /// An identifier, or a bare code or number.
    pub item: String,
    /// Follow transformations to their inputs.
    pub backward: bool,
    /// Follow transformations to their outputs.
    pub forward: bool,
    /// List the items that shared a container with traced goods.
    pub contact: bool,
    /// List the loggers that accompanied traced goods.
    pub sensors: bool,
    /// Show nothing before this time.
    pub since: Option<i64>,
    /// Show nothing from this time on.
    pub until: Option<i64>,
}

/// The result of a trace.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trace {
    /// The request, with the full identifier of the item.
    pub request: Request,
    /// The item.
    pub item: Id,
    /// The events, ascending by time.
    pub events: Vec<TracedEvent>,
    /// Loads and parts of the item, also nested ones.
    pub contents: Vec<Stay>,
    /// Other items while they shared a container with traced goods.
    pub contacts: Vec<Stay>,
    /// Loggers while they accompanied traced goods.
    pub loggers: Vec<LoggerSpan>,
    /// Descriptions from master data. A lot or serial without one has that of its product.
    pub names: BTreeMap<Id, String>,
    /// Reasons why the result can be too large or too small.
    pub warnings: Vec<String>,
    /// Positions of the records from which the same trace follows, ascending.
    #[serde(skip)]
    pub evidence: Vec<u64>,
}

/// Side of the item on which an event lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The creation of the item, and the events of its inputs.
    Backward,
    /// Later events of the item, and the events of its products.
    Forward,
}

/// Event that applies to traced goods.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TracedEvent {
    /// The `eventID`.
    pub id: String,
    /// The side of the item.
    pub direction: Direction,
    /// The `eventTime`.
    pub time: i64,
    /// The `recordTime`.
    pub recorded: i64,
    /// The company that captured the event.
    pub company: Company,
    /// Whether the event has a valid proof.
    pub proved: bool,
    /// Whether the event replaces a withdrawn event.
    pub corrected: bool,
    /// The business step, or the type of an event without one; `transformation` for each of those.
    pub step: String,
    /// Goods, container and place in one line.
    pub summary: String,
    /// The business location, or else the read point.
    pub location: Option<Id>,
    /// The source.
    pub from: Option<Id>,
    /// The destination.
    pub to: Option<Id>,
    /// The business transactions.
    pub documents: Vec<Document>,
    /// The traced goods to which the event applies.
    pub goods: Vec<Goods>,
    /// The event as captured.
    pub event: Box<RawValue>,
}

/// Business transaction, such as an order or a despatch advice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// The type, such as `desadv`.
    pub kind: Option<String>,
    /// The URI.
    pub id: String,
}

/// Traced item in one event.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Goods {
    /// The lot, serial or container.
    pub item: Id,
    /// The lot code.
    pub lot: Option<String>,
    /// The location at which the goods were created.
    pub lot_source: Option<Id>,
    /// The quantity that the event names, or else the quantity in the container.
    pub quantity: Option<f64>,
    /// The unit; `None` for pieces.
    pub unit: Option<String>,
    /// The container that the event names.
    pub container: Option<Id>,
}

/// Interval in which an item was in a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stay {
    /// The child.
    pub item: Id,
    /// The direct parent.
    pub container: Id,
    /// The start.
    pub from: i64,
    /// The end, if an event states one.
    pub until: Option<i64>,
}

/// Interval in which a logger and traced goods were in one container or location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggerSpan {
    /// The logger.
    pub logger: Id,
    /// Issuer of the readings, as the event spells it.
    pub address: String,
    /// Stream of the readings.
    pub stream: String,
    /// The container or location.
    pub container: Id,
    /// The start.
    pub from: i64,
    /// The end, if an event states one.
    pub until: Option<i64>,
}

impl Trace {
    /// The description of an identifier, or else its label.
    pub fn name(&self, id: &Id) -> String {
        self.names.get(id).cloned().unwrap_or_else(|| id.label())
    }

    /// Number of companies that captured the events.
    pub fn companies(&self) -> usize {
        self.events.iter().map(|event| &event.company.id).collect::<BTreeSet<_>>().len()
    }
}

impl Document {
    /// The number of the document if its URI is a local identifier, and else the URI.
    pub fn label(&self) -> String {
        Id::parse(&self.id).map_or_else(|_| self.id.clone(), |id| id.label())
    }
}

impl fmt::Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Backward => "backward",
            Self::Forward => "forward",
        })
    }
}
