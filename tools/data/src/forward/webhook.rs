//! Webhooks: one request per message, with the headers of Standard Webhooks 1.0.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::sleep;
use weft_client::host::webhook::WebhookEndpoint;

use super::{
    message::Message,
    target::{Endpoint, SendError},
};
use crate::{
    failure::{Exit, Failure},
    output::{Output, format_time},
    remote::{http_authorities, variable},
    retry::Backoff,
};

const SECRET: &str = "WEFT_WEBHOOK_SECRET";

/// Maximum number of concurrent requests. The messages of one stream are sent one after another.
const REQUESTS_MAX: usize = 16;

/// Longest pause that a receiver can request.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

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
        let mut backoff = Backoff::new(self.output);
        loop {
            let cause = match self.endpoint.post(&id, &body).await {
                Ok(answer) if matches!(answer.status, 408 | 429 | 500..) => {
                    sleep(answer.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX)).await;
                    format!("HTTP {}", answer.status)
                }
                Ok(answer) if answer.status < 300 => return Ok(()),
                Ok(answer) => {
                    return Err(SendError::refused(message, format!("HTTP {}", answer.status)));
                }
                Err(error) => error.to_string(),
            };
            let cause = format!("cannot send to {}: {cause}", self.endpoint.origin());
            backoff.wait(Failure::new(Exit::Unreachable, cause).next("check the receiver")).await?;
        }
    }
}
