//! Error of a statement. Clients of InfluxDB get only its text.

use std::fmt::{self, Display};

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Cause and next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error(String);

impl Error {
    /// The failure of a source.
    pub(crate) fn of(cause: impl Display) -> Self {
        Self(cause.to_string())
    }

    /// A part of InfluxQL that Weft lacks.
    pub(crate) fn unsupported(part: impl Display) -> Self {
        Self(format!("{part} is not supported; see docs/reference/influxql.md"))
    }
}

impl<T: Into<String>> From<T> for Error {
    fn from(text: T) -> Self {
        Self(text.into())
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
