//! Publications for agreements: modules, and the selectors of sources.

use axum::{Json, extract::State};
use serde::Serialize;
use weft_api::derived::is_selector;
use weft_core::{
    agreement::StoredSelector,
    digest::ModuleId,
    machine::Archive,
    object::{Object, ObjectKey},
    tx::StreamName,
};
use weft_routes::{audiences::LEDGER_OBJECTS, routes};

use super::base64;
use crate::api::{
    context::SharedApi,
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "agreements";

        /// Returns a module.
        get "/v1/modules/{id}" => module, Rule::public(&LEDGER_OBJECTS), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = ModuleView),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Returns the selector of a source whose stream has a name `series-…`.
        get "/v1/selectors/{stream}" => selector, Rule::public(&LEDGER_OBJECTS), (
            params(("stream" = String, Path)),
            responses(
                (status = 200, body = SelectorView),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );
    }
}

/// Module on the ledger.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ModuleView {
    /// Id of the published code.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: ModuleId,
    /// Address of the account that paid the bond.
    holder: String,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// Last ledger time of the module, in ms since the Unix epoch.
    expiry: u64,
    /// Length of the code with its counters, in bytes.
    size: u64,
    /// The Module with that code, encoded in Base64.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

async fn module(
    State(api): State<SharedApi>,
    Segment(id): Segment<ModuleId>,
) -> ApiResult<Json<ModuleView>> {
    let found = api.read_ledger(move |ledger| {
        let module = ledger.archive.module(&id)?;
        Some(ModuleView {
            id: module.id,
            holder: module.holder.text(ledger.kind),
            bond: module.bond.to_string(),
            expiry: module.expiry.as_millis(),
            size: module.code.len() as u64,
            bytes: base64(&module),
            commit: ledger.commit.0,
        })
    });
    found.await?.map(Json).ok_or_else(|| {
        Problem::not_found(format!("no module {id}: it expired, or needs `weft agree publish`"))
    })
}

/// Selector on the ledger.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SelectorView {
    /// The text, which defines a derived stream.
    selector: String,
    /// Address of the account that paid the bond.
    holder: String,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// Last ledger time of the selector, in ms since the Unix epoch.
    expiry: u64,
    /// The Selector, encoded in Base64.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

async fn selector(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Json<SelectorView>> {
    let stream = StreamName::parse(&text).ok();
    let found = api.read_ledger(move |ledger| {
        let stored = stored_selector(ledger.archive, &stream?)?;
        Some(SelectorView {
            selector: stored.selector.as_str().to_owned(),
            holder: stored.holder.text(ledger.kind),
            bond: stored.bond.to_string(),
            expiry: stored.expiry.as_millis(),
            bytes: base64(&stored),
            commit: ledger.commit.0,
        })
    });
    found.await?.map(Json).ok_or_else(|| {
        Problem::not_found("no selector has this name: it expired, or was never published")
    })
}

pub(super) fn stored_selector(archive: Archive<'_>, stream: &StreamName) -> Option<StoredSelector> {
    let key = is_selector(stream.as_str()).then(|| ObjectKey::selector(stream))?;
    let Object::Selector(stored) = archive.object(&key)? else { return None };
    Some(*stored)
}
