//! Named receivers. These routes need no progress of the ledger.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use weft_routes::routes;
use weft_site_api::credentials::CredentialKind;

use super::{Answer, JsonBody, Routes};
use crate::{
    access::{
        audiences::{OPERATING, VIEWING},
        caller::LoggedIn,
    },
    alarms::{NamedReceiver, NewReceiver, receivers},
    credentials,
    journal::{Effect, Source},
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "alarms";

        /// Stores a receiver of alarms under a name.
        post "/site/v1/receivers" => add, (OPERATING, Effect::Changes(&[Source::Receivers])), (
            operation_id = "addReceiver", request_body = NewReceiver,
            responses((status = 200, body = NamedReceiver)),
        );

        /// Lists the named receivers, with their rules and problems.
        get "/site/v1/receivers" => list, (VIEWING, Effect::None), (
            operation_id = "listReceivers", responses((status = 200, body = Vec<NamedReceiver>)),
        );

        /// Sends a test message to a named receiver.
        ///
        /// The receiver has accepted the message if its problem is null.
        post "/site/v1/receivers/{name}/tests" => test, (OPERATING, Effect::None), (
            operation_id = "testReceiver", responses((status = 200, body = NamedReceiver)),
        );

        /// Removes a named receiver that no rule or schedule names.
        delete "/site/v1/receivers/{name}" => remove,
            (OPERATING, Effect::Changes(&[Source::Receivers])), (
            operation_id = "removeReceiver", responses((status = 200, body = NamedReceiver)),
        );
    }
}

async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(new): JsonBody<NewReceiver>,
) -> Answer<NamedReceiver> {
    let added = receivers::add(&site, &login, new).await?;
    credentials::record(&site, &login, CredentialKind::Receiver, &added.name)?;
    Ok(Json(added))
}

async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<NamedReceiver>> {
    Ok(Json(receivers::list(&site)))
}

async fn test(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<NamedReceiver> {
    Ok(Json(receivers::test(&site, &name).await?))
}

async fn remove(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<NamedReceiver> {
    Ok(Json(receivers::remove(&site, &name)?))
}
