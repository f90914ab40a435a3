//! Received shares: the owner accepts or declines the copy of a partner's device.

use std::sync::Arc;

use axum::{Json, extract::State};
use weft_sdk::{Error, site::api::CopyChoice};

use super::{Answer, JsonBody};
use crate::{received, site::Site};

pub(super) async fn choose(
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
