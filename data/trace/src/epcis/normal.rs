//! Normal form of an event: one JSON value for all spellings, after the event hash of GS1's CBV.
//!
//! Left out on purpose: an extension keeps its prefix, its identifiers and the order of its lists,
//! because its meaning is unknown.

use serde_json::Value;

use crate::{Id, format_time, parse_time, time::is_rfc_3339, vocabulary::word};

/// Starts of the words of GS1's web vocabulary, such as the type of a sensor report.
const WEB_VOCABULARY: [&str; 3] = ["gs1:", "https://gs1.org/voc/", "https://ref.gs1.org/voc/"];

/// Times in UTC, GS1 keys as Digital Links, bare words, sorted lists, and no empty fields.
pub(super) fn normal_form(event: &Value) -> Value {
    normalize(event, false)
}

/// The UUID of `urn:uuid:UUID` or of a bare UUID.
pub(crate) fn uuid(text: &str) -> Option<&str> {
    let bare = text.strip_prefix("urn:uuid:").unwrap_or(text);
    let is_hex = |group: &str| group.bytes().all(|byte| byte.is_ascii_hexdigit());
    let groups = bare.split('-').map(|group| if is_hex(group) { group.len() } else { 0 });
    groups.eq([8, 4, 4, 4, 12]).then_some(bare)
}

fn normalize(value: &Value, is_extension: bool) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().filter_map(|(name, field)| {
                let is_extension = is_extension || name.contains(':');
                let field = normalize(field, is_extension);
                (is_extension || !is_empty(&field)).then(|| (name.clone(), field))
            });
            Value::Object(fields.collect())
        }
        Value::Array(items) => {
            let mut items = Vec::from_iter(items.iter().map(|item| normalize(item, is_extension)));
            if !is_extension && items.len() > 1 {
                items.sort_by_cached_key(|item| super::digest::digest(item, &[]));
            }
            Value::Array(items)
        }
        Value::String(text) => Value::String(normal_text(text.trim(), is_extension)),
        other => other.clone(),
    }
}

fn normal_text(text: &str, is_extension: bool) -> String {
    if let Some(time) = is_rfc_3339(text).then(|| parse_time(text)).flatten() {
        return format_time(time);
    }
    if is_extension {
        return text.to_owned();
    }
    if let Some(uuid) = uuid(text) {
        return uuid.to_ascii_lowercase();
    }
    let term = WEB_VOCABULARY.iter().find_map(|start| text.strip_prefix(start));
    let text = term.unwrap_or_else(|| word(text));
    Id::parse(text).map_or_else(|_| text.to_owned(), |id| id.uri())
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}
