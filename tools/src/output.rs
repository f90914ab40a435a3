//! Output of commands: text for people, or one JSON value per line for programs.
//!
//! Invariant: results go to standard output, everything else to standard error, so a pipe carries
//! results only. A closed pipe ends the command without an error. No output controls a terminal.

use std::io::{self, Write as _};

use serde::Serialize;
use serde_json::Value;
use weft_client::host::content::foreign;

use crate::failure::Failure;

/// The output format.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    json: bool,
    /// Receiver of notes in place of standard error.
    notes: Option<fn(&str)>,
}

impl Output {
    /// Output as JSON, or as text for people.
    pub const fn new(json: bool) -> Self {
        Self { json, notes: None }
    }

    /// Output of a library, which passes its notes to the program.
    #[cfg(all(unix, feature = "embed"))]
    pub(crate) const fn with_notes(notes: fn(&str)) -> Self {
        Self { json: true, notes: Some(notes) }
    }

    pub(crate) const fn is_json(self) -> bool {
        self.json
    }

    /// Prints a result: `value` as JSON, or the text for people.
    pub fn show(
        self,
        value: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        if self.json { self.value(value) } else { self.line(&text()) }
    }

    /// Prints a line of JSON in either format.
    pub(crate) fn value(self, value: &impl Serialize) -> Result<(), Failure> {
        self.line(&serde_json::to_string(value).map_err(Failure::failed)?)
    }

    /// Prints text with exactly one newline at its end.
    pub(crate) fn line(self, text: &str) -> Result<(), Failure> {
        self.bytes(format!("{}\n", foreign::lines(text.trim_end_matches('\n'))).as_bytes())
    }

    /// Prints bytes, unchanged unless they go to a terminal.
    pub(crate) fn bytes(self, bytes: &[u8]) -> Result<(), Failure> {
        let mut stdout = foreign::Stdout::default();
        stdout.write_all(bytes).and_then(|()| stdout.flush()).map_err(|error| match error.kind() {
            io::ErrorKind::BrokenPipe => Failure::closed(),
            _ => Failure::failed(format!("cannot write to standard output: {error}")),
        })
    }

    /// Prints a note to standard error. Errors are ignored: a closed standard error must not stop
    /// the command.
    pub fn note(self, text: &str) {
        self.note_with(text, []);
    }

    /// Prints a note whose JSON form has further `fields`.
    pub(crate) fn note_with<const N: usize>(self, text: &str, fields: [(&str, Value); N]) {
        if let Some(notes) = self.notes {
            return notes(&foreign::lines(text));
        }
        let fields = [("note", Value::from(text))].into_iter().chain(fields);
        let line = if self.json { &Value::from_iter(fields).to_string() } else { text };
        let _ = writeln!(io::stderr(), "{}", foreign::lines(line));
    }

    /// Asks a question. The end of standard input counts as "no".
    pub(crate) fn confirm(self, question: &str) -> bool {
        self.note(&format!("{question} [y/N]"));
        let answer = io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
        matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
    }
}

/// Splits the content of a reading into the JSON fields `text` (valid UTF-8) and `data`
/// (hexadecimal).
pub(crate) fn text_or_hex(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match str::from_utf8(bytes) {
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(hex(bytes))),
    }
}

/// Lower-case hexadecimal digits.
pub(crate) fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
