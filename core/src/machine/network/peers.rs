//! Peers: connections with their fault points and budgets, and the address book.
//!
//! Fault points: a fault that no honest node can commit ends the connection at once; a lesser one
//! costs points that expire with time. Budgets limit the bytes that one peer may fetch per second.
//! Addresses are learned from peers, and dialled while there are too few connections.
//!
//! After the loss of a peer, the peer and its neighbours are dialled with increasing backoff until
//! one of them connects, even if there are enough connections. So a chain that breaks at one node
//! closes again, and the parts of a split network reconnect.
//!
//! Invariant: peers, bans and addresses are limited. Configured peers are never refused for lack of
//! capacity and never banned (`weft-net` redials them for ever).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::ops::Bound;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng as _;

use super::requests::backoff;
use crate::digest::NodeId;
use crate::machine::interface::{DropReason, Event, Fault, Limits, Outbox, ToNet};
use crate::message::{Message, PeerAddress};
use crate::params::ADDRESSES_MAX;
use crate::time::{Span, Time};

/// Fault points at which a peer is disconnected. One point expires per 100 ms.
const FAULT_POINTS_MAX: u64 = 1_000;

/// An entry of the address book.
#[derive(Debug)]
struct KnownAddress {
    address: SocketAddr,
    /// The peer that named this node as its neighbour, if one did.
    neighbour_of: Option<NodeId>,
    /// The lost peer in whose neighbourhood this node lies: the node itself, or a former neighbour
    /// of it.
    lost_peer: Option<NodeId>,
    failures: u32,
    dial_from: Time,
    is_dialling: bool,
}

/// Connections, bans and known addresses.
#[derive(Debug)]
pub(crate) struct Peers {
    own: NodeId,
    connected: BTreeMap<NodeId, Connection>,
    banned: BTreeMap<NodeId, Time>,
    addresses: BTreeMap<NodeId, KnownAddress>,
    /// Nodes to which this node always connects once their address is known: for a validator, all
    /// others.
    targets: BTreeSet<NodeId>,
    /// Whether neighbours changed since they were last sent to peers.
    neighbours_changed: bool,
    /// Whether the address book changed since it was last written.
    addresses_changed: bool,
    limits: Limits,
}

/// One peer may name at most this part of the address book, so that none fills it alone.
const ADDRESSES_PART_PER_PEER: usize = 8;

/// Duration after which a connection is stable: its loss makes the node dial the neighbours, and
/// earlier failures are forgotten.
const STABLE_AFTER: Span = Span::from_secs(10);

impl Peers {
    pub(crate) fn new(limits: &Limits, own: NodeId, addresses: Vec<PeerAddress>) -> Self {
        let mut peers = Self {
            own,
            connected: BTreeMap::new(),
            banned: BTreeMap::new(),
            addresses: BTreeMap::new(),
            targets: BTreeSet::new(),
            neighbours_changed: false,
            addresses_changed: false,
            limits: limits.clone(),
        };
        for known in addresses {
            peers.add_address(known, None);
        }
        peers.addresses_changed = false;
        peers
    }

    /// Sets the nodes to which this node always connects once their address is known. They are
    /// never refused for lack of capacity. Returns whether the set changed.
    pub(crate) fn set_targets(&mut self, nodes: impl Iterator<Item = NodeId>) -> bool {
        let targets = nodes.filter(|node| *node != self.own).collect();
        core::mem::replace(&mut self.targets, targets) != self.targets
    }

    pub(crate) fn is_connected(&self, peer: &NodeId) -> bool {
        self.connected.contains_key(peer)
    }

    pub(crate) fn is_configured(&self, peer: &NodeId) -> bool {
        self.connected.get(peer).is_some_and(|connection| connection.fixed)
    }

    pub(crate) fn connected(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.connected.keys().copied()
    }

    /// The connected peers that the configuration of this node does not name.
    pub(crate) fn discovered(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.connected.iter().filter(|(_, peer)| !peer.fixed).map(|(id, _)| *id)
    }

    pub(crate) fn addresses_known(&self) -> usize {
        self.addresses.len()
    }

    /// Id, address, whether it is configured, and fault points at `now`, of each connected peer.
    pub(crate) fn summaries(
        &self,
        now: Time,
    ) -> impl Iterator<Item = (NodeId, Option<SocketAddr>, bool, u64)> + '_ {
        self.connected
            .iter()
            .map(move |(id, peer)| (*id, peer.address, peer.fixed, peer.fault_points_at(now)))
    }

    /// The connected peer after `last`, in a circle.
    pub(crate) fn next_after(&self, last: NodeId) -> Option<NodeId> {
        let next = self.connected.range((Bound::Excluded(last), Bound::Unbounded)).next();
        next.or_else(|| self.connected.first_key_value()).map(|(id, _)| *id)
    }

    /// A random connected peer.
    pub(crate) fn random_peer(&self, random: &mut ChaCha8Rng) -> Option<NodeId> {
        let count = self.connected.len() as u64;
        let pick = random.next_u64().checked_rem(count)?;
        self.connected.keys().nth(usize::try_from(pick).ok()?).copied()
    }

    /// Adds a connection, or returns the reason to refuse it.
    pub(crate) fn add_connection(
        &mut self,
        now: Time,
        id: NodeId,
        address: Option<SocketAddr>,
        fixed: bool,
    ) -> Result<(), DropReason> {
        if !fixed {
            if self.banned.get(&id).is_some_and(|until| *until > now) {
                return Err(DropReason::Banned);
            }
            let limit = self.limits.peers_max;
            let is_known = self.connected.contains_key(&id) || self.targets.contains(&id);
            if self.connected.len() >= limit && !is_known {
                return Err(DropReason::Full { limit });
            }
        }
        if let Some(address) = address {
            self.add_address(PeerAddress { id, address }, None);
        }
        let lost_peer = self.addresses.get_mut(&id).and_then(|known| {
            known.is_dialling = false;
            known.lost_peer.take()
        });
        if lost_peer.is_some() {
            let rest = self.addresses.values_mut().filter(|known| known.lost_peer == lost_peer);
            rest.for_each(|known| known.lost_peer = None);
        }
        let budget = self.limits.serve_bytes_burst;
        let peer = Connection {
            address,
            fixed,
            since: now,
            fault_points: 0,
            faults_updated: now,
            budget,
            budget_updated: now,
        };
        self.connected.insert(id, peer);
        self.neighbours_changed = true;
        Ok(())
    }

    /// Removes a connection. The neighbours of the peer may be dialled at once, because they lost
    /// it too.
    pub(crate) fn remove_connection(&mut self, now: Time, id: &NodeId) {
        let Some(peer) = self.connected.remove(id) else {
            // One of the two nodes refused the connection.
            return self.dial_failed(now, id);
        };
        self.neighbours_changed = true;
        let banned = self.banned.get(id).is_some_and(|until| *until > now);
        if now.since(peer.since) >= STABLE_AFTER && !banned {
            let connected = &self.connected;
            let is_neighbour = |other: &NodeId, known: &KnownAddress| {
                other == id || (known.neighbour_of == Some(*id) && !connected.contains_key(other))
            };
            let neighbours =
                self.addresses.iter_mut().filter(|(other, known)| is_neighbour(other, known));
            for (_, known) in neighbours {
                known.lost_peer = Some(*id);
                known.failures = 0;
                known.dial_from = known.dial_from.min(now);
            }
        }
        self.dial_failed(now, id);
    }

    /// Records a failed dial, or a connection that did not last.
    pub(crate) fn dial_failed(&mut self, now: Time, id: &NodeId) {
        if let Some(known) = self.addresses.get_mut(id) {
            known.is_dialling = false;
            known.failures = known.failures.saturating_add(1);
            known.dial_from = now + backoff(self.limits.dial_again, known.failures);
        }
    }

    /// Reports a fault of a peer, and disconnects the peer if it reaches the limit. Faults that
    /// arrive after that are not reported, since there may be hundreds.
    pub(crate) fn report_fault(
        &mut self,
        now: Time,
        id: NodeId,
        is_validator: bool,
        fault: Fault,
        out: &mut Outbox,
    ) {
        if self.connected.get(&id).is_some_and(|peer| peer.fault_points_at(now) >= FAULT_POINTS_MAX)
        {
            return;
        }
        out.events.push(Event::Blamed { peer: id, fault: fault.clone() });
        let Some(peer) = self.connected.get_mut(&id) else {
            return;
        };
        peer.fault_points = peer.fault_points_at(now) + fault_points(&fault);
        peer.faults_updated = now;
        if peer.fault_points < FAULT_POINTS_MAX {
            return;
        }
        // An honest validator can collect minor faults, and finality needs its connection.
        let is_excused = is_validator && fault_points(&fault) < FAULT_POINTS_MAX;
        if !peer.fixed && !is_excused {
            self.banned.insert(id, now + self.limits.ban);
            if self.banned.len() > self.limits.bans_max {
                let soonest = self.banned.iter().min_by_key(|(_, until)| **until);
                if let Some(soonest) = soonest.map(|(id, _)| *id) {
                    self.banned.remove(&soonest);
                }
            }
        }
        out.messages.push(ToNet::Drop { peer: id, reason: DropReason::Misbehaved(fault) });
    }

    /// Takes `bytes` from the budget of a peer. Returns false if the budget is too small.
    pub(crate) fn spend_budget(&mut self, now: Time, id: &NodeId, bytes: u64) -> bool {
        let Some(peer) = self.connected.get_mut(id) else { return false };
        let earned =
            now.since(peer.budget_updated).as_millis() * self.limits.serve_bytes_per_s / 1_000;
        peer.budget = (peer.budget + earned).min(self.limits.serve_bytes_burst);
        peer.budget_updated = now;
        let left = peer.budget.checked_sub(bytes);
        peer.budget = left.unwrap_or(peer.budget);
        left.is_some()
    }

    /// Adds a node to the address book. `neighbour_of` is the peer that named it as a neighbour.
    pub(crate) fn add_address(&mut self, known: PeerAddress, neighbour_of: Option<NodeId>) {
        let PeerAddress { id, address } = known;
        if id == self.own || address.port() == 0 || address.ip().is_unspecified() {
            return;
        }
        if let Some(known) = self.addresses.get_mut(&id) {
            if known.address != address && !self.connected.contains_key(&id) {
                known.address = address;
                known.failures = 0;
                self.addresses_changed = true;
            }
            known.neighbour_of = neighbour_of.or(known.neighbour_of);
            return;
        }
        let named = self
            .addresses
            .values()
            .filter(|known| neighbour_of.is_some() && known.neighbour_of == neighbour_of);
        if named.count() >= self.limits.addresses_max / ADDRESSES_PART_PER_PEER {
            return;
        }
        if self.addresses.len() >= self.limits.addresses_max {
            let evicted = self
                .addresses
                .iter()
                .filter(|(id, _)| !self.connected.contains_key(*id))
                .max_by_key(|(_, known)| known.failures)
                .map(|(id, _)| *id);
            let Some(evicted) = evicted else { return };
            self.addresses.remove(&evicted);
        }
        let dial_from = Time::ZERO;
        let known = KnownAddress {
            address,
            neighbour_of,
            lost_peer: None,
            failures: 0,
            dial_from,
            is_dialling: false,
        };
        self.addresses.insert(id, known);
        self.addresses_changed = true;
    }

    /// The address book for the store, if it changed.
    pub(crate) fn take_changed_addresses(&mut self) -> Option<Vec<PeerAddress>> {
        let entry =
            |(id, known): (&NodeId, &KnownAddress)| PeerAddress { id: *id, address: known.address };
        let changed = core::mem::take(&mut self.addresses_changed);
        changed.then(|| self.addresses.iter().map(entry).collect())
    }

    /// Sends the own neighbours to every peer, if they changed. Peers do not pass them on. So each
    /// peer knows which nodes lose a link when this node fails.
    pub(crate) fn send_neighbours(&mut self, out: &mut Outbox) {
        if !core::mem::take(&mut self.neighbours_changed) {
            return;
        }
        let neighbours: Vec<PeerAddress> = self
            .connected
            .iter()
            .filter_map(|(id, peer)| peer.address.map(|address| PeerAddress { id: *id, address }))
            .collect();
        for peer in self.connected.keys() {
            let for_peer = neighbours.iter().filter(|known| known.id != *peer);
            let list: Vec<PeerAddress> = for_peer.take(ADDRESSES_MAX).copied().collect();
            if !list.is_empty() {
                out.send(*peer, Message::Peers(list));
            }
        }
    }

    /// Dials while there are too few connections, a lost peer is not replaced, or a target is not
    /// connected. Returns the time of the next call.
    pub(crate) fn dial(
        &mut self,
        now: Time,
        random: &mut ChaCha8Rng,
        out: &mut Outbox,
    ) -> Option<Time> {
        let targets = core::mem::take(&mut self.targets);
        while self.dial_one(now, &|id, _| targets.contains(id), random, out) {}
        let is_missing =
            |id: &NodeId| self.addresses.contains_key(id) && !self.connected.contains_key(id);
        let lacks_target = targets.iter().any(is_missing);
        self.targets = targets;
        let dialling = self.addresses.values().filter(|known| known.is_dialling).count();
        let count = self.connected.len() + dialling;
        let mut missing_count = self.limits.peers_target.saturating_sub(count);
        while missing_count > 0 && self.dial_one(now, &|_, _| true, random, out) {
            missing_count -= 1;
        }
        let is_near_lost_peer = |_: &NodeId, known: &KnownAddress| known.lost_peer.is_some();
        let has_lost = self.addresses.iter().any(|(id, known)| is_near_lost_peer(id, known));
        let must_replace = has_lost && count < self.limits.peers_max;
        if must_replace && !self.addresses.values().any(|known| known.is_dialling) {
            self.dial_one(now, &is_near_lost_peer, random, out);
        }
        (missing_count > 0 || must_replace || lacks_target).then(|| now + self.limits.dial_again)
    }

    /// Dials one of the candidates, neighbours of a lost peer first. Returns false if none is left.
    fn dial_one(
        &mut self,
        now: Time,
        is_candidate: &dyn Fn(&NodeId, &KnownAddress) -> bool,
        random: &mut ChaCha8Rng,
        out: &mut Outbox,
    ) -> bool {
        let available = |id: &NodeId, known: &KnownAddress| {
            !self.connected.contains_key(id)
                && !known.is_dialling
                && known.dial_from <= now
                && self.banned.get(id).is_none_or(|until| *until <= now)
                && is_candidate(id, known)
        };
        let available = self.addresses.iter().filter(|(id, known)| available(id, known));
        let (preferred, others): (Vec<_>, Vec<_>) =
            available.partition(|(_, known)| known.lost_peer.is_some());
        let pool = if preferred.is_empty() { others } else { preferred };
        let pick = random.next_u64().checked_rem(pool.len() as u64).unwrap_or(0);
        let picked = usize::try_from(pick).ok().and_then(|pick| pool.get(pick));
        let Some(id) = picked.map(|(id, _)| **id) else { return false };
        if let Some(known) = self.addresses.get_mut(&id) {
            known.is_dialling = true;
            out.messages.push(ToNet::Dial(PeerAddress { id, address: known.address }));
        }
        true
    }
}

/// A connection.
#[derive(Debug)]
struct Connection {
    address: Option<SocketAddr>,
    fixed: bool,
    since: Time,
    /// Fault points at `faults_updated`.
    fault_points: u64,
    faults_updated: Time,
    /// Bytes that the peer may still fetch, at `budget_updated`.
    budget: u64,
    budget_updated: Time,
}

impl Connection {
    /// Fault points that have not expired.
    fn fault_points_at(&self, now: Time) -> u64 {
        self.fault_points.saturating_sub(now.since(self.faults_updated).as_millis() / 100)
    }
}

/// The points of a fault. A fault that no honest node can commit reaches the limit at once.
const fn fault_points(fault: &Fault) -> u64 {
    match fault {
        Fault::Malformed(_)
        | Fault::Oversized { .. }
        | Fault::Misplaced { .. }
        | Fault::Refused(_)
        | Fault::BadAnswer
        | Fault::BadCheckpoint(_) => FAULT_POINTS_MAX,
        Fault::TooManyRequests { .. } => FAULT_POINTS_MAX / 5,
        // An honest peer may commit these if the request was cancelled just before.
        Fault::UnwantedKey | Fault::EmptyAnswer => FAULT_POINTS_MAX / 20,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use rand_chacha::rand_core::SeedableRng as _;

    use super::*;

    const OWN: NodeId = NodeId([0xff; 32]);

    const fn id(byte: u8) -> NodeId {
        NodeId([byte; 32])
    }

    fn address(byte: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, byte], 4_810))
    }

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    fn peers(limits: Limits) -> Peers {
        Peers::new(&limits, OWN, Vec::new())
    }

    fn dialled(peers: &mut Peers, now: u64) -> Vec<NodeId> {
        let (mut random, mut out) = (ChaCha8Rng::seed_from_u64(1), Outbox::default());
        peers.dial(at(now), &mut random, &mut out);
        let dials = out.messages.into_iter().filter_map(|message| match message {
            ToNet::Dial(peer) => Some(peer.id),
            _ => None,
        });
        dials.collect()
    }

    /// `own - 1 - 2`: after the loss of 1, node 2 is dialled although there are enough connections.
    /// Once one neighbour has connected, no other is dialled.
    #[test]
    fn redials_neighbours_of_a_lost_peer_until_one_connects() {
        let mut peers = peers(Limits { peers_target: 1, ..Limits::default() });
        peers.add_connection(at(0), id(1), Some(address(1)), false).unwrap();
        peers.add_connection(at(0), id(9), Some(address(9)), false).unwrap();
        peers.add_address(PeerAddress { id: id(2), address: address(2) }, Some(id(1)));
        peers.add_address(PeerAddress { id: id(3), address: address(3) }, Some(id(1)));
        assert_eq!(dialled(&mut peers, 20_000), []);
        peers.remove_connection(at(20_000), &id(1));
        let first = dialled(&mut peers, 20_000);
        assert!(first == [id(2)] || first == [id(3)], "{first:?}");
        assert_eq!(dialled(&mut peers, 20_000), [], "one at a time");
        peers.dial_failed(at(20_100), &first[0]);
        let second = dialled(&mut peers, 20_100);
        assert!(second != first && second.len() == 1);
        peers.add_connection(at(20_200), second[0], None, false).unwrap();
        assert_eq!(dialled(&mut peers, 3_600_000), []);
    }

    #[test]
    fn a_peer_that_keeps_refusing_is_dialled_with_backoff() {
        let mut peers = peers(Limits::default());
        peers.add_address(PeerAddress { id: id(1), address: address(1) }, None);
        let (mut now, mut waits) = (0, Vec::new());
        for _ in 0..4 {
            let dialled_at = (now..).find(|now| dialled(&mut peers, *now) == [id(1)]).unwrap();
            waits.push(dialled_at - now);
            now = dialled_at;
            peers.add_connection(at(now), id(1), Some(address(1)), false).unwrap();
            peers.remove_connection(at(now), &id(1));
        }
        assert_eq!(waits, [0, 2_000, 4_000, 8_000]);
    }

    #[test]
    fn one_peer_names_at_most_an_eighth_of_all_addresses() {
        let mut peers = peers(Limits { addresses_max: 80, ..Limits::default() });
        for byte in 1..=100 {
            peers.add_address(PeerAddress { id: id(byte), address: address(byte) }, Some(id(200)));
        }
        assert_eq!(peers.addresses_known(), 10);
    }

    #[test]
    fn a_configured_peer_is_disconnected_for_a_fault_but_never_banned() {
        let mut peers = peers(Limits::default());
        let is_validator = true;
        for (peer, fixed) in [(id(1), true), (id(2), false)] {
            peers.add_connection(at(0), peer, None, fixed).unwrap();
            let mut out = Outbox::default();
            peers.report_fault(
                at(0),
                peer,
                is_validator,
                Fault::Misplaced { name: "hello" },
                &mut out,
            );
            assert_matches!(out.messages[..], [ToNet::Drop { .. }]);
            peers.report_fault(
                at(0),
                peer,
                is_validator,
                Fault::Misplaced { name: "hello" },
                &mut out,
            );
            assert_eq!(
                (out.events.len(), out.messages.len()),
                (1, 1),
                "later faults are not reported"
            );
            peers.remove_connection(at(0), &peer);
            assert_eq!(peers.add_connection(at(1), peer, None, fixed).is_ok(), fixed);
        }
    }

    #[test]
    fn minor_faults_ban_no_validator() {
        for is_validator in [false, true] {
            let mut peers = Peers::new(&Limits::default(), NodeId::ZERO, Vec::new());
            let (peer, mut out) = (NodeId([1; 32]), Outbox::default());
            peers.add_connection(at(0), peer, None, false).unwrap();
            for _ in 0..100 {
                peers.report_fault(at(0), peer, is_validator, Fault::EmptyAnswer, &mut out);
            }
            peers.remove_connection(at(0), &peer);
            assert_eq!(peers.add_connection(at(1), peer, None, false).is_ok(), is_validator);
        }
    }
}
