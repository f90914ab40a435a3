//! Status history: throughput and commit latency of the last hour. Shows no content.

use axum::{Json, extract::State};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use super::SharedApi;
use crate::ops::throughput::ThroughputSample;

pub(super) fn routes() -> OpenApiRouter<SharedApi> {
    OpenApiRouter::new().routes(routes!(status_history))
}

/// Throughput and commit latency over time.
#[derive(Serialize, ToSchema)]
struct StatusHistory {
    /// Consecutive intervals, oldest first. The last interval ends now and is incomplete.
    samples: Vec<ThroughputSample>,
}

/// Returns throughput and commit latency of the last hour, in intervals of 10 s. The history
/// begins at the start of the node.
#[utoipa::path(
    get, path = "/v1/status/history", tag = "node",
    responses((status = 200, body = StatusHistory))
)]
async fn status_history(State(api): State<SharedApi>) -> Json<StatusHistory> {
    Json(StatusHistory { samples: api.metrics.throughput_history(api.clock.now()) })
}
