//! Payment channels: deposits, claims and results.

use axum::{Json, extract::State};
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    digest::BodyId,
    machine::Archive,
    market::objects::{Channel, Ending, Settlement},
};

use super::Now;
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Paging, Params, Segment, page},
        problem::ApiResult,
    },
    routes::table::{Routes, routes},
    views::market::ChannelTerms,
};

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/market/channels/{id}" => channel,
        get "/v1/accounts/{address}/channels" => of_account,
    }
}

/// Payment channel.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ChannelShown))]
struct ChannelView {
    /// Channel id: the id of the body that opened the channel.
    id: String,
    /// `open`; `due`: expired, one of the next commits returns the rest of the deposit; `closed` by
    /// the payee; `expired`.
    state: &'static str,
    /// Address of the payer.
    payer: String,
    /// Terms of the channel, with the current `deposit` and `expiry`.
    #[serde(flatten)]
    terms: ChannelTerms,
    /// Number of claimed ticks.
    claimed: u32,
    /// Value of the claimed ticks in base units, whatever the deposit.
    entitled: String,
    /// Amount paid to the payee in base units: `entitled`, limited by the deposit.
    paid_out: String,
    /// Rest of the deposit in base units. For an ended channel: the amount returned to the payer.
    rest: String,
    /// Time until which claims are accepted.
    due: u64,
    /// Commit that ended the channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    ended: Option<Ended>,
    /// Commit of this state.
    commit: u64,
}

/// End of a channel.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Ended {
    /// Index of the commit.
    commit: u64,
    /// Ledger time of the commit.
    time: u64,
}

impl ChannelView {
    fn open(channel: &Channel, kind: NetworkKind, now: Now) -> Self {
        let state = if channel.is_over(now.time) { "due" } else { "open" };
        Self {
            id: channel.id.to_string(),
            state,
            payer: channel.payer.text(kind),
            terms: ChannelTerms::of(&channel.terms, kind),
            claimed: channel.claimed,
            entitled: channel.entitled().to_string(),
            paid_out: channel.paid().to_string(),
            rest: channel.rest().to_string(),
            due: channel.due().as_millis(),
            ended: None,
            commit: now.commit.0,
        }
    }

    fn ended(settled: &Settlement, kind: NetworkKind, now: Now) -> Self {
        let state = match settled.ending {
            Ending::Closed => "closed",
            Ending::Expired => "expired",
        };
        let ended = Ended { commit: settled.index.0, time: settled.time.as_millis() };
        Self { state, ended: Some(ended), ..Self::open(&settled.channel, kind, now) }
    }
}

/// Returns a channel. An ended channel is available while this node keeps the commit that ended it.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/market/channels/{id}", tag = "market", params(("id" = String,)),
    responses(
        (status = 200, body = ChannelView),
        (status = 400, body = Problem),
        (status = 404, description = "Unknown, not final yet, or ended long ago", body = Problem),
    )
))]
async fn channel(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<ChannelView>> {
    api.whole_ledger()?;
    let kind = api.genesis.kind;
    let commit = api.committed();
    let found = api.read(move |store| {
        let archive = Archive::new(store);
        let now = Now::of(commit, archive);
        let open = archive.channel(&id).map(|channel| ChannelView::open(&channel, kind, now));
        open.or_else(|| Some(ChannelView::ended(&archive.settlement(&id)?, kind, now)))
    });
    let absent = || {
        api.absent(&format!("channel {id} (see GET /v1/bodies/{id} for the status of its opening)"))
    };
    found.await?.map(Json).ok_or_else(absent)
}

/// Page of channels.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ChannelPage {
    /// Channels in ascending order of their ids.
    channels: Vec<ChannelView>,
    /// Cursor of the next page.
    next: String,
}

/// Lists the open channels of an account as payer or payee.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/accounts/{address}/channels", tag = "market",
    params(Paging, ("address" = String,)),
    responses((status = 200, body = ChannelPage), (status = 400, body = Problem))
))]
async fn of_account(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<ChannelPage>> {
    let address = api.address(&text)?;
    api.whole_ledger()?;
    let (after, limit) = paging.read_ids::<32>()?;
    let after = after.map(BodyId);
    let kind = api.genesis.kind;
    let commit = api.committed();
    let page = api.read(move |store| {
        let archive = Archive::new(store);
        let now = Now::of(commit, archive);
        let ids = archive.channels(&address, after, limit);
        let show = |id: &BodyId| Some(ChannelView::open(&archive.channel(id)?, kind, now));
        let (channels, next) = page(&ids, after, |last| Some(*last), show);
        ChannelPage { channels, next: next.map_or("0".to_owned(), |id| id.to_string()) }
    });
    Ok(Json(page.await?))
}
