//! Traversal: finds the events that apply to an item, to its inputs and to its products.
//!
//! ```text
//! resolve -> lineage -> journey of each item -> surroundings -> report
//!                       containment
//!                       reader
//! ```
//!
//! Invariant: a result is complete or an error. No limit cuts a trace short.

mod amount;
mod containment;
mod evidence;
mod journey;
mod lineage;
mod reader;
mod report;
mod resolve;
mod summary;
mod surroundings;

use std::mem;

use self::{lineage::Lineage, reader::Reader, report::Report};
use crate::{Id, IdError, Lookup, Order, Request, Trace, index::Window};

/// Maximum number of events in a trace.
const EVENTS_MAX: usize = 100_000;
/// Maximum number of containers around an item.
const DEPTH_MAX: usize = 16;

/// Reason why a trace has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TraceError<E> {
    /// The item is a malformed GS1 identifier.
    #[error(transparent)]
    BadIdentifier(IdError),
    /// No valid event names the item.
    #[error("no event names {0:?}")]
    Unknown(String),
    /// Several identifiers have the code.
    #[error("{code:?} is the code of several items: {}", list(.candidates))]
    Ambiguous {
        /// The code.
        code: String,
        /// The identifiers.
        candidates: Vec<Id>,
    },
    /// The trace exceeds its limit of events, memory or work.
    #[error("the trace has more than {EVENTS_MAX} events, or too many items")]
    TooLarge,
    /// Containers are nested too deeply.
    #[error("the trace has more than {DEPTH_MAX} nested containers")]
    TooDeep,
    /// The store failed.
    #[error("cannot read the trace store: {0}")]
    Store(E),
}

type Outcome<T, L> = Result<T, TraceError<<L as Lookup>::Error>>;

/// Traces an item by the rules of docs/spec/trace.md.
pub fn trace<L: Lookup>(lookup: &L, request: &Request) -> Result<Trace, TraceError<L::Error>> {
    let period = Window {
        from: request.since.map_or(Order::MIN, Order::first_at),
        until: request.until.map_or(Order::MAX, Order::first_at),
    };
    let reader = &mut Reader::new(lookup);
    let item = resolve::item(reader, request.item.trim())?;
    let lineage = Lineage::of(reader, &item, request)?;
    let mut report = Report::new(&lineage, period);
    report.add_journeys(reader)?;
    let mut trace = Trace {
        request: Request { item: item.to_string(), ..request.clone() },
        events: Vec::new(),
        contents: surroundings::contents(reader, &item, period)?,
        contacts: Vec::new(),
        loggers: Vec::new(),
        names: [].into(),
        warnings: Vec::new(),
        evidence: Vec::new(),
        item,
    };
    if request.contact {
        trace.contacts = surroundings::contacts(reader, &lineage, period)?;
    }
    if request.sensors {
        trace.loggers = surroundings::loggers(reader, &lineage, period)?;
    }
    report.write(reader, &mut trace)?;
    trace.evidence = mem::take(&mut reader.evidence).into_positions();
    Ok(trace)
}

fn list(ids: &[Id]) -> String {
    ids.iter().map(Id::to_string).collect::<Vec<_>>().join(", ")
}
