//! Reader tokens: the credential of a client, and the streams that it opens.

use reqwest::header::HeaderValue;
use serde::{Deserialize, Serialize};

use super::NodeClient;
use crate::host::{ClientError, StreamPattern};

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
    #[serde(default)]
    pub all: bool,
    /// Expiry of the token, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
}

impl NodeClient {
    /// Sends a reader token with each request, to the addresses of this client only.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        // Text that no header can contain is sent as an empty token, which nodes refuse.
        let header = HeaderValue::try_from(format!("Bearer {}", token.trim()));
        let mut header = header.unwrap_or(HeaderValue::from_static("Bearer"));
        header.set_sensitive(true);
        Self { authorization: Some(header), ..self }
    }

    /// Returns the read access of this client. Fails with status 401 if the node requires a token
    /// and the token is missing, unknown or expired. Nodes without this route answer with 404.
    pub async fn access(&self) -> Result<Access, ClientError> {
        self.json(&["v1", "access"], &[]).await
    }
}
