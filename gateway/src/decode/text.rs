//! Declared text: a number, a word or a sentence.

use encoding_rs::Encoding;
use weft_core::tx::ContentType;

use super::{Decoded, FormatError, charset::to_utf8};

/// Decodes text and removes surrounding white space, which has no meaning in `text/plain`.
pub(super) fn decode(
    payload: &[u8],
    charset: Option<&'static Encoding>,
) -> Result<Decoded, FormatError> {
    let text = to_utf8(payload, charset)?;
    // Editors can add a further byte-order mark.
    let is_blank = |one: char| one.is_whitespace() || one == '\u{feff}';
    let text = trim_nul(text.trim_matches(is_blank)).trim_end_matches(is_blank);
    Ok(Decoded::untimed(ContentType::TEXT, text))
}

/// Removes the NUL that ends a C string. Text with several NULs is no C string.
pub(super) fn trim_nul(text: &str) -> &str {
    text.strip_suffix('\0').filter(|rest| !rest.contains('\0')).unwrap_or(text)
}
