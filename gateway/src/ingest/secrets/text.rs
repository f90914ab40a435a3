//! Credentials in free text: `name=value`, `name: value`, XML elements, and passwords of URLs.
//!
//! Each string of another format is such a text too, so a URL or JSON inside it keeps no secret.

use super::{Edit, MASK, apply, rule::Secrecy, span_of};

/// Words before the credential in an `Authorization` header.
const SCHEMES: [&str; 3] = ["bearer ", "basic ", "token "];

/// Masks a value whose name has this `secrecy`. `None` if the value contains no secret.
pub(super) fn masked(value: &[u8], secrecy: Secrecy) -> Option<Vec<u8>> {
    if secrecy.hides(value) {
        return Some(vec![MASK; value.len()]);
    }
    let edits = Some(edits(value, value)).filter(|edits| !edits.is_empty())?;
    let mut masked = value.to_vec();
    apply(edits, &mut masked);
    Some(masked)
}

/// Finds the secrets of `text`, which is a slice of `whole`.
pub(super) fn edits(whole: &[u8], text: &[u8]) -> Vec<Edit> {
    let mut edits = Vec::new();
    let mut at = 0;
    while let Some(offset) = text.iter().skip(at).position(|byte| b"=:>".contains(byte)) {
        let (before, rest) = text.split_at(at + offset);
        at += offset + 1;
        let secret = match rest.strip_prefix(b"://") {
            Some(url) => url_password(url),
            None => assigned_secret(before, rest),
        };
        if let Some(secret) = secret {
            at = span_of(text, secret).end;
            edits.push((span_of(whole, secret), vec![MASK; secret.len()]));
        }
    }
    edits
}

/// Whether `bytes` have control characters, apart from white space and a padding with NUL.
pub(super) fn is_binary(bytes: &[u8]) -> bool {
    let is_control = |byte: &u8| *byte < b' ' && !char::from(*byte).is_whitespace();
    trim_end(bytes, b"\0").iter().any(is_control)
}

/// Returns the password of `USER:PASSWORD@HOST`.
fn url_password(url: &[u8]) -> Option<&[u8]> {
    let authority = until(url, |byte| byte <= b' ' || b"/\"'".contains(&byte));
    let user = authority.get(..authority.iter().rposition(|byte| *byte == b'@')?)?;
    user.splitn(2, |byte| *byte == b':').nth(1).filter(|password| !password.is_empty())
}

/// Returns the value after the separator that begins `rest`, if the name before it is a credential.
fn assigned_secret<'a>(before: &[u8], rest: &'a [u8]) -> Option<&'a [u8]> {
    let named = trim_end(before, b" \t\"'\\]");
    let name =
        named.rsplit(|byte| !byte.is_ascii_alphanumeric() && !b"_-.".contains(byte)).next()?;
    let secrecy = Some(Secrecy::of(name)).filter(|it| *it != Secrecy::Public)?;
    let value = match rest {
        [b'>', rest @ ..] => {
            let is_tag = matches!(named.strip_suffix(name)?, [.., b'<' | b':']);
            until(rest, |byte| byte == b'<' || !is_tag).trim_ascii()
        }
        // Colons also join the parts of identifiers, as in `door:key:battery_voltage_level`.
        [b':', next, ..]
            if secrecy != Secrecy::Certain
                && named.len() == before.len()
                && next.is_ascii_alphanumeric() =>
        {
            return None;
        }
        [b'=', b'>', rest @ ..] | [_, rest @ ..] => first_value(trim_start(rest, b" \t")),
        [] => return None,
    };
    secrecy.hides(value).then_some(value)
}

/// Returns the quoted text or the word at the start of `text`.
fn first_value(text: &[u8]) -> &[u8] {
    match trim_start(text, b"\\") {
        // JSON inside of JSON escapes its quotes.
        [quote @ (b'"' | b'\''), rest @ ..] if text.starts_with(b"\\") => {
            trim_end(until(rest, |byte| byte == *quote), b"\\")
        }
        [quote @ (b'"' | b'\''), rest @ ..] => {
            let mut is_escaped = false;
            until(rest, |byte| {
                let is_end = byte == *quote && !is_escaped;
                is_escaped = byte == b'\\' && !is_escaped;
                is_end
            })
        }
        _ => {
            let after_scheme = SCHEMES.iter().find_map(|scheme| {
                let (start, rest) = text.split_at_checked(scheme.len())?;
                start.eq_ignore_ascii_case(scheme.as_bytes()).then_some(rest)
            });
            until(after_scheme.unwrap_or(text), |byte| byte <= b' ' || b"&,;\"'<}".contains(&byte))
        }
    }
}

fn until(text: &[u8], mut is_end: impl FnMut(u8) -> bool) -> &[u8] {
    text.split_at(text.iter().take_while(|byte| !is_end(**byte)).count()).0
}

fn trim_start<'a>(text: &'a [u8], bytes: &[u8]) -> &'a [u8] {
    text.split_at(text.iter().take_while(|byte| bytes.contains(byte)).count()).1
}

fn trim_end<'a>(text: &'a [u8], bytes: &[u8]) -> &'a [u8] {
    text.split_at(text.len() - text.iter().rev().take_while(|it| bytes.contains(it)).count()).0
}
