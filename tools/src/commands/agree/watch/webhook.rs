//! Delivery of steps as Standard Webhooks 1.0: signed, and repeated until the receiver accepts.
//!
//! Invariant: neither the secret nor the path of the URL is printed.

use std::{env, path::Path, time::Duration};

use jiff::Timestamp;
use serde_json::json;
use weft_client::host::{
    Authorities,
    agreements::FinalStep,
    webhook::{WebhookEndpoint, WebhookRetry, WebhookSecret},
};
use weft_core::time::Backoff;
use weft_sdk::files::text_file;

use crate::{
    failure::{Exit, Failure},
    output::Output,
    variables::WEBHOOK_SECRET,
};

/// Only 410 Gone ends the retries.
const RETRY: WebhookRetry = WebhookRetry {
    backoff: Backoff::new(Duration::from_millis(250), Duration::from_secs(60)),
    patience: Duration::MAX,
    is_refusal: |status| status == 410,
};

pub(super) struct Webhook {
    endpoint: WebhookEndpoint,
    output: Output,
}

impl Webhook {
    pub(super) fn open(
        url: &str,
        secret_file: Option<&Path>,
        authorities: Authorities,
        output: Output,
    ) -> Result<Self, Failure> {
        let invalid = |cause| Failure::usage(format!("{WEBHOOK_SECRET} is invalid: {cause}"));
        let parse = |text: &str| text.parse::<WebhookSecret>().map_err(|error| error.to_string());
        let secret = match (secret_file, env::var_os(WEBHOOK_SECRET)) {
            (Some(file), _) => Some(text_file::load(file, "a webhook secret", parse)?),
            (None, Some(text)) => Some(parse(&text.to_string_lossy()).map_err(invalid)?),
            (None, None) => {
                output.note(&format!("note: webhooks are not signed; set {WEBHOOK_SECRET}"));
                None
            }
        };
        let endpoint = WebhookEndpoint::new(url, authorities, secret).map_err(|error| {
            Failure::usage(format!("invalid URL of --post: {error}"))
                .next("write one that begins with https:// or http://")
        })?;
        Ok(Self { endpoint, output })
    }

    /// Posts a step until the receiver accepts it. Fails if the receiver answers 410 Gone.
    pub(super) async fn deliver(&self, step: &FinalStep) -> Result<(), Failure> {
        let time = i64::try_from(step.step.time.as_millis()).map_err(Failure::failed)?;
        let time = Timestamp::from_millisecond(time).map_err(Failure::failed)?.to_string();
        let body = json!({ "type": "agreement.step", "timestamp": time, "data": step.json });
        let (id, body) = (format!("step_{}_{}", step.agreement, step.number), body.to_string());
        let (number, to) = (step.number, self.endpoint.origin());
        let note = |cause: &str, pause: Duration| {
            self.output.note(&format!("note: step {number} to {to}: {cause}; retry in {pause:?}"));
        };
        self.endpoint.deliver(&id, &body, RETRY, note).await.map_err(|_| {
            Failure::new(Exit::Refused, format!("{to} answered 410: it wants no more webhooks"))
                .next("correct --post; the cursor is before this step")
        })
    }
}
