//! Sites, as their owner's programs see them: the API, the login, and the key that the site keeps.
//!
//! A site is one process with node, gateway and the owner's account (docs/spec/site.md). Its
//! context has one URL for node and gateway, the login as operator token, and the key `site:owner`.

pub mod account_token;
pub mod api;
mod client;
pub mod code;
pub mod credentials;
pub mod credits;
pub mod device_lists;
pub mod finder;
pub mod imports;
pub(crate) mod key;
pub mod reader;
pub mod reports;
pub mod rights;
pub mod rows;
pub mod sales;
pub mod stamps;

pub use self::{
    client::{SiteClient, SiteFeed},
    key::{NODE_KEY, OWNER_KEY},
};

/// Start of each login token. No other kind of token has it.
pub const LOGIN_PREFIX: &str = "login_";

/// The next step if a site does not answer, or has another authority than its login names.
pub(crate) const UNREACHABLE_STEP: &str = "run `weft doctor` on its machine, with sudo for a \
    service; after a new address or a renewal of its secrets, run `weft login` again, because a \
    login needs the authority that it has saved";
