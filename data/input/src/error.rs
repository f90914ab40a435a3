//! The error of an input: its cause, and the next step for the user.

use std::fmt::{self, Display};

use weft_formats::foreign;

/// An input that is invalid or cannot be read. It converts to the error of the SDK and the
/// commands, with the same texts.
#[derive(Clone, Debug)]
pub struct InputError {
    is_usage: bool,
    cause: String,
    next: Option<String>,
}

impl InputError {
    /// The input or one of its options is invalid.
    pub fn usage(cause: impl Display) -> Self {
        Self { is_usage: true, cause: cause.to_string(), next: None }
    }

    /// This machine has failed.
    pub fn failed(cause: impl Display) -> Self {
        Self { is_usage: false, ..Self::usage(cause) }
    }

    /// Sets the next step for the user.
    #[must_use]
    pub fn next(self, step: impl Display) -> Self {
        Self { next: Some(step.to_string()), ..self }
    }

    /// Puts the failed step in front of the cause.
    #[must_use]
    pub fn during(self, what: impl Display) -> Self {
        Self { cause: format!("{what}: {}", self.cause), ..self }
    }

    /// Whether the input is at fault, and not this machine.
    pub const fn is_usage(&self) -> bool {
        self.is_usage
    }

    /// What has failed, with the value.
    pub fn cause(&self) -> &str {
        &self.cause
    }

    /// The next step for the user.
    pub fn next_step(&self) -> Option<&str> {
        self.next.as_deref()
    }
}

/// Writes the cause and the next step, without control characters.
impl Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&foreign::lines(&self.cause))?;
        match &self.next {
            Some(next) => write!(f, "; {}", foreign::lines(next)),
            None => Ok(()),
        }
    }
}

impl std::error::Error for InputError {}
