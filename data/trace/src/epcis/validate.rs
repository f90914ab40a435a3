//! Validation: compares JSON with the schema, and names each fault by its JSON pointer.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Fields as _, Kind, Relation,
    facts::{LISTS, process},
    schema::{ANY_EVENT, STANDARD_EVENT, Shape},
    uuid,
};
use crate::{Id, id::is_uri, time::is_rfc_3339, vocabulary::STEPS};

/// Maximum number of reported faults. Further faults are dropped.
const FAULTS_MAX: usize = 20;

/// Reasons why a document, event or reading is refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{}", .faults.iter().map(Fault::to_string).collect::<Vec<_>>().join("; "))]
pub struct Invalid {
    /// The first faults.
    pub faults: Vec<Fault>,
    /// Whether a limit of size is among the reasons.
    pub is_too_large: bool,
}

/// One wrong or missing value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// JSON pointer of the value; empty for the whole input.
    pub pointer: String,
    /// The broken rule.
    pub reason: String,
}

impl Invalid {
    pub(super) fn because(reason: impl fmt::Display) -> Self {
        let mut invalid = Self::default();
        invalid.add(&"", reason);
        invalid
    }

    pub(super) fn too_large(reason: String) -> Self {
        Self { is_too_large: true, ..Self::because(reason) }
    }

    /// Adds the faults of the part at `pointer`.
    pub(super) fn include(&mut self, pointer: &str, part: Self) {
        self.is_too_large |= part.is_too_large;
        for fault in part.faults {
            self.add(&format_args!("{pointer}{}", fault.pointer), fault.reason);
        }
    }

    /// Whether further faults are dropped.
    pub(super) const fn is_full(&self) -> bool {
        self.faults.len() >= FAULTS_MAX
    }

    pub(super) fn into_result(self) -> Result<(), Self> {
        if self.faults.is_empty() { Ok(()) } else { Err(self) }
    }

    fn add(&mut self, pointer: &dyn fmt::Display, reason: impl fmt::Display) {
        if !self.is_full() {
            let reason = format!("{:.300}", reason.to_string());
            self.faults.push(Fault { pointer: pointer.to_string(), reason });
        }
    }

    fn compare(&mut self, pointer: &dyn fmt::Display, value: &Value, shape: &Shape) {
        match (shape, value) {
            (Shape::Object(required, optional), Value::Object(_)) => {
                for (name, shape) in
                    required.iter().chain(optional.iter().filter(|one| value.has(one.0)))
                {
                    self.compare(&format_args!("{pointer}/{name}"), value.field(name), shape);
                }
            }
            (Shape::List(shape), Value::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    self.compare(&format_args!("{pointer}/{index}"), item, shape);
                }
            }
            (Shape::Identifier, Value::String(text)) => {
                if let Err(error) = Id::parse(text) {
                    self.add(pointer, error);
                }
            }
            _ if shape.allows(value) => {}
            (_, Value::Null) => self.add(pointer, format_args!("is missing; add {shape}")),
            (_, Value::Object(_)) => self.add(pointer, format!("must be {shape}, not an object")),
            _ => self.add(pointer, format!("must be {shape}, not {:.60}", value.to_string())),
        }
    }

    /// Checks which fields the type of an event needs and allows.
    fn compare_with_type(&mut self, event: &Value, kind: Kind) {
        let has_any = |names: [&str; 2]| names.iter().any(|name| !event.list(name).is_empty());
        let [objects, children, inputs, outputs] = LISTS.map(|(names, _)| has_any(names));
        let action = event.text("action");
        let mut require = |name: &str, is_met: bool| {
            if !is_met {
                self.add(&format_args!("/{name}"), "is missing or empty; this event needs it");
            }
        };
        require("action", kind == Kind::Transformation || event.has("action"));
        let allowed = match kind {
            Kind::Extension => return,
            Kind::Object => {
                let is_sensed = event.has("sensorElementList") && event.has("readPoint");
                require("epcList", objects || event.has("epcList") || is_sensed);
                0..1
            }
            Kind::Transaction => {
                require("bizTransactionList", !event.list("bizTransactionList").is_empty());
                require("epcList", objects || event.has("epcList") || action == Some("DELETE"));
                0..1
            }
            Kind::Containment(relation) => {
                let may_omit = relation == Relation::Aggregation && action == Some("OBSERVE");
                require("parentID", event.has("parentID") || may_omit);
                require("childEPCs", children || action == Some("DELETE"));
                1..2
            }
            Kind::Transformation => {
                let is_part = process(event).is_some() && (inputs || outputs);
                require("inputEPCList", inputs || is_part);
                require("outputEPCList", outputs || is_part);
                2..4
            }
        };
        let foreign = (0..).zip(LISTS).filter(|(index, _)| !allowed.contains(index));
        for name in foreign.flat_map(|(_, (names, _))| names) {
            if !event.list(name).is_empty() {
                self.add(&format_args!("/{name}"), "belongs to another type of event; rename it");
            }
        }
    }
}

/// Removes the byte order mark of JSON in UTF-8, and refuses XML.
pub(super) fn json_bytes(bytes: &[u8]) -> Result<&[u8], Invalid> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if bytes.trim_ascii_start().starts_with(b"<") {
        return Err(Invalid::because("XML is not supported; export the events as EPCIS 2.0 JSON"));
    }
    Ok(bytes)
}

pub(super) fn invalid_json(error: impl fmt::Display) -> Invalid {
    Invalid::because(format!("invalid JSON: {error}"))
}

pub(super) fn check(value: &Value, shape: &Shape) -> Result<(), Invalid> {
    let mut invalid = Invalid::default();
    invalid.compare(&"", value, shape);
    invalid.into_result()
}

pub(super) fn check_event(event: &Value) -> Result<(), Invalid> {
    let mut invalid = Invalid::default();
    invalid.compare(&"", event, &ANY_EVENT);
    match event.text("type").map(|name| (name, Kind::of(name))) {
        Some((name, Kind::Extension)) if !is_uri(name) => {
            invalid.add(&"/type", format!("must be a type such as ObjectEvent, not {name:?}"));
        }
        None | Some((_, Kind::Extension)) => {}
        Some((_, kind)) => {
            invalid.compare(&"", event, &STANDARD_EVENT);
            if invalid.faults.is_empty() {
                invalid.compare_with_type(event, kind);
            }
        }
    }
    invalid.into_result()
}

impl Shape {
    /// Whether a value without checked parts has this shape.
    fn allows(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Text, Value::String(_))
            | (Self::Number, Value::Number(_))
            | (Self::Flag, Value::Bool(_))
            | (Self::Context, Value::String(_) | Value::Array(_) | Value::Object(_)) => true,
            (Self::Time, Value::String(text)) => is_rfc_3339(text),
            (Self::Offset, Value::String(text)) => {
                matches!(
                    text.as_bytes(),
                    [b'+' | b'-', _, b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']
                ) && text.get(1..).is_some_and(|span| ("00:00"..="14:00").contains(&span))
            }
            (Self::Uri, Value::String(text)) => is_uri(text),
            (Self::Process, Value::String(text)) => {
                is_uri(text) || text.is_empty() || uuid(text).is_some()
            }
            (Self::Step, Value::String(text)) => is_uri(text) || STEPS.contains(&text.as_str()),
            (Self::Unit, Value::String(text)) => {
                (2..=3).contains(&text.len())
                    && text.bytes().all(|one| matches!(one, b'A'..=b'Z' | b'0'..=b'9'))
            }
            (Self::OneOf(words), Value::String(text)) => words.contains(&text.as_str()),
            _ => false,
        }
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Text => "a string",
            Self::Number => "a number",
            Self::Flag => "true or false",
            Self::Time => "a time with offset such as 2026-06-01T14:00:00+02:00",
            Self::Offset => "an offset such as +02:00",
            Self::Uri | Self::Identifier => "a URI",
            Self::Process => "a URI or a UUID",
            Self::Step => "a URI or a CBV step such as shipping",
            Self::Unit => "a UN/ECE unit code such as KGM",
            Self::Context => return write!(f, "a context such as {:?}", super::CONTEXT),
            Self::OneOf(words) => return f.write_str(&words.join(" or ")),
            Self::List(_) => "an array",
            Self::Object(..) => "an object",
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.pointer.is_empty() { "" } else { ": " };
        write!(f, "{}{separator}{}", self.pointer, self.reason)
    }
}
