//! Credentials in forms and queries: such a field is removed, and a secret in a value is masked.

use weft_formats::{
    form::{self, Field},
    line_protocol,
};

use super::{
    Edit, escapes,
    pin::is_lock_command,
    rule::{Role, Secrecy, is_measured},
    span_of, text,
};

/// Whether a field of a query or form is a credential.
pub(crate) fn is_credential(Field { name, value, .. }: &Field<'_>) -> bool {
    Secrecy::of(name.as_bytes()).hides(value.as_bytes())
}

/// Finds the secrets inside the remaining fields, such as JSON. `None` unless `text` is a form.
pub(super) fn edits(text: &str) -> Option<Vec<Edit>> {
    let fields = form::parse(text)?;
    let role = |field: &Field<'_>| Role::of(field.name.as_bytes());
    let names = fields.iter().filter(|field| role(field) == Role::Name);
    let named = names.map(|field| Secrecy::of(field.value.as_bytes())).max().unwrap_or_default();
    let commands_lock =
        fields.iter().any(|field| is_lock_command(field.name.as_bytes(), field.value.as_bytes()));
    let is_pin = |field: &Field<'_>| {
        commands_lock && role(field) == Role::Code && !is_measured(field.value.as_bytes())
    };
    let edit = |field: &Field<'_>| {
        let (raw, secrecy) = match field.raw.split_once('=') {
            Some((_, value)) if role(field) == Role::Value => (value.as_bytes(), named),
            Some((_, value)) if is_pin(field) => (value.as_bytes(), Secrecy::Certain),
            _ => (field.raw.as_bytes(), Secrecy::Public),
        };
        Some((span_of(text.as_bytes(), raw), escapes::masked(raw, secrecy, escape)?))
    };
    Some(fields.iter().filter_map(edit).collect())
}

fn escape(raw: &[u8]) -> Option<(u8, usize)> {
    match raw {
        [b'+', ..] => Some((b' ', 1)),
        [b'%', high, low, ..] => Some((escapes::hexadecimal(&[*high, *low])?, 3)),
        _ => None,
    }
}

/// `None` unless `bytes` are a form with a credential.
pub(super) fn without_credentials(bytes: &[u8]) -> Option<Vec<u8>> {
    if !bytes.contains(&b'=') {
        return None;
    }
    let is_query = bytes.contains(&b'&');
    let separators: &[u8] = if is_query { b"&\n" } else { b",; \t\r\n" };
    let is_separator = |byte: &u8| separators.contains(byte);
    let is_secret = |piece: &[u8]| {
        let piece = piece.split(is_separator).next().unwrap_or(piece).trim_ascii();
        form::fields(&String::from_utf8_lossy(piece)).any(|field| is_credential(&field))
    };
    // A field can begin after `?`, but does not end there: passwords contain that character.
    let pieces = bytes.split_inclusive(is_separator).flat_map(|part| {
        part.split_inclusive(|byte| *byte == b'?').take_while(|piece| !is_secret(piece))
    });
    let is_whole = pieces.clone().map(<[u8]>::len).sum::<usize>() == bytes.len();
    if is_whole || !is_form(&String::from_utf8_lossy(bytes), is_query) {
        return None;
    }
    let mut kept: Vec<u8> = pieces.flatten().copied().collect();
    kept.pop_if(|last| is_separator(last) || *last == b'?');
    Some(kept)
}

/// Firmware often omits percent-encoding, so any text counts that has no other format, if it has
/// `&` or begins with a field.
fn is_form(text: &str, is_query: bool) -> bool {
    let is_other = || {
        text.trim_start().starts_with(['{', '[', '<'])
            || text::is_binary(text.as_bytes())
            || line_protocol::detect(text).is_some()
    };
    let first = text.trim_start().split([',', ';', ' ', '\t', '\n']).next().unwrap_or("");
    form::parse(text).is_some() || ((is_query || first.contains('=')) && !is_other())
}
