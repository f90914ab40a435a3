//! Webhook endpoint: posts JSON as Standard Webhooks 1.0, with the proxies and TLS of node clients.
//!
//! Invariant: a redirect is returned, never followed, so signed content reaches one server only.

use std::{
    cmp::Reverse,
    str::FromStr,
    time::{Duration, SystemTime},
};

use aws_lc_rs::hmac;
use data_encoding::BASE64;
use reqwest::{
    Method, RequestBuilder, Url,
    header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT},
};
use tokio::time::{Instant, sleep};
use weft_core::time::Backoff;
use weft_formats::foreign;

use super::{
    Authorities, ClientError, machine_time,
    transport::{Transport, is_local},
};

/// Timeout of a request. Standard Webhooks recommends 15 to 30 s. The connection may take all of
/// it, because a look-up waits 5 s for each name server that is down.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Bytes of a response that are read, so that the connection can be used again.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// Characters of a refusal that its cause quotes.
const QUOTE_CHARS_MAX: usize = 200;

/// Length from which a word of a URL can be a secret, in bytes.
const SECRET_WORD_BYTES_MIN: usize = 4;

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
    /// The words that a quoted answer must not show; `None` if answers are not quoted.
    masked: Option<Vec<String>>,
}

/// For the program `weft`: a request that the receiver has not accepted.
#[doc(hidden)]
#[derive(Debug)]
pub struct FailedAttempt {
    pub cause: String,
    /// The pause that the receiver has requested, or zero.
    pub pause: Duration,
    /// Whether the content can be the cause, so that another message may succeed.
    pub is_refusal: bool,
}

/// Response of a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WebhookAnswer {
    /// HTTP status code.
    pub status: u16,
    /// Time to wait before a retry, if the receiver states it.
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

impl FailedAttempt {
    pub const fn new(cause: String) -> Self {
        Self { cause, pause: Duration::ZERO, is_refusal: false }
    }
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
        let http = Transport::with_connect_timeout(&url, authorities, ANSWER_TIMEOUT);
        let http = http.map_err(failed)?;
        Ok(Self { http, url, secret, masked: None })
    }

    /// For the program `weft`: adds the start of the receiver's answer to the cause of a failure.
    /// Error pages repeat the URL, so its words are masked.
    #[doc(hidden)]
    #[must_use]
    pub fn with_quoted_answers(self) -> Self {
        let url = &self.url;
        let parts = [Some(url.username()), url.password(), Some(url.path()), url.query()];
        let is_separator = |character: char| !character.is_ascii_alphanumeric();
        let words = parts.into_iter().flatten().flat_map(|part| part.split(is_separator));
        // A secret can consist of short words, such as `k3x-9fq-a7z`.
        let segments = parts.into_iter().flatten().flat_map(|part| part.split(['/', '&', '=']));
        let words = words.chain(segments).filter(|word| word.len() >= SECRET_WORD_BYTES_MIN);
        let mut words = Vec::from_iter(words.map(str::to_owned));
        words.sort_by_key(|word| Reverse(word.len()));
        Self { masked: Some(words), ..self }
    }

    /// For the program `weft`: removes the last segment from the path, and returns that segment.
    #[doc(hidden)]
    pub fn pop_segment(&mut self) -> Option<String> {
        let last = self.url.path_segments()?.rfind(|segment| !segment.is_empty())?.to_owned();
        self.url.path_segments_mut().ok()?.pop_if_empty().pop().push("");
        Some(last)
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
            let response = self.exchange(id, json).await;
            let status = response.as_ref().ok().map(|(answer, _)| answer.status);
            let Err(FailedAttempt { cause, pause: requested, .. }) = self.outcome(response) else {
                return Ok(());
            };
            if let Some(status) = status.filter(|status| (retry.is_refusal)(*status)) {
                return Err(DeliveryError::Refused(status));
            }
            if began.elapsed() > retry.patience {
                return Err(DeliveryError::Unavailable(cause));
            }
            let pause = retry.backoff.next_pause().max(requested);
            on_retry(&cause, pause);
            sleep(pause).await;
        }
    }

    /// Posts `json` once. `id` is equal for all attempts of a message, and contains no dot.
    pub async fn post(&self, id: &str, json: &str) -> Result<WebhookAnswer, WebhookError> {
        Ok(self.exchange(id, json).await?.0)
    }

    /// For the program `weft`: one attempt of [`Self::deliver`].
    #[doc(hidden)]
    pub async fn attempt(&self, id: &str, json: &str) -> Result<(), FailedAttempt> {
        self.outcome(self.exchange(id, json).await)
    }

    /// For a site: as [`Self::attempt`], with the response that has caused a failure.
    #[doc(hidden)]
    pub async fn attempt_with_answer(
        &self,
        id: &str,
        json: &str,
    ) -> Result<(), (FailedAttempt, Option<WebhookAnswer>)> {
        let response = self.exchange(id, json).await;
        let answer = response.as_ref().ok().map(|(answer, _)| *answer);
        self.outcome(response).map_err(|failed| (failed, answer))
    }

    /// For the program `weft`: posts other content than a webhook, and returns the body of a
    /// success. A body above `bytes_max` is cut after the first piece that exceeds that size.
    #[doc(hidden)]
    pub async fn post_bytes(
        &self,
        media_type: &str,
        content: Vec<u8>,
        bytes_max: usize,
    ) -> Result<Vec<u8>, WebhookError> {
        let request = self.request()?.header(CONTENT_TYPE, media_type).body(content);
        let mut response = request.send().await.map_err(failed)?;
        if !response.status().is_success() {
            return Err(WebhookError(format!("HTTP {}", response.status().as_u16())));
        }
        let mut body = Vec::new();
        while body.len() <= bytes_max
            && let Some(chunk) = response.chunk().await.map_err(failed)?
        {
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    fn request(&self) -> Result<RequestBuilder, WebhookError> {
        let client = self.http.client(&self.url).map_err(failed)?;
        let request = client.request(Method::POST, self.url.clone()).timeout(ANSWER_TIMEOUT);
        Ok(request.header(USER_AGENT, concat!("weft/", env!("CARGO_PKG_VERSION"))))
    }

    fn outcome(
        &self,
        response: Result<(WebhookAnswer, Vec<u8>), WebhookError>,
    ) -> Result<(), FailedAttempt> {
        let (answer, body) = response.map_err(|error| FailedAttempt::new(error.0))?;
        if (200..300).contains(&answer.status) {
            return Ok(());
        }
        let cause = match self.quote(&body) {
            Some(quote) => format!("HTTP {}: {quote}", answer.status),
            None => format!("HTTP {}", answer.status),
        };
        let pause = answer.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
        let is_refusal = matches!(answer.status, 400 | 403 | 406 | 409 | 413 | 422);
        Err(FailedAttempt { cause, pause, is_refusal })
    }

    fn quote(&self, body: &[u8]) -> Option<String> {
        let masked = self.masked.as_ref()?;
        let text = Vec::from_iter(String::from_utf8_lossy(body).split_whitespace()).join(" ");
        let text = masked.iter().fold(text, |text, word| text.replace(word, "…"));
        let start = String::from_iter(text.chars().take(QUOTE_CHARS_MAX));
        (!start.is_empty()).then(|| foreign::line(&start).into_owned())
    }

    /// Returns the response with the start of its body.
    async fn exchange(
        &self,
        id: &str,
        json: &str,
    ) -> Result<(WebhookAnswer, Vec<u8>), WebhookError> {
        let now = machine_time().as_millis() / 1_000;
        let mut request = self.request()?.header("webhook-id", id).header("webhook-timestamp", now);
        if let Some(WebhookSecret(key)) = &self.secret {
            let tag = hmac::sign(key, format!("{id}.{now}.{json}").as_bytes());
            let signature = format!("v1,{}", BASE64.encode(tag.as_ref()));
            request = request.header("webhook-signature", signature);
        }
        let request = request.header(CONTENT_TYPE, "application/json").body(json.to_owned());
        let mut response = request.send().await.map_err(failed)?;
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|it| it.to_str().ok());
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(machine_time().as_millis());
        let retry_after = retry_after.and_then(|text| parse_retry_after(text, now));
        let mut body = Vec::new();
        while body.len() < ANSWER_BYTES_MAX
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
        let status = response.status().as_u16();
        Ok((WebhookAnswer { status, retry_after }, body))
    }
}

/// For the program `weft`: whether requests to `url` leave this machine without TLS.
#[doc(hidden)]
pub fn is_exposed(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| url.scheme() == "http" && !is_local(&url))
}

/// Reads seconds, also with a fraction, or a date.
fn parse_retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    match text.trim().parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => httpdate::parse_http_date(text.trim()).ok()?.duration_since(now).ok(),
    }
}

fn failed(error: reqwest::Error) -> WebhookError {
    WebhookError(ClientError::transport_reason(&error.without_url()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        for (text, expected_ms) in [
            ("120", Some(120_000)),
            (" 0.5", Some(500)),
            ("Thu, 01 Jan 1970 00:01:00 GMT", Some(60_000)),
            ("-1", None),
            ("NaN", None),
            ("soon", None),
        ] {
            let parsed = parse_retry_after(text, SystemTime::UNIX_EPOCH);
            assert_eq!(parsed, expected_ms.map(Duration::from_millis), "{text}");
        }
    }
}
