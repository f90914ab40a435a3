//! Credentials in line protocol: tags and fields are masked, and each field keeps its type.

use weft_formats::line_protocol::{self, Point};

use super::{
    Edit,
    escapes::{self, Escape, split},
    pin::is_lock_command,
    rule::{Role, Secrecy, is_measured},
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
    let commands_lock = has_lock_command(point);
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
        let role = Role::of(name);
        let secrecy = match role {
            Role::Value => named,
            Role::Code if commands_lock => Secrecy::Certain,
            _ => Secrecy::of(name),
        };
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
                let digits = split(value, b"iu", name_escape).0;
                let is_status = role == Role::Code && is_measured(digits);
                zero(value).filter(|_| secrecy == Secrecy::Certain && !is_status)
            }
            tag => {
                (value, rest) = split(tag, b", ", name_escape);
                masked(value, name_escape)
            }
        };
        edits.extend(replacement.map(|replacement| (span_of(whole, value), replacement)));
    }
}

fn has_lock_command(point: &Point<'_>) -> bool {
    let tags = point.tags.iter().map(|(name, value)| (&**name, &**value));
    let texts = point.fields.iter().filter_map(|it| Some((it.name.as_str(), it.text.as_deref()?)));
    tags.chain(texts).any(|(name, value)| is_lock_command(name.as_bytes(), value.as_bytes()))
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
