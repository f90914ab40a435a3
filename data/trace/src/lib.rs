//! Traceability: validates EPCIS 2.0 events, traces goods through them, and verifies trace files.
//!
//! Gateway, command line and browser use this package, so all apply the same rules
//! (docs/spec/trace.md). The package has no I/O: a store implements [`Lookup`].
//!
//! Invariant: the index keys of a record depend on that record alone. Containment and withdrawals
//! are evaluated by each trace, so the order of arrival changes no result.
//!
//! ```
//! use weft_trace::{Company, Entry, MemoryLookup, Record, Request};
//!
//! let record = Record::from_event(serde_json::json!({
//!     "type": "ObjectEvent", "action": "ADD", "bizStep": "commissioning",
//!     "eventTime": "2026-06-01T06:40:00Z", "eventTimeZoneOffset": "+02:00",
//!     "quantityList": [{"epcClass": "urn:epc:class:lgtin:9521321.010001.B7", "quantity": 96}],
//! }))?;
//! let mut store = MemoryLookup::default();
//! store.push(Entry { record, company: Company::default(), recorded: 0, proved: false });
//! let trace = weft_trace::trace(&store, &Request { item: "B7".into(), ..Request::default() })?;
//! assert_eq!(trace.item.to_string(), "(01)09521321100015(10)B7");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod answer;
mod assessment;
mod epcis;
mod file;
mod id;
mod index;
mod query;
mod recall;
mod time;
mod traverse;
pub mod vocabulary;
mod withdrawal;

pub use answer::{Direction, Document, Goods, LoggerSpan, Request, Stay, Trace, TracedEvent};
pub use assessment::{Assessment, Balance, Doubt, Quantity, Shipment, ShipmentKind};
pub use epcis::{
    CONTEXT, Content, EVENT_BYTES_MAX, Event, Fault, Invalid, MasterData, Record, derived_id,
    document, parse_document, query_document, read_document,
};
pub use file::{
    FileBatch, FileError, FileReading, NOT_COVERED, ProvenBatch, TraceFile, Verification,
};
pub use id::{Id, IdError, LocalKind};
pub use index::{Company, Entry, INDEX_VERSION, IndexKey, Lookup, MemoryLookup, Order, Scan};
pub use query::{Page, Query, QueryError};
pub use recall::RECALL_COLUMNS;
pub use time::{format_time, parse_time};
pub use traverse::{TraceError, assess, trace};
pub use withdrawal::{
    declaration_orders, find_by_id, find_original, withdrawn_by, withdrawn_orders,
};
