//! Repeated commands: recognises a change that an earlier command has already made.

use weft_client::host::{NodeClient, network::NetworkInfo};
use weft_core::{
    codec::Decode as _,
    digest::{BodyId, NodeId},
    epoch::{ConfigChange, NetworkConfig},
    tx::{GovernanceProposal, Payload, Transaction},
};
use weft_sdk::ids::{IdKind, ShortId, prefix::find};

use super::{conflict::earlier_epochs, effect::weight_of};
use crate::failure::Failure;

/// Whether `config` has the result of `change`.
pub(crate) fn holds(change: &ConfigChange, config: &NetworkConfig) -> bool {
    let weight = |node: NodeId| weight_of(&node, &config.committee);
    match change {
        ConfigChange::Add(new) => weight(new.key.id().into()) == u64::from(new.weight),
        ConfigChange::Weight { node, weight: wanted } => weight(*node) == u64::from(*wanted),
        ConfigChange::Replace { node, key } => weight(*node) == 0 && weight(key.id().into()) > 0,
        ConfigChange::Protocol(protocol) => config.protocol == *protocol,
        other => {
            let next = config.changed(None, std::slice::from_ref(other));
            next.is_ok_and(|next| next == config.successor(next.number))
        }
    }
}

/// The validator of this or an earlier epoch whose id begins with `prefix`.
pub(crate) async fn former_validator(
    prefix: &str,
    node: &NodeClient,
    info: &NetworkInfo,
) -> Result<Option<NodeId>, Failure> {
    let has_it =
        |config: &NetworkConfig| find(prefix, config.committee.nodes()).map(|it| it.copied());
    let epochs =
        earlier_epochs(node, info, |epoch| matches!(has_it(epoch.config.decoded()), Ok(None)));
    Ok(epochs.await?.last().map(has_it).transpose()?.flatten())
}

/// The final proposal whose id begins with `prefix`, if the node still has it.
pub(super) async fn past_proposal(
    prefix: &str,
    node: &NodeClient,
) -> Option<(BodyId, GovernanceProposal)> {
    let id = prefix.parse::<ShortId>().ok()?.resolve(node, IdKind::Transaction).await.ok()?;
    let bytes = node.transaction_bytes(node.body(id).await.ok()?.id).await.ok()?;
    match Transaction::from_bytes(&bytes).ok()?.body.payload {
        Payload::GovernanceProposal(proposal) => Some((id, proposal)),
        _ => None,
    }
}
