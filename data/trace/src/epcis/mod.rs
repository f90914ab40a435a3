//! EPCIS 2.0 in JSON: documents, their validation, and the records that a capture stores.
//!
//! Invariant: an event keeps each captured field in its spelling, except `recordTime`.
//!
//! Left out on purpose: JSON-LD processing. A context is stored and never fetched.

mod digest;
mod document;
mod facts;
mod memory;
mod normal;
mod raw;
mod record;
mod schema;
mod validate;

use serde_json::Value;

pub use self::{
    digest::derived_id,
    document::{document, parse_document, query_document, read_document},
    record::{Content, Event, MasterData, Record},
    validate::{Fault, Invalid},
};
pub(crate) use self::{
    facts::{Action, Facts, Kind, Line, Relation, Role},
    memory::PAGE_MEMORY_MAX,
    normal::uuid,
};

/// The standard JSON-LD context.
pub const CONTEXT: &str = "https://ref.gs1.org/standards/epcis/2.0.0/epcis-context.jsonld";

/// Maximum size of an event with its context, in bytes of compact JSON. A larger one is refused.
pub const EVENT_BYTES_MAX: usize = 60 * 1024;

/// Access to optional fields. A missing field equals `null`, which some libraries write for it.
pub(crate) trait Fields {
    fn field(&self, name: &str) -> &Value;

    fn text(&self, name: &str) -> Option<&str> {
        self.field(name).as_str()
    }

    fn list(&self, name: &str) -> &[Value] {
        self.field(name).as_array().map_or(&[], Vec::as_slice)
    }

    fn has(&self, name: &str) -> bool {
        !self.field(name).is_null()
    }
}

impl Fields for Value {
    fn field(&self, name: &str) -> &Value {
        self.get(name).unwrap_or(&Self::Null)
    }
}

/// Sets a field of an object.
fn set(object: &mut Value, name: &str, value: impl Into<Value>) {
    if let Value::Object(fields) = object {
        fields.insert(name.to_owned(), value.into());
    }
}
