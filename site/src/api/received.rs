//! Received shares: the owner accepts or declines the copy of a partner's device.

use std::sync::Arc;

use axum::{Json, extract::State};
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::api::CopyChoice;

use super::{Answer, JsonBody, Routes};
use crate::{
    access::audiences::SHARING,
    journal::{Effect, Source},
    received,
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "shares";

        /// Accepts or declines the copy of a device that a partner shares.
        ///
        /// The shares of linked sites need no acceptance. Declining deletes the copy. The answer
        /// has the names of the devices.
        post "/site/v1/shares/acceptances" => choose,
            (SHARING, Effect::Changes(&[Source::Acceptances])), (
            operation_id = "chooseCopy", request_body = CopyChoice,
            responses((status = 200, body = Vec<String>)),
        );
    }
}

async fn choose(
    State(site): State<Arc<Site>>,
    JsonBody(choice): JsonBody<CopyChoice>,
) -> Answer<Vec<String>> {
    let device = &choice.device;
    let (partner, name) = device.split_once('/').ok_or_else(|| {
        Error::usage(format!("{device:?} names no partner"))
            .next("write PARTNER/DEVICE, as `weft share` lists it")
    })?;
    Ok(Json(received::choose(&site, partner, name, &choice).await?))
}
