//! Sites, as their owner's programs see them: the login, and the key that the site keeps.
//!
//! A site is one process with node, gateway and the owner's account (docs/spec/site.md). Its
//! context has one URL for node and gateway, the login as operator token, and the key `site:owner`.

pub mod account_token;
pub mod finder;
pub(crate) mod key;
pub mod reader;

pub use self::key::{NODE_KEY, OWNER_KEY};
