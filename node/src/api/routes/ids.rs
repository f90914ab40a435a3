//! Search by short id: the objects and transactions whose ids begin with some digits.
//!
//! The state trie has objects under digests of their ids, so the search scans the indexes.
//!
//! Invariant: a page reads at most [`SCANNED_MAX`] keys of each kind.

use std::{collections::BTreeSet, iter::successors};

use axum::{Extension, Json, extract::State};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::Deserialize;
use weft_api::lookups::{FoundId, IdKind, IdPage};
use weft_core::{
    codec::Decode as _,
    digest::{DIGEST_BYTES, TxId},
    machine::{Archive, Table},
};
use weft_routes::{audiences::PURCHASES, routes};
use weft_storage::Store;

use super::Routes;
use crate::api::{
    context::{SharedApi, ledger_state::IndexKey},
    http::{
        params::{LIMIT_DEFAULT, Paging, Params},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    services::{members::count_members, reader::Reader, visitors::Visitor},
};

/// Keys of one index after which a page ends.
const SCANNED_MAX: usize = 4_096;
const DIGITS_MIN: usize = 4;
const DIGITS_MAX: usize = 2 * DIGEST_BYTES;

pub(super) fn routes() -> Routes {
    routes! {
        tag "query";

        /// Finds ledger objects and final transactions by the first digits of their ids. Only a
        /// client that may read all content finds agreements and transactions. The members of a
        /// bundle share its first 60 digits, so a shorter prefix finds the bundle alone.
        get "/v1/ids" => ids, Rule::redacted(&PURCHASES), (
            params(IdParams, Paging),
            responses((status = 200, body = IdPage), (status = 400, body = Problem)),
        );
    }
}

/// Each kind with a table whose keys end with its ids, in the order of the search.
const INDEXES: [(IdKind, Table); 5] = [
    (IdKind::Agreement, Table::Agreements),
    (IdKind::Grant, Table::GrantsBy),
    (IdKind::Offer, Table::Offers),
    (IdKind::Channel, Table::Channels),
    (IdKind::Transaction, Table::Ordered),
];

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct IdParams {
    /// The first 4 to 64 hexadecimal digits of an id.
    prefix: String,
    /// Kind of the items. Default: all kinds.
    #[cfg_attr(test, param(inline))]
    kind: Option<IdKind>,
}

async fn ids(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    visitor: Option<Extension<Visitor>>,
    Params(IdParams { prefix, kind: only }): Params<IdParams>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<IdPage>> {
    let lowest = pad(&prefix, "0")?;
    let highest = pad(&prefix, "f")?;
    let (after, limit) = paging.read_text()?;
    let after = parse_cursor(after)?;
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    let is_searched = move |kind: IdKind| {
        let is_open = match kind {
            IdKind::Agreement | IdKind::Transaction => reader.reads_all(),
            // The id of a Grant is that of a body, whose status tells when it was given.
            IdKind::Grant => visitor.is_none(),
            IdKind::Offer | IdKind::Channel => true,
        };
        is_open && only.is_none_or(|only| only == kind)
    };
    let names_members = prefix.len() > 2 * TxId::BUNDLE_PREFIX_BYTES;
    let page = api.read_ledger(move |ledger| {
        let mut ids = BTreeSet::new();
        let matches = |id: &[u8]| (lowest.as_slice()..=highest.as_slice()).contains(&id);
        if names_members && after.is_empty() && is_searched(IdKind::Transaction) {
            let found = members_near(ledger.store, &lowest).into_iter().filter(|id| matches(&id.0));
            ids.extend(found.map(|id| FoundId { kind: IdKind::Transaction, id: id.to_string() }));
        }
        for (kind, table) in INDEXES.into_iter().filter(|(kind, _)| is_searched(*kind)) {
            let from = match after.split_first() {
                Some((tag, _)) if *tag > kind as u8 => continue,
                Some((tag, key)) if *tag == kind as u8 => [key, &[0]].concat(),
                _ => Vec::new(),
            };
            let is_sorted = kind == IdKind::Transaction;
            let (from, count) =
                if is_sorted { (from.max(lowest.clone()), limit) } else { (from, SCANNED_MAX) };
            for (scanned, (key, _)) in (1..).zip(ledger.store.records(table, &from, count)) {
                let id = key.rchunks(DIGEST_BYTES).next().unwrap_or_default();
                if matches(id) {
                    ids.insert(FoundId { kind, id: HEXLOWER.encode(id) });
                }
                if ids.len() >= limit || scanned == SCANNED_MAX {
                    let next = HEXLOWER.encode(&[&[kind as u8], key.as_slice()].concat());
                    return IdPage { ids, next, more: true };
                }
            }
        }
        if is_searched(IdKind::Agreement) {
            let stored =
                with_steps(ledger.store, &lowest, &highest).take(limit.saturating_sub(ids.len()));
            ids.extend(
                stored.map(|id| FoundId { kind: IdKind::Agreement, id: HEXLOWER.encode(&id) }),
            );
        }
        IdPage { ids, next: "0".to_owned(), more: false }
    });
    Ok(Json(page.await?))
}

/// The agreements in a range of ids whose steps are stored. A proposal that never started is in no
/// index of the ledger.
fn with_steps(store: &dyn Store, lowest: &[u8], highest: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let first_from = move |key: &[u8]| {
        let (key, _) = store.records(Table::Steps, key, 1).pop()?;
        Some(key.get(..DIGEST_BYTES)?.to_vec()).filter(|id| id.as_slice() <= highest)
    };
    successors(first_from(lowest), move |id| first_from(&[id.as_slice(), &[u8::MAX; 8]].concat()))
}

/// The members of the final bundle whose id differs from `id` in its last bytes at most.
fn members_near(store: &dyn Store, id: &[u8]) -> Vec<TxId> {
    let bundle = TxId::from_bytes(id).ok().and_then(|id| store.bundle_transaction(&id));
    let bundle = bundle.filter(|id| Archive::new(store).place(id).is_some());
    let Some(entry) = bundle.and_then(|id| store.entry(&id)) else { return Vec::new() };
    (0..count_members(store, &entry.body)).map(|index| entry.id.member(index)).collect()
}

/// The id that begins with `prefix` and continues with `digit` alone.
fn pad(prefix: &str, digit: &str) -> ApiResult<Vec<u8>> {
    let missing = DIGITS_MAX.checked_sub(prefix.len()).filter(|_| prefix.len() >= DIGITS_MIN);
    let text = missing.map(|missing| prefix.to_owned() + &digit.repeat(missing));
    text.and_then(|text| HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()).ok_or_else(|| {
        Problem::parameter(format!(
            "prefix must be {DIGITS_MIN} to {DIGITS_MAX} hexadecimal digits"
        ))
    })
}

/// Parses a cursor: the tag of a kind, and the last scanned key of its index.
fn parse_cursor(text: Option<&str>) -> ApiResult<Vec<u8>> {
    let bytes = HEXLOWER.decode(text.filter(|text| *text != "0").unwrap_or_default().as_bytes());
    bytes
        .ok()
        .filter(|bytes| bytes.len() <= 1 + IndexKey::BYTES)
        .ok_or_else(|| Problem::parameter("invalid cursor: use the `next` of the previous page"))
}
