//! E-mail: submits reports to an SMTP server, as plain text.
//!
//! Invariants: a password is sent only inside of TLS. No header has the text of a reading.

use std::time::Duration;

use axum::http::Uri;
use mail_send::{
    SmtpClient, SmtpClientBuilder,
    mail_builder::{MessageBuilder, headers::raw::Raw},
};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use weft_client::host::{content::foreign, webhook::FailedAttempt};

use super::outbox::Entry;

/// Limit of a whole submission, and of its last command.
const SUBMIT_TIME: Duration = Duration::from_secs(60);
const QUIT_TIME: Duration = Duration::from_secs(2);

/// Characters of a server's refusal that are shown.
const CAUSE_CHARS_MAX: usize = 300;

/// An address, and the server that takes e-mail for it. Has no debug output.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mailbox {
    pub to: String,
    /// The default is `user` if that is an address, or else `to`.
    pub from: Option<String>,
    /// `smtps://HOST`, `smtp://HOST` or `smtp+plain://HOST`, each with an optional port.
    pub server: String,
    pub user: Option<String>,
    pub password: Option<String>,
}

/// A checked mailbox.
pub(super) struct Mailer<'a> {
    mailbox: &'a Mailbox,
    from: &'a str,
    host: String,
    port: u16,
    security: Security,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Security {
    Tls,
    /// A server that does not offer STARTTLS gets nothing.
    StartTls,
    Plain,
}

impl<'a> Mailer<'a> {
    pub(super) fn new(mailbox: &'a Mailbox) -> Result<Self, String> {
        let Mailbox { to, from, server, user, password } = mailbox;
        let from = from.as_ref().or(user.as_ref().filter(|user| is_address(user))).unwrap_or(to);
        if let Some(wrong) = [to, from].into_iter().find(|address| !is_address(address)) {
            return Err(format!("{wrong:?} is not one e-mail address, such as anna@example.org"));
        }
        let expected = "the mail server is not smtps://HOST, smtp://HOST or smtp+plain://HOST, \
                        with an optional port and without a user";
        let uri = server.parse::<Uri>().map_err(|_| expected)?;
        let (security, default_port) = match uri.scheme_str() {
            Some("smtps") => (Security::Tls, 465),
            Some("smtp") => (Security::StartTls, 587),
            Some("smtp+plain") => (Security::Plain, 25),
            _ => return Err(expected.to_owned()),
        };
        let host = uri.host().unwrap_or_default().to_owned();
        let port = uri.port_u16().unwrap_or(default_port);
        let rest = server.split_once("://").map_or("", |(_, rest)| rest.trim_end_matches('/'));
        if host.is_empty() || (rest != host && rest != format!("{host}:{port}")) {
            return Err(expected.to_owned());
        }
        if user.is_some() != password.is_some() || password.as_deref() == Some("") {
            return Err("the login at a mail server needs both a user and a password".to_owned());
        }
        if password.is_some() && security == Security::Plain {
            return Err("a password needs TLS, so smtps:// or smtp://".to_owned());
        }
        Ok(Self { mailbox, from, host, port, security })
    }

    /// Sends one e-mail with all `entries`.
    pub(super) async fn send(&self, site: &str, entries: &[Entry]) -> Result<(), FailedAttempt> {
        let Some(message) = self.compose(site, entries) else { return Ok(()) };
        let mut builder =
            SmtpClientBuilder::new(self.host.as_str(), self.port).map_err(FailedAttempt::new)?;
        builder.tls_hostname = self.host.trim_matches(['[', ']']);
        builder.tls_implicit = self.security == Security::Tls;
        if let Some(login) = self.mailbox.user.as_deref().zip(self.mailbox.password.as_deref()) {
            builder = builder.credentials(login);
        }
        let submitted = timeout(SUBMIT_TIME, async {
            match self.security {
                Security::Plain => submit(builder.connect_plain().await?, message).await,
                _ => submit(builder.connect().await?, message).await,
            }
        });
        let result = Box::pin(submitted).await.unwrap_or(Err(mail_send::Error::Timeout));
        result.map_err(|error| FailedAttempt {
            is_refusal: is_refusal(&error),
            ..FailedAttempt::new(self.describe(&error))
        })
    }

    fn compose(&self, site: &str, entries: &[Entry]) -> Option<MessageBuilder<'a>> {
        let (first, further) = entries.split_first()?;
        let most_urgent = entries.iter().find(|entry| entry.is_alarm()).unwrap_or(first);
        let mut subject = format!("[{site}] {}", most_urgent.content().title());
        if !further.is_empty() {
            subject += &format!(", and {} more", further.len());
        }
        let lines = entries.iter().map(|entry| entry.content().text() + "\r\n");
        let (_, domain) = self.from.rsplit_once('@')?;
        // Mail programs hide a repeated id, so a retry with further reports needs another one.
        let id = format!("{}.{}@{domain}", first.id, entries.last()?.id);
        let message = MessageBuilder::new()
            .from(self.from)
            .to(self.mailbox.to.as_str())
            .message_id(id)
            .subject(subject)
            .header("Auto-Submitted", Raw::new("auto-generated"))
            .text_body(String::from_iter(lines));
        Some(message)
    }

    fn describe(&self, error: &mail_send::Error) -> String {
        use mail_send::Error::{AuthenticationFailed, Io, MissingStartTls, UnexpectedReply};

        let cause = match error {
            // The text of such a reply can repeat the login.
            AuthenticationFailed(reply) => format!("SMTP {}: the login was refused", reply.code),
            UnexpectedReply(reply) => format!("SMTP {}: {}", reply.code, reply.message),
            MissingStartTls => "the server offers no TLS, which only smtp+plain:// allows".into(),
            Io(error) => error.to_string(),
            other => other.to_string(),
        };
        let start = String::from_iter(cause.chars().take(CAUSE_CHARS_MAX));
        format!("{}:{}: {}", self.host, self.port, foreign::line(&start))
    }
}

/// Whether the reply is one with which filters reject the content of an e-mail.
const fn is_refusal(error: &mail_send::Error) -> bool {
    let mail_send::Error::UnexpectedReply(reply) = error else { return false };
    matches!(reply.code, 550 | 552 | 554)
}

async fn submit<T: AsyncRead + AsyncWrite + Unpin>(
    mut client: SmtpClient<T>,
    message: MessageBuilder<'_>,
) -> mail_send::Result<()> {
    client.send(message).await?;
    // The server has the e-mail, whatever it answers now.
    let _ = timeout(QUIT_TIME, client.quit()).await;
    Ok(())
}

/// The library puts an address into its commands unchanged, so only the plain form is allowed.
fn is_address(text: &str) -> bool {
    let is_plain = |part: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-+='&".contains(&byte);
        !part.is_empty() && part.bytes().all(is_allowed)
    };
    text.split_once('@').is_some_and(|(local, domain)| is_plain(local) && is_plain(domain))
}
