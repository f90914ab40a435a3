//! Receiver of reports: a webhook, a chat or an e-mail address.
//!
//! Invariant: no name and no error has a password, a secret or the path of a URL.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_api::{
    Authorities,
    webhook::{FailedAttempt, WebhookSecret, is_exposed},
};
use weft_watch::webhook::{Format, Target};

use super::{
    delivery::Service,
    mail::{Mailbox, Mailer},
    message::Writer,
    outbox::{ENTRIES_MAX, Entry},
    quota::{DailyQuota, Rate},
};

/// Maximum length of a receiver as JSON.
const RECEIVER_BYTES_MAX: usize = 4_096;

/// ntfy.sh takes 250 messages a day from one IP address, and one request per 5 s. This quota makes
/// 239, which leaves room for tests.
const NTFY_QUOTA: DailyQuota =
    DailyQuota { burst: 20, refill_ms: 600_000, reserve: 75, is_pooled: false };
const NTFY_GAP_MS: u64 = 5_000;
const NTFY_PUBLIC_HOST: &str = "ntfy.sh";

/// Makes 383 e-mails a day. Common providers allow 500.
const MAIL_QUOTA: DailyQuota =
    DailyQuota { burst: 20, refill_ms: 300_000, reserve: 75, is_pooled: false };

/// Slack takes one message per second, and a channel of Discord 30 per minute.
const CHAT_GAP_MS: u64 = 2_000;

/// Pause after an error that only a person can repair. Servers ban an address after three to five
/// failed logins in 10 minutes.
pub(super) const REPAIR_PAUSE: Duration = Duration::from_secs(1_800);

/// Pause after HTTP 429 of ntfy, which states none, and bans an address that keeps trying.
const NTFY_LIMIT_PAUSE: Duration = Duration::from_secs(30);

/// Longest pause that a receiver can request.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// Has no debug output, because of its secrets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Receiver {
    Webhook {
        url: String,
        /// `whsec_` and Base64.
        secret: Option<String>,
    },
    Slack {
        url: String,
    },
    Discord {
        url: String,
    },
    Ntfy {
        url: String,
    },
    Email(Mailbox),
    /// In a rule: the receiver that the site has under this name.
    Named {
        name: String,
    },
}

/// The member `kind` of a receiver.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReceiverKind {
    Webhook,
    Slack,
    Discord,
    Ntfy,
    Email,
    Named,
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
            Self::Named { name } => name.clone(),
        }
    }

    /// Whether both reach the same mailbox or URL.
    pub(super) fn has_address_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Webhook { url, .. }, Self::Webhook { url: other, .. }) => url == other,
            (Self::Email(mailbox), Self::Email(other)) => mailbox.to == other.to,
            _ => self == other,
        }
    }

    /// Takes the settings that this receiver lacks from the one that it replaces. A login and a
    /// certificate go to no other mail server.
    pub(super) fn keep_settings_of(&mut self, replaced: &Self) {
        match (self, replaced.clone()) {
            (Self::Webhook { secret, .. }, Self::Webhook { secret: kept, .. }) => {
                *secret = secret.take().or(kept);
            }
            (Self::Email(new), Self::Email(old)) if new.server == old.server => {
                if new.user.is_none() {
                    new.user = old.user;
                    new.password = old.password;
                }
                new.from = new.from.take().or(old.from);
                new.certificate = new.certificate.take().or(old.certificate);
            }
            _ => {}
        }
    }

    pub(super) const fn kind(&self) -> ReceiverKind {
        match self {
            Self::Webhook { .. } => ReceiverKind::Webhook,
            Self::Slack { .. } => ReceiverKind::Slack,
            Self::Discord { .. } => ReceiverKind::Discord,
            Self::Ntfy { .. } => ReceiverKind::Ntfy,
            Self::Email(_) => ReceiverKind::Email,
            Self::Named { .. } => ReceiverKind::Named,
        }
    }

    pub(super) fn service(&self) -> Service {
        let for_people =
            |gap_ms, daily| Service { reports_max: ENTRIES_MAX, rate: Rate { gap_ms, daily } };
        match self {
            Self::Webhook { .. } | Self::Named { .. } => {
                Service { reports_max: 1, rate: Rate { gap_ms: 0, daily: None } }
            }
            Self::Slack { .. } | Self::Discord { .. } => for_people(CHAT_GAP_MS, None),
            Self::Ntfy { url } => {
                let host = host_of(url).split(':').next().unwrap_or_default();
                let is_pooled = host.trim_end_matches('.').eq_ignore_ascii_case(NTFY_PUBLIC_HOST);
                for_people(NTFY_GAP_MS, Some(DailyQuota { is_pooled, ..NTFY_QUOTA }))
            }
            Self::Email(_) => for_people(0, Some(MAIL_QUOTA)),
        }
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
            Self::Named { .. } => Err("the receiver has no URL and no e-mail address".to_owned()),
        }
    }

    /// Makes one attempt to deliver `entries` in one message.
    pub(super) async fn send(
        &self,
        writer: &Writer,
        entries: &[Entry],
    ) -> Result<(), FailedAttempt> {
        let Some(first) = entries.first() else { return Ok(()) };
        let target = match self.open().map_err(FailedAttempt::new)? {
            Transport::Mail(mailer) => return mailer.send(&writer.mail(entries)).await,
            Transport::Http(target) => target,
        };
        let body = match self {
            Self::Webhook { .. } => target.body(&writer.webhook(first)),
            _ => target.chat_body(&writer.chat(entries)),
        };
        let result = target.endpoint.attempt_with_answer(&first.id, &body).await;
        result.map_err(|(failed, answer)| match answer {
            Some(answer) => self.classify(failed, answer.status, answer.retry_after),
            None => failed,
        })
    }

    /// Sets the pause that the documentation of the service demands after this status.
    pub(super) fn classify(
        &self,
        failed: FailedAttempt,
        status: u16,
        retry_after: Option<Duration>,
    ) -> FailedAttempt {
        let requested = retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
        match (self, status) {
            (Self::Discord { .. }, 401 | 404)
            | (Self::Slack { .. } | Self::Webhook { .. }, 410) => {
                let cause = format!("{}; nothing more is sent until a test succeeds", failed.cause);
                FailedAttempt { pause: Duration::MAX, ..FailedAttempt::new(cause) }
            }
            (Self::Slack { .. }, 404) | (Self::Ntfy { .. }, 401 | 403) => {
                FailedAttempt { pause: REPAIR_PAUSE, ..FailedAttempt::new(failed.cause) }
            }
            (Self::Ntfy { .. }, 429) => {
                FailedAttempt { pause: requested.max(NTFY_LIMIT_PAUSE), ..failed }
            }
            _ => FailedAttempt { pause: requested, ..failed },
        }
    }
}

fn server_of(url: &str) -> String {
    let host = host_of(url);
    if is_exposed(url) { format!("{host} (not encrypted)") } else { host.to_owned() }
}

/// Host and port, without the user and the password before them.
fn host_of(url: &str) -> &str {
    authority_of(url).rsplit('@').next().unwrap_or_default()
}

fn authority_of(url: &str) -> &str {
    let rest = url.split_once(':').map_or("", |(_, rest)| rest.trim_start_matches(['/', '\\']));
    rest.split(['/', '\\', '?', '#']).next().unwrap_or_default()
}
