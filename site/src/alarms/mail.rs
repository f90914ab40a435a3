//! E-mail: submits plain text with attachments to an SMTP server.
//!
//! Invariants: a password is sent only inside of TLS. No cause has the password.

use std::time::Duration;

use axum::http::Uri;
use mail_send::{
    SmtpClient, SmtpClientBuilder,
    mail_builder::{MessageBuilder, headers::raw::Raw},
};
use rustls::{CertificateError, Error as TlsError};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use tokio_rustls::TlsConnector;
use weft_api::{content::foreign, webhook::FailedAttempt};

use super::{mail_tls, receiver::REPAIR_PAUSE};

/// Limit of look-up, connection, TLS and login together.
const CONNECT_TIME: Duration = Duration::from_secs(60);

/// Limit of the transfer. RFC 5321 gives a server 10 minutes for its answer to the content, because
/// a client that leaves sooner causes duplicates.
const SUBMIT_TIME: Duration = Duration::from_secs(600);
const QUIT_TIME: Duration = Duration::from_secs(2);

/// Maximum size of the attachments of one e-mail. Base64 makes them 25 MB, a common limit.
pub(crate) const ATTACHMENT_BYTES_MAX: usize = 18_000_000;

/// The name in `EHLO` of a machine without a domain. RFC 5321 allows no bare host name.
const ADDRESS_LITERAL: &str = "[127.0.0.1]";

/// Characters of a server's refusal that are shown.
const CAUSE_CHARS_MAX: usize = 300;

/// An address, and the server that takes e-mail for it. Has no debug output.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Mailbox {
    pub to: String,
    /// The default is `user` if that is an address, or else `to`.
    pub from: Option<String>,
    /// `smtps://HOST`, `smtp://HOST` or `smtp+plain://HOST`, each with an optional port.
    pub server: String,
    pub user: Option<String>,
    pub password: Option<String>,
    /// PEM of the server's certificate or of its authority, in place of those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
}

pub(crate) struct Mail {
    /// The part of the `Message-ID` before the domain. Mail programs hide a repeated one.
    pub(crate) id: String,
    pub(crate) subject: String,
    pub(crate) text: String,
    pub(crate) attachments: Vec<Attachment>,
}

pub(crate) struct Attachment {
    pub(crate) name: String,
    pub(crate) media_type: &'static str,
    pub(crate) bytes: Vec<u8>,
}

/// A checked mailbox.
pub(super) struct Mailer<'a> {
    mailbox: &'a Mailbox,
    from: &'a str,
    host: String,
    port: u16,
    security: Security,
    connector: Option<TlsConnector>,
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
        let Mailbox { to, from, server, user, password, certificate } = mailbox;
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
        if certificate.is_some() && security == Security::Plain {
            return Err("a certificate needs TLS, so smtps:// or smtp://".to_owned());
        }
        let connector = certificate.as_deref().map(mail_tls::connector).transpose()?;
        Ok(Self { mailbox, from, host, port, security, connector })
    }

    /// Makes one attempt.
    pub(super) async fn send(&self, mail: &Mail) -> Result<(), FailedAttempt> {
        let bytes: usize = mail.attachments.iter().map(|it| it.bytes.len()).sum();
        if bytes > ATTACHMENT_BYTES_MAX {
            let cause = format!(
                "the attachments have {bytes} bytes, and an e-mail takes {ATTACHMENT_BYTES_MAX}"
            );
            return Err(FailedAttempt { is_refusal: true, ..FailedAttempt::new(cause) });
        }
        let builder = self.client_builder().map_err(FailedAttempt::new)?;
        let message = self.compose(mail);
        let result = match self.security {
            Security::Plain => Box::pin(submit(builder.connect_plain(), message)).await,
            _ => Box::pin(submit(builder.connect(), message)).await,
        };
        result.map_err(|error| FailedAttempt {
            cause: self.describe(&error),
            pause: if is_refused_login(&error) { REPAIR_PAUSE } else { Duration::ZERO },
            is_refusal: is_refusal(&error),
        })
    }

    fn client_builder(&self) -> Result<SmtpClientBuilder<&str>, String> {
        let mut builder = SmtpClientBuilder::new(self.host.as_str(), self.port)?;
        builder.tls_hostname = self.host.trim_matches(['[', ']']);
        builder.tls_implicit = self.security == Security::Tls;
        if let Some(connector) = &self.connector {
            builder.tls_connector = connector.clone();
        }
        if !is_domain(&builder.local_host) {
            ADDRESS_LITERAL.clone_into(&mut builder.local_host);
        }
        if let Some(login) = self.mailbox.user.as_deref().zip(self.mailbox.password.as_deref()) {
            builder = builder.credentials(login);
        }
        Ok(builder)
    }

    fn compose<'m>(&'m self, mail: &'m Mail) -> MessageBuilder<'m> {
        let domain = self.from.rsplit('@').next().unwrap_or_default();
        // A mail program would decode `=?` as the start of any text, also of a line break.
        let subject = foreign::line(&mail.subject).replace("=?", "= ?");
        let mut message = MessageBuilder::new()
            .from(self.from)
            .to(self.mailbox.to.as_str())
            .message_id(format!("{}@{domain}", mail.id))
            .subject(subject)
            .header("Auto-Submitted", Raw::new("auto-generated"))
            .text_body(mail.text.as_str());
        for Attachment { name, media_type, bytes } in &mail.attachments {
            message = message.attachment(*media_type, name.as_str(), bytes.as_slice());
        }
        message
    }

    fn describe(&self, error: &mail_send::Error) -> String {
        use mail_send::Error::{
            AuthenticationFailed, Io, MissingStartTls, Timeout, Tls, UnexpectedReply,
        };

        let cause = match error {
            // The text of such a reply can repeat the login.
            AuthenticationFailed(reply) => {
                format!("SMTP {}: the login was refused; check user and password", reply.code)
            }
            UnexpectedReply(reply) => format!("SMTP {}: {}", reply.code, reply.message),
            MissingStartTls => "the server offers no TLS, which only smtp+plain:// allows".into(),
            Timeout if self.security != Security::Tls => {
                "no answer; if this port begins with TLS, as 465 does, write smtps://".into()
            }
            Tls(error) => self.describe_tls(error),
            Io(error) => error.to_string(),
            other => other.to_string(),
        };
        let start = String::from_iter(cause.chars().take(CAUSE_CHARS_MAX));
        format!("{}:{}: {}", self.host, self.port, foreign::line(&start))
    }

    fn describe_tls(&self, error: &TlsError) -> String {
        match error {
            TlsError::InvalidMessage(_) if self.security == Security::Tls => {
                "this port does not begin with TLS; write smtp:// for STARTTLS".into()
            }
            // A self-signed certificate is usually marked as an authority, which is `Other`.
            TlsError::InvalidCertificate(
                CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::Other(_),
            ) => "the server's certificate is self-signed or has an unknown authority; give the \
                  receiver that certificate, with --smtp-certificate FILE"
                .into(),
            other => other.to_string(),
        }
    }
}

/// Whether the reply is one with which filters reject the content of an e-mail.
const fn is_refusal(error: &mail_send::Error) -> bool {
    let mail_send::Error::UnexpectedReply(reply) = error else { return false };
    matches!(reply.code, 550 | 552 | 554)
}

/// Whether the login is wrong or missing. A reply below 500 is a temporary failure.
const fn is_refused_login(error: &mail_send::Error) -> bool {
    match error {
        mail_send::Error::AuthenticationFailed(reply) => reply.code >= 500,
        mail_send::Error::UnexpectedReply(reply) => reply.code == 530,
        _ => false,
    }
}

async fn submit<T: AsyncRead + AsyncWrite + Unpin>(
    connect: impl Future<Output = mail_send::Result<SmtpClient<T>>>,
    message: MessageBuilder<'_>,
) -> mail_send::Result<()> {
    let late = |_| mail_send::Error::Timeout;
    let mut client = timeout(CONNECT_TIME, connect).await.map_err(late)??;
    timeout(SUBMIT_TIME, client.send(message)).await.map_err(late)??;
    // The server has the e-mail, whatever it answers now.
    let _ = timeout(QUIT_TIME, client.quit()).await;
    Ok(())
}

fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    name.contains('.') && name.split('.').all(is_label)
}

/// The library puts an address into its commands unchanged, so only the plain form is allowed.
fn is_address(text: &str) -> bool {
    let is_plain = |part: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-+='&".contains(&byte);
        !part.is_empty() && part.bytes().all(is_allowed)
    };
    text.split_once('@').is_some_and(|(local, domain)| is_plain(local) && is_plain(domain))
}

#[cfg(test)]
mod tests;
