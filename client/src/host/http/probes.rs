//! Probes of a node: its readiness and its clock, which it also reports while it is unavailable.

use reqwest::{Response, StatusCode, header::DATE};
use weft_core::time::Time;

use super::NodeClient;
use crate::host::{ClientError, Readiness, clock};

impl NodeClient {
    /// Returns the readiness of the node, with the result of each check.
    pub async fn readiness(&self) -> Result<Readiness, ClientError> {
        let response = self.probe("readyz").await?;
        // A node that is not ready answers with status 503 and a normal body.
        let response = match response.status() {
            StatusCode::SERVICE_UNAVAILABLE => response,
            _ => self.accepted(response).await?,
        };
        self.parsed(&self.read(response).await?)
    }

    /// Returns the clock of the node, rounded down to seconds; `None` if the response has
    /// no date.
    pub async fn clock(&self) -> Result<Option<Time>, ClientError> {
        let response = self.probe("healthz").await?;
        let date = response.headers().get(DATE).and_then(|date| date.to_str().ok());
        let date = date.and_then(|date| httpdate::parse_http_date(date).ok());
        Ok(date.map(clock::to_time))
    }

    /// Returns the response of the first reachable node, with any status.
    async fn probe(&self, path: &str) -> Result<Response, ClientError> {
        self.fail_over(|node| async move { node.answer(node.get(&[path], &[])).await }).await
    }
}
