//! Routing table: which of the addresses of a host this machine can reach.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Chooses among the addresses of one name: one to which this machine has a route, and then IPv4.
pub fn preferred_address(found: impl Iterator<Item = SocketAddr>) -> Option<SocketAddr> {
    found.min_by_key(|address| (!has_route(*address), address.is_ipv6()))
}

/// Asks the routing table; the connection of a UDP socket sends no packet.
pub fn has_route(address: SocketAddr) -> bool {
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    UdpSocket::bind((any, 0)).and_then(|socket| socket.connect(address)).is_ok()
}
