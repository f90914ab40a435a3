//! Committee: the validators by name, their connections, and the approvals of this site.
//!
//! The rules are those of `weft committee`, in `crate::governance`.

use weft_api::FixedPeer;
use weft_core::{codec::Encode as _, digest::NodeId, keys::Sign as _};
use weft_sdk::{Error, network::fetch};
use weft_text::format::hex;

use crate::{
    governance::{
        GovernorKey, NetworkView, SiteNode, Sites,
        connections::{Connection, Pairs, PresentTolerance},
    },
    members::{self, Pair, PairState},
    site::Site,
};

/// Time after a start in which the node has not heard all validators yet, in ms.
const START_TIME_MS: u64 = 30_000;

/// This site and all other members. A demo has no names.
pub(crate) fn sites(site: &Site) -> Result<Sites, Error> {
    let Ok(settings) = site.settings() else { return Ok(Sites::default()) };
    let host = site.hosts().into_iter().next().unwrap_or_default();
    let mut all = vec![SiteNode {
        name: settings.name.clone(),
        node: FixedPeer { id: site.node_id, host, port: settings.ports.peers },
        node_key: hex(&weft_keys::open(&site.plan.node_key)?.public_key().to_bytes()),
        next_node: site.members.own_card().and_then(|card| card.next_node.clone()),
    }];
    let roster = site.members.roster();
    for member in roster.others().filter(|it| roster.name_of(&it.card.node.id) == Some(&it.name)) {
        let card = member.card.clone();
        all.push(SiteNode {
            name: member.name.clone(),
            node: card.node,
            node_key: card.node_key,
            next_node: member.next_node.clone(),
        });
    }
    Ok(Sites(all))
}

pub(crate) async fn view(site: &Site) -> Result<NetworkView, Error> {
    let node = site.node_client().clone();
    let info = fetch(&node).await?;
    NetworkView::new(node, info, sites(site)?).await
}

/// The key with which this site governs. As for a command, the owner's key comes first.
pub(crate) fn governor(site: &Site, view: &NetworkView) -> Result<GovernorKey, Error> {
    let config = view.info.config.decoded();
    GovernorKey::load(site.plan.owner_key.clone(), config, view.kind)
        .or_else(|_| GovernorKey::load(site.plan.node_key.clone(), config, view.kind))
}

/// The present connections between `nodes`.
pub(crate) async fn connections(site: &Site, nodes: &[NodeId]) -> Pairs {
    if nodes.len() < 2 {
        return Pairs::default();
    }
    to_pairs(members::connected_pairs(site, nodes).await)
}

/// As [`connections`], but the sites first try the connections that they lack.
pub(crate) async fn probe(site: &Site, nodes: &[NodeId]) -> Pairs {
    if nodes.len() < 2 {
        return Pairs::default();
    }
    to_pairs(members::check_pairs(site, nodes).await)
}

/// The warning about a committee that tolerates less than its size promises.
pub(crate) async fn warning(site: &Site) -> Result<Option<String>, Error> {
    let info = fetch(site.node_client()).await?;
    let committee = &info.config.decoded().committee;
    if committee.faulty() == 0 || site.node_client().status().await?.uptime_ms < START_TIME_MS {
        return Ok(None);
    }
    let pairs = connections(site, committee.nodes()).await;
    Ok(PresentTolerance::of(&info, &pairs, &sites(site)?).warning(committee))
}

fn to_pairs(found: Vec<Pair>) -> Pairs {
    let mut pairs = Pairs::default();
    for Pair { one, other, state } in found {
        let state = match state {
            PairState::Connected | PairState::Reachable => Connection::Works,
            PairState::Unreachable => Connection::Fails,
            PairState::Unknown => Connection::Unknown,
        };
        pairs.insert(one, other, state);
    }
    pairs
}
