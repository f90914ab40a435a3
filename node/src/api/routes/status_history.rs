//! Status history: throughput and commit latency of the last hour. Shows no content.

use axum::{Json, extract::State};
use serde::Serialize;
use weft_routes::{audiences::INVENTORY, routes};

use super::Routes;
use crate::{
    api::{context::SharedApi, middleware::classes::Rule},
    ops::throughput::ThroughputSample,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "node";

        /// Returns throughput and commit latency of the last hour, in intervals of 10 s. The
        /// history begins at the start of the node.
        get "/v1/status/history" => status_history, Rule::public(&INVENTORY), (
            responses((status = 200, body = StatusHistory)),
        );
    }
}

/// Throughput and commit latency over time.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct StatusHistory {
    /// Consecutive intervals, oldest first. The last interval ends now and is incomplete.
    samples: Vec<ThroughputSample>,
}

async fn status_history(State(api): State<SharedApi>) -> Json<StatusHistory> {
    Json(StatusHistory { samples: api.metrics.throughput_history(api.wall.now()) })
}
