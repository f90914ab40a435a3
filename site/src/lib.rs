//! Site: the installation of one household or company, in one process and one folder.
//!
//! ```text
//! sensors -> gateway -> node <-> nodes of partners
//!               ^         ^
//! owner ----> front -> api -> weft-sdk, with the owner's key
//! ```
//!
//! The package has no rule of the ledger and no second implementation of anything. It chooses the
//! defaults of node and gateway, and calls `weft-sdk` for the owner (docs/spec/site.md).
//!
//! All items are internal to the program `weft`.

#![forbid(unsafe_code)]
#![doc(hidden)]
#![allow(missing_docs, reason = "the items are no released interface")]

mod access;
pub mod alarms;
mod api;
pub mod archive;
pub mod backup;
mod clock;
mod committee;
mod console;
pub mod copies;
mod counter;
mod credentials;
mod credits;
mod disk;
mod first_start;
mod folder;
mod front;
pub mod governance;
mod guest_accounts;
mod history;
mod hosts;
mod imports;
mod join;
pub mod journal;
mod later_payments;
mod members;
pub mod memory;
mod migrations;
mod missed_commits;
mod owner;
mod pages;
mod public_url;
mod reach;
mod readings;
mod received;
pub mod rejoined;
pub mod renewal;
mod reports;
pub mod restore;
mod rights;
mod sales;
pub mod schedule;
pub mod scheduled_reports;
mod settings;
mod signers;
mod site;
mod sockets;
mod stamps;
mod state_file;
mod tls;
mod trial;
mod upkeep;
pub mod values;
pub mod warnings;

pub use self::{
    first_start::{Prepared, StartOptions, prepare},
    folder::{Folder, FolderLock},
    hosts::lan_addresses,
    pages::request_console_links,
    reach::{ReachFinding, ReachReport},
    settings::SiteSettings,
    site::{Announcement, Role, Site, SitePlan},
};
