//! Documents: splits an EPCIS document into records, and joins records into a document.

use std::slice;

use serde_json::{Map, Value, json};

use super::{
    CONTEXT, Content, Event, Fields as _, Invalid, Record,
    raw::{Frame, RawJson},
    schema::{ANY_DOCUMENT, DOCUMENT, QUERY_DOCUMENT},
    set,
};
use crate::{Entry, format_time};

/// Each record has a copy of the context. A document is refused if the copies exceed both a
/// multiple of its size and a number of bytes.
const COPIES_FACTOR_MAX: usize = 4;
const COPIES_BYTES_MAX: usize = 32 << 20;

const RESULTS: [&str; 3] = ["epcisBody", "queryResults", "resultsBody"];

/// Places of master data that the schema does not check, and that seafood systems use.
const HEADERS: [[&str; 2]; 2] =
    [["epcisHeader", "epcisMasterData"], ["epcisHeader", "EPCISMasterData"]];

/// Validates an `EPCISDocument` or `EPCISQueryDocument`. Returns its master data, then its events.
/// A single event with its `@context` is a document too, as in the schema of the standard.
///
/// The records can need 100 times the memory of `bytes`; [`read_document`] keeps one at a time.
pub fn parse_document(bytes: &[u8]) -> Result<Vec<Record>, Invalid> {
    let mut records = Vec::new();
    read_document(bytes, |record| {
        records.push(record);
        Ok(())
    })?;
    Ok(records)
}

/// Passes the records of [`parse_document`] to `accept`, one by one. After an error, also one of
/// `accept`, the caller must discard the records that it has received.
pub fn read_document(
    bytes: &[u8],
    mut accept: impl FnMut(Record) -> Result<(), Invalid>,
) -> Result<(), Invalid> {
    let json = RawJson::parse(bytes)?;
    let document = json.frame();
    if ["eventTime", "@context"].iter().all(|name| !document.field(name).is_null()) {
        // A reading nests the event one level deeper, which can exceed the limit of the parser.
        let reading = Record::from_event(json.tree()?)?.to_reading([0; 16]);
        return accept(Record::from_reading(&reading)?);
    }
    // The second check also names a value that is no object.
    document.check(&ANY_DOCUMENT).or_else(|_| json.check(&ANY_DOCUMENT))?;
    let (shape, header, body): (_, &[_], &[_]) = match document.field("type").tree()?.as_str() {
        Some("EPCISDocument") => (&DOCUMENT, &HEADERS[0], &["epcisBody"]),
        _ => (&QUERY_DOCUMENT, &RESULTS, &RESULTS),
    };
    document.check(shape)?;
    let mut reader = RecordReader::new(document.field("@context"), bytes.len(), &mut accept);
    for other in HEADERS.iter().filter(|other| *other != header) {
        reader.add_master_data(&document, other, false)?;
    }
    reader.add_master_data(&document, header, true)?;
    let (pointer, events) = list_at(&document, body, "eventList");
    events.try_for_each(&mut |index, event| {
        reader.add(&format!("{pointer}/{index}"), event.tree().and_then(Content::event), 0)
    })?;
    reader.invalid.into_result()
}

/// Joins records into an `EPCISDocument`.
pub fn document(records: &[Record], created_ms: i64) -> Value {
    let mut context = SharedContext::default();
    let mut events = Vec::new();
    let mut vocabularies = Vec::new();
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

/// Returns the pointer and the value of the field `name` in the object at `path`.
fn list_at<'a>(document: &Frame<'a>, path: &[&str], name: &str) -> (String, RawJson<'a>) {
    let mut inner: Option<Frame<'a>> = None;
    for field in path {
        inner = Some(inner.as_ref().unwrap_or(document).field(field).frame());
    }
    (format!("/{}/{name}", path.join("/")), inner.as_ref().unwrap_or(document).field(name))
}

/// Joins the contents of a document with its context, and collects their faults.
struct RecordReader<'a> {
    context: Result<Value, Invalid>,
    context_bytes: usize,
    /// Bytes of the copies so far, and their limit.
    copies: usize,
    allowed: usize,
    invalid: Invalid,
    accept: &'a mut dyn FnMut(Record) -> Result<(), Invalid>,
}

impl<'a> RecordReader<'a> {
    fn new(
        raw: RawJson<'_>,
        document_bytes: usize,
        accept: &'a mut dyn FnMut(Record) -> Result<(), Invalid>,
    ) -> Self {
        let context = raw.tree();
        let context_bytes = context.as_ref().map_or(raw.bytes(), |tree| tree.to_string().len());
        let allowed = COPIES_BYTES_MAX.max(document_bytes.saturating_mul(COPIES_FACTOR_MAX));
        Self { context, context_bytes, copies: 0, allowed, invalid: Invalid::default(), accept }
    }

    /// Adds the master data at `path`. An invalid element is a fault, or else is skipped.
    fn add_master_data(
        &mut self,
        document: &Frame<'_>,
        path: &[&str],
        is_strict: bool,
    ) -> Result<(), Invalid> {
        let (pointer, vocabularies) = list_at(document, path, "vocabularyList");
        vocabularies.try_for_each(&mut |outer, vocabulary| {
            let vocabulary = vocabulary.frame();
            let kind = vocabulary.field("type").tree()?;
            vocabulary.field("vocabularyElementList").try_for_each(&mut |inner, element| {
                let content = element.tree().and_then(|mut element| {
                    set(&mut element, "type", kind.clone());
                    Content::master_data(element)
                });
                if content.is_err() && !is_strict {
                    return Ok(());
                }
                let pointer = format!("{pointer}/{outer}/vocabularyElementList/{inner}");
                self.add(&pointer, content, kind.as_str().map_or(0, str::len))
            })
        })
    }

    /// `copied` is the size of further fields that the record takes from the document, in bytes.
    fn add(
        &mut self,
        pointer: &str,
        content: Result<Content, Invalid>,
        copied: usize,
    ) -> Result<(), Invalid> {
        let Self { context_bytes, allowed, .. } = *self;
        self.copies += context_bytes + copied;
        if self.copies > allowed {
            return Err(Invalid::too_large(format!(
                "each event is stored with the context of {context_bytes} bytes, and the copies \
                 exceed {allowed} bytes; name the context by its URL, or split the document"
            )));
        }
        match content.and_then(|content| Record::limited(self.context.clone()?, content)) {
            Ok(record) if self.invalid.faults.is_empty() => return (self.accept)(record),
            Ok(_) => {}
            Err(faults) => self.invalid.include(pointer, faults),
        }
        Ok(())
    }
}
