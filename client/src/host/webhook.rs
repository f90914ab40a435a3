//! Webhook endpoint: posts JSON as Standard Webhooks 1.0, with the proxies and TLS of node clients.
//!
//! Invariant: a redirect is returned, never followed, so signed content reaches one server only.

use std::{str::FromStr, time::Duration};

use aws_lc_rs::hmac;
use data_encoding::BASE64;
use reqwest::{
    Method, Url,
    header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT},
};
use tokio::time::{Instant, sleep};
use weft_core::time::Backoff;

use super::{Authorities, ClientError, machine_time, transport::Transport};

/// Timeout of a request. Standard Webhooks recommends 15 to 30 s.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Bytes of a response that are read, so that the connection can be used again.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// Longest pause that a receiver can request.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// Minimum length of a secret in the standard, in bytes.
const SECRET_BYTES_MIN: usize = 24;

/// Secret that signs webhooks. Its text is `whsec_` and the bytes in Base64.
#[derive(Clone, Debug)]
pub struct WebhookSecret(hmac::Key);

/// Receiver of webhooks. Has no debug output, because its URL can contain a secret.
#[derive(Clone)]
pub struct WebhookEndpoint {
    url: Url,
    http: Transport,
    secret: Option<WebhookSecret>,
}

/// Response of a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WebhookAnswer {
    /// HTTP status code.
    pub status: u16,
    /// Time to wait before a retry, if the receiver states it in seconds.
    pub retry_after: Option<Duration>,
}

/// Error of an invalid URL or secret, or of a request without a response. Contains neither the URL
/// nor the secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct WebhookError(String);

/// Retry policy of [`WebhookEndpoint::deliver`]. A request without a response is always repeated.
#[derive(Clone, Copy, Debug)]
pub struct WebhookRetry {
    /// Pauses between attempts. A receiver can request a longer pause, of up to 60 s.
    pub backoff: Backoff,
    /// Time after which a failed attempt is the last one.
    pub patience: Duration,
    /// Whether a status other than 2xx ends the delivery.
    pub is_refusal: fn(u16) -> bool,
}

/// Error of a delivery that has ended without success.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    /// The receiver refused the message with this status.
    #[error("HTTP {0}")]
    Refused(u16),
    /// All attempts failed, the last one with this cause.
    #[error("{0}")]
    Unavailable(String),
}

impl FromStr for WebhookSecret {
    type Err = WebhookError;

    fn from_str(text: &str) -> Result<Self, WebhookError> {
        let text = text.trim_start_matches('\u{feff}').trim().trim_start_matches("whsec_");
        let bytes = BASE64.decode(text.as_bytes()).unwrap_or_default();
        if bytes.len() < SECRET_BYTES_MIN {
            let expected = format!("whsec_ and at least {SECRET_BYTES_MIN} bytes in Base64");
            return Err(WebhookError(format!("expected {expected}")));
        }
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &bytes)))
    }
}

impl WebhookEndpoint {
    /// Creates an endpoint for an http or https URL. Connects with the first request.
    ///
    /// Without a `secret`, requests have no signature.
    pub fn new(
        url: &str,
        authorities: Authorities,
        secret: Option<WebhookSecret>,
    ) -> Result<Self, WebhookError> {
        let url = Url::parse(url).map_err(|error| WebhookError(error.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(WebhookError(format!("unsupported scheme {:?}", url.scheme())));
        }
        Ok(Self { http: Transport::new(&url, authorities).map_err(failed)?, url, secret })
    }

    /// Presents a client certificate. `pem` contains the certificate, its chain and its key.
    pub fn with_identity(self, pem: &[u8]) -> Result<Self, WebhookError> {
        Ok(Self { http: self.http.with_identity(pem).map_err(failed)?, ..self })
    }

    /// Scheme, host and port of the URL.
    pub fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Posts `json` until the receiver accepts it. `on_retry` gets each cause and the next pause.
    pub async fn deliver(
        &self,
        id: &str,
        json: &str,
        mut retry: WebhookRetry,
        mut on_retry: impl FnMut(&str, Duration),
    ) -> Result<(), DeliveryError> {
        let began = Instant::now();
        loop {
            let (cause, requested) = match self.post(id, json).await {
                Ok(answer) if (200..300).contains(&answer.status) => return Ok(()),
                Ok(answer) if (retry.is_refusal)(answer.status) => {
                    return Err(DeliveryError::Refused(answer.status));
                }
                Ok(answer) => (format!("HTTP {}", answer.status), answer.retry_after),
                Err(error) => (error.0, None),
            };
            if began.elapsed() > retry.patience {
                return Err(DeliveryError::Unavailable(cause));
            }
            let requested = requested.unwrap_or_default().min(RETRY_AFTER_MAX);
            let pause = retry.backoff.next_pause().max(requested);
            on_retry(&cause, pause);
            sleep(pause).await;
        }
    }

    /// Posts `json` once. `id` is equal for all attempts of a message, and contains no dot.
    pub async fn post(&self, id: &str, json: &str) -> Result<WebhookAnswer, WebhookError> {
        let client = self.http.client(&self.url).map_err(failed)?;
        let now = machine_time().as_millis() / 1_000;
        let request = client.request(Method::POST, self.url.clone()).timeout(ANSWER_TIMEOUT);
        let request = request.header(USER_AGENT, concat!("weft/", env!("CARGO_PKG_VERSION")));
        let mut request = request.header("webhook-id", id).header("webhook-timestamp", now);
        if let Some(WebhookSecret(key)) = &self.secret {
            let tag = hmac::sign(key, format!("{id}.{now}.{json}").as_bytes());
            let signature = format!("v1,{}", BASE64.encode(tag.as_ref()));
            request = request.header("webhook-signature", signature);
        }
        let request = request.header(CONTENT_TYPE, "application/json").body(json.to_owned());
        let mut response = request.send().await.map_err(failed)?;
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|it| it.to_str().ok());
        let retry_after = retry_after.and_then(|text| text.trim().parse().ok());
        let mut length = 0;
        while length < ANSWER_BYTES_MAX
            && let Ok(Some(chunk)) = response.chunk().await
        {
            length += chunk.len();
        }
        let status = response.status().as_u16();
        Ok(WebhookAnswer { status, retry_after: retry_after.map(Duration::from_secs) })
    }
}

fn failed(error: reqwest::Error) -> WebhookError {
    WebhookError(ClientError::transport_reason(&error.without_url()))
}
