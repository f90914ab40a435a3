//! Forms of account addresses: `weft1` on a public network, and `tweft1` on a test network.
//!
//! Invariant: an address of the other form is never converted, so no payment of real value goes to
//! an account that its owner only made for tests.

use weft_client::host::DEFAULT_NODES;
use weft_core::address::{Address, AddressError, NetworkKind};

use crate::{Error, Notes, Settings, advertise::PROBE_TIME, files::contexts};

/// The next step after an address of the other form.
pub const OTHER_FORM: &str = "ask the owner for the output of `weft address --node URL` with a \
    node of this network; weft1 belongs to public networks, and tweft1 to test networks";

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

/// Whether the refusal of a node is about an address of the other form.
pub(crate) fn is_about_other_form(detail: &str) -> bool {
    let text = |kind: NetworkKind| AddressError::Network { expected: kind.prefix() }.to_string();
    [NetworkKind::Public, NetworkKind::Test].into_iter().any(|kind| detail.contains(&text(kind)))
}

/// The kind that the context remembers, if `settings` select the nodes of the context.
pub fn remembered_kind(settings: &Settings) -> Option<NetworkKind> {
    let context = contexts::active().ok()?;
    let saved = context.node.as_deref().unwrap_or(DEFAULT_NODES);
    context.network.filter(|_| settings.nodes.as_deref().unwrap_or(DEFAULT_NODES) == saved)
}

/// Asks the nodes of `settings` for the kind of their network; `None` if none answers soon.
pub async fn ask_kind(settings: &Settings) -> Result<Option<NetworkKind>, Error> {
    let node = settings.node_client()?;
    let tips = tokio::time::timeout(PROBE_TIME, node.tips()).await;
    Ok(tips.ok().and_then(Result::ok).map(|tips| tips.kind))
}

/// The kind for a command that also works without a node. Asks only nodes that the user selected.
pub async fn selected_kind(
    settings: &Settings,
    notes: Notes,
) -> Result<Option<NetworkKind>, Error> {
    let remembered = remembered_kind(settings);
    if remembered.is_some() || settings.nodes.as_deref().is_none_or(|urls| urls == DEFAULT_NODES) {
        return Ok(remembered);
    }
    let kind = ask_kind(settings).await?;
    if kind.is_none() {
        notes.note(
            "note: the node does not answer, so the form of its addresses is unknown; save it with \
             `weft context save NAME --network public` or `--network test`",
        );
    }
    Ok(kind)
}
