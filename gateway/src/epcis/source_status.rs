//! Status of a source, and the warning that a trace shows for it.

use weft_api::SourceState;
use weft_core::time::Time;
use weft_registry::DeviceName;

/// Status of a source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceStatus {
    pub(crate) state: SourceState,
    pub(crate) cause: Option<String>,
    /// Last time at which the source served the company.
    pub(crate) contact: Option<Time>,
}

impl SourceStatus {
    /// Whether the store has all that the source has shared.
    pub(super) const fn is_up_to_date(&self) -> bool {
        matches!(self.state, SourceState::Following | SourceState::Empty)
    }

    /// Returns the warning for a trace, unless the store is up to date.
    pub(super) fn warning(&self, name: &DeviceName, now: Time) -> Option<String> {
        let cause = self.cause.as_deref().unwrap_or("not up to date yet");
        let contact = match self.contact.map(|contact| now.since(contact).as_millis() / 1_000) {
            None => "no contact yet".to_owned(),
            Some(seconds @ ..120) => format!("last contact {seconds} s ago"),
            Some(seconds @ ..7_200) => format!("last contact {} min ago", seconds / 60),
            Some(seconds) => format!("last contact {} h ago", seconds / 3_600),
        };
        match self.state {
            SourceState::Following => None,
            SourceState::Empty => Some(format!("source {name}: {cause}")),
            _ => Some(format!("source {name}: {cause}; {contact}; the result can be incomplete")),
        }
    }
}
