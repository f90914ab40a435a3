//! Fair queueing: deficit round robin by issuer, within classes and peers (Shreedhar and Varghese,
//! Efficient Fair Queuing using Deficit Round Robin, 1995).
//!
//! ```text
//! funded    4/5   by issuer, weighted by balance
//! unfunded  1/5   by relaying peer, then by issuer, with equal weights;
//!                 local submissions together weigh a quarter of a peer
//! ```
//!
//! The unused share of a class, peer or issuer goes to the others. Identities are free, so all
//! unfunded issuers share one fixed part, however many they are (docs/spec/network.md).
//!
//! Service is charged after it is given, as in surplus round robin (Adiseshu, Parulkar and
//! Varghese, A Reliable and Scalable Striping Protocol, 1996). The shares are the same, and a flow
//! that is seldom active is served at once.
//!
//! Invariant: over any interval in which two flows are always backlogged, their service per weight
//! differs by at most one quantum and twice the longest transaction.
//!
//! Left out on purpose: the queued items. The scheduler and the choice of tips keep their own.

mod round_robin;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;

use self::round_robin::RoundRobin;
use crate::{address::Address, digest::NodeId, time::Span};

/// Whether the balance of an issuer is high enough for a weight of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Funded,
    Unfunded,
}

impl Class {
    const fn weight(self) -> u64 {
        match self {
            Self::Funded => 4 * EQUAL_WEIGHT,
            Self::Unfunded => EQUAL_WEIGHT,
        }
    }
}

/// Weight of members that are all equal: a quantum of 2 KiB, so that a round over many of them is
/// not spent on empty visits.
const EQUAL_WEIGHT: u64 = 16;

/// Weight of a relaying peer, compared with local submissions. Another node has already admitted
/// relayed transactions, and they reach the rest of the network only if this node admits them too.
const RELAY_WEIGHT: u64 = 4 * EQUAL_WEIGHT;

/// A flow: everything that is queued of one issuer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Flow {
    class: Class,
    /// The relaying peer of an unfunded issuer. `None` for a local submission.
    peer: Option<NodeId>,
    issuer: Address,
}

impl Flow {
    /// The flow of an issuer with this weight. `peer` relayed the transaction, which matters only
    /// for an issuer without weight.
    pub(crate) fn new(issuer: Address, weight: u64, peer: Option<NodeId>) -> Self {
        match weight {
            0 => Self { class: Class::Unfunded, peer, issuer },
            _ => Self { class: Class::Funded, peer: None, issuer },
        }
    }

    pub(crate) const fn issuer(&self) -> Address {
        self.issuer
    }

    /// Whether the issuer has a weight of its own.
    pub(crate) fn is_funded(&self) -> bool {
        self.class == Class::Funded
    }
}

/// Flows that share a capacity.
#[derive(Clone, Debug)]
pub(crate) struct FairQueue {
    classes: RoundRobin<Class>,
    peers: BTreeMap<Class, RoundRobin<Option<NodeId>>>,
    issuers: BTreeMap<(Class, Option<NodeId>), RoundRobin<Address>>,
}

impl FairQueue {
    pub(crate) const fn new() -> Self {
        Self { classes: RoundRobin::new(), peers: BTreeMap::new(), issuers: BTreeMap::new() }
    }

    /// Whether nothing of a flow is queued.
    pub(crate) fn is_idle(&self, flow: &Flow) -> bool {
        self.bytes(flow) == 0
    }

    fn bytes(&self, Flow { class, peer, issuer }: &Flow) -> u64 {
        self.issuers.get(&(*class, *peer)).map_or(0, |members| members.bytes(issuer))
    }

    /// Queued bytes of unfunded issuers, by relaying peer.
    pub(crate) fn unfunded_bytes_by_peer(&self) -> impl Iterator<Item = (NodeId, u64)> {
        let members = self.peers.get(&Class::Unfunded);
        let backlogs = members.into_iter().flat_map(RoundRobin::backlogs);
        backlogs.filter_map(|(peer, bytes)| Some((peer?, bytes)))
    }

    /// Adds queued bytes to a flow.
    pub(crate) fn enqueue(&mut self, flow: &Flow, weight: u64, bytes: u64) {
        let Flow { class, peer, issuer } = *flow;
        let weight = if flow.is_funded() { weight } else { EQUAL_WEIGHT };
        let peer_weight = if peer.is_some() { RELAY_WEIGHT } else { EQUAL_WEIGHT };
        self.classes.enqueue(class, class.weight(), bytes);
        self.peers.entry(class).or_insert_with(RoundRobin::new).enqueue(peer, peer_weight, bytes);
        self.issuers
            .entry((class, peer))
            .or_insert_with(RoundRobin::new)
            .enqueue(issuer, weight, bytes);
    }

    /// Removes queued bytes from a flow.
    pub(crate) fn dequeue(&mut self, flow: &Flow, bytes: u64) {
        let Flow { class, peer, issuer } = *flow;
        self.classes.dequeue(&class, bytes);
        if let Some(members) = self.peers.get_mut(&class) {
            members.dequeue(&peer, bytes);
            if members.is_empty() {
                self.peers.remove(&class);
            }
        }
        if let Some(members) = self.issuers.get_mut(&(class, peer)) {
            members.dequeue(&issuer, bytes);
            if members.is_empty() {
                self.issuers.remove(&(class, peer));
            }
        }
    }

    /// Charges a flow for service.
    pub(crate) fn charge(&mut self, Flow { class, peer, issuer }: &Flow, cost: u64) {
        self.classes.charge(class, cost);
        if let Some(members) = self.peers.get_mut(class) {
            members.charge(peer, cost);
        }
        if let Some(members) = self.issuers.get_mut(&(*class, *peer)) {
            members.charge(issuer, cost);
        }
    }

    /// Whether a flow has no debt to the flows of its class and peer.
    pub(crate) fn has_no_debt(&self, Flow { class, peer, issuer }: &Flow) -> bool {
        self.issuers.get(&(*class, *peer)).is_none_or(|members| members.has_no_debt(issuer))
    }

    /// The next flow to serve, among the eligible ones.
    pub(crate) fn next(&mut self, mut is_eligible: impl FnMut(&Flow) -> bool) -> Option<Flow> {
        let Self { classes, peers, issuers } = self;
        let class = classes.next(|class| {
            let next = peers.get_mut(class).and_then(|members| {
                members.next(|peer| {
                    let next = issuers.get_mut(&(*class, *peer)).and_then(|members| {
                        members.next(|issuer| {
                            is_eligible(&Flow { class: *class, peer: *peer, issuer: *issuer })
                        })
                    });
                    next.is_some()
                })
            });
            next.is_some()
        })?;
        // The keys that each round robin has chosen are still current.
        let peer = self.peers.get(&class)?.current()?;
        let issuer = self.issuers.get(&(class, peer))?.current()?;
        Some(Flow { class, peer, issuer })
    }

    /// The flow with the largest backlog for its weight: first by class, then by peer, then by
    /// issuer.
    pub(crate) fn most_backlogged(&self) -> Option<Flow> {
        let class = self.classes.most_backlogged()?;
        let peer = self.peers.get(&class)?.most_backlogged()?;
        let issuer = self.issuers.get(&(class, peer))?.most_backlogged()?;
        Some(Flow { class, peer, issuer })
    }

    /// Time until the backlog of a flow is served at this rate, while all other flows stay
    /// backlogged.
    pub(crate) fn drain_time(&self, flow: &Flow, bytes_per_s: u64) -> Span {
        let Flow { class, peer, issuer } = flow;
        let rings = [
            Some(self.classes.weight_and_total(class)),
            self.peers.get(class).map(|members| members.weight_and_total(peer)),
            self.issuers.get(&(*class, *peer)).map(|members| members.weight_and_total(issuer)),
        ];
        let mut ms = u128::from(self.bytes(flow)) * 1_000 / u128::from(bytes_per_s.max(1));
        for [own, all] in rings.into_iter().flatten() {
            ms = ms * u128::from(all) / u128::from(own);
        }
        Span::from_millis(u64::try_from(ms).unwrap_or(u64::MAX))
    }
}
