//! Errors of a report: an unusable choice of its author, or a file that proves nothing.

use weft_core::{codec::DecodeError, count::RangeError, digest::GenesisId};
use weft_formats::signed::SignatureFault;

/// The reason why a report cannot be made or verified.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// A setting has an unusable value.
    #[error("{0}")]
    Setting(String),
    /// Limits or a unit apply to several series, whose names follow.
    #[error("limits and a unit apply to one series, but the period has several: {0}")]
    SeveralSeries(String),
    #[error("invalid range proof: {0}")]
    Encoding(#[from] DecodeError),
    #[error("invalid range proof: {0}")]
    Proof(#[from] RangeError),
    #[error("the file is no report of `weft proof`, or an editor has converted it")]
    NoReport,
    #[error("the report has a format or a rule that this release does not know")]
    Format,
    #[error("the attachment \"{0}\" of the report is missing or damaged")]
    Attachment(&'static str),
    #[error("the report is of the network with genesis {stated}, but {trusted} is trusted")]
    OtherNetwork { stated: GenesisId, trusted: GenesisId },
    #[error("the report has format 1, whose result its own proof overturns: {0}")]
    Overturned(String),
    #[error("the report was changed: line {line} has `{found}` where its proof gives `{expected}`")]
    Changed { line: usize, found: String, expected: String },
    #[error("the halts in the proof overlap or are out of order, as on no true ledger")]
    Halts,
    #[error("the proof contradicts its sensor: {0}")]
    Signature(#[from] SignatureFault),
}
