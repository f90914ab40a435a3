//! Forms of account addresses: `weft1` on a public network, and `tweft1` on a test network.
//!
//! Invariant: an address of the other form is never converted, so no payment of real value goes to
//! an account that its owner only made for tests.

use weft_api::DEFAULT_NODES;
use weft_core::address::{Address, AddressError, NetworkKind};
use weft_text::labels::OTHER_FORM;

use crate::{Error, Settings, files::contexts};

/// Parses an address of a network of `kind`. `invalid` words the error; an address of the other
/// form gets its own next step.
pub fn parse(
    text: &str,
    kind: NetworkKind,
    invalid: impl FnOnce(AddressError) -> Error,
) -> Result<Address, Error> {
    Address::parse(text, kind).map_err(|error| match error {
        AddressError::Network { .. } => invalid(error).next(OTHER_FORM),
        _ => invalid(error),
    })
}

/// The kind that the context remembers, if `settings` select the nodes of the context.
pub fn remembered_kind(settings: &Settings) -> Option<NetworkKind> {
    let context = contexts::active().ok()?;
    let saved = context.node.as_deref().unwrap_or(DEFAULT_NODES);
    context.network.filter(|_| settings.nodes.as_deref().unwrap_or(DEFAULT_NODES) == saved)
}
