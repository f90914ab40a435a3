//! Connections between validators: the outages that a committee tolerates now, and changes that
//! cannot work.
//!
//! A handover needs direct connections to a quorum, and two sites behind NAT have none. Within an
//! epoch, other validators can bridge a missing connection, so the tolerance is a lower bound.
//!
//! Invariant: a pair without an answer counts as connected. It is named, and refuses nothing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_api::{NodeClient, network::NetworkInfo};
use weft_core::{committee::Committee, digest::NodeId};
use weft_sdk::{Error, ErrorKind};

use super::{
    Sites,
    effect::{list, weight_of},
    obstacles::state,
};

/// Pairs that a text names. It counts the others.
const NAMED_MAX: usize = 6;

/// Request of `POST /connections`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ConnectionRequest {
    /// At most 256 whole node ids.
    pub nodes: Vec<String>,
    /// Whether the sites also try the connections that they lack.
    #[serde(default)]
    pub connect: bool,
}

/// An entry of the answer of `POST /connections`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedPair {
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    pub one: NodeId,
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    pub other: NodeId,
    pub state: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Connection {
    /// The nodes are connected, or one has reached the other.
    Works,
    Fails,
    #[serde(other)]
    Unknown,
}

/// The state of pairs of nodes. The default, as at a separate node, knows of no failure.
#[derive(Default)]
pub struct Pairs(BTreeMap<[NodeId; 2], Connection>);

/// The outages that the committee in force survives with the connections of this moment.
pub struct PresentTolerance {
    /// Weight of the validators that can still fail; `None` without a connected quorum.
    pub weight: Option<u64>,
    /// The validators that do not sign, and the pairs that are not connected.
    pub causes: Vec<String>,
    /// The step for each cause.
    pub steps: Vec<String>,
}

impl Pairs {
    /// The present connections between `nodes`, according to the site of `node`.
    pub async fn load(node: &NodeClient, sites: &Sites, nodes: &[NodeId]) -> Result<Self, Error> {
        let nodes = nodes.iter().map(ToString::to_string).collect();
        Self::request(node, sites, ConnectionRequest { nodes, connect: false }).await
    }

    /// As [`Self::load`], but the sites first try the connections that they lack.
    pub async fn probe(node: &NodeClient, sites: &Sites, nodes: &[NodeId]) -> Result<Self, Error> {
        let nodes = nodes.iter().map(ToString::to_string).collect();
        Self::request(node, sites, ConnectionRequest { nodes, connect: true }).await
    }

    async fn request(
        node: &NodeClient,
        sites: &Sites,
        request: ConnectionRequest,
    ) -> Result<Self, Error> {
        let Some(site) = Sites::client(node) else { return Ok(Self::default()) };
        if sites.0.is_empty() || request.nodes.len() < 2 {
            return Ok(Self::default());
        }
        let mut pairs = Self::default();
        for pair in site.post::<Vec<ListedPair>>(&["connections"], &request).await? {
            pairs.insert(pair.one, pair.other, pair.state);
        }
        Ok(pairs)
    }

    pub fn insert(&mut self, one: NodeId, other: NodeId, state: Connection) {
        self.0.insert([one.min(other), one.max(other)], state);
    }

    pub fn listed(&self) -> Vec<ListedPair> {
        self.0.iter().map(|(&[one, other], &state)| ListedPair { one, other, state }).collect()
    }

    fn fails(&self, one: NodeId, other: NodeId) -> bool {
        self.0.get(&[one.min(other), one.max(other)]) == Some(&Connection::Fails)
    }

    /// The pairs of `nodes` that have `state`.
    fn among(&self, nodes: &[NodeId], state: Connection) -> Vec<[NodeId; 2]> {
        let found = self.0.iter().filter(|(_, known)| **known == state).map(|(pair, _)| *pair);
        found.filter(|pair| pair.iter().all(|node| nodes.contains(node))).collect()
    }
}

impl PresentTolerance {
    pub fn of(info: &NetworkInfo, pairs: &Pairs, sites: &Sites) -> Self {
        let mut signing = Vec::new();
        let mut causes = Vec::new();
        let mut steps = Vec::new();
        for one in &info.validators {
            match one.state.as_str() {
                "signing" => signing.push(one.node),
                _ => causes.push(format!("validator {} {}", sites.name(&one.node), state(one))),
            }
        }
        if !causes.is_empty() {
            steps.push("check each such validator with `weft doctor` on its machine".to_owned());
        }
        let failing = pairs.among(&signing, Connection::Fails);
        if !failing.is_empty() {
            causes.push(format!("no connection exists {}", between(&failing, sites)));
            steps.push(forwarding(&failing, sites));
        }
        let weight = tolerated(&info.config.decoded().committee, signing, pairs);
        Self { weight, causes, steps }
    }

    /// The tolerance with its causes, such as `tolerates 0, because validator ann is syncing`.
    pub fn describe(&self, committee: &Committee) -> String {
        let unit = if committee.total() == committee.len() as u64 { "" } else { "weight " };
        let state = match self.weight {
            Some(weight) => format!("tolerates {unit}{weight}"),
            None => "has no connected quorum".to_owned(),
        };
        if self.causes.is_empty() {
            return state;
        }
        format!("{state}, because {}", self.causes.join(", and "))
    }

    /// The cause and the next step, if `committee` tolerates less than its size promises.
    pub fn warning(&self, committee: &Committee) -> Option<String> {
        let promised = committee.faulty();
        (self.weight.unwrap_or(0) < promised).then(|| {
            let now = self.describe(committee);
            let steps = self.steps.join("; ");
            format!("the committee should tolerate {promised}, but now it {now}; {steps}")
        })
    }
}

/// The weight of the `running` validators that can fail, whichever they are.
///
/// Validators that are each connected to a quorum and a further weight w among themselves survive
/// the loss of w. The removal of the least connected one, again and again, finds the best such set.
fn tolerated(committee: &Committee, mut running: Vec<NodeId>, pairs: &Pairs) -> Option<u64> {
    let mut best = None;
    loop {
        let reach = |node: &NodeId| {
            let reached = running.iter().filter(|other| !pairs.fails(*node, **other));
            (reached.map(|other| weight_of(other, committee)).sum::<u64>(), *node)
        };
        let Some((weight, weakest)) = running.iter().map(reach).min() else { return best };
        best = best.max(weight.checked_sub(committee.quorum()));
        running.retain(|node| *node != weakest);
    }
}

/// The nodes whose pairs [`check_change`] needs. A follower can lose the ledger only with a
/// validator that leaves.
pub(super) fn nodes_to_check(old: &Committee, new: &Committee, sites: &Sites) -> Vec<NodeId> {
    let mut nodes = new.nodes().to_vec();
    if old.nodes().iter().any(|node| new.author_of(node).is_none()) {
        let all = sites.0.iter().map(|site| site.node.id);
        nodes.extend(all.filter(|node| new.author_of(node).is_none()));
    }
    nodes
}

/// Refuses a change from `old` to `new` that cannot work, and otherwise returns its warnings.
///
/// A pair that fails in `old` too is only a warning, because the change may be its repair.
pub(super) fn check_change(
    old: &Committee,
    new: &Committee,
    pairs: &Pairs,
    sites: &Sites,
) -> Result<Vec<String>, Error> {
    let failing = pairs.among(new.nodes(), Connection::Fails);
    let works =
        |committee: &Committee| tolerated(committee, committee.nodes().to_vec(), pairs).is_some();
    let is_added = failing.iter().flatten().any(|node| old.author_of(node).is_none());
    if is_added || (works(old) && !works(new)) {
        let cause = format!(
            "the change cannot work: validators need direct connections, and none is possible {}",
            between(&failing, sites)
        );
        return Err(Error::new(ErrorKind::Refused, cause).with_code("not_connected").next(format!(
            "{}; a site behind NAT also needs `weft up --host PUBLIC_NAME`. Nothing was changed",
            forwarding(&failing, sites)
        )));
    }
    let mut warnings = Vec::new();
    if !failing.is_empty() {
        warnings.push(format!(
            "no connection is possible {}, so the committee tolerates less than its size; {}",
            between(&failing, sites),
            forwarding(&failing, sites)
        ));
    }
    let unknown = pairs.among(new.nodes(), Connection::Unknown);
    if !unknown.is_empty() {
        warnings.push(format!(
            "the connection {} is unknown, because a node is off or is no site; make sure that \
             one node of each pair reaches the UDP port of the other",
            between(&unknown, sites)
        ));
    }
    for site in &sites.0 {
        if new.nodes().iter().all(|validator| pairs.fails(site.node.id, *validator)) {
            let cut = Vec::from_iter(new.nodes().iter().take(1).map(|it| [*it, site.node.id]));
            warnings.push(format!(
                "the site {} reaches none of these validators, and can lose the ledger; {}",
                site.name,
                forwarding(&cut, sites)
            ));
        }
    }
    Ok(warnings)
}

/// The pairs by name, such as `between ann and ben, between ann and eva`.
fn between(pairs: &[[NodeId; 2]], sites: &Sites) -> String {
    let named = pairs.iter().take(NAMED_MAX);
    let named = list(
        named.map(|[one, other]| format!("between {} and {}", sites.name(one), sites.name(other))),
    );
    match pairs.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named}, and for {more} more"),
    }
}

/// The step that connects the pairs. One open port is enough for a pair.
fn forwarding(pairs: &[[NodeId; 2]], sites: &Sites) -> String {
    let port = |node: &NodeId| match sites.find(node) {
        Some(site) => format!("UDP port {} of {} to {}", site.node.port, site.node.host, site.name),
        None => format!("the UDP port of node {}", sites.name(node)),
    };
    let named = pairs.iter().take(NAMED_MAX);
    let steps = named.map(|[one, other]| format!("forward {}, or {}", port(one), port(other)));
    Vec::from_iter(steps).join("; ")
}

#[cfg(test)]
mod tests {
    use weft_api::FixedPeer;

    use super::{super::effect::tests::committee, *};
    use crate::governance::SiteNode;

    /// The pairs of `committee`, of which those with the given places have `state`.
    fn pairs(committee: &Committee, places: &[[usize; 2]], state: Connection) -> Pairs {
        let mut pairs = Pairs::default();
        for [one, other] in places {
            pairs.insert(committee.nodes()[*one], committee.nodes()[*other], state);
        }
        pairs
    }

    /// The model: whether some of the `running` validators are each connected to a quorum of them.
    fn has_quorum(committee: &Committee, running: &[NodeId], pairs: &Pairs) -> bool {
        subsets(running).iter().filter(|set| !set.is_empty()).any(|set| {
            set.iter().all(|node| {
                let reached = set.iter().filter(|other| !pairs.fails(*node, **other));
                reached.map(|other| weight_of(other, committee)).sum::<u64>() >= committee.quorum()
            })
        })
    }

    fn subsets<T: Copy>(all: &[T]) -> Vec<Vec<T>> {
        let chosen = |mask: u32| (0..).zip(all).filter(move |(at, _)| mask >> at & 1_u32 == 1);
        (0..1 << all.len())
            .map(|mask| chosen(mask).map(|(_, one): (u32, _)| *one).collect())
            .collect()
    }

    #[test]
    fn each_tolerated_outage_leaves_a_connected_quorum() {
        for weights in [&[1, 1, 1, 1][..], &[1, 1, 1, 1, 1], &[3, 2, 1, 1], &[9, 1, 1]] {
            let committee = committee(weights);
            let nodes = committee.nodes();
            let places = (0..nodes.len()).flat_map(|one| (0..one).map(move |other| [one, other]));
            for failing in subsets(&Vec::from_iter(places)) {
                let pairs = pairs(&committee, &failing, Connection::Fails);
                let found = tolerated(&committee, nodes.to_vec(), &pairs);
                assert_eq!(found.is_some(), has_quorum(&committee, nodes, &pairs), "{failing:?}");
                assert!(!failing.is_empty() || found == Some(committee.faulty()));
                for running in subsets(nodes) {
                    let weight = running.iter().map(|node| weight_of(node, &committee));
                    if Some(committee.total() - weight.sum::<u64>()) <= found {
                        assert!(has_quorum(&committee, &running, &pairs), "{failing:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn four_validators_tolerate_nothing_without_one_signer_or_one_connection() {
        let four = committee(&[1; 4]);
        let all = four.nodes();
        let tolerates = |running: &[NodeId], places: &[[usize; 2]], state| {
            tolerated(&four, running.to_vec(), &pairs(&four, places, state))
        };
        assert_eq!(tolerates(all, &[[0, 1]], Connection::Unknown), Some(1));
        assert_eq!(tolerates(all, &[[0, 1]], Connection::Fails), Some(0));
        assert_eq!(tolerates(&all[1..], &[], Connection::Fails), Some(0));
        assert_eq!(tolerates(&all[1..], &[[1, 2]], Connection::Fails), None);
    }

    #[test]
    fn only_a_change_that_adds_a_failure_is_refused() {
        let five = committee(&[1; 5]);
        let site = |(place, id): (u16, &NodeId)| SiteNode {
            name: format!("s{place}"),
            node: FixedPeer { id: *id, host: format!("h{place}"), port: 4810 + place },
            node_key: String::new(),
            next_node: None,
        };
        let sites = Sites((0..).zip(five.nodes()).map(site).collect());
        let first = |count: usize| Committee::new(five.validators()[..count].to_vec()).unwrap();
        let check = |old, new, places: &[[usize; 2]], state| {
            check_change(&first(old), &first(new), &pairs(&five, places, state), &sites)
        };

        let refusal = check(3, 4, &[[1, 3]], Connection::Fails).unwrap_err();
        assert!(refusal.cause().contains("s1") && refusal.cause().contains("s3"));
        assert!(refusal.next_step().unwrap().contains("UDP port 4813 of h3 to s3"));
        assert!(check(4, 3, &[[0, 1]], Connection::Fails).is_err(), "the rest is no quorum");
        assert!(check(4, 3, &[[0, 3]], Connection::Fails).unwrap().is_empty());

        let warning = |old, new, places, state| check(old, new, places, state).unwrap().concat();
        assert!(warning(3, 4, &[[1, 3]], Connection::Unknown).contains("is unknown"));
        assert!(warning(4, 5, &[[0, 1]], Connection::Fails).contains("tolerates less"));
        assert!(warning(3, 2, &[[0, 4], [1, 4]], Connection::Fails).contains("s4 reaches none"));
    }
}
