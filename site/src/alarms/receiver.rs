//! Receiver of reports: a webhook, a chat or an e-mail address.
//!
//! Invariant: no name and no error has a password, a secret or the path of a URL.

use serde::{Deserialize, Serialize};
use weft_client::host::{
    Authorities,
    webhook::{FailedAttempt, WebhookSecret, is_exposed},
};
use weft_watch::webhook::{Format, Target};

use super::{
    mail::{Mailbox, Mailer},
    outbox::Entry,
};

/// Maximum number of reports in one e-mail. A power cut makes all sensors silent at once.
const MAIL_REPORTS_MAX: usize = 100;

/// Maximum length of a receiver as JSON.
const RECEIVER_BYTES_MAX: usize = 2_048;

/// Has no debug output, because of its secrets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Receiver {
    Webhook { url: String, secret: Option<String> },
    Slack { url: String },
    Discord { url: String },
    Ntfy { url: String },
    Email(Mailbox),
}

/// The means to reach a receiver.
pub(super) enum Transport<'a> {
    Http(Box<Target>),
    Mail(Mailer<'a>),
}

impl Receiver {
    pub(super) fn name(&self) -> String {
        match self {
            Self::Webhook { url, .. } => format!("webhook at {}", server_of(url)),
            Self::Slack { url } => format!("Slack at {}", server_of(url)),
            Self::Discord { url } => format!("Discord at {}", server_of(url)),
            Self::Ntfy { url } => format!("ntfy at {}", server_of(url)),
            Self::Email(mailbox) => format!("e-mail to {}", mailbox.to),
        }
    }

    /// Number of the reports that one message can have.
    pub(super) const fn reports_max(&self) -> usize {
        if let Self::Email(_) = self { MAIL_REPORTS_MAX } else { 1 }
    }

    /// Checks the receiver, and opens no connection yet.
    pub(super) fn open(&self) -> Result<Transport<'_>, String> {
        if serde_json::to_vec(self).is_ok_and(|json| json.len() > RECEIVER_BYTES_MAX) {
            return Err(format!("a receiver exceeds {RECEIVER_BYTES_MAX} bytes"));
        }
        let http = |url: &str, format, secret| {
            let target = Target::new(url, format, Authorities::default(), secret);
            let target = target.map_err(|cause| format!("invalid URL of a receiver: {cause}"))?;
            if is_exposed(url) && authority_of(url).contains('@') {
                return Err("a password needs TLS, so a URL with https://".to_owned());
            }
            Ok(Transport::Http(target.into()))
        };
        match self {
            Self::Webhook { url, secret } => {
                let secret = secret.as_deref().map(str::parse::<WebhookSecret>).transpose();
                let secret = secret.map_err(|error| format!("invalid webhook secret: {error}"))?;
                http(url, Format::Standard, secret)
            }
            Self::Slack { url } => http(url, Format::Slack, None),
            Self::Discord { url } => http(url, Format::Discord, None),
            Self::Ntfy { url } => http(url, Format::Ntfy, None),
            Self::Email(mailbox) => Mailer::new(mailbox).map(Transport::Mail),
        }
    }

    /// Makes one attempt to deliver `entries` from the site with the name `site`.
    pub(super) async fn send(&self, site: &str, entries: Vec<Entry>) -> Result<(), FailedAttempt> {
        match self.open().map_err(FailedAttempt::new)? {
            Transport::Mail(mailer) => mailer.send(site, &entries).await,
            Transport::Http(target) => {
                for entry in entries {
                    target.endpoint.attempt(&entry.id, &target.body(&entry.content())).await?;
                }
                Ok(())
            }
        }
    }
}

/// Host and port, without the user and the password before them.
fn server_of(url: &str) -> String {
    let host = authority_of(url).rsplit('@').next().unwrap_or_default();
    if is_exposed(url) { format!("{host} (not encrypted)") } else { host.to_owned() }
}

fn authority_of(url: &str) -> &str {
    let rest = url.split_once(':').map_or("", |(_, rest)| rest.trim_start_matches(['/', '\\']));
    rest.split(['/', '\\', '?', '#']).next().unwrap_or_default()
}
