//! Links: selects the connection whose load stands for the network.
//!
//! A validator needs its links to a quorum, so the slowest link of the best quorum counts. Another
//! node needs one link of the broadcast tree, and prefers those to validators.
//!
//! Invariant: validators with at most a faulty weight cannot make the result worse than the worst
//! link to an honest validator, as long as all honest ones are connected.

use alloc::vec::Vec;

use crate::{committee::Committee, digest::NodeId, machine::interface::LinkLoad, time::Span};

/// Limit of the transit time. A round trip can be long because a peer was suspended.
const TRANSIT_MAX: Span = Span::from_secs(2);

/// The links that carry the transactions of this node.
#[derive(Debug)]
pub(crate) struct Links<'a> {
    /// Each link with its weight.
    weighted: Vec<(&'a LinkLoad, u64)>,
    /// Weight of the links that this node needs.
    needed: u64,
}

impl<'a> Links<'a> {
    pub(crate) fn of(
        loads: &'a [LinkLoad],
        own: &NodeId,
        committee: &Committee,
        is_eager: impl Fn(&NodeId) -> bool,
    ) -> Self {
        let weight = |node: &NodeId| Some(committee.weight(committee.author_of(node)?));
        if let Some(own) = weight(own) {
            let weighted = loads.iter().filter_map(|load| Some((load, weight(&load.peer)?)));
            return Self {
                weighted: weighted.collect(),
                needed: committee.quorum().saturating_sub(own),
            };
        }
        let eager = loads.iter().filter(|load| is_eager(&load.peer)).map(|load| (load, 1));
        let (direct, others): (Vec<_>, Vec<_>) =
            eager.partition(|(load, _)| weight(&load.peer).is_some());
        Self { weighted: if direct.is_empty() { others } else { direct }, needed: 1 }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &LinkLoad> {
        self.weighted.iter().map(|(load, _)| *load)
    }

    /// The last link that this node needs, in ascending order of `rank`. `None` if this node needs
    /// no link, or has too few.
    pub(crate) fn needed<K: Ord>(&self, rank: impl Fn(&LinkLoad) -> K) -> Option<&LinkLoad> {
        let mut missing = Some(self.needed).filter(|needed| *needed > 0)?;
        let mut ranked = self.weighted.clone();
        ranked.sort_by_cached_key(|(load, _)| rank(load));
        let last = ranked.into_iter().find(|(_, weight)| {
            missing = missing.saturating_sub(*weight);
            missing == 0
        });
        last.map(|(load, _)| load)
    }

    /// Time by which data in transit can arrive after a message that names it: a second hop or a
    /// retransmission takes about one round trip.
    pub(crate) fn transit(&self) -> Span {
        let needed = self.needed(|load| load.round_trip);
        let round_trip = needed.map(|load| load.round_trip).unwrap_or_default();
        Span::from_millis(round_trip.min(TRANSIT_MAX).as_millis() * 3 / 2).min(TRANSIT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::{PublicKey, Scheme};

    const STRANGER: NodeId = NodeId([0xff; 32]);

    fn committee(count: u8) -> Committee {
        let key = |byte| PublicKey::new(Scheme::MlDsa44, alloc::vec![byte; 1_312].into()).unwrap();
        Committee::of((0..count).map(key)).unwrap()
    }

    fn loads(peers: &[NodeId], round_trips: impl IntoIterator<Item = u64>) -> Vec<LinkLoad> {
        let load = |(peer, ms): (&NodeId, u64)| LinkLoad::new(*peer, Span::from_millis(ms), 0, 0);
        peers.iter().zip(round_trips).map(load).collect()
    }

    #[test]
    fn faulty_validators_and_strangers_do_not_lengthen_the_transit() {
        for count in 2..=40 {
            let committee = committee(count);
            let (own, peers) = committee.nodes().split_first().unwrap();
            let transit = |slow: u64| {
                let mut loads = loads(peers, (0..).map(|at| if at < slow { 900 } else { 100 }));
                loads.push(LinkLoad::new(STRANGER, Span::default(), 0, 0));
                Links::of(&loads, own, &committee, |_| true).transit().as_millis()
            };
            assert_eq!(transit(committee.faulty()), 150, "{count} validators");
            assert_eq!(transit(committee.total() - committee.quorum() + 1), 1_350);
        }
    }

    #[test]
    fn validator_that_needs_no_link_or_lacks_a_quorum_has_no_limit() {
        for (count, connected) in [(1, 0), (4, 1)] {
            let committee = committee(count);
            let (own, peers) = committee.nodes().split_first().unwrap();
            let loads = loads(&[&peers[..connected], &[STRANGER]].concat(), [100, 100]);
            let links = Links::of(&loads, own, &committee, |_| true);
            assert_eq!(links.needed(|load| load.backlog), None);
        }
    }

    #[test]
    fn follower_takes_its_best_eager_link_and_prefers_validators() {
        let committee = committee(4);
        let [first, second, ..] = *committee.nodes() else { panic!("four validators") };
        let loads = loads(&[first, second, STRANGER], [40, 200, 2]);
        let transit = |eager: &[NodeId]| {
            let links = Links::of(&loads, &NodeId::ZERO, &committee, |peer| eager.contains(peer));
            links.transit().as_millis()
        };
        assert_eq!(transit(&[first, second, STRANGER]), 60);
        assert_eq!(transit(&[second, STRANGER]), 300);
        assert_eq!(transit(&[STRANGER]), 3);
    }
}
