//! The owner's confirmation of the site's clock.

use std::sync::Arc;

use axum::{Json, extract::State};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use weft_api::{machine_time, network::NodeClocks};
use weft_core::time::Time;
use weft_sdk::{Error, ErrorKind};
use weft_text::format::date;

use super::{Answer, JsonBody};
use crate::site::Site;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Confirmation {
    /// The present time, as the owner knows it, in ms.
    time: u64,
}

pub(super) async fn confirm(
    State(site): State<Arc<Site>>,
    JsonBody(Confirmation { time }): JsonBody<Confirmation>,
) -> Answer<NodeClocks> {
    let accepted = spawn_blocking(move || site.node.accept_clock(Time::from_millis(time)));
    let Some(clocks) = accepted.await.map_err(Error::failed)? else {
        let shown = date(machine_time().as_millis());
        let cause = format!("the clock of the site shows {shown}, and not {}", date(time));
        let error = Error::new(ErrorKind::Refused, cause).with_code("clock_changed");
        return Err(error.next("correct the clock that is wrong, and try again").into());
    };
    Ok(Json(clocks))
}
