//! Lookup of values in a decoded reading: by path, without repeated texts, and with column names.

use std::collections::BTreeSet;

use weft_core::tx::ContentType;

use crate::{Decoded, NamedValue, series::mark, unit};

impl Decoded {
    /// Finds a value by its name or [label](Self::label). Further spellings are `a[0].b`, `$.a` and
    /// `/a/0`; `a` for `a.v` or `a.value`; a path inside of an outermost array or a point; and
    /// the [own name](crate::series::Field::name) of a record in a list.
    pub fn find(&self, path: &str) -> Option<&NamedValue> {
        let named = |name: &str| self.values.iter().find(|value| value.name == name);
        named(path).or_else(|| {
            let dotted = dotted(path);
            let is_inner = |value: &&NamedValue| {
                value.name.split_once('.').is_some_and(|(_, inner)| inner == dotted)
            };
            let has_prefix = self.whole().is_some_and(|text| !text.starts_with('{'));
            named(&dotted)
                .or_else(|| named(&format!("{dotted}.v")))
                .or_else(|| named(&format!("{dotted}.value")))
                .or_else(|| self.values.iter().find(|value| self.label(value) == path))
                .or_else(|| self.values.iter().find(is_inner).filter(|_| has_prefix))
                .or_else(|| {
                    let aliases = self.aliases();
                    aliases.find(path).or_else(|| aliases.find(&dotted))
                })
        })
    }

    /// The values without the texts of arrays, forms and points whose parts are values too, and
    /// without a series mark.
    pub fn leaves(&self) -> impl Iterator<Item = &NamedValue> {
        // `collect` would add a sort to the WebAssembly of the npm package.
        let mut names = BTreeSet::new();
        names.extend(self.values.iter().map(|it| it.name.as_str()).filter(|it| it.contains('.')));
        let is_expanded = move |value: &NamedValue| {
            value.text.as_ref().is_some_and(|text| text.starts_with('[')) && {
                let prefix = format!("{}.", value.name);
                names.range(prefix.as_str()..).next().is_some_and(|name| name.starts_with(&prefix))
            }
        };
        self.values
            .iter()
            .skip(self.whole().is_some().into())
            .filter(move |value| !is_expanded(value) && mark::text_of(value).is_none())
    }

    /// Name of the column of a value: its name, and its [separate unit](Self::separate_unit).
    pub fn label(&self, value: &NamedValue) -> String {
        let name = &value.name;
        self.separate_unit(value).map_or_else(|| name.clone(), |unit| format!("{name} ({unit})"))
    }

    /// The unit of a SenML record. Other formats have the unit in a name or in another value.
    pub fn separate_unit<'a>(&self, value: &'a NamedValue) -> Option<&'a str> {
        value.unit.as_deref().filter(|unit| match (ContentType(self.content_type), &self.text) {
            (_, Some(text)) => text.starts_with('[') && self.whole().is_none(),
            (ContentType::SENML_JSON | ContentType::SENML_CBOR, None) => true,
            // A reading from a table has no text, and plain JSON can be SenML.
            (ContentType::JSON, None) => {
                unit::of_name(&value.name) != Some(unit)
                    && self.values.iter().all(|other| other.text.as_deref() != Some(unit))
            }
            (_, None) => false,
        })
    }

    /// The content, if the first of several values repeats the content.
    fn whole(&self) -> Option<&str> {
        fn trim(text: &str) -> &str {
            text.trim_start_matches('\u{feff}').trim_ascii()
        }
        let [first, _, ..] = self.values.as_slice() else { return None };
        let text = trim(self.text.as_ref()?);
        (trim(first.text.as_ref()?) == text).then_some(text)
    }
}

/// Converts a JSON Pointer (RFC 6901) or a singular JSONPath (RFC 9535) to a name.
fn dotted(path: &str) -> String {
    if let Some(pointer) = path.strip_prefix('/') {
        return pointer.replace('/', ".").replace("~1", "/").replace("~0", "~");
    }
    let path = path.replace('[', ".").replace([']', '\'', '"'], "");
    path.trim_start_matches('$').trim_start_matches('.').to_owned()
}
