//! JSON (RFC 8259) as a list of named values. Numbers keep their digits, members their order.

use std::{borrow::Cow, fmt};

use serde::{
    Deserialize,
    de::{Deserializer, MapAccess, Visitor},
};
use serde_json::value::RawValue;

use crate::{DEPTH_MAX, NamedValue, VALUES_MAX};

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
    let value = match json.as_bytes().first()? {
        b'{' if depth < DEPTH_MAX && name.len() <= NAME_BYTES_MAX => {
            for (member, json) in serde_json::from_str::<Members<'_>>(json).ok()?.0 {
                let name = if depth == 0 { member } else { format!("{name}.{member}").into() };
                collect(json.get(), &name, depth + 1, values)?;
            }
            return Some(());
        }
        b'{' | b'[' => NamedValue::text(name, json),
        b'"' => NamedValue::text(name, &serde_json::from_str::<String>(json).ok()?),
        b't' => NamedValue::boolean(name, true),
        b'f' => NamedValue::boolean(name, false),
        b'n' => NamedValue::null(name),
        _ => NamedValue::number_or_text(name, json),
    };
    values.push(value);
    (values.len() <= VALUES_MAX).then_some(())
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
