//! History of accounts: their own transactions and received transfers.
//!
//! Left out on purpose: payouts of channels and agreements, which the statement lists.

use axum::{Json, extract::State};
use weft_api::{
    HistoryEntry, IncomingTransfer, TxStatus,
    lookups::{HistoryPage, ReceivedPage},
};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Decode as _,
    digest::{BodyId, TxId},
    machine::{Archive, Place},
    params::LEAVES_MAX,
    tx::{Body, Payload, SealedBody},
    units::{Amount, CommitIndex, Sequence},
};
use weft_routes::{audiences::WHOLE_LEDGER, routes};
use weft_storage::Store;

use super::Routes;
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Cursor, Paging, Params, Segment, page},
        problem::ApiResult,
    },
    middleware::classes::Rule,
    views::describe_payload,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Lists the transactions that consumed a sequence of the account, ordered by sequence.
        /// Unordered transactions are missing, and so are those that lost their sequence to another
        /// body. `received` lists transfers from other accounts.
        get "/v1/accounts/{address}/history" => history, Rule::content(&WHOLE_LEDGER), (
            params(Paging, ("address" = String, Path)),
            responses((status = 200, body = HistoryPage), (status = 400, body = Problem)),
        );

        /// Lists executed transfers to an account in ledger order, as far back as this node keeps
        /// commits. The statement also lists payouts of channels and agreements.
        get "/v1/accounts/{address}/received" => received, Rule::content(&WHOLE_LEDGER), (
            params(Paging, ("address" = String, Path)),
            responses((status = 200, body = ReceivedPage), (status = 400, body = Problem)),
        );
    }
}

fn describe_entry(
    id: TxId,
    body_id: BodyId,
    body: &Body,
    kind: NetworkKind,
    status: TxStatus,
) -> HistoryEntry {
    HistoryEntry {
        sequence: body.sequence.0,
        id,
        body: body_id,
        time: body.time.as_millis(),
        content: describe_payload(body, kind),
        fate: status,
    }
}

async fn history(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<HistoryPage>> {
    let address = api.address(&text)?;
    let (after, limit) = paging.read()?;
    let kind = api.genesis.kind;
    let as_of = api.as_of();
    let page = api.read(move |store| {
        let found = Archive::new(store).history(&address, Sequence(after.begin().0), limit);
        let behind = |(sequence, _): &(Sequence, TxId)| Cursor::behind(sequence.0);
        let (bodies, next) = page(&found, after, behind, |(_, id)| {
            let (body_id, body) = stored(store, id)?;
            Some(describe_entry(*id, body_id, &body, kind, as_of.tx_status(store, id)))
        });
        HistoryPage { bodies, next: next.into() }
    });
    Ok(Json(page.await?))
}

async fn received(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<ReceivedPage>> {
    let address = api.address(&text)?;
    let (after, limit) = paging.read()?;
    let kind = api.genesis.kind;
    let as_of = api.as_of();
    let page = api.read(move |store| {
        let found = Archive::new(store).received(&address, place_at(after), limit);
        let (transfers, next) = page(
            &found,
            after,
            |(place, _)| behind(*place),
            |(_, id)| {
                let (body_id, body) = stored(store, id)?;
                let done = describe_entry(*id, body_id, &body, kind, as_of.tx_status(store, id));
                let amount = paid_to(&address, &body).to_string();
                Some(IncomingTransfer { from: body.issuer.text(kind), amount, done })
            },
        );
        ReceivedPage { transfers, next: next.into() }
    });
    Ok(Json(page.await?))
}

/// Maps a cursor to a place in the ledger. Cursors count as if every commit were full.
pub(super) fn place_at(cursor: Cursor) -> Place {
    let number = cursor.begin().0;
    let full = LEAVES_MAX as u64;
    let leaf = u32::try_from(number % full).unwrap_or(0);
    Place { index: CommitIndex(number / full), number: leaf }
}

pub(super) fn behind(place: Place) -> Cursor {
    let full = LEAVES_MAX as u64;
    Cursor::behind(place.index.0.saturating_mul(full).saturating_add(place.number.into()))
}

fn paid_to(address: &Address, body: &Body) -> Amount {
    let Payload::Transfer(transfer) = &body.payload else { return Amount::ZERO };
    let own = transfer.outputs().iter().filter(|output| output.to == *address);
    Amount(own.map(|output| output.amount.0).fold(0, u64::saturating_add))
}

/// Returns the body of a transaction with its id.
pub(super) fn stored(store: &dyn Store, id: &TxId) -> Option<(BodyId, Body)> {
    let id = store.entry(id)?.body;
    Some((id, SealedBody::from_bytes(&store.sealed_body(&id)?).ok()?.body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_begins_right_behind_the_last_place() {
        let last = Place { index: CommitIndex(7), number: 4_095 };
        assert_eq!(place_at(behind(last)), Place { index: CommitIndex(8), number: 0 });
        assert_eq!(place_at(Cursor::START), Place { index: CommitIndex(0), number: 0 });
    }
}
