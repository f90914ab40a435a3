//! Exchange between two sites: cards, connections, ports, clocks and descriptions, as JSON over the
//! port of their nodes.
//!
//! The protocol is independent of the ledger's, so cards travel while the ledger stands still.
//!
//! Invariants: only a member gets cards. Anybody may bring cards, because those can prove a
//! membership that this site has not heard of.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, timeout},
};
use weft_api::machine_time;
use weft_core::{digest::NodeId, time::Time};
use weft_node::{AlpnConnection, AlpnListener, Connection};

use super::{
    Member, Network,
    card::SignedCard,
    contacts,
    directory::node_ids,
    graph::MEMBERS_MAX,
    pairs,
    ports::{self, PortAnswer, PortRequest},
    rate::{Allowance, Rate},
};
use crate::values::partners::{self, SharedDescriptions};

pub(crate) const ALPN: &[u8] = b"weft-members/1";

/// Maximum number of cards in one message, and its length in bytes. A longer one is dropped.
const CARDS_MAX: usize = 16;
const MESSAGE_BYTES_MAX: usize = 3 << 19;

/// Maximum number of requests on one connection, which suffice for all cards in both directions.
const REQUESTS_MAX: usize = 2 + 2 * MEMBERS_MAX / CARDS_MAX;

/// Longest life of a connection.
pub(super) const CONNECTION_TIME: Duration = Duration::from_secs(30);

/// Connections that one member may open, and all strangers together. Further ones are closed.
const INBOUND_RATE: Rate = Rate { burst: 30, interval: Duration::from_secs(2) };
const INBOUND_AT_ONCE: usize = 3;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// Answered by [`CardsAnswer`].
    Cards { known: BTreeSet<String>, cards: Vec<SignedCard> },
    /// Answered by [`Connections`], after an attempt to reach the members of `tries`.
    Connections {
        #[serde(with = "node_ids")]
        tries: BTreeSet<NodeId>,
    },
    /// Answered by [`PortAnswer`], after an attempt to reach the ports of the caller.
    Ports(PortRequest),
    /// Answered by [`SharedDescriptions`], for those of the streams that the caller may read.
    Descriptions { streams: BTreeSet<String> },
    /// Answered by the system clock in ms. Not by the network's time, which can be the caller's.
    Clock,
}

#[derive(Serialize, Deserialize)]
struct CardsAnswer {
    /// Whether the answering site admits the asking one.
    is_admitted: bool,
    /// The digests of all its cards, with those of the request that it has kept.
    known: BTreeSet<String>,
    cards: Vec<SignedCard>,
}

/// The statement of a site about its connections.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Connections {
    #[serde(with = "node_ids")]
    pub(super) connected: BTreeSet<NodeId>,
    #[serde(with = "node_ids")]
    pub(super) reached: BTreeSet<NodeId>,
}

/// The result of [`compare_cards`].
pub(super) struct Comparison {
    pub(super) is_admitted: bool,
    /// The digests of the other site's cards.
    pub(super) known: BTreeSet<String>,
}

/// The limits of one member, or of all strangers.
struct Caller {
    allowance: Allowance,
    open: Arc<Semaphore>,
}

/// Gives the other site the cards that it lacks, and takes those that this site lacks.
pub(super) async fn compare_cards(
    network: &Network,
    other: NodeId,
    link: &Connection,
) -> Option<Comparison> {
    // A card that one side refuses must not fill each further message.
    let mut received = BTreeSet::new();
    let mut sent = BTreeSet::new();
    let mut cards = Vec::new();
    let mut result = None;
    for _ in 0..REQUESTS_MAX {
        let known = &network.members.digests() | &received;
        let answer: CardsAnswer = ask(link, &Request::Cards { known, cards }).await?;
        let has_more = answer.cards.len() >= CARDS_MAX;
        received.extend(answer.cards.iter().take(CARDS_MAX).map(SignedCard::digest));
        network.receive(other, first_cards(answer.cards)).await;
        cards = first_cards(network.members.cards_except(&(&answer.known | &sent)));
        sent.extend(cards.iter().map(SignedCard::digest));
        result = Some(Comparison { is_admitted: answer.is_admitted, known: answer.known });
        if cards.is_empty() && !has_more {
            break;
        }
    }
    result
}

/// Brings the site's card under its earlier keys to a site that has refused the present card. The
/// ledger of that site can be from before a renewal, and may be waiting for just this connection.
pub(super) async fn offer_earlier_cards(
    network: &Network,
    link: &Connection,
) -> Option<Comparison> {
    let cards = first_cards(network.members.cards_under_earlier_keys());
    if cards.is_empty() {
        return None;
    }
    let request = Request::Cards { known: network.members.digests(), cards };
    let answer: CardsAnswer = ask(link, &request).await?;
    Some(Comparison { is_admitted: answer.is_admitted, known: answer.known })
}

pub(super) async fn ask_connections(
    link: &Connection,
    tries: BTreeSet<NodeId>,
) -> Option<Connections> {
    ask(link, &Request::Connections { tries }).await
}

pub(super) async fn ask_ports(link: &Connection, request: PortRequest) -> Option<PortAnswer> {
    ask(link, &Request::Ports(request)).await
}

pub(crate) async fn ask_descriptions(
    network: &Network,
    member: &Member,
    streams: BTreeSet<String>,
) -> Option<SharedDescriptions> {
    let request = async {
        let call = contacts::call(network, member).await?;
        ask(&call.connection, &Request::Descriptions { streams }).await
    };
    timeout(CONNECTION_TIME, request).await.ok()?
}

/// `None` also for a site of 0.4.0, which does not know the request.
pub(crate) async fn ask_clock(network: &Network, member: &Member) -> Option<Time> {
    let request = async {
        let call = contacts::call(network, member).await?;
        ask(&call.connection, &Request::Clock).await.map(Time::from_millis)
    };
    timeout(CONNECTION_TIME, request).await.ok()?
}

async fn ask<T: DeserializeOwned>(link: &Connection, request: &Request) -> Option<T> {
    let (mut output, mut input) = link.open_bi().await.ok()?;
    output.write_all(&serde_json::to_vec(request).ok()?).await.ok()?;
    output.finish().ok()?;
    serde_json::from_slice(&input.read_to_end(MESSAGE_BYTES_MAX).await.ok()?).ok()
}

/// Answers other sites, until the node stops.
pub(super) async fn serve(network: Arc<Network>, mut listener: AlpnListener) {
    let mut callers = HashMap::<Option<NodeId>, Caller>::new();
    let mut tasks = JoinSet::new();
    while let Some(accepted) = listener.accept().await {
        while tasks.try_join_next().is_some() {}
        let admitted = network.members.roster().peers();
        callers.retain(|node, _| node.is_none_or(|node| admitted.contains(&node)));
        let caller = callers.entry(admitted.get(&accepted.id).copied()).or_insert_with(|| Caller {
            allowance: Allowance::new(INBOUND_RATE),
            open: Arc::new(Semaphore::new(INBOUND_AT_ONCE)),
        });
        let Ok(permit) = caller.open.clone().try_acquire_owned() else { continue };
        if caller.allowance.spend(Instant::now()) {
            let network = network.clone();
            tasks.spawn(async move {
                // The caller closes the connection when it has all answers.
                let _ = timeout(CONNECTION_TIME, answer_all(&network, &accepted)).await;
                drop(permit);
            });
        }
    }
}

async fn answer_all(network: &Network, caller: &AlpnConnection) -> Option<()> {
    for _ in 0..REQUESTS_MAX {
        let (mut output, mut input) = caller.connection.accept_bi().await.ok()?;
        let request = input.read_to_end(MESSAGE_BYTES_MAX).await.ok()?;
        let answer = answer(network, caller.id, serde_json::from_slice(&request).ok()?).await?;
        output.write_all(&answer).await.ok()?;
        output.finish().ok()?;
    }
    caller.connection.closed().await;
    Some(())
}

async fn answer(network: &Network, caller: NodeId, request: Request) -> Option<Vec<u8>> {
    let members = &network.members;
    let is_admitted = || members.roster().peers().contains(&caller);
    match request {
        Request::Cards { known, cards } => {
            network.receive(caller, first_cards(cards)).await;
            let is_admitted = is_admitted();
            let own = members.digests();
            if is_admitted && own == known {
                network.contacts.note_agreement(caller, members.version(), members.own_card());
            }
            let cards = if is_admitted { members.cards_except(&known) } else { Vec::new() };
            let answer = CardsAnswer { is_admitted, known: own, cards: first_cards(cards) };
            serde_json::to_vec(&answer).ok()
        }
        Request::Connections { tries } if is_admitted() => {
            serde_json::to_vec(&pairs::own_connections(network, &tries).await).ok()
        }
        Request::Ports(request) if is_admitted() => {
            serde_json::to_vec(&Box::pin(ports::try_ports(network, caller, &request)).await?).ok()
        }
        Request::Descriptions { streams } if is_admitted() => {
            let site = network.site.get()?.upgrade()?;
            let roster = members.roster();
            let answer = partners::answer(&site, roster.of_node(&caller)?, streams);
            serde_json::to_vec(&Box::pin(answer).await?).ok()
        }
        Request::Clock if is_admitted() => serde_json::to_vec(&machine_time().as_millis()).ok(),
        Request::Connections { .. }
        | Request::Ports(_)
        | Request::Descriptions { .. }
        | Request::Clock => None,
    }
}

fn first_cards(mut cards: Vec<SignedCard>) -> Vec<SignedCard> {
    cards.truncate(CARDS_MAX);
    cards
}
