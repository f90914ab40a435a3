//! Gateway client: control messages, commands, login and management, over HTTP.
//!
//! At a login, a device proves its key by a handshake, and gets a token.
//!
//! Left out on purpose: repeats and checks of commands, and the types and errors of the routes of a
//! site. `weft-sdk` has them.

use std::time::Duration;

use bytes::Bytes;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, Response, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use weft_core::address::Address;
use weft_core::codec::{Encode as _, Reader};
use weft_core::digest::KeyId;
use weft_core::epoch::Trust;
use weft_core::keys::{HostVerifier, Sign};
use weft_core::time::Span;

use super::{NodeClient, OCTETS, SUBMIT_TIMEOUT};
use crate::commands::{Challenge, SignedCommandRequest};
use crate::http::ANSWER_TIMEOUT;
use crate::transport::{self, is_local};
use crate::{Authorities, ClientError};
use weft_device::pairing::PairingTopic;
use weft_device::peer::{
    Credentials, FRAME_BYTES_MAX, Identity, Initiator, PeerError, Target, Verifier,
};

/// Length of the id that a gateway gives to a handshake, in bytes.
const HANDSHAKE_ID_BYTES: usize = 16;

/// Maximum length of the certificate of a site's authority, in bytes.
const AUTHORITY_BYTES_MAX: usize = 16 << 10;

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

    /// Returns a challenge for one request.
    pub async fn command_challenge(&self, timeout: Duration) -> Result<Challenge, ClientError> {
        self.0.parsed(&self.0.exchange(self.0.get(&["commands"], &[]).timeout(timeout)).await?)
    }

    /// Sends a request once, and returns the answer that its query names.
    pub async fn command_request<T: DeserializeOwned>(
        &self,
        signed: &SignedCommandRequest,
        timeout: Duration,
    ) -> Result<T, ClientError> {
        let request = self.0.request(Method::POST, self.0.route(&["commands"], &[]));
        let request = request.header(CONTENT_TYPE, OCTETS).body(signed.to_bytes());
        self.0.parsed(&self.0.exchange(request.timeout(timeout)).await?)
    }

    /// Returns the commands that the tenants of the device at `address` may send. Needs no key.
    pub async fn tenant_commands(&self, address: &str) -> Result<Vec<String>, ClientError> {
        self.0.parsed(&self.0.exchange(self.0.get(&["commands", address], &[])).await?)
    }

    /// Logs in as the claimed `device` of the network of `trust`. `gateway` is the address of the
    /// gateway's first key. `seed` must come from a secure random source, and must never be used
    /// again.
    pub async fn login(
        &self,
        (trust, gateway): (Trust, Address),
        (device, key): (Address, &dyn Sign),
        seed: &[u8; 32],
    ) -> Result<GatewayLogin, LoginError> {
        self.login_at((trust, gateway), gateway.first_key(), (device, key), seed).await
    }

    /// As [`Self::login`], at a gateway whose account has rotated to `gateway_key`.
    pub async fn login_at(
        &self,
        (trust, gateway): (Trust, Address),
        gateway_key: KeyId,
        (device, key): (Address, &dyn Sign),
        seed: &[u8; 32],
    ) -> Result<GatewayLogin, LoginError> {
        // No proof and no long session depends on the timer.
        let uptime = Span::from_millis(0);
        let credentials = &Credentials::default();
        let mut verifier = Verifier::new(trust, &HostVerifier, uptime);
        let target = Target::Pinned(gateway, gateway_key);
        let (mut initiator, hello) = Initiator::new(target, None, &verifier, &[], seed);
        let answer = self.exchange(Method::POST, &["login"], &hello).await?;
        let (id, answer) =
            answer.split_at_checked(HANDSHAKE_ID_BYTES).ok_or(PeerError::Discarded)?;
        let own = Identity { address: device, key, credentials };
        let finish = initiator.handle_answer(answer, own, &mut verifier, uptime)?;
        let finish = [id, &finish].concat();
        let frames = self.exchange(Method::POST, &["login", "finish"], &finish).await?;
        Ok(read_result(&mut initiator, &frames, uptime)?)
    }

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

/// The identity of a gateway, for its operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GatewayDescription {
    /// Id of the first key of the account that signs.
    #[serde(with = "crate::text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub account: KeyId,
    /// Address of that account, once a node has answered.
    pub address: Option<String>,
    /// `ID@ADDRESS:PORT` of the endpoint for readers, from the first private device on.
    pub endpoint: Option<String>,
    /// The management routes, each as method and path.
    #[serde(default)]
    pub routes: Vec<String>,
}

/// User name and password of a device for MQTT, HTTP and CoAP. Has no debug output, because the
/// token is a secret.
#[derive(Clone)]
#[non_exhaustive]
pub struct GatewayLogin {
    /// Name of the device at this gateway.
    pub name: String,
    /// The token, which replaces that of an earlier login.
    pub token: String,
    /// Lifetime of the token.
    pub validity: Span,
}

/// Reason why a login failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoginError {
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The gateway refused the device, or did not prove its own key.
    #[error(transparent)]
    Handshake(#[from] PeerError),
}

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

fn read_result(
    initiator: &mut Initiator,
    frames: &[u8],
    uptime: Span,
) -> Result<GatewayLogin, PeerError> {
    let mut frames = Reader::new(frames);
    let mut session = initiator.handle_result(frames.blob("result", FRAME_BYTES_MAX)?)?;
    let message = session.open(frames.rest(), uptime)?;
    let mut reader = Reader::new(&message);
    let limit = u8::MAX.into();
    let name = reader.text("name", limit)?.into();
    let token = reader.text("token", limit)?.into();
    Ok(GatewayLogin { name, token, validity: session.validity() })
}
