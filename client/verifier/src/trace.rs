//! Verification of a trace file, with the result as JSON for the explorer.

use serde::Serialize;
use weft_core::keys::DeviceVerifier;
use weft_trace::{NOT_COVERED, TraceFile, Verification};

use crate::{
    check::read_trust,
    verdict::{Refusal, to_json},
};

#[derive(Serialize)]
struct TraceView {
    /// Id and label of the trusted genesis.
    genesis: String,
    label: String,
    not_covered: &'static str,
    verification: Verification,
}

/// Verifies a trace file against a genesis or a committee file. Only an unreadable argument is
/// refused: the page shows a file with invalid proofs, and marks them.
pub(crate) fn verify([trusted, file]: [&[u8]; 2]) -> String {
    to_json(view(trusted, file))
}

fn view(trusted: &[u8], file: &[u8]) -> Result<TraceView, Refusal> {
    let trust = read_trust(trusted).map_err(Refusal::argument)?;
    let file = TraceFile::from_bytes(file).map_err(Refusal::argument)?;
    Ok(TraceView {
        verification: file.verify(&trust, &DeviceVerifier),
        genesis: trust.genesis.to_string(),
        label: trust.label,
        not_covered: NOT_COVERED,
    })
}
