//! Notes: warnings and explanations that arise while a call runs.

use std::{
    fmt,
    io::{self, Write as _},
};

use serde_json::Value;
use weft_api::{NodeClient, content::foreign};

/// A warning or an explanation that does not end a call.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Note<'a> {
    /// The text for people. It can contain text of other accounts, with control characters.
    pub text: &'a str,
    /// Facts for programs, such as the chunks of a `gap`.
    pub fields: &'a [(&'a str, Value)],
    /// Whether the note only explains a usual wait to a person.
    pub is_progress: bool,
}

/// The receiver of notes.
#[derive(Clone, Copy)]
pub struct Notes(&'static (dyn Fn(Note<'_>) + Sync));

impl Notes {
    /// Drops all notes.
    pub const NONE: Self = Self(&|_| {});

    /// Prints each note to standard error, except those about progress. A new client does that.
    pub const STDERR: Self = Self(&print);

    /// Passes each note to `receiver`, such as `&|note| tracing::warn!("{:?}", note.text)`.
    pub const fn to(receiver: &'static (dyn Fn(Note<'_>) + Sync)) -> Self {
        Self(receiver)
    }

    /// Reports a note.
    pub fn note(self, text: &str) {
        self.note_with(text, &[]);
    }

    /// Returns `node`, which then reports the warnings of its nodes as notes.
    #[doc(hidden)]
    pub fn attach(self, node: NodeClient) -> NodeClient {
        node.with_warnings(move |warning| self.note(&format!("warning: {warning}")))
    }

    /// Reports a note with facts for programs.
    #[doc(hidden)]
    pub fn note_with(self, text: &str, fields: &[(&str, Value)]) {
        self.0(Note { text, fields, is_progress: false });
    }

    /// Explains a usual wait.
    #[doc(hidden)]
    pub fn progress(self, text: &str) {
        self.0(Note { text, fields: &[], is_progress: true });
    }
}

impl Default for Notes {
    fn default() -> Self {
        Self::NONE
    }
}

impl fmt::Debug for Notes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Notes").finish_non_exhaustive()
    }
}

/// A closed standard error must not end the call.
fn print(note: Note<'_>) {
    if !note.is_progress {
        let _ = writeln!(io::stderr(), "{}", foreign::lines(note.text));
    }
}
