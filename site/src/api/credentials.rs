//! The list of all credentials, and the login of the request.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::credentials::{EndedCredential, ListedCredential, Session};

use super::{Answer, Routes};
use crate::{
    access::{
        audiences::{CREDENTIALS, VIEWING},
        caller::LoggedIn,
    },
    credentials,
    journal::Effect,
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "credentials";

        /// Lists all credentials, with creator and last use.
        get "/site/v1/credentials" => list, (CREDENTIALS, Effect::None), (
            operation_id = "credentials", responses((status = 200, body = Vec<ListedCredential>)),
        );

        /// Ends a credential other than a device token.
        delete "/site/v1/credentials/{kind}/{name}" => end, (CREDENTIALS, Effect::CREDENTIAL), (
            operation_id = "endCredential", responses((status = 200, body = EndedCredential)),
        );

        /// Returns the name and the role of this login.
        get "/site/v1/session" => show_session, (VIEWING, Effect::None), (
            operation_id = "session", responses((status = 200, body = Session)),
        );

        /// Ends this login, and keeps the credentials that it has created.
        delete "/site/v1/session" => log_out, (VIEWING, Effect::LOGIN), (
            operation_id = "logOut", responses((status = 200, body = ())),
        );
    }
}

async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedCredential>> {
    Ok(Json(credentials::list(&site).await?))
}

async fn end(
    State(site): State<Arc<Site>>,
    Path((kind, name)): Path<(String, String)>,
) -> Answer<EndedCredential> {
    Ok(Json(credentials::end(&site, kind.parse().map_err(Error::usage)?, &name).await?))
}

async fn show_session(Extension(login): Extension<LoggedIn>) -> Json<Session> {
    Json(Session { name: login.name, role: login.role })
}

/// The login of the folder's users has no end, so for them this changes nothing.
async fn log_out(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
) -> Answer<()> {
    login.name.map(|name| credentials::log_out(&site, &name)).transpose()?;
    Ok(Json(()))
}
