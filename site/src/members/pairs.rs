//! Pairs: asks sites which of the others they are connected to, or can reach.
//!
//! The answers are claims of the members. They guide the owner, and decide nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::join_all;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};
use weft_core::digest::NodeId;

use super::{
    Network,
    contacts::call,
    exchange::{Connections, ask_connections},
    roster::Member,
};
use crate::site::Site;

/// Longest wait for the list of a site's peers, and for a site to reach another one.
const LIST_TIME: Duration = Duration::from_secs(2);
const TRY_TIME: Duration = Duration::from_secs(4);

/// Age up to which [`connected_pairs`] reuses the answers. A console asks each few seconds.
const CACHE_TIME: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) one: NodeId,
    pub(crate) other: NodeId,
    pub(crate) state: PairState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PairState {
    Connected,
    Reachable,
    /// Both sites run, and neither has the other one.
    Unreachable,
    /// One of the sites is off, or has a program that cannot answer.
    Unknown,
}

/// The last answers of the other sites, with their time. `None` stands for silence.
#[derive(Default)]
pub(super) struct AnswerCache(Mutex<BTreeMap<NodeId, (Instant, Option<Connections>)>>);

/// The state of each pair of `nodes`, after each of their sites has tried to reach the others.
pub(crate) async fn check_pairs(site: &Site, nodes: &[NodeId]) -> Vec<Pair> {
    let network = &site.network;
    let tries = BTreeSet::from_iter(nodes.iter().copied());
    let ask = async |node: &NodeId| {
        let answer = timeout(2 * TRY_TIME, ask(network, node, tries.clone())).await;
        Some((*node, answer.ok()??))
    };
    let answers = BTreeMap::from_iter(join_all(nodes.iter().map(ask)).await.into_iter().flatten());
    let roster = network.members.roster();
    // A site that runs dials each validator, so it would be connected if it could reach this one.
    let is_cut_off = |validator: &NodeId, silent: &NodeId| {
        roster.is_validator(validator)
            && *validator == network.own
            && roster.of_node(silent).is_some_and(|member| member.has_card)
            && answers.values().any(|answer| answer.connected.contains(silent))
    };
    let mut pairs = pairs_of(nodes, &answers);
    for Pair { one, other, state } in &mut pairs {
        if *state == PairState::Unknown && (is_cut_off(one, other) || is_cut_off(other, one)) {
            *state = PairState::Unreachable;
        }
    }
    pairs
}

/// The state of each pair of `nodes`, by the connections that exist. Asks only the own peers.
pub(crate) async fn connected_pairs(site: &Site, nodes: &[NodeId]) -> Vec<Pair> {
    let network = &site.network;
    let own = own_connections(network, &BTreeSet::new()).await;
    let mut cache = network.answers.0.lock().await;
    cache.retain(|node, (time, _)| time.elapsed() < CACHE_TIME && own.connected.contains(node));
    let missing = nodes.iter().filter(|it| own.connected.contains(it) && !cache.contains_key(it));
    let ask = async |node: &NodeId| {
        let answer = timeout(LIST_TIME, ask(network, node, BTreeSet::new())).await;
        (*node, (Instant::now(), answer.ok().flatten()))
    };
    let fresh = join_all(missing.map(ask)).await;
    cache.extend(fresh);
    let answered = cache.iter().filter_map(|(node, (_, answer))| Some((*node, answer.clone()?)));
    pairs_of(nodes, &answered.chain([(network.own, own)]).collect())
}

/// The peers of this site, and those members of `tries` that answer a call.
pub(super) async fn own_connections(network: &Network, tries: &BTreeSet<NodeId>) -> Connections {
    let connected = BTreeSet::from_iter(network.node.peers().into_keys());
    let roster = network.members.roster();
    let untried = roster.admitted().filter(|it| tries.contains(&it.node()));
    let reach = async |member: &Member| {
        let call = timeout(TRY_TIME, call(network, member)).await.ok()??;
        // Only a site that admits this one answers.
        let answer = timeout(LIST_TIME, ask_connections(&call.connection, BTreeSet::new())).await;
        answer.ok()?.map(|_| member.node())
    };
    let reached = join_all(untried.filter(|it| !connected.contains(&it.node())).map(reach)).await;
    Connections { connected, reached: reached.into_iter().flatten().collect() }
}

async fn ask(network: &Network, node: &NodeId, tries: BTreeSet<NodeId>) -> Option<Connections> {
    if *node == network.own {
        return Some(own_connections(network, &tries).await);
    }
    let roster = network.members.roster();
    let call = call(network, roster.of_node(node)?).await?;
    ask_connections(&call.connection, tries).await
}

fn pairs_of(nodes: &[NodeId], answers: &BTreeMap<NodeId, Connections>) -> Vec<Pair> {
    let mut pairs = Vec::new();
    for (place, &one) in nodes.iter().enumerate() {
        for &other in nodes.iter().skip(place + 1) {
            let sides = [(answers.get(&one), other), (answers.get(&other), one)];
            let says = |list: fn(&Connections) -> &BTreeSet<NodeId>| {
                sides.iter().any(|(answer, node)| answer.is_some_and(|it| list(it).contains(node)))
            };
            let state = if says(|it| &it.connected) {
                PairState::Connected
            } else if says(|it| &it.reached) {
                PairState::Reachable
            } else if sides.iter().all(|(answer, _)| answer.is_some()) {
                PairState::Unreachable
            } else {
                PairState::Unknown
            };
            pairs.push(Pair { one, other, state });
        }
    }
    pairs
}
