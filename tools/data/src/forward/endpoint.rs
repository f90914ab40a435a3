//! Endpoint and errors of a target, for all protocols.

use std::fmt::Display;

use percent_encoding::percent_decode_str;
use url::Url;
use weft_job::Remote;

use super::message::Message;
use crate::{failure::Failure, remote::variable};

/// Parsed URL with its credentials.
pub(super) struct Endpoint<'a> {
    pub(super) remote: &'a Remote,
    pub(super) url: Url,
    pub(super) is_tls: bool,
}

impl Endpoint<'_> {
    pub(super) fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }

    /// The path of the URL as a prefix or topic.
    pub(super) fn topic(&self) -> String {
        let path = percent_decode_str(self.url.path().trim_matches('/')).decode_utf8_lossy();
        if path.is_empty() { "weft".to_owned() } else { path.into_owned() }
    }

    /// The user of the URL, and the password of the environment. Either can be missing.
    pub(super) fn login(&self) -> (Option<String>, Option<String>) {
        let user = percent_decode_str(self.url.username()).decode_utf8_lossy().into_owned();
        (Some(user).filter(|user| !user.is_empty()), variable(self.remote, "WEFT_TARGET_PASSWORD"))
    }
}

/// Error of a target.
pub(super) enum SendError {
    /// A retry on a new connection can succeed.
    Transient(String),
    /// The target refuses the message with this id permanently.
    Refused { id: String, cause: String },
    /// The user must change the target or the arguments.
    Fatal(Failure),
}

impl SendError {
    pub(super) fn transient(cause: impl Display) -> Self {
        Self::Transient(cause.to_string())
    }

    pub(super) fn refused(message: &Message, cause: impl Display) -> Self {
        Self::Refused { id: message.id.clone(), cause: cause.to_string() }
    }
}

impl From<Failure> for SendError {
    fn from(failure: Failure) -> Self {
        Self::Fatal(failure)
    }
}
