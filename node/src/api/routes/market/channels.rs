//! Payment channels: deposits, claims and results.

use axum::{Extension, Json, extract::State, http::StatusCode};
use weft_api::{ChannelEnd, ChannelPage, ChannelState, LedgerChannel, codes};
use weft_core::{
    address::NetworkKind,
    digest::BodyId,
    machine::Archive,
    market::objects::{Channel, Ending, Settlement},
};
use weft_routes::{audiences::PURCHASES, routes};

use super::Now;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Paging, Params, Segment, page},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::visitors::Visitor,
    views::market::channel_terms,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "market";

        /// Returns a channel. An ended channel is available while this node keeps the commit that
        /// ended it.
        get "/v1/market/channels/{id}" => channel, Rule::public(&PURCHASES), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = LedgerChannel),
                (status = 400, body = Problem),
                (status = 404, body = Problem,
                    description = "Unknown, not final yet, or ended long ago"),
            ),
        );

        /// Lists the open channels of an account as payer or payee.
        get "/v1/accounts/{address}/channels" => of_account, Rule::public(&PURCHASES), (
            params(Paging, ("address" = String, Path)),
            responses((status = 200, body = ChannelPage), (status = 400, body = Problem)),
        );
    }
}

fn describe_open(channel: &Channel, kind: NetworkKind, now: Now) -> LedgerChannel {
    let state = if channel.is_over(now.time) { ChannelState::Due } else { ChannelState::Open };
    LedgerChannel {
        id: channel.id,
        state,
        payer: channel.payer.text(kind),
        terms: channel_terms(&channel.terms, kind),
        claimed: channel.claimed,
        entitled: channel.entitled().0,
        paid_out: channel.paid().0,
        rest: channel.rest().0,
        due: channel.due().as_millis(),
        ended: None,
        commit: now.commit.0,
    }
}

fn describe_ended(settled: &Settlement, kind: NetworkKind, now: Now) -> LedgerChannel {
    let state = match settled.ending {
        Ending::Closed => ChannelState::Closed,
        Ending::Expired => ChannelState::Expired,
    };
    let ended = ChannelEnd { commit: settled.index.0, time: settled.time.as_millis() };
    LedgerChannel { state, ended: Some(ended), ..describe_open(&settled.channel, kind, now) }
}

async fn channel(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<LedgerChannel>> {
    api.whole_ledger()?;
    let kind = api.genesis.kind;
    let commit = api.committed();
    let found = api.read(move |store| {
        let archive = Archive::new(store);
        let now = Now::of(commit, archive);
        let open = archive.channel(&id).map(|channel| describe_open(&channel, kind, now));
        open.or_else(|| Some(describe_ended(&archive.settlement(&id)?, kind, now)))
    });
    let absent = || {
        api.absent(&format!("channel {id} (see GET /v1/bodies/{id} for the status of its opening)"))
    };
    found.await?.map(Json).ok_or_else(absent)
}

async fn of_account(
    State(api): State<SharedApi>,
    visitor: Option<Extension<Visitor>>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<ChannelPage>> {
    let address = api.address(&text)?;
    if visitor.is_some() && api.site_owner.get() == Some(&address) {
        let detail = "a site does not show its customers to visitors; ask for your own address";
        return Err(Problem::new(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail));
    }
    api.whole_ledger()?;
    let (after, limit) = paging.read_ids::<32>()?;
    let after = after.map(BodyId);
    let kind = api.genesis.kind;
    let commit = api.committed();
    let page = api.read(move |store| {
        let archive = Archive::new(store);
        let now = Now::of(commit, archive);
        let ids = archive.channels(&address, after, limit);
        let show = |id: &BodyId| Some(describe_open(&archive.channel(id)?, kind, now));
        let (channels, next) = page(&ids, after, |last| Some(*last), show);
        ChannelPage { channels, next: next.map_or("0".to_owned(), |id| id.to_string()) }
    });
    Ok(Json(page.await?))
}
