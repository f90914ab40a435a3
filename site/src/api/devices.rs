//! Devices and their counts, with the defaults of a site.

use std::sync::Arc;

use axum::{Json, extract::State};
use weft_sdk::{
    CountOptions, DeviceToken, Error, ListedDevice, NewDevice, StreamCount, site::api::CountRequest,
};

use super::{Answer, JsonBody};
use crate::site::Site;

pub(super) async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedDevice>> {
    Ok(Json(site.client.devices().await?))
}

/// A device of a site has an owner, and is private unless the request says otherwise.
pub(super) async fn add(
    State(site): State<Arc<Site>>,
    JsonBody(mut device): JsonBody<NewDevice>,
) -> Answer<DeviceToken> {
    if device.private && device.public {
        return Err(Error::usage("a device is private or public").next("select one").into());
    }
    if device.listen.is_some() {
        return Err(Error::usage("a site has one endpoint for all readers")
            .next("change its port with `weft up --set ports.readers=PORT`")
            .into());
    }
    site.require_progress().await?;
    device.claim = true;
    device.private = !device.public;
    device.input.keep_levels.get_or_insert(true);
    Ok(Json(site.client.add_device(&device).await?))
}

pub(super) async fn count(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<CountRequest>,
) -> Answer<Vec<StreamCount>> {
    site.require_progress().await?;
    let streams = Vec::from_iter(request.streams.iter().map(String::as_str));
    let counts = site.client.count_streams(&streams, &CountOptions::default()).await?;
    site.counter.note_counted(counts.iter().map(|count| count.stream.as_str()));
    Ok(Json(counts))
}
