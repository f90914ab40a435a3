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
    let text = text.trim_matches(|one: char| one.is_whitespace() || one == '\u{feff}');
    Ok(Decoded::untimed(ContentType::TEXT, text))
}
