//! Authorization: the content that the client of a request may read.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use axum::http::StatusCode;
use weft_api::{ReadRights, codes};
use weft_core::{
    address::Address,
    tx::{ContentType, Data},
};

use super::grant_token::GrantAccess;
use crate::{
    api::http::problem::{ApiResult, Problem},
    ops::tokens::{Scope, TokenName},
};

/// Client of a request. Handlers receive the reader as an extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Any client of an open node, or the node itself.
    Unrestricted,
    /// Client with a valid token.
    Token { name: TokenName, scope: Arc<Scope>, filter: TokenFilter },
    /// Client with a valid grant token, which opens queries by time alone.
    Grant(Arc<GrantAccess>),
    /// Client without a valid token, with the reason.
    Unknown(Arc<Problem>),
}

/// Whether the token with a name may read a stream that its scope has.
pub(crate) type StreamTest = dyn Fn(&str, &str) -> bool + Send + Sync;

/// Whether a reading with this issuer and content type is a public one of `PARTNER/STREAM`.
pub(crate) type SharedTest = dyn Fn(&str, Address, ContentType) -> bool + Send + Sync;

/// Applies the scopes of tokens to the devices of a site. Empty unless the node is part of one.
#[derive(Clone, Default)]
pub(crate) struct TokenFilter(Arc<SiteTests>);

#[derive(Default)]
struct SiteTests {
    stream: OnceLock<Box<StreamTest>>,
    shared: OnceLock<Arc<SharedTest>>,
}

impl TokenFilter {
    /// Only the first call has an effect.
    pub(crate) fn set(&self, test: Box<StreamTest>) {
        self.0.stream.get_or_init(|| test);
    }

    /// Only the first call has an effect.
    pub(crate) fn set_shared(&self, test: Arc<SharedTest>) {
        self.0.shared.get_or_init(|| test);
    }

    fn admits(&self, name: &TokenName, stream: &str) -> bool {
        self.0.stream.get().is_none_or(|test| test(&name.to_string(), stream))
    }
}

impl PartialEq for TokenFilter {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TokenFilter {}

impl fmt::Debug for TokenFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenFilter").field("is_set", &self.0.stream.get().is_some()).finish()
    }
}

/// The access of a token to the public readings of the devices that partners share with a site.
#[derive(Clone)]
pub(crate) struct SharedAccess {
    rights: ReadRights,
    is_shared: Arc<SharedTest>,
}

impl SharedAccess {
    /// Whether the token opens a reading of the ledger under a name `PARTNER/STREAM`.
    pub(crate) fn opens(&self, issuer: Address, data: &Data) -> bool {
        let names = self.rights.shared_names(data.stream.as_str());
        names.iter().any(|name| (self.is_shared)(name, issuer, data.content_type))
    }
}

impl Reader {
    /// Whether the client may read all content.
    pub(crate) fn reads_all(&self) -> bool {
        match self {
            Self::Unrestricted => true,
            Self::Token { scope, .. } => scope.all,
            Self::Grant(_) | Self::Unknown(_) => false,
        }
    }

    /// Whether the client may read a stream of every issuer.
    pub(crate) fn reads(&self, stream: &str) -> bool {
        let Self::Token { name, scope, filter } = self else { return self.reads_all() };
        (scope.all || scope.read.iter().any(|pattern| pattern.matches(stream)))
            && filter.admits(name, stream)
    }

    /// `None` unless the client has a token of a site.
    pub(crate) fn shared_access(&self) -> Option<SharedAccess> {
        let Self::Token { filter, .. } = self else { return None };
        let is_shared = filter.0.shared.get()?.clone();
        Some(SharedAccess { rights: self.local_rights(), is_shared })
    }

    /// The readings that the client may get from the gateway of a site.
    pub(crate) fn local_rights(&self) -> ReadRights {
        match self {
            Self::Unrestricted => ReadRights::LOGIN,
            Self::Token { name, scope, filter } => {
                let mut patterns = scope.read.clone();
                if scope.all {
                    patterns.push("*".parse().expect("a valid pattern"));
                }
                let name = name.clone();
                let filter = filter.clone();
                ReadRights::of_token(patterns, move |stream| filter.admits(&name, stream))
            }
            Self::Grant(_) | Self::Unknown(_) => ReadRights::default(),
        }
    }

    /// Refuses a client without a valid token.
    pub(crate) fn require_token(&self) -> ApiResult<()> {
        match self {
            Self::Unknown(problem) => Err(Problem::clone(problem)),
            Self::Unrestricted | Self::Token { .. } | Self::Grant(_) => Ok(()),
        }
    }

    /// Refuses a grant token.
    pub(crate) fn require_no_grant(&self) -> ApiResult<()> {
        if let Self::Grant(access) = self { Err(access.refusal()) } else { Ok(()) }
    }

    /// Refuses a client that may not query a stream by time. Returns the limits of a grant token.
    pub(crate) fn require_query(&self, stream: &str) -> ApiResult<Option<&GrantAccess>> {
        match self {
            Self::Grant(access) if access.scope.matches(stream) => Ok(Some(access)),
            _ => self.require_stream(stream).map(|()| None),
        }
    }

    /// Refuses a client that may not read a stream, whether the stream exists or not.
    pub(crate) fn require_stream(&self, stream: &str) -> ApiResult<()> {
        if let Self::Token { name, filter, .. } = self
            && !filter.admits(name, stream)
        {
            let detail = format!(
                "token {name} is older than the device of {stream:?}; the owner of the site can \
                 extend it with `weft device rights DEVICE --inherit`"
            );
            return Err(Problem::new(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail));
        }
        if self.reads(stream) { Ok(()) } else { self.refuse(&format!("for stream {stream:?}")) }
    }

    /// Refuses a client that may not read all content.
    pub(crate) fn require_all(&self) -> ApiResult<()> {
        if self.reads_all() { Ok(()) } else { self.refuse("with --all") }
    }

    fn refuse(&self, needed: &str) -> ApiResult<()> {
        self.require_no_grant()?;
        let Self::Token { name, scope, .. } = self else { return self.require_token() };
        let patterns: Vec<_> = scope.read.iter().map(ToString::to_string).collect();
        let detail = format!(
            "token {name} opens only the readings of {}; ask the operator for a token {needed}",
            patterns.join(", ")
        );
        Err(Problem::new(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail))
    }
}
