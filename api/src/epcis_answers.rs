//! Answers of the EPCIS routes of a gateway. The package `weft-trace` has those of traces.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A company at a gateway.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EpcisCompany {
    /// Name of its device; null if the operator reads a stored folder.
    #[serde(rename = "company")]
    pub name: Option<String>,
    /// Address of its device.
    pub address: String,
    /// Names of its partners.
    pub partners: Vec<String>,
    /// The streams that it follows.
    #[serde(default)]
    pub sources: Vec<EpcisSource>,
}

/// A stream of events that a company follows.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EpcisSource {
    /// Name of the source.
    pub name: String,
    /// Result of the last session.
    pub state: SourceState,
    /// The reason for that state.
    pub cause: Option<String>,
    /// Last time at which the source served the company, in RFC 3339.
    #[serde(rename = "lastContact")]
    pub last_contact: Option<String>,
}

/// Result of the last session with a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum SourceState {
    /// The stored chunks of the source have not all arrived yet.
    #[default]
    Connecting,
    /// The store is up to date.
    Following,
    /// The Grant holds, and the stream has no chunk.
    Empty,
    /// A temporary failure.
    Unreachable,
    /// The Grant or the key does not allow the access.
    Refused,
    /// A chunk or a proof was invalid. No further session follows.
    Stopped,
}

/// State of a capture, as EPCIS describes it. Only the answer to the capture has the counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub struct CaptureJob {
    /// Id of the job.
    #[serde(rename = "captureID")]
    pub id: String,
    /// Time of the capture, in RFC 3339.
    pub created_at: String,
    /// Whether events of this or an earlier capture are not yet final and indexed.
    pub running: bool,
    /// Whether the capture has had no error.
    pub success: bool,
    /// Always `rollback`.
    pub capture_error_behaviour: String,
    /// Empty, because a document is checked before its job exists.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub errors: Vec<Value>,
    /// Number of new events and descriptions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored: Option<usize>,
    /// Number of those that the company had already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated: Option<usize>,
    /// Number of new copies for partners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<usize>,
}

/// The effect that the capture of a document would have.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CapturePreview {
    /// The events, in the order of the document.
    pub events: Vec<EventPreview>,
}

/// One event of a document that was not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EventPreview {
    /// The id under which the company has the event, or would store it.
    #[serde(rename = "eventID")]
    pub id: String,
    /// The state of the event at the company.
    pub state: EventState,
    /// The reason in the first error declaration of a withdrawn event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// State of an event at a company.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EventState {
    /// A capture would store the event.
    New,
    /// The company has the event, possibly in another spelling.
    Known,
    /// An error declaration withdraws the event.
    Withdrawn,
    /// The id belongs to an event with other content, so a capture would be refused.
    Conflict,
}
