//! State of a node: its status, peers, metrics, readiness and clock, and the access that it grants.

use reqwest::{Response, StatusCode, header::DATE};
use serde::{Deserialize, Serialize};
use weft_core::time::Time;

use super::NodeClient;
use crate::{
    ClientError, Readiness, StreamPattern, clock,
    status::{Peer, Peers, Status},
};

/// Clients that may read at a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Readers {
    /// All clients.
    #[default]
    Open,
    /// Clients with a reader token.
    Tokens,
}

/// Read access of a client at a node. The default opens no stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Setting of the node.
    pub readers: Readers,
    /// Name of the token; `None` at an open node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Streams that the client may read.
    pub read: Vec<StreamPattern>,
    /// Whether the client may also read transactions, commits, histories and proofs.
    pub all: bool,
    /// Expiry of the token, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
}

impl NodeClient {
    /// Returns the node status. Fails for a node that is too old.
    pub async fn status(&self) -> Result<Status, ClientError> {
        let answer = self.fail_over(|node| async move {
            let status = node.exchange(node.get(&["v1", "status"], &[])).await?;
            node.check_version(&status)?;
            Ok(status)
        });
        self.parsed(&answer.await?)
    }

    /// Returns the connected peers.
    pub async fn peers(&self) -> Result<Vec<Peer>, ClientError> {
        let answer: Peers = self.json(&["v1", "peers"], &[]).await?;
        Ok(answer.peers)
    }

    /// Returns the metrics in OpenMetrics format.
    pub async fn metrics(&self) -> Result<String, ClientError> {
        let text = String::from_utf8(self.fetch(|node| node.get(&["metrics"], &[])).await?.into());
        text.map_err(|error| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: error.to_string(),
        })
    }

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

    /// Returns the read access of this client. Fails with status 401 if the node requires a token
    /// and the token is missing, unknown or expired.
    pub async fn access(&self) -> Result<Access, ClientError> {
        self.json(&["v1", "access"], &[]).await
    }

    /// Returns the response of the first reachable node, with any status.
    async fn probe(&self, path: &str) -> Result<Response, ClientError> {
        self.fail_over(|node| async move { node.answer(node.get(&[path], &[])).await }).await
    }
}
