//! JSON (RFC 8259) as a list of named values. Numbers keep their digits, members their order.

use std::{borrow::Cow, fmt};

use serde::{
    Deserialize,
    de::{Deserializer, MapAccess, Visitor},
};
use serde_json::value::RawValue;

use crate::{DEPTH_MAX, NamedValue, VALUES_MAX, added::AddedValues};

/// Maximum length of a joined name, in bytes. An object with a longer name is one value.
const NAME_BYTES_MAX: usize = 128;

/// Returns one value per scalar or array. `bare_name` names a document that is not an object.
/// `None` if `text` is not JSON or has more than [`VALUES_MAX`] values.
pub(crate) fn flatten(text: &str, bare_name: &str) -> Option<Vec<NamedValue>> {
    let document: &RawValue = serde_json::from_str(text).ok()?;
    let mut values = Vec::new();
    collect(document.get(), bare_name, 0, &mut values)?;
    Some(values)
}

fn collect(json: &str, name: &str, depth: usize, values: &mut Vec<NamedValue>) -> Option<()> {
    if json.starts_with('{') && is_opened(name, depth) {
        return for_each_child(json, name, depth, |json, name| {
            collect(json, name, depth + 1, values)
        });
    }
    values.push(single(json, name)?);
    (values.len() <= VALUES_MAX).then_some(())
}

/// Adds each scalar of a document that [`flatten`] did not read. `None` if `text` is not JSON.
pub(crate) fn expand_document(text: &str, bare_name: &str, added: &mut AddedValues) -> Option<()> {
    let text = without_nan(text);
    expand(serde_json::from_str::<&RawValue>(&text).ok()?.get(), bare_name, 0, added)
}

/// Adds each scalar of the arrays that [`flatten`] returns as texts.
pub(crate) fn expand_arrays(
    json: &str,
    name: &str,
    depth: usize,
    added: &mut AddedValues,
) -> Option<()> {
    match json.as_bytes().first()? {
        b'{' if is_opened(name, depth) && json.contains('[') => {
            for_each_child(json, name, depth, |json, name| {
                expand_arrays(json, name, depth + 1, added)
            })
        }
        b'[' if is_opened(name, depth) => expand(json, name, depth, added),
        _ => Some(()),
    }
}

fn expand(json: &str, name: &str, depth: usize, added: &mut AddedValues) -> Option<()> {
    if json.starts_with(['{', '[']) && is_opened(name, depth) {
        return for_each_child(json, name, depth, |json, name| {
            expand(json, name, depth + 1, added)
        });
    }
    added.push(single(json, name)?)
}

const fn is_opened(name: &str, depth: usize) -> bool {
    depth < DEPTH_MAX && name.len() <= NAME_BYTES_MAX
}

/// Calls `visit` with the JSON and the path of each member or element.
fn for_each_child(
    json: &str,
    name: &str,
    depth: usize,
    mut visit: impl FnMut(&str, &str) -> Option<()>,
) -> Option<()> {
    if json.starts_with('[') {
        let mut elements =
            serde_json::from_str::<Vec<&RawValue>>(json).ok()?.into_iter().enumerate();
        return elements
            .try_for_each(|(index, json)| visit(json.get(), &format!("{name}.{index}")));
    }
    serde_json::from_str::<Members<'_>>(json).ok()?.0.into_iter().try_for_each(|(member, json)| {
        let name = if depth == 0 { member } else { format!("{name}.{member}").into() };
        visit(json.get(), &name)
    })
}

/// Converts JSON to one value. An object or array is a text.
fn single(json: &str, name: &str) -> Option<NamedValue> {
    Some(match json.as_bytes().first()? {
        b'{' | b'[' => NamedValue::text(name, json),
        b'"' => NamedValue::text(name, &serde_json::from_str::<String>(json).ok()?),
        b't' => NamedValue::boolean(name, true),
        b'f' => NamedValue::boolean(name, false),
        b'n' => NamedValue::null(name),
        _ => NamedValue::number_or_text(name, json),
    })
}

/// Writes `null` for `nan` and `inf`, which C and Python print for a failed measurement.
fn without_nan(text: &str) -> String {
    const ENDS: [char; 7] = ['"', '\\', ':', ',', '[', ']', '}'];
    let mut json = String::new();
    let mut is_quoted = false;
    let mut is_escaped = false;
    for piece in text.split_inclusive(ENDS) {
        let (word, end) = piece.split_at(piece.trim_end_matches(ENDS).len());
        let is_nan = !is_quoted && word.trim().parse().is_ok_and(|number: f64| !number.is_finite());
        json.extend([if is_nan { "null" } else { word }, end]);
        let is_literal = is_escaped && word.is_empty();
        is_quoted ^= end == "\"" && !is_literal;
        is_escaped = end == "\\" && !is_literal;
    }
    json
}

/// Encodes a JSON string.
pub(crate) fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Members of an object in order, including duplicates.
pub(crate) struct Members<'a>(pub(crate) Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct MemberVisitor;

        impl<'de> Visitor<'de> for MemberVisitor {
            type Value = Members<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut fields = Vec::new();
                while let Some(field) = map.next_entry::<Cow<'de, str>, &'de RawValue>()? {
                    fields.push(field);
                }
                Ok(Members(fields))
            }
        }

        deserializer.deserialize_map(MemberVisitor)
    }
}
