//! Free ports on loopback for local networks.
//!
//! Left out on purpose: reservation. Another program may take a port before the node binds it; the
//! node then reports the error.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

/// The ports of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// TCP port of the API.
    pub api: u16,
    /// UDP port for peers.
    pub p2p: u16,
}

/// Distance from the API port of a node to its peer port.
pub(crate) const P2P_OFFSET: u16 = 100;

/// Maximum number of nodes of a local network: API ports must stay below peer ports.
pub(crate) const NODES_MAX: u16 = 64;
const _: () = assert!(NODES_MAX <= P2P_OFFSET);

/// Highest API port of node 0.
pub(crate) const BASE_MAX: u16 = u16::MAX - P2P_OFFSET - NODES_MAX;

impl Ports {
    /// The ports of node `index` if the API of node 0 listens at `base`.
    pub(crate) const fn of(base: u16, index: u16) -> Self {
        let api = base.saturating_add(index);
        Self { api, p2p: api.saturating_add(P2P_OFFSET) }
    }

    /// Address of the API on loopback.
    pub fn api_address(self) -> SocketAddr {
        loopback(self.api)
    }

    /// Address for peers on loopback.
    pub fn p2p_address(self) -> SocketAddr {
        loopback(self.p2p)
    }

    pub(crate) fn are_free(self) -> bool {
        is_tcp_free(self.api_address()) && is_udp_free(self.p2p_address())
    }
}

/// Address of a port on loopback.
pub fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Whether no program listens on a TCP address.
pub fn is_tcp_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok()
}

/// Whether no program listens on a UDP address.
pub fn is_udp_free(address: SocketAddr) -> bool {
    UdpSocket::bind(address).is_ok()
}

/// Finds free ports for `count` nodes: from `wanted` on, else in the next free range above it.
/// `None` if no range is free.
pub fn free_run(wanted: u16, count: u16) -> Option<Vec<Ports>> {
    let runs = (wanted..=BASE_MAX).step_by(usize::from(P2P_OFFSET) * 2);
    let mut runs = runs.map(|base| (0..count).map(move |index| Ports::of(base, index)));
    let free = runs.find(|run| run.clone().all(Ports::are_free));
    free.map(Iterator::collect)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taken_port_moves_the_whole_range() {
        let first = free_run(weft_testing::base_port(), 2).unwrap();
        let base = first[0].api;
        let _taken = UdpSocket::bind(first[1].p2p_address()).unwrap();
        let second = free_run(base, 2).unwrap();
        assert!(second[0].api > base);
        assert!(second.iter().all(|ports| ports.are_free()));
        assert_eq!(second[1].p2p, second[0].api + 1 + P2P_OFFSET);
    }

    #[test]
    fn last_range_ends_below_the_last_port() {
        assert!(Ports::of(BASE_MAX, NODES_MAX - 1).p2p < u16::MAX);
    }
}
