//! EPCIS client: captures, queries and traces of one company at a gateway.
//!
//! Invariant: each request can be repeated. The package `weft-trace` has the types of the answers.

use std::time::Duration;

use reqwest::{Method, RequestBuilder};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::NodeClient;
use crate::{Authorities, ClientError};

/// Timeout of a request: enough for the longest capture or trace on a slow line.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Longest response, in bytes: a trace of 100,000 events with its proofs.
const TRACE_BYTES_MAX: usize = 1 << 30;

/// HTTP client for the EPCIS routes of one company.
#[derive(Clone, Debug)]
pub struct EpcisClient(NodeClient);

/// A company at a gateway.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct EpcisCompany {
    /// Name of its device.
    #[serde(rename = "company")]
    pub name: String,
    /// Address of its device.
    pub address: String,
    /// Names of its partners.
    pub partners: Vec<String>,
}

/// State of a capture.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct CaptureJob {
    /// Id for [`EpcisClient::job`].
    #[serde(rename = "captureID")]
    pub id: String,
    /// Whether events of this or an earlier capture are not yet final and indexed.
    pub running: bool,
    /// Whether the capture has had no error.
    pub success: bool,
    /// Number of new events and descriptions; only in the answer of [`EpcisClient::capture`].
    #[serde(default)]
    pub stored: usize,
}

/// One event of a document that was not stored.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct EventPreview {
    /// The id under which the company has the event, or would store it.
    #[serde(rename = "eventID")]
    pub id: String,
    /// The state of the event at the company.
    pub state: EventState,
    /// The reason in the error declaration of a withdrawn event.
    pub reason: Option<String>,
}

/// State of an event at a company.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

impl EpcisClient {
    /// Creates a client for a base URL such as `http://127.0.0.1:4880/epcis/packer`.
    pub fn new(url: &str, token: &str, authorities: Authorities) -> Result<Self, ClientError> {
        Ok(Self(NodeClient::with_authorities(url, authorities)?.with_token(token)))
    }

    /// Returns the company.
    pub async fn company(&self) -> Result<EpcisCompany, ClientError> {
        self.send(self.0.get(&[], &[])).await
    }

    /// Stores an `EPCISDocument` durably, and shares its events with `partner`.
    pub async fn capture(
        &self,
        document: &Value,
        partner: Option<&str>,
    ) -> Result<CaptureJob, ClientError> {
        let url = match partner {
            Some(partner) => self.0.route(&["to", partner, "capture"], &[]),
            None => self.0.route(&["capture"], &[]),
        };
        self.send(self.0.request(Method::POST, url).json(document)).await
    }

    /// Returns the state of each event of an `EPCISDocument`, and stores nothing.
    pub async fn preview(&self, document: &Value) -> Result<Vec<EventPreview>, ClientError> {
        #[derive(Deserialize)]
        struct Preview {
            events: Vec<EventPreview>,
        }
        let request = self.0.request(Method::POST, self.0.route(&["preview"], &[]));
        self.send(request.json(document)).await.map(|Preview { events }| events)
    }

    /// Returns the state of a capture.
    pub async fn job(&self, id: &str) -> Result<CaptureJob, ClientError> {
        self.send(self.0.get(&["capture", id], &[])).await
    }

    /// Returns the first page of events that match `filters`, as an `EPCISQueryDocument`.
    pub async fn events(&self, filters: &[(&'static str, String)]) -> Result<Value, ClientError> {
        self.send(self.0.get(&["events"], filters)).await
    }

    /// As [`Self::events`], among the events that are shared with `partner`.
    pub async fn shared_events(
        &self,
        partner: &str,
        filters: &[(&'static str, String)],
    ) -> Result<Value, ClientError> {
        self.send(self.0.get(&["to", partner, "events"], filters)).await
    }

    /// Returns the trace of an identifier or a lot code.
    pub async fn trace<T: DeserializeOwned>(
        &self,
        item: &str,
        options: &[(&'static str, String)],
    ) -> Result<T, ClientError> {
        self.send(self.0.get(&["trace", item], options)).await
    }

    async fn send<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, ClientError> {
        let response = self.0.accepted(self.0.answer(request.timeout(TIMEOUT)).await?).await?;
        self.0.parsed(&self.0.read_up_to(response, TRACE_BYTES_MAX).await?)
    }
}
