//! Error of a text or a file. `weft-sdk` converts it into its own error.

use std::fmt::Display;

/// A cause with the next step for the user.
#[derive(Debug)]
pub struct TextError {
    /// Whether the input is invalid. Otherwise this machine has failed.
    pub is_usage: bool,
    /// What has failed, with the value.
    pub cause: String,
    /// The next step for the user.
    pub next: Option<String>,
}

impl TextError {
    pub(crate) fn usage(cause: impl Display) -> Self {
        Self { is_usage: true, cause: cause.to_string(), next: None }
    }

    pub(crate) fn failed(cause: impl Display) -> Self {
        Self { is_usage: false, ..Self::usage(cause) }
    }

    /// Sets the next step.
    pub fn next(self, step: impl Display) -> Self {
        Self { next: Some(step.to_string()), ..self }
    }
}
