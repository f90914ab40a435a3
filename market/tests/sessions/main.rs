//! Sessions of buyer and seller over an unreliable network, with crashes and dishonest sides.
//!
//! - `world`: a seller, a buyer, their connection, two disks and a small ledger, step by step.
//! - `loss_checker`: the maximum losses of docs/spec/market.md, checked after each step.
//! - `random_steps`: random steps with crashes, followed by a regular end.
//! - `sellers`, `buyers`: dishonest sides.
//! - `hostile_seller`: random frames of a seller, over many sessions and runs of its buyer.
//! - `restored_copies`: a side that is restored from an older copy of its directory.
//! - `ledgers`: claims, withdrawals, and a stalled ledger.
//! - `limits`: limits, terms, samples, and refusals with their reasons.
//! - `purchase_rules`: deposits, starts and periods, as properties.
//! - `subscriptions`: one budget for many streams, in virtual time.
//! - `purchases`: the purchase machine, over random histories of a business.
//! - `stores`: the contract of all stores, and the format of their directory.

#![allow(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test may panic"
)]

mod buyers;
mod hostile_seller;
mod ledgers;
mod limits;
mod loss_checker;
mod purchase_rules;
mod purchases;
mod random_steps;
mod restored_copies;
mod sellers;
mod stores;
mod subscriptions;
mod world;
