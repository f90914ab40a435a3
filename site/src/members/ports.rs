//! Port check: a site asks a member to try its ports from outside.
//!
//! The asking site chooses hosts and ports, so the check must not become a scanner. Invariants:
//!
//! - Only hosts of the asking site's card are tried, and no port of a system service.
//! - A port counts only at a host that proves a node key, an endpoint key or the authority.
//! - Each failure takes [`PROBE_TIME`], so a result reveals nothing about other programs.

use std::{
    collections::BTreeSet,
    future::pending,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use serde::{Deserialize, Serialize};
use tokio::{net::TcpStream, time::timeout};
use weft_api::{Authorities, GatewayClient};
use weft_core::{digest::NodeId, message::PeerAddress};
use weft_readings::BuyerEndpoint;
use weft_sealed::dial::Dial as _;
use weft_site_api::code::fingerprint;
use weft_text::format::url_host;

use super::{
    ALPN, Member, Network,
    contacts::{call, resolve},
    exchange::ask_ports,
};

/// Time for a handshake, with one retransmission.
const PROBE_TIME: Duration = Duration::from_secs(3);

/// Longest wait for the answer of a member, which may have to look a name up.
const ANSWER_TIME: Duration = Duration::from_secs(8);

const HTTPS_PORT: u16 = 443;
const USER_PORT_MIN: u16 = 1024;

/// A port of a site for outsiders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Port {
    Https,
    BuyersTcp,
    Peers,
    Readers,
    BuyersUdp,
}

/// The facts for a check that a card lacks.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PortRequest {
    pub(crate) hosts: Vec<String>,
    pub(crate) https: u16,
    /// The fingerprint of the site's authority.
    pub(crate) authority: [u8; 32],
    /// The port and the endpoint id of a running seller.
    pub(crate) seller: Option<(u16, [u8; 32])>,
}

/// The host at which a member has reached the most ports.
#[derive(Serialize, Deserialize)]
pub(crate) struct PortAnswer {
    pub(crate) host: String,
    pub(crate) reached: BTreeSet<Port>,
}

impl PortRequest {
    pub(crate) fn ports(&self) -> BTreeSet<Port> {
        let mut ports = BTreeSet::from([Port::Https, Port::Peers, Port::Readers]);
        if self.seller.is_some() {
            ports.extend([Port::BuyersTcp, Port::BuyersUdp]);
        }
        ports
    }
}

/// Asks `member` to try the ports of this site. `None` if it gives no valid answer.
pub(crate) async fn check_ports(
    network: &Network,
    member: &Member,
    request: &PortRequest,
) -> Option<PortAnswer> {
    let asked = async {
        let call = call(network, member).await?;
        ask_ports(&call.connection, request.clone()).await
    };
    let answer = timeout(ANSWER_TIME, asked).await.ok()??;
    request.hosts.contains(&answer.host).then_some(answer)
}

/// Tries the ports of the site `caller`.
pub(super) async fn try_ports(
    network: &Network,
    caller: NodeId,
    request: &PortRequest,
) -> Option<PortAnswer> {
    let roster = network.members.roster();
    let member = roster.of_node(&caller)?;
    let endpoint = BuyerEndpoint::open().await.ok()?;
    let probe = Probe { network, member, request, endpoint: &endpoint };
    let mut attempts = FuturesUnordered::new();
    for host in &member.hosts {
        if request.hosts.contains(host) {
            attempts.push(probe.try_host(host));
        }
    }
    let mut best = attempts.next().await?;
    while best.reached != request.ports() {
        let Some(answer) = attempts.next().await else { break };
        if answer.reached.len() > best.reached.len() {
            best = answer;
        }
    }
    Some(best)
}

struct Probe<'a> {
    network: &'a Network,
    member: &'a Member,
    request: &'a PortRequest,
    endpoint: &'a BuyerEndpoint,
}

impl Probe<'_> {
    async fn try_host(&self, host: &str) -> PortAnswer {
        let mut reached = BTreeSet::new();
        if let Some(address) = resolve(self.network, self.member, host).await {
            let mut attempts = FuturesUnordered::new();
            for port in self.request.ports() {
                if port != Port::BuyersTcp {
                    attempts.push(self.await_port(port, address.ip()));
                }
            }
            while let Some(port) = attempts.next().await {
                reached.extend(port);
            }
            // A bare connection proves nothing, so another port must have proved the host.
            if !reached.is_empty() && self.request.seller.is_some() {
                reached.extend(self.await_port(Port::BuyersTcp, address.ip()).await);
            }
        }
        PortAnswer { host: host.to_owned(), reached }
    }

    async fn await_port(&self, port: Port, ip: IpAddr) -> Option<Port> {
        let attempt = async {
            if self.try_port(port, ip).await.is_none() {
                pending::<()>().await;
            }
            port
        };
        timeout(PROBE_TIME, attempt).await.ok()
    }

    async fn try_port(&self, port: Port, ip: IpAddr) -> Option<()> {
        let card = &self.member.card;
        match port {
            Port::Https => {
                let port = address_of(ip, self.request.https)?.port();
                let url = format!("https://{}:{port}", url_host(&ip.to_string()));
                let client = GatewayClient::new(&url, Authorities::default()).ok()?;
                let pem = client.untrusted_site_authority().await.ok()?;
                let authority = fingerprint(&String::from_utf8_lossy(&pem));
                (authority == self.request.authority).then_some(())
            }
            Port::Peers => {
                let address = address_of(ip, card.node.port)?;
                let peer = PeerAddress { id: card.node.id, address };
                self.network.node.call(peer, ALPN).await.map(drop)
            }
            Port::Readers => {
                let address = address_of(ip, card.readers.port)?;
                self.endpoint.dial(card.readers.id, address).await.ok().map(drop)
            }
            Port::BuyersUdp => {
                let (port, id) = self.request.seller?;
                self.endpoint.dial(NodeId(id), address_of(ip, port)?).await.ok().map(drop)
            }
            Port::BuyersTcp => {
                let (port, _) = self.request.seller?;
                TcpStream::connect(address_of(ip, port)?).await.ok().map(drop)
            }
        }
    }
}

/// `None` for the port of a system service.
fn address_of(ip: IpAddr, port: u16) -> Option<SocketAddr> {
    (port >= USER_PORT_MIN || port == HTTPS_PORT).then_some(SocketAddr::new(ip, port))
}
