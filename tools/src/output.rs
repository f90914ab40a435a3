//! Output of commands: text for people, or one JSON value per line for programs.
//!
//! Invariant: results go to standard output, everything else to standard error, so a pipe carries
//! results only. A closed pipe ends a command that reads, without an error, and is ignored by one
//! that changes something, unless a repeat would pay again. No output controls a terminal.

use std::{
    io::{self, IsTerminal as _, Write as _},
    sync::OnceLock,
};

use serde::Serialize;
use serde_json::Value;
use weft_api::content::foreign;
use weft_sdk::{Note, Notes};

use crate::failure::Failure;

/// The format that the arguments of this process have selected.
static SELECTED: OnceLock<Output> = OnceLock::new();

/// Whether the first write to standard output has succeeded.
static HAD_READER: OnceLock<bool> = OnceLock::new();

/// The output format.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    json: bool,
    needs_reader: bool,
}

impl Output {
    /// Output as JSON, or as text for people.
    pub const fn new(json: bool) -> Self {
        Self { json, needs_reader: true }
    }

    /// The output of a command that must finish its change, also if nobody reads the report.
    pub(crate) const fn of_change(self) -> Self {
        Self { needs_reader: false, ..self }
    }

    /// Makes this the format of [`Self::selected`].
    pub(crate) fn select(self) -> Self {
        *SELECTED.get_or_init(|| self)
    }

    /// The format of this process, for warnings that any request to a node can bring.
    pub(crate) fn selected() -> Self {
        SELECTED.get().copied().unwrap_or(Self::new(false))
    }

    /// Whether standard output was closed before the first result, as after a broken SSH session.
    pub(crate) fn is_unread() -> bool {
        HAD_READER.get() == Some(&false)
    }

    pub(crate) const fn is_json(self) -> bool {
        self.json
    }

    /// Whether a person reads the results as they are printed.
    pub(crate) fn is_for_terminal(self) -> bool {
        !self.json && io::stdout().is_terminal()
    }

    /// Whether a person can answer a question.
    pub(crate) fn is_attended(self) -> bool {
        !self.json && io::stdin().is_terminal() && io::stderr().is_terminal()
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
        let written = stdout.write_all(bytes).and_then(|()| stdout.flush());
        HAD_READER.get_or_init(|| written.is_ok());
        written.or_else(|error| match error.kind() {
            io::ErrorKind::BrokenPipe if self.needs_reader => Err(Failure::closed()),
            io::ErrorKind::BrokenPipe => Ok(()),
            _ => Err(Failure::failed(format!("cannot write to standard output: {error}"))),
        })
    }

    /// Prints a note to standard error. Errors are ignored: a closed standard error must not stop
    /// the command.
    pub fn note(self, text: &str) {
        self.note_with(text, &[]);
    }

    /// Prints a note whose JSON form has further `fields`.
    pub(crate) fn note_with(self, text: &str, fields: &[(&str, Value)]) {
        let fields = [("note", Value::from(text))].into_iter().chain(fields.iter().cloned());
        let line = if self.json { &Value::from_iter(fields).to_string() } else { text };
        let _ = writeln!(io::stderr(), "{}", foreign::lines(line));
    }

    /// The receiver that prints the notes of the library.
    pub(crate) const fn notes(self) -> Notes {
        fn as_text(note: Note<'_>) {
            Output::new(false).note(note.text);
        }
        fn as_json(note: Note<'_>) {
            if !note.is_progress {
                Output::new(true).note_with(note.text, note.fields);
            }
        }
        if self.json { Notes::to(&as_json) } else { Notes::to(&as_text) }
    }

    /// Asks a question. The end of standard input counts as "no".
    pub(crate) fn confirm(self, question: &str) -> bool {
        self.note(&format!("{question} [y/N]"));
        let answer = io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
        matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
    }

    /// Shows `preview`, and fails unless the user confirms. `is_yes` is the value of `--yes`.
    pub(crate) fn require_consent(
        self,
        is_yes: bool,
        preview: &str,
        question: &str,
    ) -> Result<(), Failure> {
        self.note(preview.trim_end());
        if is_yes || self.confirm(question) {
            return Ok(());
        }
        Err(Failure::usage("the change was not confirmed; nothing was sent")
            .next("answer y, or add --yes"))
    }
}
