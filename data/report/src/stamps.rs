//! Stamps: the time stamps of an outside authority, and what a report cannot rule out without them.

use serde::Serialize;

use crate::{Evidence, Finding, Report, ReportError, Settings, log::Log};

/// The statement of the attachment `stamps`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Stamps {}

impl Stamps {
    pub(crate) const fn read(
        attachment: &[u8],
        _proof: &[u8],
        _evidence: &Evidence,
        _log: &Log,
        _settings: &Settings,
    ) -> Result<Self, ReportError> {
        if attachment.is_empty() { Ok(Self {}) } else { Err(ReportError::Attachment("stamps")) }
    }
}

/// The sentence for the first screen.
pub(crate) fn finding(report: &Report) -> Finding {
    let forgers = match report.evidence.validators.len() {
        1 => "the operator of the only validator has".to_owned(),
        count => format!("the operators of the {count} validators have together"),
    };
    let text = format!(
        "No outside authority has stamped these readings. So this report cannot rule out that \
         {forgers} replaced them afterwards, or kept a second record."
    );
    Finding::remark("Not stamped", text)
}
