//! Seller probe: tests by a request for its terms whether the seller of an offer runs.
//!
//! Any account chooses the addresses of an offer. Invariants:
//!
//! - The node sends a QUIC handshake to addresses that pass [`SellerProbe::may_dial`], and the
//!   request only to a program that proves the key of the offer.
//! - A node dials only in the [`Scope`] in which it listens, so a public one dials no LAN host.
//!   The listen addresses decide, because each client of a proxy appears to be local.
//! - Each failure takes [`TIMEOUT`], so a result reveals nothing about other programs.
//! - At most [`PROBES_MAX`] probes start per [`RESULT_LIFETIME`], and one per offer.

use std::{
    collections::HashMap,
    future::pending,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use futures_util::future::{BoxFuture, FutureExt as _, Shared, select_all};
use parking_lot::Mutex;
use tokio::time::timeout;
use weft_core::{digest::BodyId, market::objects::Listing};
use weft_node::Config;
use weft_readings::BuyerEndpoint;
use weft_trade::buy::request_quote;

/// Time for handshake and response, with one retransmission.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Time from the start of a probe for which requests get its result.
const RESULT_LIFETIME: Duration = Duration::from_secs(15);
/// Probes with a current result. Further offers get no result.
const PROBES_MAX: usize = 128;
/// The only port of a system service that a seller can have: that of HTTP/3, which firewalls pass.
const HTTPS_PORT: u16 = 443;
const USER_PORT_MIN: u16 = 1024;

type Probe = Shared<BoxFuture<'static, Option<bool>>>;

/// The hosts that can reach an address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Machine,
    Private,
    Public,
}

/// The recent probes of a node.
pub(super) struct SellerProbe {
    /// The widest scope in which the node listens.
    scope: Scope,
    probes: Mutex<HashMap<BodyId, (Instant, Probe)>>,
}

impl Scope {
    const fn of(address: SocketAddr) -> Self {
        match address.ip() {
            ip if ip.is_loopback() => Self::Machine,
            // Carriers and overlay networks use 100.64.0.0/10 (RFC 6598).
            IpAddr::V4(ip) if ip.is_private() || matches!(ip.octets(), [100, 64..128, ..]) => {
                Self::Private
            }
            _ => Self::Public,
        }
    }
}

impl SellerProbe {
    pub(super) fn new(config: &Config) -> Self {
        let secure = config.tls.is_on().then_some(config.api.tls_listen);
        let listeners = [config.p2p.listen, config.api.listen].into_iter().chain(secure);
        let scope = listeners.map(Scope::of).fold(Scope::Machine, Scope::max);
        Self { scope, probes: Mutex::default() }
    }

    /// Whether the seller serves the offer; `None` if the node makes no test.
    pub(super) async fn reaches(&self, listing: &Listing) -> Option<bool> {
        self.start(listing)?.await
    }

    fn start(&self, listing: &Listing) -> Option<Probe> {
        let mut probes = self.probes.lock();
        probes.retain(|_, (started, _)| started.elapsed() < RESULT_LIFETIME);
        if let Some((_, probe)) = probes.get(&listing.id) {
            return Some(probe.clone());
        }
        let mut addresses = listing.offer.addresses.clone();
        addresses.retain(|address| self.may_dial(*address));
        if addresses.is_empty() || probes.len() == PROBES_MAX {
            return None;
        }
        // A task closes the socket in time, also if the client leaves.
        let task = tokio::spawn(ask_seller(listing.clone(), addresses));
        let probe = task.map(|result| result.ok().flatten()).boxed().shared();
        probes.insert(listing.id, (Instant::now(), probe.clone()));
        Some(probe)
    }

    fn may_dial(&self, address: SocketAddr) -> bool {
        // An IPv6 address does not tell whether its host is in the LAN of this node.
        let IpAddr::V4(ip) = address.ip() else { return false };
        Scope::of(address) == self.scope
            && !ip.is_unspecified()
            && !(ip.is_multicast() || ip.is_broadcast() || ip.is_link_local())
            && (address.port() >= USER_PORT_MIN || address.port() == HTTPS_PORT)
    }
}

async fn ask_seller(listing: Listing, addresses: Vec<SocketAddr>) -> Option<bool> {
    let endpoint = &*BuyerEndpoint::open().await.ok()?;
    let connect = |address| {
        let mut listing = listing.clone();
        listing.offer.addresses = vec![address];
        Box::pin(async move {
            if request_quote(endpoint, &listing).await.is_err() {
                pending::<()>().await;
            }
        })
    };
    let first = select_all(addresses.into_iter().map(connect));
    Some(timeout(TIMEOUT, first).await.is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_dials_only_in_its_scope_and_never_groups_or_system_ports() {
        let (local, private, any) = ("127.0.0.1:1", "10.0.0.1:1", "0.0.0.0:1");
        let probes =
            [(local, local), (private, local), (any, local), (local, any)].map(|(peers, api)| {
                let mut config = Config::default();
                config.p2p.listen = peers.parse().unwrap();
                config.api.listen = api.parse().unwrap();
                SellerProbe::new(&config)
            });
        for (address, expected) in [
            ("127.0.0.2:4810", [true, false, false, false]),
            ("192.168.1.2:4810", [false, true, false, false]),
            ("100.64.0.1:4810", [false, true, false, false]),
            ("192.0.2.1:4810", [false, false, true, true]),
            ("192.0.2.1:443", [false, false, true, true]),
            ("192.0.2.1:53", [false; 4]),
            ("0.0.0.0:4810", [false; 4]),
            ("169.254.1.1:4810", [false; 4]),
            ("233.252.0.1:4810", [false; 4]),
            ("[::ffff:127.0.0.1]:4810", [false; 4]),
        ] {
            let allowed = probes.each_ref().map(|probe| probe.may_dial(address.parse().unwrap()));
            assert_eq!(allowed, expected, "{address}");
        }
    }
}
