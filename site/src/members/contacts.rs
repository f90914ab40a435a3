//! Contacts: decides when this site calls a member, to compare cards or to connect their nodes.
//!
//! A site calls each peer after a change of its directory, and each other member once per address.
//! Sites that agree send nothing.

use std::{
    collections::{BTreeMap, HashMap},
    net::{SocketAddr, ToSocketAddrs as _},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::Semaphore,
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep, sleep_until, timeout},
};
use weft_core::{digest::NodeId, message::PeerAddress, time::Backoff};
use weft_net::preferred_address;
use weft_node::Connection;

use super::{
    Network, Version,
    card::{SignedCard, bare_host},
    exchange::{ALPN, CONNECTION_TIME, compare_cards, offer_earlier_cards},
    rate::{Allowance, Rate},
    roster::Member,
};
use crate::site::LOOK_PAUSE_MAX;

/// Pause between two looks at the contacts while a call runs or is due.
const TICK: Duration = Duration::from_millis(500);

/// Pauses after failed calls. Two nodes that should be connected try most often, unless one
/// refuses: all strangers share one rate there.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const REDIAL_PAUSE_MAX: Duration = Duration::from_secs(8);
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Calls that one member answers. A member whose card changes without end causes no more.
const OUTBOUND_RATE: Rate = Rate { burst: 12, interval: Duration::from_secs(5) };

/// Delay of each further address of a member, so that the best one wins if several work.
const ADDRESS_DELAY: Duration = Duration::from_millis(300);

/// Longest wait for a name server.
const LOOKUP_TIME: Duration = Duration::from_secs(3);

/// Threads that wait for name servers. No timeout frees one, and any member can list slow names.
static PREFERRED_LOOKUPS: Semaphore = Semaphore::const_new(16);
static OTHER_LOOKUPS: Semaphore = Semaphore::const_new(16);

#[derive(Default)]
pub(super) struct Contacts(Mutex<HashMap<NodeId, Contact>>);

struct Contact {
    /// The version of the directory when both sites last had the same cards.
    agreed: Option<Version>,
    /// The state at the last look. After a change, the next call is due at once.
    seen: Option<Situation>,
    has_answered: bool,
    /// The digest of this site's card, if the member had that card at the last call.
    own_card: Option<String>,
    /// Whether the member has said that it does not admit this site.
    is_refusing: bool,
    is_calling: bool,
    /// Whether the last look found a reason to call.
    is_needed: bool,
    due: Instant,
    backoff: Backoff,
    allowance: Allowance,
}

#[derive(Clone, PartialEq)]
struct Situation {
    hosts: Vec<String>,
    port: u16,
    is_connected: bool,
    is_dialled: bool,
    /// `None` for a member that is no peer, because the peers pass changes on.
    version: Option<Version>,
}

/// An open connection to a member.
pub(super) struct Call {
    pub(super) connection: Connection,
    /// `None` if the member has answered at the address from which its node is connected.
    host: Option<String>,
}

impl Contacts {
    /// Notes that `node` has the same cards as this site, whose own card is `own`.
    pub(super) fn note_agreement(&self, node: NodeId, version: Version, own: Option<SignedCard>) {
        if let Some(contact) = self.all().get_mut(&node) {
            contact.agreed = Some(version);
            contact.own_card = own.map(|own| own.digest());
        }
    }

    pub(super) fn agrees(&self, node: &NodeId, version: Version) -> bool {
        self.all().get(node).is_some_and(|contact| contact.agreed == Some(version))
    }

    pub(super) fn is_refusing(&self, node: &NodeId) -> bool {
        self.all().get(node).is_some_and(|contact| contact.is_refusing)
    }

    pub(super) fn has_card(&self, node: &NodeId, own: &SignedCard) -> bool {
        self.all().get(node).is_some_and(|contact| contact.own_card == Some(own.digest()))
    }

    /// The time of the next look, unless the members or the connections change before.
    fn next_look(&self, now: Instant) -> Instant {
        let due = self.all().values().filter(|it| it.is_needed).map(|it| it.due).min();
        let latest = now + LOOK_PAUSE_MAX;
        due.map_or(latest, |due| due.clamp(now + TICK, latest))
    }

    fn all(&self) -> MutexGuard<'_, HashMap<NodeId, Contact>> {
        self.0.lock()
    }
}

impl Contact {
    fn new(now: Instant) -> Self {
        Self {
            agreed: None,
            seen: None,
            has_answered: false,
            own_card: None,
            is_refusing: false,
            is_calling: false,
            is_needed: false,
            due: now,
            backoff: Backoff::new(FIRST_PAUSE, PAUSE_MAX),
            allowance: Allowance::new(OUTBOUND_RATE),
        }
    }

    /// Returns whether a call begins now.
    fn begin_call(&mut self, situation: Situation, now: Instant) -> bool {
        if self.is_calling {
            return false;
        }
        if self.seen.as_ref() != Some(&situation) {
            self.due = now;
            self.backoff.reset();
        }
        if let Some(seen) = &self.seen {
            self.has_answered &= seen.hosts == situation.hosts && seen.port == situation.port;
            // A member that was away can come back with an old directory.
            if seen.is_connected && !situation.is_connected {
                self.agreed = None;
            }
        }
        self.is_needed = match situation.is_connected {
            true => self.agreed != situation.version || !self.has_answered,
            false => situation.is_dialled || !self.has_answered,
        };
        self.seen = Some(situation);
        self.is_calling = self.is_needed && now >= self.due && self.allowance.spend(now);
        self.is_calling
    }

    fn end_call(&mut self, now: Instant) {
        let lacks_peer = self.seen.as_ref().is_some_and(|it| it.is_dialled && !it.is_connected);
        let pause_max = match lacks_peer {
            true if self.is_refusing => REFUSED_PAUSE_MAX,
            true => REDIAL_PAUSE_MAX,
            false => PAUSE_MAX,
        };
        self.due = now + self.backoff.next_pause().min(pause_max);
        self.is_calling = false;
    }
}

/// Makes the calls that are due, until the future is dropped.
pub(super) async fn run(network: Arc<Network>) {
    let mut changes = network.members.changes();
    let mut access_changes = network.members.access.changes();
    let mut calls = JoinSet::new();
    loop {
        changes.mark_unchanged();
        access_changes.mark_unchanged();
        let other_peers = network.node.next_change_of_peers();
        while calls.try_join_next().is_some() {}
        network.admit();
        for node in begin_calls(&network) {
            let network = network.clone();
            calls.spawn(async move {
                // A timeout is a failed call.
                let _ = timeout(CONNECTION_TIME, contact(&network, node)).await;
                if let Some(contact) = network.contacts.all().get_mut(&node) {
                    contact.end_call(Instant::now());
                }
            });
        }
        tokio::select! {
            _ = changes.changed() => {}
            _ = access_changes.changed() => {}
            () = other_peers => {}
            () = sleep_until(network.contacts.next_look(Instant::now())) => {}
        }
    }
}

fn begin_calls(network: &Network) -> Vec<NodeId> {
    let roster = network.members.roster();
    let members = BTreeMap::from_iter(roster.admitted().map(|member| (member.node(), member)));
    let version = network.members.version();
    let peers = network.node.peers();
    let now = Instant::now();
    let mut contacts = network.contacts.all();
    contacts.retain(|node, contact| contact.is_calling || members.contains_key(node));
    let mut due = Vec::new();
    for (node, member) in members {
        let is_connected = peers.contains_key(&node);
        let mut hosts = member.hosts.clone();
        hosts.sort_unstable();
        let situation = Situation {
            hosts,
            port: member.card.node.port,
            is_connected,
            is_dialled: roster.dials(member),
            version: is_connected.then_some(version),
        };
        if contacts.entry(node).or_insert_with(|| Contact::new(now)).begin_call(situation, now) {
            due.push(node);
        }
    }
    due
}

async fn contact(network: &Network, node: NodeId) -> Option<()> {
    let roster = network.members.roster();
    let member = roster.of_node(&node)?;
    let Some(call) = call(network, member).await else {
        // A program without cards refuses the call, but accepts the node.
        if !member.has_card {
            let address = resolve(network, member, bare_host(&member.card.node)).await?;
            network.node.dial(PeerAddress { id: node, address }).await;
        }
        return None;
    };
    let mut comparison = compare_cards(network, node, &call.connection).await?;
    if !comparison.is_admitted {
        comparison = offer_earlier_cards(network, &call.connection).await.unwrap_or(comparison);
    }
    let mut address = call.connection.remote_address();
    // Other nodes get this address, and their sockets can lack IPv6.
    address.set_ip(address.ip().to_canonical());
    drop(call.connection);
    let other_host = call.host.filter(|host| host != bare_host(&member.card.node));
    let mut stored =
        other_host.map_or(Ok(()), |it| network.members.set_host(&member.card.owner, &it));
    if comparison.is_admitted {
        stored = stored.and(network.members.end_joining());
    }
    if let Err(error) = stored {
        tracing::debug!(%error, "cannot store the result of a call");
    }
    let version = network.members.version();
    let agrees = comparison.known == network.members.digests();
    let own_card = network.members.own_card().map(|own| own.digest());
    if let Some(contact) = network.contacts.all().get_mut(&node) {
        contact.has_answered = true;
        contact.own_card = own_card.filter(|digest| comparison.known.contains(digest));
        contact.is_refusing = !comparison.is_admitted;
        contact.agreed = agrees.then_some(version);
    }
    if comparison.is_admitted && roster.dials(member) {
        network.node.dial(PeerAddress { id: node, address }).await;
    }
    Some(())
}

/// Opens a connection to `member`, at the first of its addresses that proves its node key.
pub(super) async fn call(network: &Network, member: &Member) -> Option<Call> {
    let id = member.node();
    // A router keeps that address open for this node, also without a forwarded port.
    let connected = network.node.peers().get(&id).copied();
    let attempt = async |host: Option<String>, place: u32| {
        sleep(ADDRESS_DELAY * place).await;
        let address = match &host {
            Some(host) => resolve(network, member, host).await?,
            None => connected?,
        };
        let connection = network.node.call(PeerAddress { id, address }, ALPN).await?;
        Some(Call { connection, host })
    };
    let hosts = member.hosts.iter().cloned().map(Some).chain([None]);
    let mut attempts = FuturesUnordered::from_iter(hosts.zip(0..).map(|(it, at)| attempt(it, at)));
    loop {
        if let Some(call) = attempts.next().await? {
            return Some(call);
        }
    }
}

/// Each call asks the name server again, because the address behind a name can change.
pub(super) async fn resolve(network: &Network, member: &Member, host: &str) -> Option<SocketAddr> {
    let port = member.card.node.port;
    if let Ok(ip) = host.parse() {
        return Some(SocketAddr::new(ip, port));
    }
    let is_preferred = network.members.roster().is_preferred(&member.node());
    let lookups = if is_preferred { &PREFERRED_LOOKUPS } else { &OTHER_LOOKUPS };
    let permit = timeout(LOOKUP_TIME, lookups.acquire()).await.ok()?.ok()?;
    let name = (host.to_owned(), port);
    let lookup = spawn_blocking(move || {
        let _permit = permit;
        name.to_socket_addrs()
    });
    preferred_address(timeout(LOOKUP_TIME, lookup).await.ok()?.ok()?.ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which calls begin within an hour, if each one has this result.
    fn calls(situation: impl Fn(u64) -> Situation, is_answered: bool) -> Vec<u64> {
        let start = Instant::now();
        let mut contact = Contact::new(start);
        let mut seconds = Vec::from_iter(0..3_600);
        seconds.retain(|&second| {
            let now = start + Duration::from_secs(second);
            let begins = contact.begin_call(situation(second), now);
            if begins {
                contact.has_answered = is_answered;
                contact.agreed = situation(second).version.filter(|_| is_answered);
                contact.end_call(now);
            }
            begins
        });
        seconds
    }

    fn peer(version: u64) -> Situation {
        let hosts = vec!["192.0.2.1".to_owned()];
        Situation { hosts, port: 1, is_connected: true, is_dialled: true, version: Some(version) }
    }

    #[test]
    fn a_peer_is_called_once_per_change_and_within_the_rate() {
        assert_eq!(calls(|second| peer(second / 1_000), true), [0, 1_000, 2_000, 3_000]);
        assert!((720..=732).contains(&calls(peer, true).len()));
    }

    #[test]
    fn only_a_needed_member_is_called_often() {
        let away =
            |is_dialled| Situation { is_connected: false, is_dialled, version: None, ..peer(0) };
        assert!(calls(|_| away(true), false).windows(2).all(|pair| pair[1] - pair[0] <= 8));
        assert!(calls(|_| away(false), false).len() < 25);
        assert_eq!(calls(|_| away(false), true), [0]);
    }

    #[test]
    fn a_new_address_is_tried_at_once() {
        let moving = |second: u64| Situation {
            hosts: vec![format!("192.0.2.{}", second / 2_000)],
            is_connected: false,
            is_dialled: false,
            version: None,
            port: 1,
        };
        assert_eq!(calls(moving, true), [0, 2_000]);
    }
}
