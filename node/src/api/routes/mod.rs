//! Handlers, with one module for each group of paths.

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
mod table;
mod transactions;

/// The routes of the OpenAPI document.
pub(super) fn all() -> table::Routes {
    submit::routes()
        .merge(transactions::routes())
        .merge(readings::routes())
        .merge(ledger::routes())
        .merge(locks::routes())
        .merge(statement::routes())
        .merge(proofs::routes())
        .merge(counts::routes())
        .merge(network::routes())
        .merge(account_history::routes())
        .merge(history_feed::routes())
        .merge(keys::routes())
        .merge(ids::routes())
        .merge(market::routes())
        .merge(devices::routes())
        .merge(agreements::routes())
        .merge(paid_streams::routes())
        .merge(evidence::routes())
        .merge(access::routes())
        .merge(events::routes())
        .merge(dag::routes())
        .merge(genesis::routes())
        .merge(status::routes())
        .merge(probes::routes())
        .merge(clock::routes())
        .merge(status_history::routes())
}
