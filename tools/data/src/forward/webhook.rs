//! Webhooks: one request per message, with the headers of Standard Webhooks 1.0.

use std::time::Duration;

use futures_util::future::try_join_all;
use weft_api::webhook::{DeliveryError, WebhookEndpoint, WebhookRetry};

use super::{
    endpoint::{Endpoint, SendError},
    message::Message,
    partitioner::Partitioner,
};
use crate::{
    failure::{Exit, Failure},
    output::{Output, format_time},
    remote::{http_authorities, identity, invalid_identity, variable},
    retry::{BACKOFF, OUTAGE_MAX},
};

const SECRET: &str = "WEFT_WEBHOOK_SECRET";

/// Maximum number of concurrent requests. The messages of one stream are sent one after another.
const REQUESTS_MAX: usize = 16;

/// Status with which a receiver ends all deliveries.
const GONE: u16 = 410;

/// Only 400, 413 and 422 concern the message. Other statuses also occur during a deployment.
const RETRY: WebhookRetry = WebhookRetry {
    backoff: BACKOFF,
    patience: Duration::MAX,
    is_refusal: |status| matches!(status, 400 | 413 | 422 | GONE),
};

pub(super) struct Webhook {
    endpoint: WebhookEndpoint,
    retry: WebhookRetry,
    network: String,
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
        let mut url = endpoint.address.url.clone();
        let (_, password) = endpoint.login();
        if !url.username().is_empty() {
            url.set_password(password.as_deref()).expect("the URL has a host");
        }
        let mut receiver =
            WebhookEndpoint::new(url.as_str(), authorities, secret).map_err(Failure::usage)?;
        if let Some(pem) = identity(endpoint.remote)? {
            receiver = receiver.with_identity(&pem).map_err(invalid_identity)?;
        }
        let retry =
            if endpoint.once { WebhookRetry { patience: OUTAGE_MAX, ..RETRY } } else { RETRY };
        Ok(Self { endpoint: receiver, retry, network: endpoint.network.clone(), output })
    }

    pub(super) async fn send(&self, messages: &[Message]) -> Result<(), SendError> {
        let shard_of = |message: &Message| Partitioner::Fnv1a.select(&message.stream, REQUESTS_MAX);
        let send_shard = async |shard| {
            for message in messages.iter().filter(|message| shard_of(message) == shard) {
                self.post(message).await?;
            }
            Ok(())
        };
        try_join_all((0..REQUESTS_MAX).map(send_shard)).await.map(drop)
    }

    async fn post(&self, message: &Message) -> Result<(), SendError> {
        // The standard separates the signed parts by dots, and allows none in the id.
        let id = format!("{}_{}", self.network, message.id.replace('.', "_"));
        let time = format_time(message.time);
        let body = format!(r#"{{"type":"reading","timestamp":"{time}","data":{}}}"#, message.json);
        let unsent = |cause: &str| format!("cannot send to {}: {cause}", self.endpoint.origin());
        let note = |cause: &str, _| self.output.note(&format!("waiting: {}", unsent(cause)));
        self.endpoint.deliver(&id, &body, self.retry, note).await.map_err(|error| match error {
            DeliveryError::Refused(GONE) => SendError::Fatal(
                Failure::new(
                    Exit::Refused,
                    unsent("HTTP 410, the receiver accepts no more messages"),
                )
                .next("enable the receiver and start again; the cursor is kept"),
            ),
            DeliveryError::Refused(status) => SendError::refused(message, format!("HTTP {status}")),
            DeliveryError::Unavailable(cause) => SendError::Fatal(
                Failure::new(Exit::Unreachable, unsent(&cause)).next("check the receiver"),
            ),
        })
    }
}
