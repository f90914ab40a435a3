//! Traversal: finds the events that apply to an item, to its inputs and to its products.
//!
//! ```text
//! resolve -> lineage -> surroundings -> report of entries, with balances -> leads
//!
//! as stated   journey of each item <- containment, loads <- reader
//! in doubt    reach of each item   <- presence           <- reader;  lookalikes, restatements
//! ```
//!
//! Invariant: a result is complete or an error. No limit cuts a trace short.

mod amount;
mod balance;
mod consignments;
mod containment;
mod entry;
mod evidence;
mod journey;
mod leads;
mod lineage;
mod loads;
mod lookalikes;
mod presence;
mod reach;
mod reader;
mod repeats;
mod report;
mod resolve;
mod restatements;
mod summary;
mod surroundings;

use std::{mem, rc::Rc};

use self::{lineage::Lineage, reader::Reader, report::Report};
use crate::{Assessment, Id, IdError, Lookup, Order, Request, Trace, index::Window};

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

/// The reason for a doubt, for people.
type Reason = Rc<str>;

/// Traces an item by the rules of docs/spec/trace.md. The evidence alone gives the same result.
pub fn trace<L: Lookup>(lookup: &L, request: &Request) -> Result<Trace, TraceError<L::Error>> {
    assess_evidence(lookup, request).map(|(trace, _)| trace)
}

/// As [`trace`], with doubts and balances. The trace also warns of leads: related events that are
/// not part of its evidence.
pub fn assess<L: Lookup>(
    lookup: &L,
    request: &Request,
) -> Result<(Trace, Assessment), TraceError<L::Error>> {
    let reader = &mut Reader::new(lookup)?;
    let (item, is_guess) = resolve::item(reader, request.item.trim())?;
    let lineage = Lineage::of(reader, &item, request)?;
    let (mut trace, assessment) = describe(reader, &lineage, request)?;
    trace.warnings.extend(is_guess.then(|| {
        format!("no event names {:?}; this is the trace of {}", request.item, item.label())
    }));
    let leads = leads::all(reader, &lineage, &trace)?;
    trace.warnings.extend(report::limited(leads));
    Ok((trace, assessment))
}

/// As [`assess`], without leads.
pub(crate) fn assess_evidence<L: Lookup>(
    lookup: &L,
    request: &Request,
) -> Outcome<(Trace, Assessment), L> {
    let reader = &mut Reader::new(lookup)?;
    let (item, _) = resolve::item(reader, request.item.trim())?;
    let lineage = Lineage::of(reader, &item, request)?;
    describe(reader, &lineage, request)
}

fn describe<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lineage: &Lineage,
    request: &Request,
) -> Outcome<(Trace, Assessment), L> {
    let period = Window {
        from: request.since.map_or(Order::MIN, Order::first_at),
        until: request.until.map_or(Order::MAX, Order::first_at),
    };
    let item = lineage.root.clone();
    let report = Report::collect(reader, lineage, period)?;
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
        trace.contacts = surroundings::contacts(reader, lineage, period)?;
    }
    if request.sensors {
        trace.loggers = surroundings::loggers(reader, lineage, period)?;
    }
    let assessment = report.write(reader, &mut trace)?;
    trace.evidence = mem::take(&mut reader.evidence).into_positions();
    Ok((trace, assessment))
}

fn list(ids: &[Id]) -> String {
    ids.iter().map(Id::to_string).collect::<Vec<_>>().join(", ")
}
