//! Standard Webhooks 1.0 of the watchers: signed, and repeated until the receiver accepts.
//!
//! Invariant: neither the secret nor the path of the URL is printed.

use std::{env, path::Path, time::Duration};

use serde_json::Value;
use weft_api::{
    Authorities,
    webhook::{WebhookRetry, WebhookSecret},
};
use weft_core::time::Backoff;
use weft_text::files::load_file;
use weft_watch::webhook::{Content, Format, Target};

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
    target: Target,
    output: Output,
}

impl Webhook {
    pub(crate) fn open(
        url: &str,
        secret_file: Option<&Path>,
        authorities: Authorities,
        output: Output,
    ) -> Result<Self, Failure> {
        let secret = read_secret(secret_file, output)?;
        let secret = secret.map(|text| text.parse()).transpose().map_err(Failure::usage)?;
        Self::new(url, Format::Standard, authorities, secret, output)
    }

    pub(crate) fn new(
        url: &str,
        format: Format,
        authorities: Authorities,
        secret: Option<WebhookSecret>,
        output: Output,
    ) -> Result<Self, Failure> {
        let target = Target::new(url, format, authorities, secret).map_err(|error| {
            Failure::usage(format!("invalid URL of --post: {error}"))
                .next("write one that begins with https:// or http://")
        })?;
        Ok(Self { target, output })
    }

    /// Posts a message until the receiver accepts it. Fails if the receiver answers 410 Gone.
    pub(crate) async fn deliver(&self, message: Message) -> Result<(), Failure> {
        let Message { id, name, kind, time_ms, data } = message;
        let body = self.target.body(&Content { kind, time_ms, data });
        let to = self.target.endpoint.origin();
        let note = |cause: &str, pause: Duration| {
            self.output.note(&format!("note: {name} to {to}: {cause}; retry in {pause:?}"));
        };
        self.target.endpoint.deliver(&id, &body, RETRY, note).await.map_err(|_| {
            Failure::new(Exit::Refused, format!("{to} answered 410: it wants no more webhooks"))
                .next(format!("correct --post; the next start sends {name} again"))
        })
    }
}

/// Returns the text of the valid secret in `file` or in the environment.
pub(crate) fn read_secret(file: Option<&Path>, output: Output) -> Result<Option<String>, Failure> {
    let invalid = |cause| Failure::usage(format!("{WEBHOOK_SECRET} is invalid: {cause}"));
    let check = |text: &str| match text.parse::<WebhookSecret>() {
        Ok(_) => Ok(text.trim().to_owned()),
        Err(error) => Err(error.to_string()),
    };
    Ok(match (file, env::var_os(WEBHOOK_SECRET)) {
        (Some(file), _) => Some(load_file(file, "a webhook secret", check)?),
        (None, Some(text)) => Some(check(&text.to_string_lossy()).map_err(invalid)?),
        (None, None) => {
            output.note(&format!("note: webhooks are not signed; set {WEBHOOK_SECRET}"));
            None
        }
    })
}
