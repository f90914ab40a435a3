//! C strings: firmware often sends the NUL that ends its text.

/// Removes one final NUL after text. Returns any other bytes unchanged.
///
/// Little-endian integers often end in a zero too. Two bytes therefore stay binary, and three or
/// four bytes are text only as a number, a word or empty JSON.
pub fn without_final_nul(bytes: &[u8]) -> &[u8] {
    bytes.strip_suffix(&[0]).filter(|rest| str::from_utf8(rest).is_ok_and(is_text)).unwrap_or(bytes)
}

/// Binary data can be valid UTF-8, and then mostly has control characters.
pub(crate) fn is_printable(text: &str) -> bool {
    !text.contains(|one: char| one.is_control() && !one.is_ascii_whitespace())
}

fn is_text(text: &str) -> bool {
    match text.len() {
        0 | 1 => false,
        2 | 3 => {
            let is_word = |word: &&str| word.eq_ignore_ascii_case(text);
            crate::plain_number(text).is_some() || SHORT_WORDS.iter().any(is_word)
        }
        _ => is_printable(text),
    }
}

const SHORT_WORDS: [&str; 11] =
    ["on", "off", "ok", "err", "yes", "no", "up", "low", "nan", "{}", "[]"];
