//! Seller probe: tests by a request for its terms whether the seller of an offer runs.
//!
//! Any account chooses the addresses of an offer. Invariants:
//!
//! - The node sends a QUIC handshake to addresses that pass [`SellerProbe::may_dial`], and the
//!   request only to a program that proves the key of the offer.
//! - Each failure takes [`TIMEOUT`], so a result reveals nothing about other programs.
//! - At most [`PROBES_MAX`] probes start per [`RESULT_LIFETIME`], and one per offer.

use std::{
    collections::HashMap,
    future::pending,
    net::{IpAddr, SocketAddr},
    sync::Mutex,
    time::{Duration, Instant},
};

use futures_util::future::{BoxFuture, FutureExt as _, Shared, select_all};
use tokio::time::timeout;
use weft_client::host::market::BuyerEndpoint;
use weft_core::{digest::BodyId, market::objects::Listing};
use weft_market::drive::request_quote;

use crate::lock::lock;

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

/// The recent probes of a node.
pub(crate) struct SellerProbe {
    /// Whether the whole network runs on this machine.
    is_local: bool,
    probes: Mutex<HashMap<BodyId, (Instant, Probe)>>,
}

impl SellerProbe {
    /// `listen` is the address at which the node accepts peers.
    pub(crate) fn new(listen: SocketAddr) -> Self {
        Self { is_local: listen.ip().is_loopback(), probes: Mutex::default() }
    }

    /// Whether the seller serves the offer; `None` if the node makes no test.
    pub(crate) async fn reaches(&self, listing: &Listing) -> Option<bool> {
        self.start(listing)?.await
    }

    fn start(&self, listing: &Listing) -> Option<Probe> {
        let mut probes = lock(&self.probes);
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
        // The socket of a buyer has IPv4 only.
        let IpAddr::V4(ip) = address.ip() else { return false };
        let is_this_machine = ip.is_loopback() || ip.is_unspecified();
        is_this_machine == self.is_local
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
    fn only_a_local_network_dials_this_machine_and_none_dials_groups_or_system_ports() {
        let probes = ["127.0.0.1:1", "0.0.0.0:1"].map(|at| SellerProbe::new(at.parse().unwrap()));
        for (address, expected) in [
            ("127.0.0.2:4810", [true, false]),
            ("192.0.2.1:4810", [false, true]),
            ("192.0.2.1:443", [false, true]),
            ("192.0.2.1:53", [false, false]),
            ("169.254.1.1:4810", [false, false]),
            ("233.252.0.1:4810", [false, false]),
            ("[::ffff:127.0.0.1]:4810", [false, false]),
        ] {
            let allowed = probes.each_ref().map(|probe| probe.may_dial(address.parse().unwrap()));
            assert_eq!(allowed, expected, "{address}");
        }
    }
}
