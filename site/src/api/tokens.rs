//! Reader tokens of the site's node. At a site, they also open private streams.

use std::{io, sync::Arc};

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use weft_api::machine_time;
use weft_node::tokens::{ReaderToken, Scope, TokenFileError, TokenName, TokenStore};
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::{
    LOGIN_PREFIX,
    api::{IssuedToken, ListedToken},
    credentials::CredentialKind,
};
use weft_text::parse::parse_token_pattern;

use super::{Answer, JsonBody, Routes};
use crate::{
    access::{audiences::CREDENTIALS, caller::LoggedIn},
    credentials,
    journal::{Effect, Source},
    site::{Role, Site},
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "credentials";

        /// Creates a reader token, which also opens private streams.
        post "/site/v1/tokens" => create, (CREDENTIALS, Effect::Changes(&[Source::Tokens])), (
            operation_id = "createToken", request_body = ListedToken,
            responses((status = 200, body = IssuedToken)),
        );

        /// Lists the reader tokens.
        get "/site/v1/tokens" => list, (CREDENTIALS, Effect::None), (
            operation_id = "listTokens", responses((status = 200, body = Vec<ListedToken>)),
        );

        /// Removes a reader token.
        delete "/site/v1/tokens/{name}" => remove,
            (CREDENTIALS, Effect::Changes(&[Source::Tokens])), (
            operation_id = "removeToken", responses((status = 200, body = ())),
        );
    }
}

async fn create(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<ListedToken>,
) -> Answer<IssuedToken> {
    let ListedToken { name, read, all, until } = request;
    // A token begins with its name, and the front would take this one for a login.
    if name.starts_with(LOGIN_PREFIX) {
        let cause = format!("only the logins of a site begin with {LOGIN_PREFIX}");
        return Err(Error::usage(cause).next("choose another name").into());
    }
    if all != read.is_empty() {
        return Err(Error::usage("a token needs either `read` or `all`").into());
    }
    let read = read.iter().map(|pattern| parse_token_pattern(&pattern.to_string()));
    let read = read.collect::<Result<_, _>>().map_err(Error::usage)?;
    let scope = Scope { read, all, until };
    if scope.is_expired(machine_time()) {
        return Err(Error::usage("`until` is not in the future").into());
    }
    let token = ReaderToken::generate(parse_name(&name)?).map_err(Error::failed)?;
    store(&site)?.add(&token, &scope).map_err(|error| match error.cause.kind() {
        io::ErrorKind::AlreadyExists => Error::usage(format!("token {name} already exists"))
            .next(format!("choose another name, or first run `weft token remove {name}`")),
        _ => failure(error),
    })?;
    // The token first, so that the end of its login cannot miss it.
    let record = || {
        site.rights.note_token(&name)?;
        credentials::record(&site, &login, CredentialKind::Reader, &name)
    };
    if let Err(error) = record() {
        remove_file(&site, &name)?;
        return Err(error.into());
    }
    Ok(Json(IssuedToken { token: token.as_str().to_owned() }))
}

async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedToken>> {
    Ok(Json(stored(&site)?))
}

pub(crate) fn stored(site: &Site) -> Result<Vec<ListedToken>, Error> {
    let store = store(site)?;
    let mut tokens = Vec::new();
    for name in store.names().map_err(failure)? {
        if let Some(Scope { read, all, until }) = store.scope(&name).map_err(failure)? {
            tokens.push(ListedToken { name: name.to_string(), read, all, until });
        }
    }
    Ok(tokens)
}

async fn remove(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<()> {
    if remove_file(&site, &name)? {
        site.access.update(|access| {
            access.forget_origins(CredentialKind::Reader, &name);
            Ok(())
        })?;
        return Ok(Json(()));
    }
    let error = Error::new(ErrorKind::NotFound, format!("no token with the name {name}"));
    Err(error.next("list the tokens with `weft token list`").into())
}

/// Returns whether the token existed.
pub(crate) fn remove_file(site: &Site, name: &str) -> Result<bool, Error> {
    store(site)?.remove(&parse_name(name)?).map_err(failure)
}

fn store(site: &Site) -> Result<TokenStore, Error> {
    match site.plan.role {
        Role::Lasting(_) => Ok(TokenStore::new(&site.plan.folder.node())),
        Role::Demo => Err(Error::usage("each node of `weft dev` has its own tokens")
            .next("select its folder with `weft token ... --dir DIR`")),
    }
}

fn parse_name(name: &str) -> Result<TokenName, Error> {
    name.parse().map_err(Error::usage)
}

fn failure(error: TokenFileError) -> Error {
    Error::failed(error)
        .next("check the disk of the site; `weft token remove` removes a damaged one")
}
