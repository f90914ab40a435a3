//! The list of all credentials, and the login of the request.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use weft_sdk::{
    Error,
    site::credentials::{EndedCredential, ListedCredential, Session},
};

use super::Answer;
use crate::{access::caller::LoggedIn, credentials, site::Site};

pub(super) async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedCredential>> {
    Ok(Json(credentials::list(&site).await?))
}

pub(super) async fn end(
    State(site): State<Arc<Site>>,
    Path((kind, name)): Path<(String, String)>,
) -> Answer<EndedCredential> {
    Ok(Json(credentials::end(&site, kind.parse().map_err(Error::usage)?, &name).await?))
}

pub(super) async fn show_session(Extension(login): Extension<LoggedIn>) -> Json<Session> {
    Json(Session { name: login.name, role: login.role })
}

/// The login of the folder's users has no end, so for them this changes nothing.
pub(super) async fn log_out(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
) -> Answer<()> {
    login.name.map(|name| credentials::log_out(&site, &name)).transpose()?;
    Ok(Json(()))
}
