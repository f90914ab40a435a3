//! Offers of streams.

use axum::{Json, extract::State};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::{
    address::{Address, NetworkKind},
    digest::{BodyId, StreamId},
    machine::Archive,
    market::{details::OfferDetails, objects::Listing},
};

use super::Now;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Paging, Params, Segment, stream_name},
        problem::{ApiResult, Problem},
    },
    routes::table::{Routes, routes},
    views::{market::OfferPayload, text_or_hex},
};

pub(super) fn routes() -> Routes {
    routes! {
            get "/v1/market/offers" => offers,
            get "/v1/market/offers/{id}" => offer,
    get "/v1/market/offers/{id}/seller" => seller,
        }
}

/// Listed offer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = OfferShown))]
struct ListedOffer {
    /// Offer id: the id of the body that made the offer.
    id: String,
    /// Address of the seller.
    seller: String,
    /// Deposit that is locked while the offer is listed, in base units.
    bond: String,
    /// Terms of the offer.
    #[serde(flatten)]
    offer: OfferPayload,
    /// Number of updates of the offer.
    revision: u32,
    /// Description by the seller; empty if there is none, or if it is not valid UTF-8.
    description: String,
    /// The description in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    description_data: Option<String>,
    /// Commit of this state.
    commit: u64,
}

impl ListedOffer {
    fn of(listing: &Listing, details: &OfferDetails, kind: NetworkKind, now: Now) -> Self {
        let (description, description_data) = text_or_hex(&details.description);
        Self {
            id: listing.id.to_string(),
            seller: listing.seller.text(kind),
            bond: listing.bond.to_string(),
            offer: OfferPayload::of(&listing.offer, kind).net_if(details.is_net),
            revision: details.revision,
            description: description.unwrap_or_default(),
            description_data,
            commit: now.commit.0,
        }
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct OfferParams {
    /// Stream name.
    stream: Option<String>,
    /// Address of the seller.
    seller: Option<String>,
}

/// Page of offers.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct OfferPage {
    /// Offers, grouped by stream name.
    offers: Vec<ListedOffer>,
    /// Cursor of the next page.
    next: String,
}

/// Filter and page of a request.
struct Wanted {
    after: Option<(StreamId, BodyId)>,
    limit: usize,
    stream: Option<StreamId>,
    seller: Option<Address>,
}

/// Lists the offers. A page can have fewer items than `limit`, or none. The list ends where `next`
/// no longer changes.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/market/offers", tag = "market", params(Paging, OfferParams),
    responses((status = 200, body = OfferPage), (status = 400, body = Problem))
))]
async fn offers(
    State(api): State<SharedApi>,
    Params(paging): Params<Paging>,
    Params(query): Params<OfferParams>,
) -> ApiResult<Json<OfferPage>> {
    api.whole_ledger()?;
    let (after, limit) = paging.read_ids::<64>()?;
    let wanted = Wanted {
        after: after.and_then(|ids| {
            let (stream, id) = ids.split_first_chunk::<32>()?;
            Some((StreamId(*stream), BodyId(id.try_into().ok()?)))
        }),
        limit,
        stream: query.stream.map(|name| stream_name(&name)).transpose()?.map(|name| name.id()),
        seller: query.seller.map(|text| api.address(&text)).transpose()?,
    };
    let (kind, commit) = (api.genesis.kind, api.committed());
    let page = api.read(move |store| {
        let archive = Archive::new(store);
        found(&wanted, archive, kind, Now::of(commit, archive))
    });
    Ok(Json(page.await?))
}

fn found(wanted: &Wanted, archive: Archive<'_>, kind: NetworkKind, now: Now) -> OfferPage {
    // Starts before the first offer of the stream, unless the previous page was among them.
    let first = wanted.stream.map(|stream| (stream, BodyId::ZERO));
    let (mut next, mut offers) = (wanted.after.max(first), Vec::new());
    for (stream, id) in archive.offers(next, wanted.limit) {
        if wanted.stream.is_some_and(|only| only != stream) {
            break;
        }
        next = Some((stream, id));
        // An expired offer counts as removed, even before its removal.
        let listing = archive.listing(&id).filter(|listing| !listing.is_over(now.time));
        let listing = listing.filter(|one| wanted.seller.is_none_or(|only| only == one.seller));
        let show = |listing| ListedOffer::of(&listing, &archive.offer_details(&id), kind, now);
        offers.extend(listing.map(show));
    }
    let next =
        next.map_or("0".to_owned(), |(stream, id)| HEXLOWER.encode(&[stream.0, id.0].concat()));
    OfferPage { offers, next }
}

/// Returns a listed offer.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/market/offers/{id}", tag = "market", params(("id" = String,)),
    responses(
        (status = 200, body = ListedOffer),
        (status = 400, body = Problem),
        (status = 404, description = "Unknown, ended, expired or not final yet", body = Problem),
    )
))]
async fn offer(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<ListedOffer>> {
    let (listing, details, now) = listed(&api, id).await?;
    Ok(Json(ListedOffer::of(&listing, &details, api.genesis.kind, now)))
}

/// State of the seller of an offer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SellerState {
    /// Whether the seller answered this node within the last 15 s. Null if the node tests none of
    /// the addresses, or tests too many offers.
    reachable: Option<bool>,
}

/// Tests whether the seller of an offer answers a request for its terms. A failed test takes 3 s.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/market/offers/{id}/seller", tag = "market", params(("id" = String,)),
    responses(
        (status = 200, body = SellerState),
        (status = 400, body = Problem),
        (status = 404, body = Problem),
    )
))]
async fn seller(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<SellerState>> {
    let (listing, ..) = listed(&api, id).await?;
    Ok(Json(SellerState { reachable: api.sellers.reaches(&listing).await }))
}

async fn listed(api: &SharedApi, id: BodyId) -> ApiResult<(Listing, OfferDetails, Now)> {
    api.whole_ledger()?;
    let commit = api.committed();
    let found = api.read(move |store| {
        let archive = Archive::new(store);
        let now = Now::of(commit, archive);
        let listing = archive.listing(&id).filter(|listing| !listing.is_over(now.time))?;
        Some((listing, archive.offer_details(&id), now))
    });
    found.await?.ok_or_else(|| {
        Problem::not_found(format!(
            "offer {id} is not listed: it ended, expired, or is not final yet; see GET \
             /v1/bodies/{id} for its status, and GET /v1/market/offers for all offers"
        ))
    })
}
