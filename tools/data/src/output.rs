//! Output in the formats of `weft`: results on standard output, notes on standard error.

use std::io::{self, Write as _};

use serde_json::{Value, json};
use weft_api::time_text::{self, TimeZone};
use weft_core::time::Time;
use weft_formats::foreign;

/// The output format.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    json: bool,
}

impl Output {
    pub(crate) const fn new(json: bool) -> Self {
        Self { json }
    }

    pub(crate) const fn is_json(self) -> bool {
        self.json
    }

    /// Reports progress. A closed output must not stop an export, so errors are ignored.
    pub(crate) fn show(self, value: &Value, text: impl FnOnce() -> String) {
        let line = if self.json { value.to_string() } else { text() };
        let _ = writeln!(io::stdout(), "{}", foreign::lines(&line));
    }

    pub(crate) fn note(self, text: &str) {
        let line = if self.json { json!({ "note": text }).to_string() } else { text.to_owned() };
        let _ = writeln!(io::stderr(), "{}", foreign::lines(&line));
    }
}

/// RFC 3339 in UTC, with milliseconds.
pub(crate) fn format_time(ms: u64) -> String {
    time_text::format(Time::from_millis(ms), &TimeZone::UTC)
}
