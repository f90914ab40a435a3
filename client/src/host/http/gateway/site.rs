//! Transport for the routes of a site. `weft-sdk` has their types and errors.

use std::time::Duration;

use bytes::Bytes;
use reqwest::{Method, Response, header::CONTENT_TYPE};

use super::GatewayClient;
use crate::host::{ClientError, NodeClient, http::ANSWER_TIMEOUT, transport};

/// Maximum length of the certificate of a site's authority, in bytes.
const AUTHORITY_BYTES_MAX: usize = 16 << 10;

/// A request below `/site/v1`.
pub struct SiteRequest<'a> {
    /// `GET`, `POST` or `DELETE`.
    pub method: &'static str,
    /// The segments of the path.
    pub path: &'a [&'a str],
    /// The parameters.
    pub query: &'a [(&'static str, String)],
    /// JSON.
    pub body: Option<Vec<u8>>,
    /// Limit of the whole exchange; `None` for an answer without end.
    pub timeout: Option<Duration>,
}

/// An answer whose body has not been read.
pub struct SiteAnswer {
    client: GatewayClient,
    response: Response,
}

impl GatewayClient {
    /// For `weft-sdk`: sends a request to a site. An error status is an answer too.
    #[doc(hidden)]
    pub async fn site_request(&self, request: SiteRequest<'_>) -> Result<SiteAnswer, ClientError> {
        let SiteRequest { method, path, query, body, timeout } = request;
        let method = Method::from_bytes(method.as_bytes()).expect("a method of HTTP");
        let url = self.0.route(&[&["site", "v1"], path].concat(), query);
        let mut request = self.0.request(method, url);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body);
        }
        if let Some(timeout) = timeout {
            request = request.timeout(timeout);
        }
        Ok(SiteAnswer { client: self.clone(), response: self.0.answer(request).await? })
    }

    /// For `weft-sdk`: the client of the node of a site, which has the same URL and token.
    #[doc(hidden)]
    pub const fn site_node(&self) -> &NodeClient {
        &self.0
    }

    /// For `weft-sdk`: downloads the certificate of a site's authority, from a server that is not
    /// authenticated. The request has no secret, and the caller must compare a fingerprint.
    #[doc(hidden)]
    pub async fn untrusted_site_authority(&self) -> Result<Bytes, ClientError> {
        let failed = |error| ClientError::transport(self.url(), &error);
        let url = self.0.route(&["site", "v1", "authority"], &[]);
        let client = transport::unauthenticated(&url).map_err(failed)?;
        let request = client.get(url).timeout(ANSWER_TIMEOUT);
        let response = self.0.accepted(request.send().await.map_err(failed)?).await?;
        self.0.read_up_to(response, AUTHORITY_BYTES_MAX).await
    }
}

impl SiteAnswer {
    /// The status code.
    pub fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    /// Reads the whole body.
    pub async fn bytes(self) -> Result<Bytes, ClientError> {
        self.client.0.read(self.response).await
    }

    /// Reads the next piece of the body; `None` at its end.
    pub async fn next_bytes(&mut self) -> Result<Option<Bytes>, ClientError> {
        let chunk = self.response.chunk().await;
        chunk.map_err(|error| ClientError::transport(self.client.url(), &error))
    }
}
