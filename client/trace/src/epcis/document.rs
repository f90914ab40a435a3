//! Documents: splits an EPCIS document into records, and joins records into a document.

use std::{mem, slice};

use serde_json::{Map, Value, json};

use super::{
    CONTEXT, Content, Event, Fields as _, Invalid, Record,
    schema::{ANY_DOCUMENT, DOCUMENT, QUERY_DOCUMENT},
    set,
    validate::{check, parse_json},
};
use crate::{Entry, format_time};

/// Each record has a copy of the context. A document is refused if the copies exceed both a
/// multiple of its size and a number of bytes.
const COPIES_FACTOR_MAX: usize = 4;
const COPIES_BYTES_MAX: usize = 32 << 20;

const RESULTS: &str = "/epcisBody/queryResults/resultsBody";

/// Validates an `EPCISDocument` or `EPCISQueryDocument`. Returns its master data, then its events.
/// A single event with its `@context` is a document too, as in the schema of the standard.
pub fn parse_document(bytes: &[u8]) -> Result<Vec<Record>, Invalid> {
    let mut document = parse_json(bytes)?;
    if document.has("eventTime") && document.has("@context") {
        return Ok(vec![Record::from_event(document)?]);
    }
    check(&document, &ANY_DOCUMENT)?;
    let (shape, header, body) = match document.text("type") {
        Some("EPCISDocument") => (&DOCUMENT, "/epcisHeader/epcisMasterData", "/epcisBody"),
        _ => (&QUERY_DOCUMENT, RESULTS, RESULTS),
    };
    check(&document, shape)?;
    let context = document.field("@context").clone();
    let context_bytes = context.to_string().len();
    let allowed = COPIES_BYTES_MAX.max(bytes.len().saturating_mul(COPIES_FACTOR_MAX));

    let vocabularies = take_list(&mut document, format!("{header}/vocabularyList"));
    let master_data = vocabularies.flat_map(|(outer, mut vocabulary)| {
        let elements = take_list(&mut vocabulary, "/vocabularyElementList".to_owned());
        elements.map(move |(inner, mut element)| {
            set(&mut element, "type", vocabulary.field("type").clone());
            let copied = vocabulary.text("type").map_or(0, str::len);
            (format!("{outer}{inner}"), Content::master_data(element), copied)
        })
    });
    let events = take_list(&mut document, format!("{body}/eventList"));
    let events = events.map(|(pointer, event)| (pointer, Content::event(event), 0));

    let (mut records, mut invalid, mut copies) = (Vec::new(), Invalid::default(), 0);
    for (pointer, content, copied) in master_data.chain(events) {
        copies += context_bytes + copied;
        if copies > allowed {
            return Err(Invalid::too_large(format!(
                "each event is stored with the context of {context_bytes} bytes, and the copies \
                 exceed {allowed} bytes; name the context by its URL, or split the document"
            )));
        }
        match content.and_then(|content| Record::limited(context.clone(), content)) {
            Ok(record) => records.push(record),
            Err(faults) => invalid.include(&pointer, faults),
        }
    }
    invalid.into_result().map(|()| records)
}

/// Joins records into an `EPCISDocument`.
pub fn document(records: &[Record], created_ms: i64) -> Value {
    let mut context = SharedContext::default();
    let (mut events, mut vocabularies) = (Vec::new(), Vec::new());
    for record in records {
        match &record.content {
            Content::Event(event) => events.push(context.embed(&record.context, event)),
            Content::MasterData(element) => {
                context.merge(&record.context);
                let mut element = element.json.clone();
                let kind = element.as_object_mut().and_then(|fields| fields.remove("type"));
                vocabularies.push(json!({"type": kind, "vocabularyElementList": [element]}));
            }
        }
    }
    let mut document = context.wrap("EPCISDocument", json!({"eventList": events}), created_ms);
    if !vocabularies.is_empty() {
        let header = json!({"epcisMasterData": {"vocabularyList": vocabularies}});
        set(&mut document, "epcisHeader", header);
    }
    document
}

/// Joins stored events into an `EPCISQueryDocument`, each with its `recordTime`.
pub fn query_document(entries: &[Entry], created_ms: i64) -> Value {
    let mut context = SharedContext::default();
    let events = entries.iter().filter_map(|Entry { record, recorded, .. }| {
        let mut event = context.embed(&record.context, record.event()?);
        set(&mut event, "recordTime", format_time(*recorded));
        Some(event)
    });
    let events: Vec<_> = events.collect();
    let results = json!({"queryName": "SimpleEventQuery", "resultsBody": {"eventList": events}});
    context.wrap("EPCISQueryDocument", json!({"queryResults": results}), created_ms)
}

/// The `@context` of a document whose events come from several documents.
#[derive(Default)]
struct SharedContext {
    urls: Vec<Value>,
    terms: Map<String, Value>,
}

impl SharedContext {
    /// Maximum number of URLs. Further contexts stay with their events.
    const URLS_MAX: usize = 64;

    /// Adds `context`, unless a term would get a second meaning. Returns whether it was added.
    fn merge(&mut self, context: &Value) -> bool {
        let terms = || parts(context).iter().filter_map(Value::as_object).flatten();
        let urls = parts(context).iter().filter(|url| url.is_string() && !self.urls.contains(url));
        let urls: Vec<_> = urls.cloned().collect();
        let fits = self.urls.len() + urls.len() <= Self::URLS_MAX
            && terms().all(|(term, new)| self.terms.get(term).is_none_or(|known| known == new));
        if fits {
            self.urls.extend(urls);
            self.terms.extend(terms().map(|(term, meaning)| (term.clone(), meaning.clone())));
        }
        fits
    }

    /// The JSON of an event, with `context` inside if the document cannot have it.
    fn embed(&mut self, context: &Value, event: &Event) -> Value {
        let mut json = event.json().clone();
        if !self.merge(context) {
            let own = parts(event.json().field("@context"));
            let outer = parts(context).iter().filter(|part| !own.contains(part));
            set(&mut json, "@context", Value::from_iter(outer.chain(own).cloned()));
        }
        json
    }

    fn wrap(self, kind: &str, body: Value, created_ms: i64) -> Value {
        let mut context = if self.urls.is_empty() { vec![CONTEXT.into()] } else { self.urls };
        context.extend((!self.terms.is_empty()).then_some(Value::Object(self.terms)));
        let mut document = json!({
            "@context": context, "type": kind, "schemaVersion": "2.0",
            "creationDate": format_time(created_ms),
        });
        set(&mut document, "epcisBody", body);
        document
    }
}

fn parts(context: &Value) -> &[Value] {
    match context {
        Value::Array(parts) => parts,
        Value::Null => &[],
        single => slice::from_ref(single),
    }
}

/// Removes the elements of the array at `pointer`, and returns each with its own pointer.
fn take_list(value: &mut Value, pointer: String) -> impl Iterator<Item = (String, Value)> + use<> {
    let list = value.pointer_mut(&pointer).and_then(Value::as_array_mut).map(mem::take);
    let numbered = list.into_iter().flatten().enumerate();
    numbered.map(move |(index, element)| (format!("{pointer}/{index}"), element))
}
