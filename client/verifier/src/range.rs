//! Range proofs and reports against a trusted committee, with the result as JSON for web pages.

use data_encoding::BASE64;
use serde::Serialize;
use weft_core::{
    codec::{Decode as _, Encode as _},
    count::RangeProof,
    keys::DeviceVerifier,
};
use weft_report::{Element, Evidence, Report, ReportError, STYLE, Signatures, file, log::Row};

use crate::{
    check::read_trust,
    verdict::{Refusal, to_json},
};

/// The verified statements. Times are milliseconds since the Unix epoch.
#[derive(Serialize)]
struct RangeView {
    issuer: String,
    stream: String,
    /// The first ledger time of the span, and the first after it.
    span: (u64, u64),
    /// The id of a report; `None` for a bare range proof.
    id: Option<String>,
    document: Element,
    style: &'static str,
    readings: Vec<RowView>,
}

#[derive(Serialize)]
struct RowView {
    /// The times of measurement and commit, by the clock of the document.
    time: String,
    committed: String,
    /// The content; binary content in hexadecimal.
    text: Option<String>,
}

/// Verifies a range proof or a report against a genesis or a committee file.
pub(crate) fn verify([trusted, file]: [&[u8]; 2]) -> String {
    to_json(view(trusted, file))
}

/// Returns the page that the attachments of a report give.
pub(crate) fn self_check([html]: [&[u8]; 1]) -> String {
    to_json(file::self_check(&String::from_utf8_lossy(html), &DeviceVerifier).map_err(Into::into))
}

/// Appends the proof of the next span to a file, which can be empty. Verifies nothing. The result
/// is the new file in Base64, and the end of its span.
pub(crate) fn append([file, next]: [&[u8]; 2]) -> String {
    to_json(decode(next).and_then(|mut proof| {
        if !file.is_empty() {
            let next = std::mem::replace(&mut proof, decode(file)?);
            proof.append(next);
        }
        Ok((BASE64.encode(&proof.to_bytes()), proof.claimed_span().1.as_millis()))
    }))
}

fn view(trusted: &[u8], bytes: &[u8]) -> Result<RangeView, Refusal> {
    let trust = read_trust(trusted).map_err(Refusal::argument)?;
    let report = if file::is_html(bytes) {
        file::verify(bytes, &trust, &DeviceVerifier)?
    } else {
        let (evidence, log) = Evidence::verify(bytes, &trust, &DeviceVerifier)?;
        let signatures = Signatures::of_range(&log, &trust, &DeviceVerifier)?;
        Report::of_range(evidence, log, signatures)
    };
    let clock = &report.settings.clock;
    let row = |Row { decoded, committed }| RowView {
        time: clock.time(decoded.time),
        committed: clock.time(committed),
        text: decoded.text.or(decoded.data.map(|digits| format!("0x{digits}"))),
    };
    let readings = report.rows().map(row).collect();
    let document = report.document();
    let Evidence { issuer, stream, span, .. } = report.evidence;
    let span = (span.from, span.to);
    Ok(RangeView { issuer, stream, span, id: report.id, document, style: STYLE, readings })
}

fn decode(file: &[u8]) -> Result<RangeProof, Refusal> {
    Ok(RangeProof::from_bytes(file).map_err(ReportError::from)?)
}
