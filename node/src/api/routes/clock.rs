//! Routes of the clock: its state, and the operator's confirmation of a step.

use axum::{Json, extract::State, http::StatusCode};
use tokio::task::spawn_blocking;
use weft_api::network::{AcceptClock, NodeClocks};
use weft_routes::{
    audiences::{METRICS, NODE_OPERATION},
    routes,
};

use super::Routes;
use crate::{
    api::{
        context::SharedApi,
        http::{
            params::Octets,
            problem::{ApiResult, Problem},
        },
        middleware::classes::Rule,
    },
    clock::ClockState,
};

/// Maximum size of a request, in bytes: above the longest signature.
const BYTES_MAX: usize = 8 << 10;

pub(super) fn routes() -> Routes {
    routes! {
        tag "node";

        /// Returns the time of the node and the system clock of its machine.
        get "/v1/clock" => clock, Rule::public(&METRICS), (
            responses((status = 200, body = NodeClocks)),
        );

        /// Takes the command of `weft clock accept`, signed by the key of this node. The node then
        /// follows its system clock.
        post "/v1/clock/accept" => accept_clock, Rule::public(&NODE_OPERATION), (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, body = NodeClocks),
                (status = 400, description = "Malformed request", body = Problem),
                (status = 403, description = "Not signed by the key of this node", body = Problem),
                (status = 409, body = Problem,
                    description = "Used challenge, or another system time"),
                (status = 413, description = "Request too long", body = Problem),
                (status = 503, description = "The node stops", body = Problem),
            ),
        );
    }
}

impl From<ClockState> for NodeClocks {
    fn from(state: ClockState) -> Self {
        Self::new(state.time, state.system, state.refused_step(), state.doubt.is_some())
    }
}

async fn clock(State(api): State<SharedApi>) -> Json<NodeClocks> {
    Json(api.wall.read().into())
}

async fn accept_clock(
    State(api): State<SharedApi>,
    Octets(request): Octets<BYTES_MAX>,
) -> ApiResult<Json<NodeClocks>> {
    let accepted = spawn_blocking(move || {
        let AcceptClock(seen) =
            api.operator.authenticate(&request, AcceptClock::message, "weft clock accept")?;
        api.wall.accept(seen).ok_or_else(|| {
            let detail = "the system clock is more than 10 minutes from the confirmed time; \
                          check the clock, and give the command again";
            Problem::new(StatusCode::CONFLICT, "clock_changed", detail)
        })
    });
    Ok(Json(accepted.await.map_err(|_| Problem::stopping())??.into()))
}
