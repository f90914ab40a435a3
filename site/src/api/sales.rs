//! Sales: stores, lists, confirms and ends them, and waits for the seller to follow.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
};
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout};
use weft_routes::routes;
use weft_sdk::{
    DetailedOffer, Error, ErrorKind, SellOptions,
    devices::{PAGE, for_each},
};
use weft_site_api::{
    api::Changed,
    sales::{ConfirmedSales, EndedSales, ListedSale, SaleTerms},
};
use weft_text::{ids::short, parse::wildcard_filter};
use weft_trade::sell::noted_payments;

use super::{Answer, JsonBody, Routes, readings::prove_waiting, shares::find_device};
use crate::{
    access::audiences::SHARING,
    journal::{Effect, Source},
    restore::{await_caught_up, require_caught_up},
    sales::StoredSales,
    site::{Site, stalled_since},
};

/// Longest wait for the seller, which continues after the answer.
const SELLER_TIME: Duration = Duration::from_secs(120);
const SELLER_POLL: Duration = Duration::from_millis(100);

/// Maximum number of the seller's notes in an answer.
const NOTES_MAX: usize = 8;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct EndParams {
    /// A name or a pattern.
    stream: String,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "sales";

        /// Sells a private stream or a pattern, or changes the terms of that sale.
        ///
        /// Waits up to 120 s for the offers. A sale of which no stream starts is refused.
        post "/site/v1/sales" => store, (SHARING, Effect::Changes(&[Source::Sales])), (
            operation_id = "sell", request_body = SaleTerms,
            responses((status = 200, body = Changed<ListedSale>)),
        );

        /// Lists the sales with their streams.
        get "/site/v1/sales" => list, (SHARING, Effect::None), (
            operation_id = "listSales", responses((status = 200, body = Vec<ListedSale>)),
        );

        /// Ends the suspension of all sales after a restore.
        post "/site/v1/sales/confirmation" => confirm,
            (SHARING, Effect::Changes(&[Source::Sales])), (
            operation_id = "confirmSales",
            responses((status = 200, body = Changed<ConfirmedSales>)),
        );

        /// Takes a stream, or all with a pattern, off the market.
        delete "/site/v1/sales" => end, (SHARING, Effect::Changes(&[Source::Sales])), (
            operation_id = "endSales", params(EndParams),
            responses((status = 200, body = Changed<EndedSales>)),
        );

        /// Returns the paid units of each channel that can have unclaimed payments.
        get "/site/v1/sales/payments" => payments, (SHARING, Effect::None), (
            operation_id = "listPayments", responses((status = 200, body = BTreeMap<String, u32>)),
        );
    }
}

/// A sale of which no stream starts is taken back.
async fn store(
    State(site): State<Arc<Site>>,
    JsonBody(mut terms): JsonBody<SaleTerms>,
) -> Answer<Changed<ListedSale>> {
    site.settings().map_err(|_| {
        Error::usage("`weft dev` stores no sales").next("omit --site, or use `weft up`")
    })?;
    SellOptions::new(1).with_valid_terms(&terms)?;
    let streams = site.parts()?.live.streams("").await.map_err(Error::failed)?;
    check_streams(&site, &terms, &streams)?;
    require_ledger(&site).await?;
    prove_waiting(&site).await?;
    if site.sales.get().earlier_terms(&terms.stream).is_none() {
        let listed = terms_of_other_seller(&site, &terms, &streams).await?;
        terms = terms.continuing(listed);
    }

    let name = terms.stream.clone();
    let (before, revision) = site.sales.update(|stored| {
        let before = stored.clone();
        stored.store(terms)?;
        stored.offered.extend(stored.select_new(streams));
        Ok((before, stored.revision))
    })?;
    let notes = match await_start(&site, revision).await {
        Ok(notes) => notes,
        Err(error) => match take_back(&site, before, revision) {
            Ok(true) => return Err(error.during("the sale was not stored").into()),
            Ok(false) => Vec::new(),
            // As on a full disk. The stored sale applies, so a failure would be a wrong answer.
            Err(_) => vec![format!(
                "warning: the sale is stored, and starts once the site can serve it: {}",
                error.cause()
            )],
        },
    };
    let listed = site.sales.list().into_iter().find(|sale| sale.terms.stream == name);
    let value = listed.ok_or_else(|| {
        Error::new(ErrorKind::Refused, format!("another command has ended the offer of {name}"))
            .next("repeat this command to sell it again")
    })?;
    Ok(Json(Changed { value, notes }))
}

async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedSale>> {
    Ok(Json(site.sales.list()))
}

async fn confirm(State(site): State<Arc<Site>>) -> Answer<Changed<ConfirmedSales>> {
    await_caught_up(&site).await?;
    require_ledger(&site).await?;
    let mut notes = warn_of_unserved_offers(&site).await?;
    let revision = site.sales.update(|stored| {
        stored.confirm();
        Ok(stored.revision)
    })?;
    // The list has the failures.
    notes.extend(await_start(&site, revision).await.unwrap_or_default());
    Ok(Json(Changed { value: ConfirmedSales { sales: site.sales.list() }, notes }))
}

/// The seller leaves its buyers at once, also while the ledger stands still.
async fn end(
    State(site): State<Arc<Site>>,
    params: Result<Query<EndParams>, QueryRejection>,
) -> Answer<Changed<EndedSales>> {
    let Query(EndParams { stream }) = params.map_err(Error::usage)?;
    let value = site.sales.update(|stored| {
        let ended = stored.end(&stream);
        if ended.sales.is_empty() && ended.streams.is_empty() {
            let cause = format!("the site does not sell {stream:?}");
            return Err(Error::new(ErrorKind::NotFound, cause).next("see `weft market sales`"));
        }
        Ok(ended)
    })?;
    let is_stuck =
        stalled_since(&site.node).is_some() || site.sales.progress.borrow().failure.is_some();
    let limit = if is_stuck { Duration::ZERO } else { SELLER_TIME };
    let has_ended = |all: &StoredSales| value.streams.iter().all(|it| !all.offered.contains(it));
    let mut notes = Vec::new();
    if timeout(limit, site.sales.wait_for(has_ended)).await.is_err() {
        notes.push("note: the end applies at this site; the ledger gets it when it can".to_owned());
    }
    Ok(Json(Changed { value, notes }))
}

async fn payments(State(site): State<Arc<Site>>) -> Answer<BTreeMap<String, u32>> {
    Ok(Json(noted_payments(&[site.plan.folder.market()])))
}

/// The terms of the offers that a new sale takes over from a seller in a terminal. If its streams
/// differ in them, the sale only keeps hiding its fields.
async fn terms_of_other_seller(
    site: &Site,
    terms: &SaleTerms,
    streams: &[String],
) -> Result<SaleTerms, Error> {
    let stored = site.sales.get();
    let covered = Vec::from_iter(streams.iter().filter(|stream| terms.covers(stream)));
    let node = site.node_client();
    let page = async |after: Option<String>| {
        node.detailed_offers(after.as_deref(), PAGE, None, Some(&site.owner)).await
    };
    let mut all = Vec::new();
    for_each(page, |offer: DetailedOffer| {
        let stream = &offer.listed.offer.stream;
        if covered.contains(&stream) && !stored.offered.contains(stream) {
            all.push(SaleTerms::of_offer(&offer));
        }
        Ok(())
    })
    .await?;
    let describe = all.iter().find_map(|it| it.describe);
    Ok(match all.first() {
        Some(first) if all.len() >= covered.len() && all.iter().all(|it| it == first) => {
            first.clone()
        }
        _ => SaleTerms { describe, ..SaleTerms::default() },
    })
}

/// A partner's ledger keeps the offers from after a backup. The site does not end them, because a
/// seller in a terminal has such offers too, and would lose its unclaimed payments.
async fn warn_of_unserved_offers(site: &Site) -> Result<Vec<String>, Error> {
    let stored = site.sales.get();
    let node = site.node_client();
    let page = async |after: Option<String>| {
        node.offers(after.as_deref(), PAGE, None, Some(&site.owner)).await
    };
    let mut notes = Vec::new();
    for_each(page, |listed| {
        let stream = &listed.offer.stream;
        if !stored.offered.contains(stream) && stored.sale_of(stream).is_none() {
            notes.push(format!(
                "warning: {stream:?} is on offer, but the site has no such sale; unless another \
                 program sells it, repeat the sale, or run `weft market end {}`",
                short(listed.id)
            ));
        }
        Ok(())
    })
    .await?;
    Ok(limit_notes(notes))
}

/// Refuses a probable typing error. A pattern may wait for the first reading of its device.
fn check_streams(site: &Site, terms: &SaleTerms, streams: &[String]) -> Result<(), Error> {
    let name = &terms.stream;
    let is_pattern = wildcard_filter(name).is_some();
    if !is_pattern && !terms.except.is_empty() {
        return Err(Error::usage(format!("exceptions need a pattern, not {name:?}"))
            .next("omit them, or sell a pattern such as 'box-7/#'"));
    }
    let device = name.split('/').next().unwrap_or_default();
    let can_match = wildcard_filter(device).is_some()
        || find_device(site, device).is_ok_and(|(it, _)| it.private && it.name.as_str() == device);
    if streams.iter().any(|stream| terms.covers(stream)) || (is_pattern && can_match) {
        return Ok(());
    }
    Err(Error::new(ErrorKind::NotFound, format!("the site has no private stream {name:?}")).next(
        "check `weft streams`; public streams are free, and 'DEVICE/#' also sells later streams",
    ))
}

async fn require_ledger(site: &Site) -> Result<(), Error> {
    require_caught_up(site).await?;
    site.require_progress()
}

/// Waits until each stream with terms of `revision` has started or failed, and returns the notes.
/// Fails if all of them have failed.
async fn await_start(site: &Site, revision: u64) -> Result<Vec<String>, Error> {
    let deadline = Instant::now() + SELLER_TIME;
    while Instant::now() < deadline {
        if let Some(result) = result_of_start(site, revision) {
            return result;
        }
        sleep(SELLER_POLL).await;
    }
    let note = "note: some streams still start, and keep any earlier terms until then; `weft \
                market sales` shows them";
    Ok(vec![note.to_owned()])
}

fn result_of_start(site: &Site, revision: u64) -> Option<Result<Vec<String>, Error>> {
    let streams = site.sales.get().streams_of(revision);
    let progress = site.sales.progress.borrow();
    if let Some((_, error)) = progress.failure.as_ref().filter(|(tried, _)| *tried >= revision) {
        return Some(Err(error.clone()));
    }
    let mut failures = Vec::new();
    let mut notes = Vec::from_iter(progress.warning.iter().map(|it| format!("warning: {it}")));
    for stream in &streams {
        let started = progress.streams.get(stream).filter(|it| it.revision == revision)?;
        failures.extend(started.failure.clone());
        notes.extend(started.notes.iter().cloned());
    }
    if failures.len() == streams.len()
        && let Some(failure) = failures.pop()
    {
        return Some(Err(failure));
    }
    Some(Ok(limit_notes(notes)))
}

fn limit_notes(mut notes: Vec<String>) -> Vec<String> {
    if notes.len() > NOTES_MAX {
        let omitted = notes.split_off(NOTES_MAX).len();
        notes.push(format!("note: {omitted} notes on further streams are omitted"));
    }
    notes
}

/// Brings back the sales of `before`. Returns false if the owner has made a later change.
fn take_back(site: &Site, before: StoredSales, revision: u64) -> Result<bool, Error> {
    let has_seller = site.sales.progress.borrow().failure.is_none();
    site.sales.update(|stored| {
        if stored.revision != revision {
            return Ok(false);
        }
        stored.revision += 1;
        stored.sales = before.sales;
        stored.ended.extend(before.ended);
        // A running seller may have listed an offer before the failure, and then ends that offer.
        if !has_seller {
            stored.offered = before.offered;
        }
        Ok(true)
    })
}
