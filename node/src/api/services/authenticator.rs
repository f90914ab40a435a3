//! Authentication: finds the reader that a token identifies.

use std::{collections::BTreeMap, sync::Arc};

use axum::http::StatusCode;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use weft_api::codes;
use weft_core::time::Time;
use weft_keys::Seed;

use super::{
    grant_token::TokenKey,
    reader::{Reader, TokenFilter},
};
use crate::{
    api::http::problem::{ApiResult, Problem},
    node::StartError,
    ops::{
        config::Config,
        copy::token_salt,
        tokens::{ReaderToken, TokenStore},
    },
};

/// The tokens that a node accepts.
#[derive(Clone)]
pub(crate) struct Authenticator {
    store: TokenStore,
    /// Token for all content, for clients in the process of the node. Never stored.
    pub(crate) internal: ReaderToken,
    pub(crate) grants: TokenKey,
    pub(crate) filter: TokenFilter,
    /// The last use of each stored token since a site has asked, by its name.
    pub(crate) uses: Arc<Mutex<BTreeMap<String, Time>>>,
}

impl Authenticator {
    /// Selects the tokens in the data directory, which this node must have locked.
    pub(crate) fn open(config: &Config, seed: &Seed) -> Result<Self, StartError> {
        let store = TokenStore::new(&config.node.data_dir);
        if let Err(error) = store.record_setting(config.api.readers) {
            tracing::warn!(%error, "cannot record api.readers for `weft token`");
        }
        let internal = ReaderToken::generate("node".parse().expect("a name of letters"))?;
        let salt = token_salt(&config.node.data_dir).map_err(|error| StartError::System {
            what: "the salt of grant tokens",
            cause: error.to_string(),
        })?;
        let grants = TokenKey::derive(seed, &salt);
        Ok(Self { store, internal, grants, filter: TokenFilter::default(), uses: Arc::default() })
    }

    /// Identifies the client that sent `token` at the wall time `now`.
    pub(crate) async fn identify(&self, token: Option<&str>, now: Time) -> Reader {
        self.verify(token, now).await.unwrap_or_else(|problem| Reader::Unknown(Arc::new(problem)))
    }

    async fn verify(&self, token: Option<&str>, now: Time) -> ApiResult<Reader> {
        let unknown =
            || unauthorized("unknown reader token: mistyped, removed, or of another node");
        let token = token.ok_or_else(|| unauthorized("this node requires a reader token"))?;
        let token = ReaderToken::parse(token).ok_or_else(unknown)?;
        if token.has_digest(&self.internal.digest()) {
            return Ok(Reader::Unrestricted);
        }
        let store = self.store.clone();
        let name = token.name().clone();
        let verified = spawn_blocking(move || store.verify(&token)).await;
        let scope = verified.map_err(|_| Problem::stopping())?.map_err(|error| {
            let detail = format!(
                "cannot read the file of this token ({}); the operator can check the file with \
                 `weft token list`",
                error.cause.kind()
            );
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "token_file", detail)
        })?;
        let scope = scope.ok_or_else(unknown)?;
        if scope.is_expired(now) {
            return Err(unauthorized(&format!("reader token {name} has expired")));
        }
        self.uses.lock().insert(name.to_string(), now);
        Ok(Reader::Token { name, scope: Arc::new(scope), filter: self.filter.clone() })
    }
}

fn unauthorized(cause: &str) -> Problem {
    let detail = format!("{cause}; ask the operator of the node for a token");
    Problem::new(StatusCode::UNAUTHORIZED, codes::UNAUTHORIZED, detail)
}
