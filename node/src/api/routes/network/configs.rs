//! Network configs of all epochs, with the handovers that prove them.

use axum::{Json, extract::State, http::StatusCode};
use serde::Serialize;
use weft_client::host::network::ConfigInfo;
use weft_core::{
    epoch::Handover,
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
        config: ConfigInfo::new(&epoch.config, &api.genesis),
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
