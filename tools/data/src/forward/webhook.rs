//! Webhooks: one request per message, with the headers of Standard Webhooks 1.0.

use futures_util::future::try_join_all;
use weft_client::host::webhook::{DeliveryError, WebhookEndpoint, WebhookRetry};

use super::{
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::{
    failure::{Exit, Failure},
    output::{Output, format_time},
    remote::{http_authorities, variable},
    retry::{BACKOFF, OUTAGE_MAX},
};

const SECRET: &str = "WEFT_WEBHOOK_SECRET";

/// Maximum number of concurrent requests. The messages of one stream are sent one after another.
const REQUESTS_MAX: usize = 16;

const RETRY: WebhookRetry = WebhookRetry {
    backoff: BACKOFF,
    patience: OUTAGE_MAX,
    is_refusal: |status| !matches!(status, 408 | 429 | 500..),
};

pub(super) struct Webhook {
    endpoint: WebhookEndpoint,
    output: Output,
}

impl Webhook {
    pub(super) fn new(endpoint: &Endpoint<'_>, output: Output) -> Result<Self, Failure> {
        let authorities = http_authorities(endpoint.remote.ca.as_deref())?;
        let secret = variable(endpoint.remote, SECRET).map(|text| text.parse()).transpose();
        let secret =
            secret.map_err(|cause| Failure::usage(format!("{SECRET} is invalid: {cause}")))?;
        if secret.is_none() {
            output.note(&format!("note: webhooks are not signed; set {SECRET}"));
        }
        let (mut url, (_, password)) = (endpoint.url.clone(), endpoint.login());
        if !url.username().is_empty() {
            url.set_password(password.as_deref()).expect("the URL has a host");
        }
        let endpoint =
            WebhookEndpoint::new(url.as_str(), authorities, secret).map_err(Failure::usage)?;
        Ok(Self { endpoint, output })
    }

    pub(super) async fn send(&self, messages: &[Message]) -> Result<(), SendError> {
        let send_shard = async |shard| {
            for message in messages.iter().filter(|message| message.shard(REQUESTS_MAX) == shard) {
                self.post(message).await?;
            }
            Ok(())
        };
        try_join_all((0..REQUESTS_MAX).map(send_shard)).await.map(drop)
    }

    async fn post(&self, message: &Message) -> Result<(), SendError> {
        // The standard separates the signed parts by dots, and allows none in the id.
        let (id, time) = (message.id.replace('.', "_"), format_time(message.time));
        let body = format!(r#"{{"type":"reading","timestamp":"{time}","data":{}}}"#, message.json);
        let unsent = |cause: &str| format!("cannot send to {}: {cause}", self.endpoint.origin());
        let note = |cause: &str, _| self.output.note(&format!("waiting: {}", unsent(cause)));
        self.endpoint.deliver(&id, &body, RETRY, note).await.map_err(|error| match error {
            DeliveryError::Refused(status) => SendError::refused(message, format!("HTTP {status}")),
            DeliveryError::Unavailable(cause) => {
                Failure::new(Exit::Unreachable, unsent(&cause)).next("check the receiver").into()
            }
        })
    }
}
