//! Arguments that describe receivers of alarms: e-mail addresses, chats and webhooks.

use std::{
    env,
    path::{Path, PathBuf},
};

use weft_site::alarms::{Mailbox, Receiver};
use weft_text::files::load_file;

use crate::{failure::Failure, output::Output, webhook::read_secret};

/// Variable with the password of the mail server. It has no flag, because other users see flags.
pub(crate) const SMTP_PASSWORD: &str = "WEFT_SMTP_PASSWORD";

#[derive(Debug, clap::Args)]
pub(crate) struct ReceiverArgs {
    /// Send e-mail to this address
    #[arg(long, value_name = "ADDRESS", requires = "smtp")]
    email: Vec<String>,
    /// Mail server: smtps://HOST (TLS, port 465), smtp://HOST (STARTTLS, port 587) or
    /// smtp+plain://HOST (no TLS, port 25); HOST:PORT selects another port
    #[arg(long, value_name = "URL", requires = "email")]
    smtp: Option<String>,
    /// PEM file with the certificate of a self-signed mail server, or with its authority
    #[arg(long, value_name = "FILE", requires = "smtp")]
    smtp_certificate: Option<PathBuf>,
    /// User at the mail server
    #[arg(long, value_name = "NAME", requires = "smtp")]
    smtp_user: Option<String>,
    /// File with the password of that user [default: the variable WEFT_SMTP_PASSWORD]
    #[arg(long, value_name = "FILE", requires = "smtp_user")]
    password_file: Option<PathBuf>,
    /// Sender of the e-mail [default: the user if that is an address, or else the recipient]
    #[arg(long, value_name = "ADDRESS", requires = "smtp")]
    from: Option<String>,
    /// Post to this incoming webhook of Slack
    #[arg(long, value_name = "URL|@FILE")]
    slack: Vec<String>,
    /// Post to this webhook of Discord
    #[arg(long, value_name = "URL|@FILE")]
    discord: Vec<String>,
    /// Publish to this topic of ntfy, such as `https://ntfy.sh/TOPIC`
    #[arg(long, value_name = "URL|@FILE")]
    ntfy: Vec<String>,
    /// Deliver each report to this URL as a Standard Webhook
    #[arg(long, value_name = "URL|@FILE")]
    post: Vec<String>,
    /// File with the secret that signs the webhooks [default: the variable WEFT_WEBHOOK_SECRET]
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
}

impl ReceiverArgs {
    pub(crate) fn into_receivers(self, output: Output) -> Result<Vec<Receiver>, Failure> {
        let password = self.password()?;
        let as_text = |text: &str| Ok::<_, String>(text.trim_start_matches('\u{feff}').to_owned());
        let load = |file: &PathBuf| load_file(file, "a certificate", as_text);
        let certificate = self.smtp_certificate.as_ref().map(load).transpose()?;
        let mailbox = |to| Mailbox {
            to,
            from: self.from.clone(),
            server: self.smtp.clone().unwrap_or_default(),
            user: self.smtp_user.clone(),
            password: password.clone(),
            certificate: certificate.clone(),
        };
        let mut receivers =
            Vec::from_iter(self.email.into_iter().map(mailbox).map(Receiver::Email));
        receivers.extend(read_urls(self.slack)?.map(|url| Receiver::Slack { url }));
        receivers.extend(read_urls(self.discord)?.map(|url| Receiver::Discord { url }));
        receivers.extend(read_urls(self.ntfy)?.map(|url| Receiver::Ntfy { url }));
        if !self.post.is_empty() {
            let secret = read_secret(self.secret_file.as_deref(), output)?;
            let webhook = |url| Receiver::Webhook { url, secret: secret.clone() };
            receivers.extend(read_urls(self.post)?.map(webhook));
        }
        Ok(receivers)
    }

    fn password(&self) -> Result<Option<String>, Failure> {
        let Some(user) = &self.smtp_user else { return Ok(None) };
        let Some(file) = &self.password_file else {
            return env::var(SMTP_PASSWORD).map(Some).map_err(|_| {
                Failure::usage(format!("the password of {user} is missing"))
                    .next(format!("set {SMTP_PASSWORD}, or pass --password-file FILE"))
            });
        };
        read_first_line(file, "a password").map(Some)
    }
}

/// Replaces each `@FILE` by the URL in that file. Such a URL is a secret, and others see flags.
fn read_urls(arguments: Vec<String>) -> Result<impl Iterator<Item = String>, Failure> {
    let read = |argument: String| match argument.strip_prefix('@') {
        Some(file) => read_first_line(file.as_ref(), "a URL").map(|url| url.trim().to_owned()),
        None => Ok(argument),
    };
    Ok(arguments.into_iter().map(read).collect::<Result<Vec<_>, _>>()?.into_iter())
}

fn read_first_line(file: &Path, content: &str) -> Result<String, Failure> {
    let first_line = |text: &str| {
        let line = text.trim_start_matches('\u{feff}').lines().next();
        line.map(str::to_owned).ok_or("the file is empty")
    };
    Ok(load_file(file, content, first_line)?)
}
