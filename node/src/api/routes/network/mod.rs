//! The current epoch: config, validators, proposals and the progress of an epoch change.

mod configs;
mod recovery;
mod validators;

use axum::{Extension, Json, extract::State};
use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_client::host::network::{ConfigInfo, PendingInfo, RecoveryReportInfo};
use weft_core::{
    address::NetworkKind,
    epoch::{NetworkConfig, OpenProposal},
    machine::{Archive, Phase},
};

use self::{recovery::describe_report, validators::ValidatorInfo};
use super::table::{Routes, routes};
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::SharedApi,
    http::problem::ApiResult,
    services::reader::Reader,
    views::{governance::ProposalPayload, hex},
};

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/network" => network,
        get "/v1/network/configs/{epoch}" => configs::network_config,
        post "/v1/network/recovery" => recovery::post_recovery,
        post "/v1/network/recovery/dismissal" => recovery::post_dismissal,
    }
}

/// The current epoch, as one node sees it.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct NetworkInfo {
    /// The config in force.
    config: ConfigInfo,
    /// Number of the epoch in force.
    epoch: u32,
    /// Index of the first commit of the epoch.
    first_commit: u64,
    /// State of the validators, by place.
    validators: Vec<ValidatorInfo>,
    /// The approved config that is not in force yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pending: Option<PendingInfo>,
    /// Open proposals, oldest first.
    proposals: Vec<ProposalInfo>,
    /// `open` (leaders commit), `closing` (handover votes are missing), `recovering` (recovery
    /// votes are missing) or `switching` (commits before the handover are missing).
    phase: &'static str,
    /// Weight of the recovery votes so far; only in the phase `recovering`.
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_weight: Option<u64>,
    /// Whether the node takes proposals and approvals; in a new network, false until a quorum of
    /// the validators signs.
    accepts_proposals: bool,
    /// The lowest number that no config has used.
    next_number: u32,
    /// Time since the last commit, or since the start of the node or epoch, in ms.
    standstill_ms: u64,
    /// Standstill from which the node signs a recovery, in ms.
    recovery_after_ms: u64,
    /// An epoch that began with a recovery file which the node lacks, according to a peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    needs_recovery_file: Option<u32>,
    /// Reports of such a file that the operator has not answered.
    recovery_reports: Vec<RecoveryReportInfo>,
    /// The last commit of the node.
    last_commit: LastCommit,
    /// Index of the last certified commit.
    certified: u64,
    /// Id of the answering node.
    node: String,
    /// Newest protocol version that the answering node supports.
    newest_protocol: u16,
    /// Random bytes that the next recovery command signs, in hexadecimal.
    challenge: String,
}

/// The last commit of a node.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct LastCommit {
    /// Index of the commit; 0 is the genesis.
    index: u64,
    /// Commit id.
    id: String,
    /// Ledger time, in ms since the Unix epoch.
    time: u64,
    /// The commit record, encoded in hexadecimal. Clients without access to all content get the
    /// record only once the standstill allows a recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<String>,
}

/// A proposal that lacks approvals.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ProposalInfo {
    /// Id of the body that made the proposal.
    id: String,
    /// Changes and deadline.
    #[serde(flatten)]
    payload: ProposalPayload,
    /// The changes, with only those parameters that an approval would change now.
    effects: Vec<String>,
    /// Addresses that approved, the proposer first.
    approvals: Vec<String>,
    /// Weight of the approvals.
    weight: u64,
    /// Ledger time at which the proposal expires, in ms since the Unix epoch.
    expiry: u64,
    /// The proposal, encoded in hexadecimal.
    bytes: String,
}

impl ProposalInfo {
    /// `base` is the config that an approval would change: the pending one, or that in force.
    fn of(open: &OpenProposal, [config, base]: [&NetworkConfig; 2], kind: NetworkKind) -> Self {
        let changes = open.proposal.changes.iter();
        Self {
            effects: changes.map(|change| change.describe_against(base, kind)).collect(),
            id: open.id.to_string(),
            payload: ProposalPayload::of(&open.proposal, kind),
            approvals: open.approvals.iter().map(|account| account.text(kind)).collect(),
            weight: config.approval_weight(&open.approvals),
            expiry: open.expiry.as_millis(),
            bytes: hex(&open.proposal),
        }
    }
}

/// Returns the current epoch: its config, the state of the validators, the pending config and the
/// open proposals.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/network", tag = "network",
    responses((status = 200, body = NetworkInfo), (status = 503, body = Problem))
))]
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
        let open = open.iter().map(|open| ProposalInfo::of(open, [&*config, base], kind));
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
        validators: ValidatorInfo::all(&status, recovery_after.min(api.commit_pause_max())),
        pending: epoch.pending.as_ref().map(|pending| {
            PendingInfo::new(ConfigInfo::new(&pending.config, &api.genesis), pending.deadline)
        }),
        proposals,
        phase,
        recovery_weight,
        accepts_proposals: epoch.accepts_proposals,
        next_number: epoch.next_number,
        standstill_ms: epoch.standstill.as_millis(),
        recovery_after_ms: recovery_after.as_millis(),
        needs_recovery_file: epoch.needs_recovery_file,
        recovery_reports: api.split.status.borrow().reports.iter().map(describe_report).collect(),
        last_commit: LastCommit {
            index: index.0,
            id: id.to_string(),
            time: time.as_millis(),
            record: record.as_ref().map(hex),
        },
        certified: status.certified.0,
        node: api.own.to_string(),
        newest_protocol: api.machine.protocol_max,
        challenge: HEXLOWER.encode(&api.operator.challenge()),
    }))
}
