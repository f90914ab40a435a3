//! Exit codes and the format of errors, for both programs.

use std::process::ExitCode;

use serde_json::{Value, json};
use weft_formats::foreign;

/// Exit codes other than 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Failure on this machine.
    Failed = 1,
    /// Invalid arguments, files or settings.
    Usage = 2,
    /// No connection.
    Unreachable = 3,
    /// Refused, or not final in time.
    Refused = 4,
    /// Not found.
    NotFound = 5,
    /// Invalid proof.
    NotProven = 6,
    /// A valid report does not show that the required limits were kept.
    NotKept = 7,
}

impl Exit {
    /// Prints an error with its next step to standard error, and returns the exit code.
    pub fn report(self, cause: &str, next: Option<&str>, json: bool) -> ExitCode {
        self.report_with(cause, next, &[], json)
    }

    /// Like [`Self::report`]. The error in JSON has further `fields`.
    pub fn report_with(
        self,
        cause: &str,
        next: Option<&str>,
        fields: &[(&str, String)],
        json: bool,
    ) -> ExitCode {
        let code = self as u8;
        let text = match next {
            _ if json => {
                let known = [("exit", json!(code)), ("cause", json!(cause)), ("next", json!(next))];
                let more = fields.iter().map(|(name, value)| (*name, json!(value)));
                json!({ "error": Value::from_iter(known.into_iter().chain(more)) }).to_string()
            }
            Some(next) => format!("error: {cause}\n  next: {next}"),
            None => format!("error: {cause}"),
        };
        eprintln!("{}", foreign::lines(&text));
        ExitCode::from(code)
    }
}
