//! Credentials in line protocol: tags and fields are masked, and each field keeps its type.

use weft_formats::line_protocol::{self, Point};

use super::{
    Edit,
    escapes::{self, Escape, split},
    rule::{Role, Secrecy},
    span_of, text,
};

/// `None` unless all of `text` is line protocol.
pub(super) fn edits(text: &str) -> Option<Vec<Edit>> {
    let whole = text.as_bytes();
    let mut edits = Vec::new();
    let mut at = 0;
    for point in line_protocol::parse(text, None) {
        let point = point.ok()?;
        let line = span_of(whole, point.line.as_bytes());
        // Comments lie between the points.
        edits.extend(text::edits(whole, whole.get(at..line.start)?));
        add_point(whole, &point, &mut edits)?;
        at = line.end;
    }
    edits.extend(text::edits(whole, whole.get(at..)?));
    Some(edits)
}

fn add_point(whole: &[u8], point: &Point<'_>, edits: &mut Vec<Edit>) -> Option<()> {
    let names = point.tags.iter().filter(|(tag, _)| Role::of(tag.as_bytes()) == Role::Name);
    let names = names.map(|(_, name)| name).chain([&point.measurement]);
    let named = names.map(|name| Secrecy::of(name.as_bytes())).max()?;
    let mut rest = split(point.line.as_bytes(), b", ", name_escape).1;
    let mut is_field = false;
    loop {
        let pair = match rest {
            [b',', pair @ ..] => pair,
            [b' ', ..] if !is_field => {
                is_field = true;
                rest.trim_ascii_start()
            }
            _ => return Some(()),
        };
        let (name, after) = split(pair, b"=", name_escape);
        let secrecy = if Role::of(name) == Role::Value { named } else { Secrecy::of(name) };
        let masked = |value, escape: Escape| escapes::masked(value, secrecy, escape);
        let value;
        let replacement = match after.get(1..)? {
            [b'"', string @ ..] if is_field => {
                (value, rest) = split(string, b"\"", string_escape);
                rest = rest.get(1..)?;
                masked(value, string_escape)
            }
            number if is_field => {
                (value, rest) = split(number, b", \t\r", name_escape);
                zero(value).filter(|_| secrecy == Secrecy::Certain)
            }
            tag => {
                (value, rest) = split(tag, b", ", name_escape);
                masked(value, name_escape)
            }
        };
        edits.extend(replacement.map(|replacement| (span_of(whole, value), replacement)));
    }
}

/// Returns the zero of a number's type; `None` for a boolean.
fn zero(number: &[u8]) -> Option<Vec<u8>> {
    match number {
        [b't' | b'T' | b'f' | b'F', ..] => None,
        [.., suffix @ (b'i' | b'u')] => Some(vec![b'0', *suffix]),
        _ => Some(vec![b'0']),
    }
}

const fn name_escape(raw: &[u8]) -> Option<(u8, usize)> {
    if let [b'\\', byte @ (b',' | b' ' | b'='), ..] = raw { Some((*byte, 2)) } else { None }
}

const fn string_escape(raw: &[u8]) -> Option<(u8, usize)> {
    if let [b'\\', byte @ (b'"' | b'\\'), ..] = raw { Some((*byte, 2)) } else { None }
}
