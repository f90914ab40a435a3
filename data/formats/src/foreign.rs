//! Foreign text: any account can post any text, which must stay text in each kind of output.
//!
//! | Output | Function |
//! |---|---|
//! | a field in a line for people | [`line()`] |
//! | a name that must not pass for another one | [`name()`] |
//! | whole lines, also of JSON | [`lines`] |
//! | any bytes on standard output | [`Stdout`] |
//! | a cell that a spreadsheet can open | [`cell`], [`exact_cell`] |

use std::{
    borrow::Cow,
    io::{self, IsTerminal as _, Write},
    mem,
};

/// Whether a character controls a terminal, breaks a line, or reorders the characters around it.
fn is_active(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escaped(
    text: &str,
    is_escaped: impl Fn(char) -> bool,
    escape: impl Fn(char) -> String,
) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return text.into();
    }
    text.chars().map(|one| if is_escaped(one) { escape(one) } else { one.into() }).collect()
}

/// Escapes all active characters, so that the text can neither add lines nor control a terminal.
pub fn line(text: &str) -> Cow<'_, str> {
    escaped(text, is_active, |one| one.escape_default().collect())
}

/// As [`line()`], and also escapes each character that shows as nothing or as a plain space.
///
/// Saved reports depend on the exact result.
#[doc(hidden)]
pub fn name(text: &str) -> String {
    let mut shown = String::new();
    let mut before = None::<char>;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let is_hidden = match character {
            // HTML drops these spaces.
            ' ' => before.is_none_or(|before| before == ' ') || characters.peek().is_none(),
            // Emoji and some scripts need joiners and selectors, which have no effect on ASCII.
            '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}' => {
                before.is_none_or(|before| before.is_ascii())
            }
            _ => is_invisible(character),
        };
        if is_hidden {
            shown.extend(character.escape_unicode());
        } else {
            shown.push(character);
        }
        before = Some(character);
    }
    line(&shown).into_owned()
}

/// The other spaces, and the characters that Unicode calls default ignorable.
const fn is_invisible(character: char) -> bool {
    matches!(
        character as u32,
        0xa0 | 0xad | 0x34f | 0x115f | 0x1160 | 0x1680 | 0x17b4 | 0x17b5 | 0x180b..=0x180f
            | 0x2000..=0x200b | 0x202f | 0x205f..=0x206f | 0x2800 | 0x3000 | 0x3164 | 0xfeff
            | 0xffa0 | 0xfff0..=0xfffb | 0x1bca0..=0x1bca3 | 0x1d173..=0x1d17a | 0xe0000..=0xe0fff
    )
}

/// As [`line()`], but keeps line feeds and tabs. JSON keeps its value.
pub fn lines(text: &str) -> Cow<'_, str> {
    let is_escaped = |one| is_active(one) && !matches!(one, '\n' | '\t');
    escaped(text, is_escaped, |one| format!("\\u{:04x}", u32::from(one)))
}

/// The characters after which a spreadsheet begins a cell if it splits a file at semicolons or
/// tabs. Quotes do not prevent that, because they count only at the start of such a cell.
pub(crate) const CELL_BREAKS: [char; 4] = [';', '\t', '\r', '\n'];

/// Puts an apostrophe before text that a spreadsheet would execute: at the start, and after each
/// semicolon, tab and line break. Numbers stay unchanged.
pub fn cell(text: &str) -> Cow<'_, str> {
    if text.parse().is_ok_and(f64::is_finite) {
        return text.into();
    }
    let mut guarded = String::new();
    let mut copied = 0;
    // The start of the cell of which only blanks have passed.
    let mut start = Some(0);
    for (at, character) in text.char_indices() {
        if CELL_BREAKS.contains(&character) {
            start = Some(at + 1);
        } else if matches!(character, '=' | '+' | '-' | '@') {
            if let Some(start) = start.take() {
                guarded.extend([&text[copied..start], "'"]);
                copied = start;
            }
        } else if !(character.is_whitespace() || character.is_control() || character == '"') {
            start = None;
        }
    }
    if guarded.is_empty() { text.into() } else { (guarded + &text[copied..]).into() }
}

/// As [`cell`], and keeps a spreadsheet from converting the text to a number, a date or a truth
/// value: `007` becomes the constant formula `="007"`.
pub fn exact_cell(text: &str) -> Cow<'_, str> {
    /// Longest string in a formula of Excel.
    const STRING_MAX: usize = 255;
    let guarded = cell(text);
    let is_converted = guarded != text
        || text.contains(char::is_numeric)
        || text.starts_with(['\'', '#'])
        || ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(text.trim()));
    // Spreadsheets disagree on escapes and separators, so text that could end the string gets none.
    let ends_string = |one| is_active(one) || matches!(one, '"' | '\\' | ';' | '“' | '”');
    let is_string = text.len() <= STRING_MAX && !text.contains(ends_string);
    if is_converted && is_string { format!("=\"{text}\"").into() } else { guarded }
}

/// Standard output. A terminal gets the bytes as [`lines`]; a pipe or a file gets them unchanged.
#[derive(Debug, Default)]
pub struct Stdout {
    /// The start of a character that the next write completes.
    incomplete: Vec<u8>,
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut out = io::stdout().lock();
        if !out.is_terminal() {
            return out.write_all(bytes).map(|()| bytes.len());
        }
        let mut text = mem::take(&mut self.incomplete);
        text.extend(bytes);
        let tail = text.utf8_chunks().last().map_or(0, |last| last.invalid().len());
        self.incomplete = text.split_off(text.len() - tail);
        out.write_all(lines(&String::from_utf8_lossy(&text)).as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_active_character_passes_and_json_keeps_its_value(
            text in "[\\x00-\\xa0\u{2020}-\u{2070}]{0,40}",
        ) {
            prop_assert!(!line(&text).contains(is_active));
            let json = lines(&serde_json::to_string(&text).unwrap()).into_owned();
            prop_assert!(!json.contains(is_active));
            prop_assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        }
    }

    #[test]
    fn a_name_shows_its_invisible_characters() {
        assert_eq!(name("te\u{200b}m\u{200d}p\u{a0}1 "), r"te\u{200b}m\u{200d}p\u{a0}1\u{20}");
        assert_eq!(name("a  b\n"), r"a \u{20}b\n");
        for text in ["Kühlraum 1", "❄\u{fe0f} Freezer", ""] {
            assert_eq!(name(text), text);
        }
    }

    #[test]
    fn formulas_become_text_and_numbers_stay() {
        for text in ["=1+1", " @SUM(A1)", "\0=A1", "-2+3", "+cmd|x", "-inf"] {
            assert_eq!(cell(text), format!("'{text}"));
        }
        assert_eq!(cell("a;=3+3;b\t@c"), "a;'=3+3;b\t'@c");
        for text in ["-21.4", "+1e3", "a=b", "a;b-c", ""] {
            assert_eq!(cell(text), text);
        }
    }
}
