//! Secrets: keeps credentials and the device token out of payloads and stream names.
//!
//! [`rule`] decides which names and values are credentials. The other modules find names and values
//! in one format each. A form loses such a field; in other formats, a text becomes `x` for each
//! byte and a number becomes 0.
//!
//! Invariants: a payload keeps its format and its other values, and one without a secret stays
//! unchanged. No function recurses.

mod cbor;
mod escapes;
mod form;
mod json;
mod line_protocol;
mod pin;
mod rule;
#[cfg(test)]
mod tests;
mod text;
mod tree;

use std::{borrow::Cow, ops::Range};

use weft_core::tx::ContentType;
use weft_formats::check::check_cbor;

pub(crate) use self::form::is_credential;
pub(super) use self::pin::names_pin;
use self::rule::Secrecy;
pub(super) use self::rule::is_measured;

/// Byte that replaces each byte of a secret.
const MASK: u8 = b'x';

/// Minimum length of a masked token, in bytes. Only a registry that was written by hand has a
/// shorter token, which readings would contain by chance.
const TOKEN_BYTES_MIN: usize = 8;

/// Part of a payload, and its replacement.
type Edit = (Range<usize>, Vec<u8>);

/// Removes all secrets from the stored form of a reading. `stream` names a bare value. Returns
/// whether it found a credential by its name, which can be that of an ordinary value.
pub(super) fn remove(
    stream: &str,
    content_type: ContentType,
    bytes: &mut Vec<u8>,
    token: &[u8],
) -> bool {
    let length = bytes.len();
    let bare = Secrecy::of(stream.as_bytes());
    let edits = match content_type {
        ContentType::JSON | ContentType::SENML_JSON => json::edits(bytes, bare),
        ContentType::CBOR | ContentType::SENML_CBOR => cbor::edits(bytes, bare),
        // MQTT 3.1.1 cannot declare CBOR.
        ContentType::RAW if check_cbor(bytes).is_ok() && cbor::is_container(bytes) => {
            cbor::edits(bytes, bare)
        }
        // Text in an encoding other than UTF-8 is raw.
        ContentType::RAW if text::is_binary(bytes) => Vec::new(),
        ContentType::TEXT | ContentType::RAW => {
            if let Some(form) = form::without_credentials(bytes) {
                *bytes = form;
            }
            text_edits(bytes, bare)
        }
        _ => Vec::new(),
    };
    let has_credential = !edits.is_empty() || bytes.len() < length;
    apply(edits, bytes);
    // The token can appear under any name and in any format, also in binary data.
    mask(bytes, token);
    has_credential
}

/// Returns the answer of a device to a command without its credentials. The sender can be a guest.
pub(crate) fn mask_answer(topic: &str, answer: &[u8]) -> Vec<u8> {
    let mut bytes = answer.to_vec();
    apply(text_edits(answer, Secrecy::of(topic.as_bytes())), &mut bytes);
    bytes
}

/// Finds the secrets of a text, in the format that nodes will decode.
fn text_edits(bytes: &[u8], bare: Secrecy) -> Vec<Edit> {
    if json::is_structure_with_nan(bytes) {
        return json::edits(bytes, bare);
    }
    let text = str::from_utf8(bytes).ok().filter(|text| text.contains('='));
    if let Some(edits) = text.and_then(|it| form::edits(it).or_else(|| line_protocol::edits(it))) {
        return edits;
    }
    if bare == Secrecy::Certain && bare.hides(bytes) && !is_measured(bytes) {
        return vec![(0..bytes.len(), vec![MASK; bytes.len()])];
    }
    text::edits(bytes, bytes)
}

fn apply(mut edits: Vec<Edit>, bytes: &mut Vec<u8>) {
    edits.sort_by_key(|(span, _)| span.start);
    // From the end, because a replacement can change the length and so move the later spans.
    for (span, replacement) in edits.into_iter().rev() {
        bytes.splice(span, replacement);
    }
}

/// Returns the position of `part`, which is a slice of `whole`.
fn span_of(whole: &[u8], part: &[u8]) -> Range<usize> {
    let start = part.as_ptr().addr() - whole.as_ptr().addr();
    start..start + part.len()
}

/// Returns the position of `token` in upper or lower case.
pub(super) fn find_token(bytes: &[u8], token: &[u8]) -> Option<usize> {
    if token.len() < TOKEN_BYTES_MIN {
        return None;
    }
    let is_token = |window: &[u8]| window.iter().zip(token).all(|(a, b)| a.eq_ignore_ascii_case(b));
    bytes.windows(token.len()).position(is_token)
}

/// Masks `token` in a topic.
pub(crate) fn mask_text<'a>(text: &'a str, token: &[u8]) -> Cow<'a, str> {
    if find_token(text.as_bytes(), token).is_none() {
        return text.into();
    }
    let mut bytes = text.as_bytes().to_vec();
    mask(&mut bytes, token);
    String::from_utf8_lossy(&bytes).into_owned().into()
}

fn mask(mut bytes: &mut [u8], token: &[u8]) {
    while let Some(at) = find_token(bytes, token) {
        let (found, rest) = bytes.split_at_mut(at).1.split_at_mut(token.len());
        found.fill(MASK);
        bytes = rest;
    }
}
