//! Records: one event or one element of master data, as the content of one reading.
//!
//! Invariant: an [`Event`] is valid and has an `eventID`.

use std::sync::OnceLock;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use weft_core::market::batch::READING_BYTES_MAX;

use super::{
    CONTEXT, EVENT_BYTES_MAX, Facts, Fields as _, Invalid, derived_id,
    digest::digest,
    normal::normal_form,
    raw::RawJson,
    schema::{MASTER_DATA, READING},
    set,
    validate::{check, check_event},
};
use crate::{Id, format_time, vocabulary::local_name};

/// Fields in which an event and its error declaration can differ.
const NOT_CONTENT: [&str; 4] = ["@context", "eventID", "recordTime", "errorDeclaration"];

/// Attributes that describe an identifier, the preferred one first.
const DESCRIPTIONS: [&str; 5] =
    ["name", "descriptionShort", "tradeItemDescription", "productName", "regulatedProductName"];

/// The content of one reading.
#[derive(Clone, Debug)]
pub struct Record {
    /// The `@context` of the captured document.
    pub context: Value,
    /// The statement.
    pub content: Content,
}

/// Statement of a company.
#[derive(Clone, Debug)]
pub enum Content {
    /// An event or an error declaration.
    Event(Box<Event>),
    /// Attributes of a product or location.
    MasterData(MasterData),
}

/// Valid EPCIS event.
#[derive(Clone, Debug)]
pub struct Event {
    json: Value,
    pub(crate) facts: Facts,
    content_digest: OnceLock<[u8; 32]>,
}

/// Element of a vocabulary.
#[derive(Clone, Debug)]
pub struct MasterData {
    pub(crate) id: Id,
    /// The element, with the `type` of its vocabulary.
    pub(super) json: Value,
}

impl Record {
    /// Validates an event that uses the standard context.
    pub fn from_event(event: Value) -> Result<Self, Invalid> {
        Self::limited(json!([CONTEXT]), Content::event(event)?)
    }

    /// Master data that gives a product or a location a name.
    pub fn description(id: &Id, text: &str) -> Self {
        let (vocabulary, attribute) =
            if id.is_class() { ("EPCClass", "descriptionShort") } else { ("Location", "name") };
        let json = json!({
            "type": format!("urn:epcglobal:epcis:vtype:{vocabulary}"),
            "id": id.uri(),
            "attributes": [{"id": format!("urn:epcglobal:cbv:mda#{attribute}"), "attribute": text}],
        });
        let content = Content::MasterData(MasterData { id: id.clone(), json });
        Self { context: json!([CONTEXT]), content }
    }

    /// Decodes and validates the content of a reading.
    pub fn from_reading(bytes: &[u8]) -> Result<Self, Invalid> {
        if bytes.len() > READING_BYTES_MAX {
            let reason = format!("{} bytes exceed {READING_BYTES_MAX}", bytes.len());
            return Err(Invalid::too_large(reason));
        }
        let mut reading = RawJson::parse(bytes)?.tree()?;
        check(&reading, &READING)?;
        let mut take = |name| reading.get_mut(name).map(Value::take);
        let content = match (take("event"), take("masterData")) {
            (Some(event), None) => Content::event(event)?,
            (None, Some(element)) => Content::master_data(element)?,
            _ => return Err(Invalid::because("a reading needs either `event` or `masterData`")),
        };
        Ok(Self { context: take("context").unwrap_or_default(), content })
    }

    /// Encodes the record. With a random salt, a Merkle path confirms no guess about the record.
    pub fn to_reading(&self, salt: [u8; 16]) -> Vec<u8> {
        let name = if self.event().is_some() { "event" } else { "masterData" };
        let salt = HEXLOWER.encode(&salt);
        let context = &self.context;
        let json = self.content.json();
        format!(r#"{{"salt":"{salt}","context":{context},"{name}":{json}}}"#).into_bytes()
    }

    /// The event, unless the record is master data.
    pub fn event(&self) -> Option<&Event> {
        match &self.content {
            Content::Event(event) => Some(event),
            Content::MasterData(_) => None,
        }
    }

    /// Digest that is equal for a record and its repeated capture. A second declaration of an
    /// event is a repetition, unless the declaration names other corrective events.
    pub fn fingerprint(&self) -> [u8; 32] {
        let Some(event) = self.event() else { return digest(self.content.json(), &[]) };
        let corrective = event.is_declaration().then(|| Vec::from_iter(event.corrective_ids()));
        digest(&json!([event.id(), HEXLOWER.encode(&event.content_digest()), corrective]), &[])
    }

    /// This event under another `eventID`.
    pub fn with_id(&self, id: &str) -> Result<Self, Invalid> {
        let mut event = self.content.json().clone();
        set(&mut event, "eventID", id);
        Self::limited(self.context.clone(), Content::event(event)?)
    }

    /// The error declaration that withdraws this event.
    pub fn declaration(
        &self,
        declared_ms: i64,
        reason: Option<&str>,
        corrective: &[String],
    ) -> Result<Self, Invalid> {
        let mut declaration = json!({"declarationTime": format_time(declared_ms)});
        if let Some(reason) = reason {
            set(&mut declaration, "reason", reason);
        }
        if !corrective.is_empty() {
            set(&mut declaration, "correctiveEventIDs", corrective);
        }
        let mut event = self.content.json().clone();
        set(&mut event, "errorDeclaration", declaration);
        Self::limited(self.context.clone(), Content::event(event)?)
    }

    /// Creates a record that fits into a reading.
    pub(super) fn limited(context: Value, content: Content) -> Result<Self, Invalid> {
        /// Additional bytes for a declaration, so that the largest event can be withdrawn.
        const DECLARATION_BYTES: usize = 1024;
        let json = content.json();
        let limit = EVENT_BYTES_MAX + usize::from(json.has("errorDeclaration")) * DECLARATION_BYTES;
        let bytes = context.to_string().len() + json.to_string().len();
        if bytes > limit {
            return Err(Invalid::too_large(format!(
                "event and context have {bytes} bytes, allowed are {limit}; split the event"
            )));
        }
        Ok(Self { context, content })
    }
}

impl Content {
    pub(super) fn event(mut json: Value) -> Result<Self, Invalid> {
        check_event(&json)?;
        if let Value::Object(fields) = &mut json {
            fields.remove("recordTime");
        }
        if !json.has("eventID") {
            let id = spelled_id(&json);
            set(&mut json, "eventID", id);
        }
        Ok(Self::Event(Box::new(Event {
            facts: Facts::of(&json),
            json,
            content_digest: OnceLock::new(),
        })))
    }

    pub(super) fn master_data(json: Value) -> Result<Self, Invalid> {
        check(&json, &MASTER_DATA)?;
        let id = Id::parse(json.text("id").unwrap_or_default()).map_err(Invalid::because)?;
        Ok(Self::MasterData(MasterData { id, json }))
    }

    pub(super) fn json(&self) -> &Value {
        match self {
            Self::Event(event) => &event.json,
            Self::MasterData(element) => &element.json,
        }
    }
}

impl Event {
    /// Parses the JSON of an event without a context.
    pub(crate) fn parse(json: &str) -> Option<Box<Self>> {
        match Content::event(serde_json::from_str(json).ok()?).ok()? {
            Content::Event(event) => Some(event),
            Content::MasterData(_) => None,
        }
    }

    /// The `eventID`.
    pub fn id(&self) -> &str {
        &self.facts.id
    }

    /// The `eventTime`, in ms since 1970.
    pub const fn time(&self) -> i64 {
        self.facts.time
    }

    /// The event as captured, with `eventID` and without `recordTime`.
    pub const fn json(&self) -> &Value {
        &self.json
    }

    /// Whether this is an error declaration.
    pub fn is_declaration(&self) -> bool {
        self.json.has("errorDeclaration")
    }

    /// Digest of the event without context, id and error declaration, equal for all spellings.
    pub fn content_digest(&self) -> [u8; 32] {
        *self.content_digest.get_or_init(|| digest(&normal_form(&self.json), &NOT_CONTENT))
    }

    /// Whether the event came without an `eventID`, so that only its content identifies it.
    pub fn has_derived_id(&self) -> bool {
        // The version of the UUID excludes most other ids without a digest.
        self.id().get(23..24) == Some("8") && self.id() == spelled_id(&self.json)
    }

    pub(crate) fn corrective_ids(&self) -> impl Iterator<Item = &str> {
        let ids = self.json.field("errorDeclaration").list("correctiveEventIDs");
        ids.iter().filter_map(Value::as_str)
    }
}

/// The id of an event without one. Stored ids stay valid, so the id follows from the spelling.
fn spelled_id(event: &Value) -> String {
    derived_id(&digest(event, &NOT_CONTENT))
}

impl MasterData {
    pub(crate) fn description(&self) -> Option<&str> {
        DESCRIPTIONS.into_iter().find_map(|name| {
            let mut attributes = self.json.list("attributes").iter();
            attributes.find(|one| one.text("id").map(local_name) == Some(name))?.text("attribute")
        })
    }
}
