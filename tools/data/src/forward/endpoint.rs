//! Endpoint and errors of a target, for all protocols.

use std::{fmt::Display, time::Duration};

use percent_encoding::percent_decode_str;
use tokio::time::timeout;
use weft_job::Remote;

use super::{address::TargetAddress, message::Message, partitioner::Partitioner};
use crate::{failure::Failure, remote::variable};

/// Address of a target, with its credentials and the settings of the connector.
pub(super) struct Endpoint<'a> {
    pub(super) remote: &'a Remote,
    pub(super) address: TargetAddress,
    /// Start of the genesis id, which distinguishes the message ids of two networks.
    pub(super) network: String,
    pub(super) partitioner: Partitioner,
    /// Whether the job must end by itself.
    pub(super) once: bool,
}

impl Endpoint<'_> {
    /// Tries the servers in their order, until one is available.
    pub(super) async fn connect_any<T>(
        &self,
        connect: impl AsyncFn(&str, u16) -> Result<T, SendError>,
    ) -> Result<T, SendError> {
        let mut causes = Vec::new();
        for (host, port) in self.address.hosts() {
            match connect(host, port).await {
                Err(SendError::Transient(cause)) => causes.push(cause),
                result => return result,
            }
        }
        causes.dedup();
        Err(SendError::Transient(causes.join("; ")))
    }

    /// The path of the URL as a prefix or topic.
    pub(super) fn topic(&self) -> String {
        let path =
            percent_decode_str(self.address.url.path().trim_matches('/')).decode_utf8_lossy();
        if path.is_empty() { "weft".to_owned() } else { path.into_owned() }
    }

    /// The user of the URL, and the password of the environment. Either can be missing.
    pub(super) fn login(&self) -> (Option<String>, Option<String>) {
        let user = percent_decode_str(self.address.url.username()).decode_utf8_lossy().into_owned();
        (Some(user).filter(|user| !user.is_empty()), variable(self.remote, "WEFT_TARGET_PASSWORD"))
    }
}

/// Numbers of messages by their outcome.
#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    pub(super) accepted: usize,
    /// Samples that Prometheus does not store.
    pub(super) refused: usize,
    /// Messages of `--skip` or of another issuer, and those that Prometheus does not get.
    pub(super) skipped: usize,
}

impl Totals {
    pub(super) const fn add(&mut self, other: Self) {
        self.accepted += other.accepted;
        self.refused += other.refused;
        self.skipped += other.skipped;
    }
}

/// Error of a target.
pub(super) enum SendError {
    /// A retry on a new connection can succeed.
    Transient(String),
    /// The target refuses the message with this id permanently.
    Refused { id: String, cause: String },
    /// The target refuses one of the messages permanently, and does not name the message.
    RefusedUnnamed(String),
    /// The settings do not fit the target. After a first delivery, a deployment can be the cause.
    Mismatch(Failure),
    /// No retry can succeed.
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
        Self::Mismatch(failure)
    }
}

pub(super) async fn in_time<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, SendError>>,
) -> Result<T, SendError> {
    timeout(limit, work).await.map_err(|_| SendError::transient("timeout"))?
}
