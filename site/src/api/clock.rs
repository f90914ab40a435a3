//! The owner's confirmation of the site's clock.

use std::sync::Arc;

use axum::{Json, extract::State};
use tokio::task::spawn_blocking;
use weft_api::{machine_time, network::NodeClocks};
use weft_core::time::Time;
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::api::Confirmation;
use weft_text::format::date;

use super::{Answer, JsonBody, Routes};
use crate::{access::audiences::CLOCK, journal::Effect, site::Site};

pub(super) fn routes() -> Routes {
    routes! {
        tag "time";

        /// Confirms that the clock of the site is right.
        ///
        /// Ends a doubt about the clock, and accepts a refused step. Fails with `clock_changed` if
        /// the clock is more than 10 minutes from `time`.
        post "/site/v1/clock" => confirm, (CLOCK, Effect::None), (
            operation_id = "confirmClock", request_body = Confirmation,
            responses((status = 200, body = NodeClocks)),
        );
    }
}

async fn confirm(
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
