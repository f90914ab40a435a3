//! Gossip: broadcasts transactions along a self-repairing tree, by Plumtree (Leitão, Pereira,
//! Rodrigues, "Epidemic Broadcast Trees", SRDS 2007).
//!
//! Every link starts eager: it carries whole transactions. A link that delivers a known transaction
//! is redundant and becomes lazy on both ends (PRUNE): it carries announcements alone. An announced
//! transaction that does not arrive in time is requested. If that goes on, the tree is broken, and
//! one link becomes eager again (GRAFT). So each transaction travels about once per node, and a
//! failed node costs one delay.
//!
//! Plumtree is designed for one sender. Here all nodes send, transactions cross, and many nodes
//! notice the same cycle or the same cut at once. If each of them acted, a cut would become cycles
//! and the cycles cuts, without end. So a node waits for a random backoff first, and does not act
//! if the fault has ended by then.
//!
//! Invariant: only attached transactions are broadcast. Remembered announcements and the
//! announcements collected per link are limited.
//!
//! The validators of a committee form a mesh, which acts as one node of the tree.
//!
//! The validator at which a transaction enters the committee sends the transaction to every other
//! validator. The other validators only announce the transaction, each to three others. A
//! checkpoint counts after its transactions have arrived, so each further hop would lengthen each
//! round.
//!
//! A large committee takes two hops. It has about √n groups, and the id of a transaction selects
//! one relay in each group. The entry sends to its own group and to the relays of the others.
//!
//! Invariant: Plumtree never prunes a link of the mesh. If a link is down, announcements and
//! citations cause requests over the other links.
//!
//! Left out on purpose: requests for missing ancestors (`requests`). Announcements that are lost
//! for good are replaced by the periodic frontier.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;

use crate::admit::Verified;
use crate::digest::{NodeId, TxId};
use crate::machine::interface::{Limits, Outbox, Shared};
use crate::message::Message;
use crate::params::IDS_MAX;
use crate::time::{Span, Time};

/// Size of the largest committee with a mesh in protocols 3 to 6. All validators must agree on it:
/// a member of a mesh does not relay what a validator on the tree would expect from it.
const SMALL_MESH_MAX: usize = 7;

/// Size of the largest committee without relays. One validator can be the entry of all
/// transactions. With or without relays, it then sends at most 20 copies of each.
const DIRECT_MEMBERS_MAX: usize = 21;

/// Number of members to which a member announces a transaction. Each member gets as many
/// announcements.
const LISTENERS: usize = 3;

#[derive(Debug)]
struct Link {
    eager: bool,
    /// The time from which another repeated transaction prunes the link. Set by the first one.
    prune_from: Option<Time>,
    /// Announcements collected for this link.
    announcements: Vec<TxId>,
    /// Number of remembered transactions that this link announced first.
    announced_count: usize,
    /// A recent transaction that entered the mesh over this link, and its time.
    probe: Option<(TxId, Time)>,
}

#[derive(Debug)]
struct AnnouncedTx {
    /// The peers that announced it.
    sources: Vec<NodeId>,
    /// The peer that announced it first.
    owner: NodeId,
    due: Time,
}

/// A state in which the tree does not reach this node.
#[derive(Debug)]
struct Outage {
    /// The time from which a link becomes eager, if the outage lasts.
    repair_from: Time,
    /// The time at which an announced transaction was last missed.
    last_missed: Time,
}

/// The arrival of a transaction at this node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TxArrival {
    /// The sending peer. `None` for a local submission.
    pub(crate) from: Option<NodeId>,
    /// Whether the transaction is so recent that other peers probably lack it.
    pub(crate) is_new: bool,
}

/// The broadcast tree, as this node sees it.
#[derive(Debug)]
pub(crate) struct Gossip {
    links: BTreeMap<NodeId, Link>,
    announced: BTreeMap<TxId, AnnouncedTx>,
    by_due: BTreeSet<(Time, TxId)>,
    /// Until this time, repeated transactions say nothing about the tree.
    ignore_repeats_until: Time,
    outage: Option<Outage>,
    announce_delay: Span,
    graft_delay: Span,
    announced_per_peer: usize,
    announced_max: usize,
}

/// Number of eager links up to which a redundant one is pruned only after a backoff.
const EAGER_FEW: usize = 3;

/// Longest backoff before a node prunes a link or repairs the tree, in graft delays. Much longer
/// than a transaction takes through the tree, so that two nodes seldom act on the same cycle or
/// cut.
const BACKOFF_MAX: u64 = 8;

/// Remembered announcers per transaction.
const SOURCES_MAX: usize = 4;

impl Gossip {
    pub(crate) const fn new(limits: &Limits) -> Self {
        Self {
            links: BTreeMap::new(),
            announced: BTreeMap::new(),
            by_due: BTreeSet::new(),
            ignore_repeats_until: Time::ZERO,
            outage: None,
            announce_delay: limits.announce_delay,
            graft_delay: limits.graft_delay,
            announced_per_peer: limits.announced_per_peer,
            announced_max: limits.announced_max,
        }
    }

    pub(crate) fn is_eager(&self, peer: &NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| link.eager)
    }

    /// Peers that get whole transactions.
    pub(crate) fn eager(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.links.iter().filter(|(_, link)| link.eager).map(|(peer, _)| *peer)
    }

    pub(crate) fn handle_connect(&mut self, peer: NodeId) {
        self.links.insert(
            peer,
            Link {
                eager: true,
                prune_from: None,
                announcements: Vec::new(),
                announced_count: 0,
                probe: None,
            },
        );
    }

    pub(crate) fn handle_disconnect(&mut self, peer: &NodeId) {
        self.links.remove(peer);
    }

    /// Broadcasts an attached transaction: whole to eager links if it is new, as an announcement to
    /// the others, of which the mesh needs only some. Returns the time at which announcements must
    /// be flushed.
    pub(crate) fn broadcast(
        &mut self,
        now: Time,
        TxArrival { from, is_new }: TxArrival,
        tx: &Verified,
        first_of_body: bool,
        mesh: Mesh<'_>,
        out: &mut Outbox,
    ) -> Time {
        let enters_mesh = !from.is_some_and(|from| mesh.contains(&from));
        let receivers = mesh.receivers(&tx.id(), from, |peer| self.links.contains_key(peer));
        let listeners = mesh.listeners(&tx.id(), enters_mesh && !is_new);
        for (peer, link) in &mut self.links {
            if from == Some(*peer) {
                let is_old = |(_, since)| now.since(since) > self.graft_delay;
                if enters_mesh && is_new && link.probe.is_none_or(is_old) {
                    link.probe = Some((tx.id(), now));
                }
                continue;
            }
            let is_member = mesh.contains(peer);
            let is_eager = if is_member { receivers.contains(peer) } else { link.eager };
            if is_eager && is_new {
                out.send(*peer, gossip_message(tx, first_of_body));
                continue;
            }
            if is_member && !is_eager && !listeners.contains(peer) {
                continue;
            }
            link.announcements.push(tx.id());
            if link.announcements.len() == IDS_MAX {
                out.send(*peer, Message::Have(mem::take(&mut link.announcements)));
            }
        }
        now + self.announce_delay
    }

    /// Removes the announcement of a transaction that has arrived.
    pub(crate) fn handle_arrival(&mut self, id: &TxId) {
        if let Some(announced) = self.forget(id) {
            self.by_due.remove(&(announced.due, *id));
        }
    }

    fn forget(&mut self, id: &TxId) -> Option<AnnouncedTx> {
        let announced = self.announced.remove(id)?;
        if let Some(link) = self.links.get_mut(&announced.owner) {
            // A link that was replaced in the meantime counts from zero.
            link.announced_count = link.announced_count.saturating_sub(1);
        }
        Some(announced)
    }

    /// Sends the collected announcements.
    pub(crate) fn flush(&mut self, out: &mut Outbox) {
        for (peer, link) in self.links.iter_mut().filter(|(_, link)| !link.announcements.is_empty())
        {
            out.send(*peer, Message::Have(mem::take(&mut link.announcements)));
        }
    }

    /// Handles a transaction that `from` delivered although it was here: the tree has a cycle, and
    /// the link is redundant. With many eager links, it is pruned at once. With few, that could cut
    /// nodes off: transactions of several nodes cross, and each of them would cut the same cycle
    /// elsewhere. So the link must stay redundant for a random backoff in which no other link is
    /// pruned here. The last eager link is never pruned.
    pub(crate) fn handle_repeated(
        &mut self,
        now: Time,
        from: NodeId,
        id: TxId,
        mesh: Mesh<'_>,
        random: u64,
        out: &mut Outbox,
    ) {
        let Some(from) = self.redundant_link(from, id, mesh) else { return };
        let eager = self.tree_degree(mesh);
        let backoff_max = self.backoff_max();
        let Some(link) = self.links.get_mut(&from).filter(|link| link.eager) else { return };
        if eager < 2 || (eager <= EAGER_FEW && now < self.ignore_repeats_until) {
            return;
        }
        if eager <= EAGER_FEW
            && *link.prune_from.get_or_insert(now + random_part(backoff_max, random)) > now
        {
            return;
        }
        out.send(from, Message::Prune);
        self.handle_prune(now, &from);
    }

    /// Prunes all eager links to `validators` but one. Each of them carries every checkpoint, and
    /// without transactions nothing shows that they are redundant.
    pub(crate) fn keep_one_of(
        &mut self,
        now: Time,
        validators: &[NodeId],
        own: &NodeId,
        out: &mut Outbox,
    ) {
        let mut eager = Vec::from_iter(self.eager().filter(|peer| validators.contains(peer)));
        // Followers spread over the validators by their ids.
        let [first, ..] = *own.as_bytes();
        let Some(kept) = usize::from(first).checked_rem(eager.len()) else { return };
        eager.remove(kept);
        for peer in eager {
            out.send(peer, Message::Prune);
            self.handle_prune(now, &peer);
        }
    }

    /// Longest backoff before this node acts on a cycle or a cut.
    const fn backoff_max(&self) -> Span {
        Span::from_millis(BACKOFF_MAX * self.graft_delay.as_millis())
    }

    /// Makes a link lazy, because one end gets its transactions from elsewhere.
    pub(crate) fn handle_prune(&mut self, now: Time, from: &NodeId) {
        for link in self.links.values_mut() {
            link.prune_from = None;
        }
        // Transactions in flight may still arrive twice.
        self.ignore_repeats_until = now + self.graft_delay;
        if let Some(link) = self.links.get_mut(from) {
            link.eager = false;
        }
    }

    /// Remembers that `from` announced a missing transaction, which the tree is `expected` to have
    /// delivered at the given time. Returns the time by which it must arrive.
    pub(crate) fn handle_announcement(
        &mut self,
        expected: Time,
        from: NodeId,
        id: TxId,
    ) -> Option<Time> {
        if let Some(known) = self.announced.get_mut(&id) {
            if known.sources.len() < SOURCES_MAX && !known.sources.contains(&from) {
                known.sources.push(from);
            }
            return Some(known.due);
        }
        let link = self.links.get_mut(&from)?;
        if self.announced.len() >= self.announced_max
            || link.announced_count >= self.announced_per_peer
        {
            return None;
        }
        link.announced_count += 1;
        let due = expected + self.graft_delay;
        self.announced.insert(id, AnnouncedTx { sources: [from].into(), owner: from, due });
        self.by_due.insert((due, id));
        Some(due)
    }

    /// Removes and returns the announced transactions that did not arrive in time, with their
    /// announcers: they are requested unless they arrive within the returned delay. If such misses
    /// go on, the tree is broken, and one link becomes eager again. Only one, and at a random time
    /// on each node: it serves all nodes that were cut off together, and each further one would
    /// close a cycle.
    pub(crate) fn take_missed(
        &mut self,
        now: Time,
        random: u64,
        out: &mut Outbox,
    ) -> BTreeMap<TxId, (Vec<NodeId>, Span)> {
        let mut missed = BTreeMap::new();
        while let Some((due, id)) = self.by_due.first().copied().filter(|(due, _)| *due <= now) {
            self.by_due.remove(&(due, id));
            let Some(announced) = self.forget(&id) else { continue };
            let links = &self.links;
            let here = announced.sources.into_iter().filter(|source| links.contains_key(source));
            missed.insert(id, (here.collect(), Span::default()));
        }
        if !missed.is_empty() && self.must_repair(now, random) {
            self.graft(&mut missed, out);
        }
        missed
    }

    /// The time by which the next announced transaction must arrive.
    pub(crate) fn next_due(&self) -> Option<Time> {
        self.by_due.first().map(|(due, _)| *due)
    }

    fn must_repair(&mut self, now: Time, random: u64) -> bool {
        let backoff_max = self.backoff_max();
        match &mut self.outage {
            Some(outage) if now.since(outage.last_missed) <= backoff_max => {
                outage.last_missed = now;
                if now < outage.repair_from {
                    return false;
                }
                self.outage = None;
                true
            }
            outage => {
                *outage = Some(Outage {
                    repair_from: now + random_part(backoff_max, random),
                    last_missed: now,
                });
                false
            }
        }
    }

    /// Makes the link eager that announced most of the missed transactions, and requests them over
    /// it.
    fn graft(&mut self, missed: &mut BTreeMap<TxId, (Vec<NodeId>, Span)>, out: &mut Outbox) {
        let Some(peer) = announcer_of_most(missed) else { return };
        let mut ids = Vec::new();
        for (id, (_, delay)) in missed.iter_mut().filter(|(_, (has, _))| has.contains(&peer)) {
            *delay = self.graft_delay;
            ids.push(*id);
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.eager = true;
        }
        for ids in ids.chunks(IDS_MAX) {
            out.send(peer, Message::Graft(ids.into()));
        }
    }

    /// Makes a link eager, because `peer` has what the tree should have delivered.
    pub(crate) fn request_link(&mut self, peer: NodeId, out: &mut Outbox) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.eager = true;
            out.send(peer, Message::Graft(Vec::new()));
        }
    }

    /// Makes a link eager at the request of the other end.
    pub(crate) fn handle_graft(&mut self, from: &NodeId) {
        if let Some(link) = self.links.get_mut(from) {
            link.eager = true;
        }
    }

    /// The link that closes the cycle which a repeated transaction reveals. A repeat from the mesh
    /// means that the transaction entered the mesh twice. The validator with the lowest id keeps
    /// its entry link.
    fn redundant_link(&self, from: NodeId, id: TxId, mesh: Mesh<'_>) -> Option<NodeId> {
        if !mesh.contains(&from) {
            return Some(from);
        }
        let mut links = self.links.iter();
        let entry = links.find(|(_, link)| link.probe.is_some_and(|(probe, _)| probe == id));
        entry.map(|(peer, _)| *peer).filter(|_| from < mesh.own)
    }

    /// Number of eager links. All links of the mesh count as one.
    fn tree_degree(&self, mesh: Mesh<'_>) -> usize {
        let has_mesh = self.links.keys().any(|peer| mesh.contains(peer));
        self.eager().filter(|peer| !mesh.contains(peer)).count() + usize::from(has_mesh)
    }
}

/// The validators of the mesh. Empty if this node is not part of a mesh.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mesh<'a> {
    own: NodeId,
    members: &'a [NodeId],
}

impl<'a> Mesh<'a> {
    /// The mesh of the current epoch.
    pub(crate) fn of(shared: &'a Shared) -> Self {
        let own = shared.own;
        let members = shared.committee.nodes();
        let rules = shared.epoch.config.rules();
        let exists = rules.full_mesh || (rules.small_mesh && members.len() <= SMALL_MESH_MAX);
        if exists && members.contains(&own) { Self { own, members } } else { Self::default() }
    }

    fn contains(&self, peer: &NodeId) -> bool {
        self.members.contains(peer)
    }

    /// The members to which this node sends the new transaction `id`, which came `from` a peer.
    fn receivers(
        &self,
        id: &TxId,
        from: Option<NodeId>,
        is_connected: impl Fn(&NodeId) -> bool,
    ) -> Vec<NodeId> {
        let count = self.members.len();
        let from = from.filter(|from| self.contains(from));
        let size = if count <= DIRECT_MEMBERS_MAX { DIRECT_MEMBERS_MAX } else { count.isqrt() };
        let [.., low, high] = *id.as_bytes();
        let mut receivers = Vec::new();
        for group in self.members.chunks(size) {
            let relay = group.get(usize::from(u16::from_le_bytes([low, high])) % group.len());
            match from {
                Some(from) if relay != Some(&self.own) || group.contains(&from) => {}
                None if !group.contains(&self.own) && relay.is_some_and(&is_connected) => {
                    receivers.extend(relay);
                }
                Some(_) | None => receivers.extend(group),
            }
        }
        receivers
    }

    /// The members to which this node announces the transaction `id`: all if it `is_only_source`.
    fn listeners(&self, id: &TxId, is_only_source: bool) -> Vec<NodeId> {
        let Some(own) = self.members.iter().position(|member| *member == self.own) else {
            return Vec::new();
        };
        let (before, from_own) = self.members.split_at(own);
        let others = from_own.iter().skip(1).chain(before);
        let count = self.members.len() - 1;
        let [.., first, _, _] = *id.as_bytes();
        let wanted = if is_only_source { count } else { count.min(LISTENERS) };
        others.cycle().skip(usize::from(first) % count.max(1)).take(wanted).copied().collect()
    }
}

fn announcer_of_most(missed: &BTreeMap<TxId, (Vec<NodeId>, Span)>) -> Option<NodeId> {
    let mut count: BTreeMap<NodeId, usize> = BTreeMap::new();
    for source in missed.values().flat_map(|(sources, _)| sources) {
        *count.entry(*source).or_default() += 1;
    }
    count.into_iter().max_by_key(|(_, count)| *count).map(|(peer, _)| peer)
}

/// A random part of `backoff_max`.
fn random_part(backoff_max: Span, random: u64) -> Span {
    Span::from_millis(backoff_max.as_millis() * (random % 1_024) / 1_024)
}

/// The message that carries a transaction: whole, or the attachment alone if the body was sent
/// before.
fn gossip_message(tx: &Verified, first_of_body: bool) -> Message {
    if first_of_body {
        return Message::Transaction(tx.bytes().clone());
    }
    Message::Attachment { attachment: tx.transaction().attachment, body: tx.body_id() }
}

#[cfg(test)]
mod tests;
