//! Scope of a Grant to read: its streams, and the earliest reading time that it opens.
//!
//! ```text
//! since:1767225600000 hall/*     the streams hall/*, from this time in ms on
//! ```
//!
//! No stream of a gateway has such a name, so a program that does not know the form opens nothing.
//! The ledger compares scopes as texts, so a derived Grant must repeat the time of its parent.
//!
//! Invariant: each Grant of a chain must cover a stream by itself, and the latest time counts.

use std::fmt;

use weft_core::{
    address::Address,
    codec::DecodeError,
    device::{AccessError, Actions, Device, GrantLink, Scope, check_access, check_read_all},
    time::Time,
};

const PREFIX: &str = "since:";

/// The meaning of a scope for the action `read`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadScope {
    /// The name or pattern of the streams.
    pub streams: Scope,
    /// The earliest reading time; `None` for all history.
    pub since: Option<Time>,
}

impl ReadScope {
    /// Creates the scope of `streams` from `since` on.
    pub const fn new(streams: Scope, since: Option<Time>) -> Self {
        Self { streams, since }
    }

    /// Interprets the scope of a Grant.
    pub fn of(scope: &Scope) -> Self {
        let limited = scope.as_str().strip_prefix(PREFIX).and_then(|rest| {
            let (digits, streams) = rest.split_once(' ')?;
            let ms = digits.parse::<u64>().ok().filter(|ms| ms.to_string() == digits)?;
            Some(Self::new(Scope::parse(streams).ok()?, Some(Time::from_millis(ms))))
        });
        limited.unwrap_or_else(|| Self::new(scope.clone(), None))
    }

    /// Returns the scope for a Grant. Fails if time and streams exceed its 64 bytes.
    pub fn to_scope(&self) -> Result<Scope, DecodeError> {
        Scope::parse(&self.to_string())
    }
}

impl fmt::Display for ReadScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.since.iter().try_for_each(|since| write!(f, "{PREFIX}{} ", since.as_millis()))?;
        f.write_str(self.streams.as_str())
    }
}

/// [`check_access`] for the action `read`. Returns the earliest reading time that `chain` opens,
/// which is [`Time::ZERO`] for all history.
pub fn check_read(
    device: &Device,
    chain: &[GrantLink],
    reader: &Address,
    stream: &str,
    now: Time,
) -> Result<Time, AccessError> {
    let (chain, since) = split_times(chain);
    check_access(device, &chain, reader, Actions::READ, stream, now).map(|()| since)
}

/// [`check_read`] for all streams of all devices of `owner`.
pub fn check_read_fleet(
    owner: &Address,
    chain: &[GrantLink],
    reader: &Address,
    now: Time,
) -> Result<Time, AccessError> {
    let (chain, since) = split_times(chain);
    check_read_all(owner, &chain, reader, now).map(|()| since)
}

/// Returns the chain with scopes that name only streams, and the latest of their times.
fn split_times(chain: &[GrantLink]) -> (Vec<GrantLink>, Time) {
    let mut chain = chain.to_vec();
    let mut latest = Time::ZERO;
    for link in &mut chain {
        let ReadScope { streams, since } = ReadScope::of(&link.grant.rights.scope);
        link.grant.rights.scope = streams;
        latest = latest.max(since.unwrap_or_default());
    }
    (chain, latest)
}
