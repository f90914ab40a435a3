//! The current epoch: config, validators, proposals and the progress of an epoch change.

mod configs;
mod recovery;
mod validators;

use axum::{Extension, Json, extract::State};
use data_encoding::HEXLOWER;
use weft_api::network::{ConfigInfo, LastCommit, NetworkInfo, PendingInfo, ProposalInfo};
use weft_core::machine::{Archive, Phase};
use weft_routes::{audiences::PURCHASES, routes};

use self::{recovery::describe_report, validators::describe_validators};
use super::Routes;
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::SharedApi, http::problem::ApiResult, middleware::classes::Rule,
    services::reader::Reader,
};

pub(super) fn routes() -> Routes {
    let mut all = routes! {
        tag "network";

        /// Returns the current epoch: its config, the state of the validators, the pending config
        /// and the open proposals.
        get "/v1/network" => network, Rule::redacted(&PURCHASES), (
            responses((status = 200, body = NetworkInfo), (status = 503, body = Problem)),
        );
    };
    all.extend(configs::routes());
    all.extend(recovery::routes());
    all
}

async fn network(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
) -> ApiResult<Json<NetworkInfo>> {
    let status = api.status.borrow().clone();
    let epoch = &status.epoch;
    let index = status.anchor.index;
    let (id, time) = status.committed;
    let config = epoch.current.config.clone();
    let kind = api.genesis.kind;
    let pending = epoch.pending.clone();
    let has_ledger = api.whole_ledger().is_ok();
    let stored = api.read(move |store| {
        let archive = Archive::new(store);
        let open = if has_ledger { archive.proposals(&config, time) } else { Vec::new() };
        let base = pending.as_ref().map_or(&*config, |pending| &pending.config);
        let open = open.iter().map(|open| ProposalInfo::new(open, &config, base, kind));
        (open.collect(), archive.record(index))
    });
    let (proposals, record) = stored.await?;
    let recovery_after = api.machine.recovery_after.span();
    // A client could test guesses of a reading against the Merkle root in a record.
    let record = record.filter(|_| reader.reads_all() || epoch.standstill >= recovery_after);
    let (phase, recovery_weight) = match epoch.phase {
        Phase::Open => ("open", None),
        Phase::Closing => ("closing", None),
        Phase::Recovering { signed } => ("recovering", Some(signed)),
        Phase::Switching => ("switching", None),
    };
    Ok(Json(NetworkInfo {
        config: ConfigInfo::new(&epoch.current.config, &api.genesis),
        epoch: epoch.current.number(),
        first_commit: epoch.current.first_commit.0,
        validators: describe_validators(&status, recovery_after.min(api.commit_pause_max())),
        pending: epoch.pending.as_ref().map(|pending| {
            PendingInfo::new(ConfigInfo::new(&pending.config, &api.genesis), pending.deadline)
        }),
        proposals,
        phase: phase.to_owned(),
        recovery_weight,
        accepts_proposals: epoch.accepts_proposals,
        next_number: epoch.next_number,
        standstill_ms: epoch.standstill.as_millis(),
        recovery_after_ms: recovery_after.as_millis(),
        needs_recovery_file: epoch.needs_recovery_file,
        recovery_reports: api.split.status.borrow().reports.iter().map(describe_report).collect(),
        last_commit: LastCommit::new(index, id, time, record),
        certified: status.certified.0,
        node: api.own,
        newest_protocol: api.machine.protocol_max,
        challenge: HEXLOWER.encode(&api.operator.challenge()),
    }))
}
