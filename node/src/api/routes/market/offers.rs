//! Offers of streams.

use std::fmt::Display;

use axum::{Extension, Json, extract::State};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_api::{
    DetailedOffer, ListedOffer,
    lookups::OfferPage,
    offer_search::{OfferSearch, words},
};
use weft_core::{
    address::Address,
    digest::{BodyId, StreamId},
    machine::Archive,
    market::{details::OfferDetails, objects::Listing},
};
use weft_routes::{
    audiences::{PURCHASES, WHOLE_LEDGER},
    routes,
};

use super::Now;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Paging, Params, Segment, stream_name},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::{
        market::MarketServices,
        offer_index::{OfferKey, SEARCH_WORDS_MAX, traits},
        reader::Reader,
    },
    views::market::{net_if, offer_terms},
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "market";

        /// Lists the offers, or those that a search selects. A page can have fewer items than
        /// `limit`, or none. The list ends where `next` no longer changes.
        get "/v1/market/offers" => offers, Rule::redacted(&PURCHASES), (
            params(Paging, OfferParams),
            responses((status = 200, body = OfferPage), (status = 400, body = Problem)),
        );

        /// Returns a listed offer.
        get "/v1/market/offers/{id}" => offer, Rule::redacted(&PURCHASES), (
            params(ActivityParam, ("id" = String, Path)),
            responses(
                (status = 200, body = DetailedOffer),
                (status = 400, body = Problem),
                (status = 404, body = Problem,
                    description = "Unknown, ended, expired or not final yet"),
            ),
        );

        /// Tests whether the seller of an offer answers a request for its terms. A failed test
        /// takes 3 s.
        get "/v1/market/offers/{id}/seller" => seller, Rule::content(&WHOLE_LEDGER), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = SellerState),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct OfferParams {
    /// Stream name.
    stream: Option<String>,
    /// Address of the seller.
    seller: Option<String>,
    /// Words that title, stream, fields, quantities, licence and description must have together.
    /// From four letters on, a word also matches its extensions.
    q: Option<String>,
    /// Unit of one of the fields, in any known spelling.
    unit: Option<String>,
    /// `LATITUDE,LONGITUDE`, and optionally a radius in km. The default radius is 50 km.
    near: Option<String>,
    /// Pattern of stream names, with `*`, `+` or `#`.
    pattern: Option<String>,
    /// Any value adds the field `activity`.
    activity: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct ActivityParam {
    /// Any value adds the field `activity`.
    activity: Option<String>,
}

/// Filter and page of a request.
struct Wanted {
    after: Option<OfferKey>,
    limit: usize,
    search: Option<OfferSearch>,
    stream: Option<StreamId>,
    seller: Option<Address>,
}

async fn offers(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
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
        search: query.search()?,
        stream: query.stream.map(|name| stream_name(&name)).transpose()?.map(|name| name.id()),
        seller: query.seller.map(|text| api.address(&text)).transpose()?,
    };
    let market = api.market.clone();
    let commit = api.committed();
    let found = api.read(move |store| {
        let archive = Archive::new(store);
        let now = Now::of(commit, archive);
        (wanted.find(archive, &market, now), now)
    });
    let ((found, next), now) = found.await?;
    let mut offers = show(&api, query.activity.is_some().then_some(&reader), found, now).await;
    add_manufacturers(&api, &mut offers).await?;
    let next =
        next.map_or("0".to_owned(), |(stream, id)| HEXLOWER.encode(&[stream.0, id.0].concat()));
    Ok(Json(OfferPage { offers, next }))
}

impl OfferParams {
    /// `None` for a plain list.
    fn search(&self) -> ApiResult<Option<OfferSearch>> {
        let invalid = |name, error: &dyn Display| Problem::parameter(format!("{name}: {error}"));
        let given = |text: &Option<String>| text.clone().filter(|text| !text.trim().is_empty());
        let mut search = OfferSearch::default();
        search.words = given(&self.q).unwrap_or_default();
        search.unit = given(&self.unit);
        let near = given(&self.near).map(|text| text.parse()).transpose();
        search.near = near.map_err(|error| invalid("near", &error))?;
        let pattern = given(&self.pattern).map(|text| text.parse()).transpose();
        search.pattern = pattern.map_err(|error| invalid("pattern", &error))?;
        if words(&search.words).count() > SEARCH_WORDS_MAX {
            return Err(invalid("q", &format!("pass at most {SEARCH_WORDS_MAX} words")));
        }
        let is_search =
            [&self.q, &self.unit, &self.near, &self.pattern].map(given) != [const { None }; 4];
        Ok(is_search.then_some(search))
    }
}

impl Wanted {
    /// The offers of one page, and the cursor of the next one.
    fn find(
        &self,
        archive: Archive<'_>,
        market: &MarketServices,
        now: Now,
    ) -> (Vec<(Listing, OfferDetails)>, Option<OfferKey>) {
        let (keys, next) = match &self.search {
            Some(search) if self.stream.is_none() => {
                let mut index = market.offers.lock();
                index.update(archive, now.commit);
                index.candidates(search, self.seller, self.after, self.limit)
            }
            _ => {
                // Starts before the first offer of the stream, unless the cursor is among them.
                let after = self.after.max(self.stream.map(|stream| (stream, BodyId::ZERO)));
                let mut keys = archive.offers(after, self.limit);
                keys.retain(|(stream, _)| self.stream.is_none_or(|only| only == *stream));
                let next = keys.last().copied().or(after);
                (keys, next)
            }
        };
        let selected = keys.iter().filter_map(|(_, id)| {
            // An expired offer counts as removed, even before its removal.
            let listing = archive.listing(id).filter(|listing| !listing.is_over(now.time))?;
            let listing =
                Some(listing).filter(|it| self.seller.is_none_or(|only| only == it.seller))?;
            let details = archive.offer_details(id);
            let matches = |it: &OfferSearch| it.matches(&traits(&listing, &details.description));
            self.search.as_ref().is_none_or(matches).then_some((listing, details))
        });
        (selected.collect(), next)
    }
}

/// With a `reader`, an offer gets its activity if that reader or each buyer may see its batches.
async fn show(
    api: &SharedApi,
    reader: Option<&Reader>,
    offers: Vec<(Listing, OfferDetails)>,
    now: Now,
) -> Vec<DetailedOffer> {
    let is_read = |listing: &Listing| {
        let is_open = api.opens_offers && listing.offer.source == listing.seller;
        reader.is_some_and(|reader| is_open || reader.reads(listing.offer.stream.as_str()))
    };
    let read = offers.iter().filter(|(listing, _)| is_read(listing));
    let mut activities = api
        .activities(read.map(|(listing, details)| (listing.clone(), details.is_net)).collect())
        .await;
    let currency = api.stated_currency();
    let show = |(listing, details): &(Listing, OfferDetails)| {
        let kind = api.genesis.kind;
        let listed = ListedOffer {
            id: listing.id,
            seller: listing.seller.text(kind),
            bond: listing.bond.0,
            offer: net_if(offer_terms(&listing.offer, kind), details.is_net),
            commit: now.commit.0,
        };
        let mut shown = DetailedOffer::new(listed, details);
        shown.activity = activities.remove(&listing.id);
        let per_day = shown.activity.and_then(|activity| activity.price_per_day);
        shown.shop = currency.facts(&shown.listed.seller, listing.offer.price.0, per_day);
        shown
    };
    offers.iter().map(show).collect()
}

/// Adds the manufacturer that the ledger has for the sensor of each offer.
async fn add_manufacturers(api: &SharedApi, offers: &mut [DetailedOffer]) -> ApiResult<()> {
    let sensor = |offer: &DetailedOffer| offer.profile.as_ref()?.sensor.as_ref()?.account();
    let sensors = Vec::from_iter(offers.iter().map(sensor));
    if sensors.iter().all(Option::is_none) {
        return Ok(());
    }
    let origins = api.read(move |store| {
        let archive = Archive::new(store);
        Vec::from_iter(sensors.into_iter().map(|sensor| archive.device(&sensor?)?.origin))
    });
    for (offer, origin) in offers.iter_mut().zip(origins.await?) {
        offer.manufacturer = origin.map(|origin| origin.manufacturer.text(api.genesis.kind));
    }
    Ok(())
}

async fn offer(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Segment(id): Segment<BodyId>,
    Params(ActivityParam { activity }): Params<ActivityParam>,
) -> ApiResult<Json<DetailedOffer>> {
    let (listing, details, now) = listed(&api, id).await?;
    let mut shown = show(&api, activity.map(|_| &reader), vec![(listing, details)], now).await;
    add_manufacturers(&api, &mut shown).await?;
    Ok(Json(shown.swap_remove(0)))
}

/// State of the seller of an offer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SellerState {
    /// Whether the seller answered this node within the last 15 s. Null if the node tests none of
    /// the addresses, or tests too many offers.
    reachable: Option<bool>,
}

async fn seller(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<SellerState>> {
    let (listing, ..) = listed(&api, id).await?;
    let reachable = match &api.buyer {
        Some(buyer) => buyer.reaches(&listing).await,
        None => None,
    };
    Ok(Json(SellerState { reachable }))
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
