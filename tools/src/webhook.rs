//! Standard Webhooks 1.0 of the watchers: signed, and repeated until the receiver accepts.
//!
//! Invariant: neither the secret nor the path of the URL is printed.

use std::{env, path::Path, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};
use weft_client::host::{
    Authorities,
    webhook::{WebhookEndpoint, WebhookRetry, WebhookSecret},
};
use weft_core::time::Backoff;
use weft_text::files::load_file;

use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Only 410 Gone ends the retries.
const RETRY: WebhookRetry = WebhookRetry {
    backoff: Backoff::new(Duration::from_millis(250), Duration::from_secs(60)),
    patience: Duration::MAX,
    is_refusal: |status| status == 410,
};

/// Variable with the secret of webhooks. It has no flag, because other users can see flags.
pub(crate) const WEBHOOK_SECRET: &str = "WEFT_WEBHOOK_SECRET";

/// The content of one webhook.
pub(crate) struct Message {
    /// Equal for each repeat, and without a dot.
    pub(crate) id: String,
    /// The name in notes, such as `step 3`.
    pub(crate) name: String,
    /// The type of the event, such as `agreement.step`.
    pub(crate) kind: &'static str,
    pub(crate) time_ms: u64,
    pub(crate) data: Value,
}

pub(crate) struct Webhook {
    endpoint: WebhookEndpoint,
    output: Output,
}

impl Webhook {
    pub(crate) fn open(
        url: &str,
        secret_file: Option<&Path>,
        authorities: Authorities,
        output: Output,
    ) -> Result<Self, Failure> {
        let invalid = |cause| Failure::usage(format!("{WEBHOOK_SECRET} is invalid: {cause}"));
        let parse = |text: &str| text.parse::<WebhookSecret>().map_err(|error| error.to_string());
        let secret = match (secret_file, env::var_os(WEBHOOK_SECRET)) {
            (Some(file), _) => Some(load_file(file, "a webhook secret", parse)?),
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

    /// Posts a message until the receiver accepts it. Fails if the receiver answers 410 Gone.
    pub(crate) async fn deliver(&self, message: Message) -> Result<(), Failure> {
        let Message { id, name, kind, time_ms, data } = message;
        let time = i64::try_from(time_ms).map_err(Failure::failed)?;
        let time = Timestamp::from_millisecond(time).map_err(Failure::failed)?.to_string();
        let body = json!({ "type": kind, "timestamp": time, "data": data }).to_string();
        let to = self.endpoint.origin();
        let note = |cause: &str, pause: Duration| {
            self.output.note(&format!("note: {name} to {to}: {cause}; retry in {pause:?}"));
        };
        self.endpoint.deliver(&id, &body, RETRY, note).await.map_err(|_| {
            Failure::new(Exit::Refused, format!("{to} answered 410: it wants no more webhooks"))
                .next(format!("correct --post; the next start sends {name} again"))
        })
    }
}
