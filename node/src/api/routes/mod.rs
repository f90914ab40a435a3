//! Routes and their handlers, with one module for each group of paths.

mod access;
mod account_history;
mod agreements;
mod clock;
mod counts;
pub(super) mod dag;
mod devices;
mod events;
mod evidence;
pub(crate) mod explorer;
mod genesis;
pub(crate) mod history_feed;
mod ids;
mod keys;
mod ledger;
mod locks;
mod market;
mod network;
mod paid_streams;
mod probes;
mod proofs;
pub(crate) mod readings;
mod statement;
mod status;
mod status_history;
pub(crate) mod submit;
mod transactions;

use axum::http::header::CONTENT_TYPE;
use weft_routes::{Route, audiences::PAGE_FILES};

use super::{context::SharedApi, middleware::classes::Rule};

/// The OpenAPI document, which `cargo xtask reference` writes.
const OPENAPI: &str = include_str!("../openapi.json");

pub(super) type Routes = Vec<Route<SharedApi, Rule>>;

/// All routes of a node.
pub(super) fn all() -> Routes {
    let document = async || ([(CONTENT_TYPE, "application/json")], OPENAPI);
    let groups = [
        submit::routes(),
        transactions::routes(),
        readings::routes(),
        ledger::routes(),
        locks::routes(),
        statement::routes(),
        proofs::routes(),
        counts::routes(),
        network::routes(),
        account_history::routes(),
        history_feed::routes(),
        keys::routes(),
        ids::routes(),
        market::routes(),
        devices::routes(),
        agreements::routes(),
        paid_streams::routes(),
        evidence::routes(),
        access::routes(),
        events::routes(),
        dag::routes(),
        genesis::routes(),
        status::routes(),
        probes::routes(),
        clock::routes(),
        status_history::routes(),
        explorer::routes(),
        vec![Route::new("get", "/openapi.json", document, Rule::public(&PAGE_FILES))],
    ];
    groups.into_iter().flatten().collect()
}
