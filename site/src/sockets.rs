//! Sockets of a site: each port serves IPv4 and IPv6, or IPv4 alone if it cannot have both.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::LazyLock,
};

use weft_tls::{bind_tcp, bind_udp};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Tcp,
    Udp,
}

impl Transport {
    /// Whether the site can listen on `port`, in each IP version of the machine.
    pub(crate) fn is_free(self, port: u16) -> bool {
        // Some systems let a socket on all interfaces share its port with one on loopback.
        let ipv4 = [Ipv4Addr::UNSPECIFIED, Ipv4Addr::LOCALHOST];
        self.can_bind(everywhere(port)) && ipv4.iter().all(|ip| self.can_bind((*ip, port).into()))
    }

    fn can_bind(self, address: SocketAddr) -> bool {
        match self {
            Self::Tcp => bind_tcp(address).is_ok(),
            Self::Udp => bind_udp(address).is_ok(),
        }
    }
}

/// Whether the system has sockets for both IP versions. They need no IPv6 address, and serve one
/// that the machine gets later.
pub(crate) fn has_ipv6() -> bool {
    static HAS_IPV6: LazyLock<bool> =
        LazyLock::new(|| Transport::Udp.can_bind((Ipv6Addr::UNSPECIFIED, 0).into()));
    *HAS_IPV6
}

/// The address of a socket for all interfaces.
pub(crate) fn everywhere(port: u16) -> SocketAddr {
    if has_ipv6() { (Ipv6Addr::UNSPECIFIED, port).into() } else { only_ipv4(port) }
}

/// As [`everywhere`], for sockets that open now. Another program can have the port for IPv6,
/// because 0.3.0 left it free. The site then keeps serving IPv4.
pub(crate) fn available(port: u16, transports: &[Transport]) -> SocketAddr {
    let can_bind = |address| transports.iter().all(|transport| transport.can_bind(address));
    if can_bind(only_ipv4(port)) && !can_bind(everywhere(port)) {
        tracing::warn!(
            port,
            "another program has this port for IPv6, so the site serves only IPv4"
        );
        return only_ipv4(port);
    }
    everywhere(port)
}

fn only_ipv4(port: u16) -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, port).into()
}
