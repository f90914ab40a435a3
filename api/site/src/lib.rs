//! The routes below `/site/v1`: their requests and answers, and the client that calls them.
//!
//! A site is one process with node, gateway and the owner's account (docs/spec/site.md). The site
//! and its clients share each type here. The package is no released interface.

#![expect(missing_docs, reason = "docs/spec/site.md describes the fields of the JSON types")]

pub mod api;
pub mod changes;
mod client;
pub mod code;
pub mod credentials;
pub mod credits;
pub mod imports;
pub mod reader;
pub mod reports;
pub mod rights;
pub mod rows;
pub mod sales;
pub mod stamps;

pub use self::client::{SiteClient, SiteFeed, UNREACHABLE_STEP};

/// Start of each login token. No other kind of token has it.
pub const LOGIN_PREFIX: &str = "login_";
