//! Reach of `weft dev`: this machine alone, or with `--lan` the local network too.
//!
//! Only the gateway and the API of node 0 open. Both still answer on loopback, so the addresses
//! that programs of this machine use do not depend on the reach.
//!
//! Only IPv4 opens. The demo has no encryption, and a global IPv6 address, which no NAT hides,
//! could open it to the internet.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use weft_node::Node;

use crate::ports::loopback;

/// The hosts that can connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Machine,
    Lan,
}

impl Reach {
    /// The socket of a service with `port`.
    pub(super) fn listen(self, port: u16) -> SocketAddr {
        match self {
            Self::Machine => loopback(port),
            Self::Lan => (Ipv4Addr::UNSPECIFIED, port).into(),
        }
    }

    /// The addresses at which other machines reach the services; `None` if they cannot.
    pub(super) fn hosts(self) -> Option<Vec<IpAddr>> {
        let served = || weft_site::lan_addresses().into_iter().filter(IpAddr::is_ipv4).collect();
        (self == Self::Lan).then(served)
    }
}

/// The URL of the API of `node`, for programs of this machine.
pub(super) fn api_url(node: &Node) -> String {
    format!("http://{}", loopback(node.api_addr().port()))
}
