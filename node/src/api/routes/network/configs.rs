//! Network configs of all epochs, with the handovers that prove them.

use axum::{Json, extract::State, http::StatusCode};
use serde::Serialize;
use weft_core::{
    address::Address,
    committee::Author,
    digest::NodeId,
    epoch::{Governors, Handover, NetworkConfig},
    machine::{Archive, Epoch},
};

use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    views::hex,
};

/// An epoch in the chain of epochs.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct EpochInfo {
    /// The config of the epoch.
    config: ConfigInfo,
    /// Ledger time of the start, in ms since the Unix epoch.
    since: u64,
    /// Index of the first commit.
    first_commit: u64,
    /// Number of the epoch before; missing in epoch 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<u32>,
    /// Number of the next epoch, if the node knows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<u32>,
    /// Whether the epoch began with a recovery file, without signatures.
    from_recovery_file: bool,
    /// The handover that started the epoch, encoded in hexadecimal; missing in epoch 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    handover: Option<String>,
}

/// A network config.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct ConfigInfo {
    /// Number of the config and of its epoch.
    epoch: u32,
    /// Config id.
    id: String,
    /// Protocol version.
    protocol: u16,
    /// Network parameters.
    params: ParamsInfo,
    /// The validators, by place.
    committee: Vec<MemberInfo>,
    /// Weight of validators that decides.
    quorum: u64,
    /// Weight of validators that may fail.
    faulty: u64,
    /// `validators` or `accounts`.
    governed_by: &'static str,
    /// The accounts that approve proposals.
    governors: Vec<GovernorInfo>,
    /// Weight of approvals that a proposal needs.
    required_weight: u64,
    /// The config, encoded in hexadecimal.
    bytes: String,
}

/// Network parameters.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ParamsInfo {
    /// Proof of work for a small transaction, in zero bits.
    work_bits: u8,
    /// Accepted signature schemes.
    schemes: Vec<&'static str>,
    /// Minimum balance of an account in base units, as a decimal string.
    dust: String,
    /// Interval of snapshots, in commits of 50 ms.
    snapshot_every: u32,
    /// Pause of a round while transactions wait, in ms.
    round_ms: u8,
}

/// A validator in a config.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MemberInfo {
    /// Node id.
    node: String,
    /// Weight of its votes.
    weight: u64,
}

/// An account that approves proposals.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GovernorInfo {
    /// Address.
    address: String,
    /// Weight of its approval.
    weight: u64,
}

impl ConfigInfo {
    pub(super) fn of(config: &NetworkConfig, api: &Api) -> Self {
        let NetworkConfig { params, committee, .. } = config;
        let member = |(author, node): (Author, &NodeId)| MemberInfo {
            node: node.to_string(),
            weight: committee.weight(author),
        };
        let governor = |(account, weight): (Address, u64)| GovernorInfo {
            address: account.text(api.genesis.kind),
            weight,
        };
        Self {
            epoch: config.number,
            id: config.id(api.genesis.network()).to_string(),
            protocol: config.protocol,
            params: ParamsInfo {
                work_bits: params.work_bits,
                schemes: params.schemes.iter().map(|scheme| scheme.name()).collect(),
                dust: params.dust.to_string(),
                snapshot_every: params.snapshot_every,
                round_ms: config.round_time().as_millis(),
            },
            committee: committee.authors().zip(committee.nodes()).map(member).collect(),
            quorum: committee.quorum(),
            faulty: committee.faulty(),
            governed_by: match config.governors {
                Governors::Validators => "validators",
                Governors::Accounts { .. } => "accounts",
            },
            governors: config.governor_weights().into_iter().map(governor).collect(),
            required_weight: config.required_weight(),
            bytes: hex(config),
        }
    }
}

/// Returns the config of an epoch, and the handover that proves the config to a client that trusts
/// the epoch before. Epoch 0 is the genesis. Numbers can have gaps: follow `next` or `previous`.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/network/configs/{epoch}", tag = "network", params(("epoch" = u32,)),
    responses(
        (status = 200, body = EpochInfo),
        (status = 400, body = Problem),
        (status = 404, body = Problem),
    )
))]
pub(super) async fn network_config(
    State(api): State<SharedApi>,
    Segment(number): Segment<u32>,
) -> ApiResult<Json<EpochInfo>> {
    let epoch = api.epoch(number).await?;
    let stored = api.read(move |store| {
        let archive = Archive::new(store);
        let handover = archive.handover(number);
        let previous = handover.as_ref().map(|handover| epoch_before(handover, archive));
        (handover, previous, archive.handovers_after(number).next())
    });
    let (handover, previous, next) = stored.await?;
    let handover = handover.as_ref();
    Ok(Json(EpochInfo {
        config: ConfigInfo::of(&epoch.config, &api),
        since: handover.map_or(api.genesis.created, |one| one.last.time).as_millis(),
        first_commit: epoch.first_commit.0,
        previous,
        next: next.map(|next| next.config.number),
        from_recovery_file: handover.is_some_and(|one| one.signers.is_empty()),
        handover: handover.map(hex),
    }))
}

/// The epoch that `handover` ends. A recovery can end an epoch without commits.
fn epoch_before(handover: &Handover, archive: Archive<'_>) -> u32 {
    let committed = handover.last.leader.round.epoch();
    let later = archive.handovers_after(committed).map(|one| one.config.number);
    later.take_while(|number| *number < handover.config.number).last().unwrap_or(committed)
}

impl Api {
    /// Returns the epoch with this number, or an error if this node does not know the epoch.
    pub(in crate::api) async fn epoch(&self, number: u32) -> ApiResult<Epoch> {
        if number == 0 {
            return Ok(Epoch::from(&self.genesis));
        }
        let handover = self.read(move |store| Archive::new(store).handover(number)).await?;
        handover.as_ref().map(Epoch::from).ok_or_else(|| {
            let detail = format!(
                "no epoch {number} here: the number was skipped, or this node is behind; the node \
                 is in epoch {}, see GET /v1/network",
                self.status.borrow().epoch.current.number()
            );
            Problem::new(StatusCode::NOT_FOUND, "unknown_epoch", detail)
        })
    }
}
