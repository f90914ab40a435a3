//! Recovery commands: authenticates the operator, and passes each command to the machine.

use axum::{Json, extract::State, http::StatusCode};
use serde::Serialize;
use tokio::task::spawn_blocking;
use weft_api::network::{DismissReports, RecoveryCommand, RecoveryReportInfo};
use weft_core::{
    digest::CommitId,
    machine::{Input, Recovery, RecoveryReport},
};
use weft_routes::{audiences::NODE_OPERATION, routes};

use crate::api::{
    context::SharedApi,
    http::{
        params::Octets,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
};

/// Maximum size of a request, in bytes: above a config of 100 validators with the longest keys.
const BYTES_MAX: usize = 512 << 10;

/// Result of a recovery command.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct RecoveryAccepted {
    /// Number of the epoch in force after the command.
    epoch: u32,
}

pub(super) const fn describe_report(report: &RecoveryReport) -> RecoveryReportInfo {
    let RecoveryReport { reporter, epoch, last, file, awaits_operator, .. } = *report;
    RecoveryReportInfo::new(reporter, epoch, last, CommitId(file), awaits_operator)
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "network";

        /// Takes a command of `weft committee recover`, signed by the key of this node. Responds
        /// once the effect is on disk.
        post "/v1/network/recovery" => post_recovery, Rule::public(&NODE_OPERATION), (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, body = RecoveryAccepted),
                (status = 400, description = "Malformed request", body = Problem),
                (status = 403, description = "Not signed by the key of this node", body = Problem),
                (status = 409, body = Problem,
                    description = "Used challenge, or recovery not possible"),
                (status = 413, description = "Request too long", body = Problem),
                (status = 503, body = Problem,
                    description = "Another command runs, or the node stops"),
            ),
        );

        /// Takes the command of `weft committee recover --dismiss`, signed by the key of this node:
        /// the reports of the named peers are false. Responds once the answer is on disk.
        post "/v1/network/recovery/dismissal" => post_dismissal, Rule::public(&NODE_OPERATION), (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, body = RecoveryAccepted),
                (status = 400, description = "Malformed request", body = Problem),
                (status = 403, description = "Not signed by the key of this node", body = Problem),
                (status = 409, description = "Used challenge", body = Problem),
                (status = 413, description = "Request too long", body = Problem),
                (status = 503, description = "The node stops", body = Problem),
            ),
        );
    }
}

async fn post_recovery(
    State(api): State<SharedApi>,
    Octets(request): Octets<BYTES_MAX>,
) -> ApiResult<Json<RecoveryAccepted>> {
    let shared = api.clone();
    let queued = spawn_blocking(move || {
        let message = RecoveryCommand::message;
        let sender = "weft committee recover";
        let command = match shared.operator.authenticate(&request, message, sender)? {
            RecoveryCommand::Sign { commit, without } => Recovery::Sign { commit, without },
            RecoveryCommand::Trust { handover } => Recovery::Trust(handover),
        };
        let result = shared.feed.register_recovery();
        let result = result.ok_or_else(|| Problem::busy("another recovery command runs"))?;
        let queued = shared.queue.put([(Input::Recover(command), request.len())]);
        queued.map(|()| result).map_err(|_| Problem::stopping())
    });
    let result = queued.await.map_err(|_| Problem::stopping())??;
    let result = result.await.map_err(|_| Problem::stopping())?;
    result.map_err(|cause| Problem::new(StatusCode::CONFLICT, cause.code(), cause.to_string()))?;
    Ok(Json(RecoveryAccepted { epoch: api.status.borrow().epoch.current.number() }))
}

async fn post_dismissal(
    State(api): State<SharedApi>,
    Octets(request): Octets<BYTES_MAX>,
) -> ApiResult<Json<RecoveryAccepted>> {
    let shared = api.clone();
    let mut status = api.split.status.subscribe();
    let mut dismissed = status.borrow().reports.clone();
    let queued = spawn_blocking(move || {
        let message = DismissReports::message;
        let sender = "weft committee recover --dismiss";
        let DismissReports(reporters) = shared.operator.authenticate(&request, message, sender)?;
        shared.split.dismiss(reporters.clone());
        shared.queue.put([(Input::Tick, 0)]).map(|()| reporters).map_err(|_| Problem::stopping())
    });
    let reporters = queued.await.map_err(|_| Problem::stopping())??;
    dismissed.retain(|report| reporters.contains(&report.reporter));
    let stored = status.wait_for(|now| dismissed.iter().all(|one| !now.reports.contains(one)));
    stored.await.map(drop).map_err(|_| Problem::stopping())?;
    tracing::warn!(reports = dismissed.len(), "the operator has dismissed reports of a recovery");
    Ok(Json(RecoveryAccepted { epoch: api.status.borrow().epoch.current.number() }))
}
