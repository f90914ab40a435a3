//! Gateway client: control messages, commands, login and management, over HTTP.

mod commands;
mod login;
mod site;

use bytes::Bytes;
use reqwest::{Method, StatusCode, header::CONTENT_TYPE};
use serde::{Serialize, de::DeserializeOwned};

pub use self::{
    login::{GatewayLogin, LoginError},
    site::{SiteAnswer, SiteRequest},
};
use super::{NodeClient, OCTETS, SUBMIT_TIMEOUT};
use crate::{
    host::{Authorities, ClientError, transport::is_local},
    pairing::PairingTopic,
};

/// HTTP client for one gateway.
#[derive(Clone, Debug)]
pub struct GatewayClient(NodeClient);

impl GatewayClient {
    /// Creates a client for the gateway at `url`, such as `http://127.0.0.1:4880`.
    pub fn new(url: &str, authorities: Authorities) -> Result<Self, ClientError> {
        NodeClient::with_authorities(url, authorities).map(Self)
    }

    /// Sends the token of a device, or that of the operator, with each request.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        Self(self.0.with_token(token))
    }

    /// Returns the URL of the gateway.
    pub fn url(&self) -> &str {
        self.0.url()
    }

    /// Returns the host of the URL; an IPv6 address in brackets.
    pub fn host(&self) -> &str {
        self.0.endpoint().base.host_str().unwrap_or_default()
    }

    /// Whether requests use TLS, or a loopback address.
    pub fn is_confidential(&self) -> bool {
        let base = &self.0.endpoint().base;
        base.scheme() == "https" || is_local(base)
    }

    /// For `weft-sdk`: reads a management route.
    #[doc(hidden)]
    pub async fn admin_get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, ClientError> {
        self.0.parsed(&self.0.exchange(self.0.get(path, query).timeout(SUBMIT_TIMEOUT)).await?)
    }

    /// For `weft-sdk`: adds a device, or changes one.
    #[doc(hidden)]
    pub async fn admin_write(
        &self,
        device: &str,
        is_new: bool,
        body: &(impl Serialize + Sync),
    ) -> Result<(), ClientError> {
        let (method, success) = match is_new {
            true => (Method::PUT, StatusCode::CREATED),
            false => (Method::PATCH, StatusCode::NO_CONTENT),
        };
        let request = self.0.request(method, self.0.route(&["admin", "devices", device], &[]));
        let response = self.0.answer(request.json(body).timeout(SUBMIT_TIMEOUT)).await?;
        let status = self.0.accepted(response).await?.status();
        if status == success {
            return Ok(());
        }
        let reason = format!("a gateway does not answer with {status}");
        Err(ClientError::NotANode { url: self.url().to_owned(), reason })
    }

    /// Returns the metrics in OpenMetrics format.
    pub async fn metrics(&self) -> Result<String, ClientError> {
        self.0.metrics().await
    }

    /// For the operator: sends a request to a device and returns its answer. Fails with the code
    /// `no_answer` after 10 s.
    pub async fn ask(
        &self,
        device: &str,
        topic: PairingTopic,
        request: &[u8],
    ) -> Result<Bytes, ClientError> {
        self.exchange(Method::POST, &["dn", device, topic.as_str()], request).await
    }

    /// For a device: takes the request that waits, if there is one.
    pub async fn take_request(
        &self,
        device: &str,
        topic: PairingTopic,
    ) -> Result<Option<Bytes>, ClientError> {
        let request = self.exchange(Method::DELETE, &["dn", device, topic.as_str()], &[]).await?;
        Ok(Some(request).filter(|request| !request.is_empty()))
    }

    /// For a device: answers a request. Fails with the code `no_request` if the request has ended.
    pub async fn answer(
        &self,
        device: &str,
        topic: PairingTopic,
        answer: &[u8],
    ) -> Result<(), ClientError> {
        self.exchange(Method::POST, &["ctl", device, topic.as_str()], answer).await.map(drop)
    }

    /// Returns the warnings and failures of the health check, each with its cause.
    pub async fn problems(&self) -> Result<Vec<String>, ClientError> {
        let response = self.0.answer(self.0.get(&["healthz"], &[])).await?;
        let is_down = response.status() == StatusCode::SERVICE_UNAVAILABLE;
        let response = if is_down { response } else { self.0.accepted(response).await? };
        let body = self.0.read(response).await?;
        let text = String::from_utf8_lossy(&body);
        let problems = text.strip_prefix("ok\n").or(is_down.then_some(&text)).ok_or_else(|| {
            let reason = "the health check is not that of a gateway".to_owned();
            ClientError::NotANode { url: self.0.url().to_owned(), reason }
        })?;
        Ok(problems.lines().map(str::to_owned).collect())
    }

    async fn exchange(
        &self,
        method: Method,
        path: &[&str],
        body: &[u8],
    ) -> Result<Bytes, ClientError> {
        let request = self.0.request(method, self.0.route(path, &[])).body(body.to_vec());
        self.0.exchange(request.header(CONTENT_TYPE, OCTETS).timeout(SUBMIT_TIMEOUT)).await
    }
}
