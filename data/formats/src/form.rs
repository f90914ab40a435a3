//! Forms: `name=value&..` as in a URL, and lists of such pairs with another separator.

use std::borrow::Cow;

/// Field of a form.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Field<'a> {
    /// Decoded name.
    pub name: Cow<'a, str>,
    /// Decoded value; empty if the field has no `=`.
    pub value: Cow<'a, str>,
    /// The field as sent.
    pub raw: &'a str,
}

/// Splits any text into fields, as a server splits the query of a URL.
pub fn fields(text: &str) -> impl Iterator<Item = Field<'_>> {
    text.split('&').filter_map(|raw| {
        let (name, value) = form_urlencoded::parse(raw.as_bytes()).next()?;
        Some(Field { name, value, raw })
    })
}

/// Returns the fields if all of `text` is a form. Without `&`, pairs can be separated by commas,
/// semicolons or white space. Sentences, URLs and Base64 are not forms.
pub fn parse(text: &str) -> Option<Vec<Field<'_>>> {
    let text = text.trim_ascii().trim_start_matches('?');
    if !text.contains('=') {
        return None;
    }
    if text.contains('&') {
        let is_named = |field: &Field<'_>| field.raw.split('=').next().is_some_and(is_name);
        let found: Vec<_> = fields(text).collect();
        return (found.iter().all(is_named) && !text.contains('\n')).then_some(found);
    }
    let pairs = text.split([',', ';', ' ', '\t', '\r', '\n']).filter(|raw| !raw.is_empty());
    let found: Vec<_> = pairs.map(literal_pair).collect::<Option<_>>()?;
    Some(match found.as_slice() {
        [only] => fields(only.raw).collect(),
        _ => found,
    })
}

fn literal_pair(raw: &str) -> Option<Field<'_>> {
    let (name, value) = raw.split_once('=')?;
    let is_pair = is_name(name) && !value.is_empty() && !value.contains('=');
    is_pair.then(|| Field { name: name.into(), value: value.into(), raw })
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|one| one.is_alphanumeric() || "_-.:%+[]()".contains(one))
}
