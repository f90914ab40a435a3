//! Repeated commands: recognises a change that an earlier command has already made.

use std::collections::BTreeSet;

use weft_api::{Cursor, NodeClient, network::NetworkInfo};
use weft_core::{
    address::NetworkKind,
    codec::Decode as _,
    digest::{BodyId, NodeId},
    epoch::{ConfigChange, NetworkConfig, PROPOSAL_LIFETIME},
    tx::{GovernanceProposal, Payload, Transaction},
};
use weft_sdk::Error;
use weft_text::ids::find_by_prefix;

use super::{conflict::earlier_epochs, effect::weight_of};

/// Transactions of each governor in which an applied proposal is searched.
const SEARCHED_MAX: u16 = 100;

/// Whether `config` has the result of `change`.
pub fn holds(change: &ConfigChange, config: &NetworkConfig) -> bool {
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
pub async fn former_validator(
    prefix: &str,
    node: &NodeClient,
    info: &NetworkInfo,
) -> Result<Option<NodeId>, Error> {
    let has_it = |config: &NetworkConfig| {
        find_by_prefix(prefix, config.committee.nodes()).map(|it| it.copied())
    };
    let epochs =
        earlier_epochs(node, info, |epoch| matches!(has_it(epoch.config.decoded()), Ok(None)));
    Ok(epochs.await?.last().map(has_it).transpose()?.flatten())
}

/// The final proposal whose id begins with `prefix`, if it is among the last transactions of a
/// governor of its lifetime.
pub(super) async fn past_proposal(
    prefix: &str,
    node: &NodeClient,
    info: &NetworkInfo,
    kind: NetworkKind,
) -> Option<(BodyId, GovernanceProposal)> {
    let since = info.last_commit.time.saturating_sub(PROPOSAL_LIFETIME.as_millis());
    let configs = earlier_epochs(node, info, |epoch| epoch.since >= since).await.ok()?;
    let governors = configs.iter().flat_map(NetworkConfig::governor_weights);
    for address in BTreeSet::from_iter(governors.map(|(account, _)| account.text(kind))) {
        let first = node.account(&address).await.ok()?.next.saturating_sub(SEARCHED_MAX.into());
        let page = node.history(&address, Cursor(first), SEARCHED_MAX).await.ok()?;
        for entry in page.items.iter().filter(|it| it.body.to_string().starts_with(prefix)) {
            let bytes = node.transaction_bytes(entry.id).await.ok()?;
            let payload = Transaction::from_bytes(&bytes).ok()?.body.payload;
            if let Payload::GovernanceProposal(proposal) = payload {
                return Some((entry.body, proposal));
            }
        }
    }
    None
}
