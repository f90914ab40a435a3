//! Renewal of the site's secrets. Between the creation of the keys and their confirmation, the
//! caller downloads and checks a backup.

use std::sync::Arc;

use axum::{Json, extract::State};
use weft_routes::routes;

use super::{Answer, JsonBody, Routes};
use crate::{
    access::audiences::RENEWAL,
    journal::{Effect, Source},
    renewal::{self, CreatedKeys, Plan, Progress, Request},
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "backups";

        /// Names the effects of a renewal.
        ///
        /// It changes nothing.
        post "/site/v1/renewal/plan" => plan, (RENEWAL, Effect::None), (
            operation_id = "planRenewal", request_body = Request,
            responses((status = 200, body = Plan)),
        );

        /// Creates the new keys of a renewal.
        ///
        /// They take no effect yet. Download and check a backup, and then confirm them. A restart
        /// discards keys without a confirmation.
        post "/site/v1/renewal" => create_keys, (RENEWAL, Effect::None), (
            operation_id = "createRenewalKeys", request_body = Request,
            responses((status = 200, body = CreatedKeys)),
        );

        /// Puts the created keys in force.
        ///
        /// The renewed secrets become void in each earlier backup. The site takes all further steps
        /// by itself.
        post "/site/v1/renewal/confirmation" => confirm,
            (RENEWAL, Effect::Changes(&[Source::Renewals])), (
            operation_id = "confirmRenewal", request_body = CreatedKeys,
            responses((status = 200, body = Progress)),
        );

        /// Returns the open steps of a renewal.
        ///
        /// The site restarts during a renewal, and then has a new local login.
        get "/site/v1/renewal" => show, (RENEWAL, Effect::None), (
            operation_id = "showRenewal", responses((status = 200, body = Progress)),
        );
    }
}

async fn plan(State(site): State<Arc<Site>>, JsonBody(request): JsonBody<Request>) -> Answer<Plan> {
    Ok(Json(renewal::plan(&site, &request).await?))
}

async fn create_keys(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<Request>,
) -> Answer<CreatedKeys> {
    Ok(Json(renewal::create_keys(&site, &request).await?))
}

async fn confirm(
    State(site): State<Arc<Site>>,
    JsonBody(keys): JsonBody<CreatedKeys>,
) -> Answer<Progress> {
    site.renewal.confirm(&keys).await?;
    Ok(Json(site.renewal.progress()))
}

async fn show(State(site): State<Arc<Site>>) -> Answer<Progress> {
    Ok(Json(site.renewal.progress()))
}
