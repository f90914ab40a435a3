//! EPCIS client: captures, queries and traces of one company at a gateway.
//!
//! Invariant: each request can be repeated.

use std::time::Duration;

use reqwest::{Method, RequestBuilder};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::NodeClient;
use crate::{Authorities, CaptureJob, CapturePreview, ClientError, EpcisCompany, EventPreview};

/// Timeout of a request: enough for the longest capture or trace on a slow line.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Longest response, in bytes: a trace of 100,000 events with its proofs.
const TRACE_BYTES_MAX: usize = 1 << 30;

/// HTTP client for the EPCIS routes of one company.
#[derive(Clone, Debug)]
pub struct EpcisClient(NodeClient);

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
        let request = self.0.request(Method::POST, self.0.route(&["preview"], &[]));
        self.send(request.json(document)).await.map(|CapturePreview { events }| events)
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
