//! Network configs of all epochs, with the handovers that prove them.

use axum::{Json, extract::State, http::StatusCode};
use weft_api::network::EpochInfo;
use weft_core::{
    epoch::Handover,
    machine::{Archive, Epoch},
};
use weft_routes::{audiences::PURCHASES, routes};

use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "network";

        /// Returns the config of an epoch, and the handover that proves the config to a client that
        /// trusts the epoch before. Epoch 0 is the genesis. Numbers can have gaps: follow `next` or
        /// `previous`.
        get "/v1/network/configs/{epoch}" => network_config, Rule::public(&PURCHASES), (
            params(("epoch" = u32, Path)),
            responses(
                (status = 200, body = EpochInfo),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );
    }
}

async fn network_config(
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
    let mut info = EpochInfo::new(&epoch.config, epoch.first_commit, handover, &api.genesis);
    info.previous = previous;
    info.next = next.map(|next| next.config.number);
    Ok(Json(info))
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
