//! Connection limit per client address, so that one client cannot occupy all slots.
//!
//! Clients on this machine have no limit, because a proxy forwards the connections of many others.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
};

use parking_lot::Mutex;

/// A client for limits: an IPv4 address, or an IPv6 /64, within which addresses cost nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Client(IpAddr);

impl Client {
    /// Returns the client of an address.
    pub fn of(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V6(ip) if !ip.is_loopback() => {
                IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64))
            }
            other => other,
        })
    }

    /// The IPv4 address, or the first address of the IPv6 /64.
    pub const fn address(self) -> IpAddr {
        self.0
    }

    /// Whether the client has a loopback address.
    pub const fn is_this_machine(self) -> bool {
        self.0.is_loopback()
    }
}

/// Counts the open connections of each client.
#[derive(Debug)]
pub(super) struct ClientLimiter {
    most: usize,
    counts: Mutex<HashMap<Client, usize>>,
}

/// Permit of one connection, released when dropped.
#[derive(Debug)]
pub(super) struct ClientPermit {
    limiter: Arc<ClientLimiter>,
    client: Client,
}

impl ClientLimiter {
    /// Allows each client `most` concurrent connections.
    pub(super) fn new(most: usize) -> Arc<Self> {
        Arc::new(Self { most, counts: Mutex::default() })
    }

    /// Returns a permit for a connection of `client`; `None` if the client has reached its limit.
    pub(super) fn acquire(self: &Arc<Self>, client: Client) -> Option<ClientPermit> {
        let mut counts = self.counts.lock();
        let count = counts.entry(client).or_default();
        if *count >= self.most && !client.is_this_machine() {
            return None;
        }
        *count += 1;
        Some(ClientPermit { limiter: self.clone(), client })
    }
}

impl Drop for ClientPermit {
    fn drop(&mut self) {
        let mut counts = self.limiter.counts.lock();
        if let Some(count) = counts.get_mut(&self.client) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_has_a_limit_and_regains_released_connections() {
        let clients = ClientLimiter::new(2);
        let acquire = |address: &str| clients.acquire(Client::of(address.parse().unwrap()));
        let permits: Vec<_> = ["2001:db8::1", "2001:db8::2:1"].map(acquire).into_iter().collect();
        assert!(permits.iter().all(Option::is_some));
        assert!(acquire("2001:db8::3").is_none(), "the same /64");
        assert!(acquire("2001:db8:0:1::1").is_some() && acquire("192.0.2.1").is_some());
        drop(permits);
        assert!(acquire("2001:db8::3").is_some());
        let local: Vec<_> = (0..5).map(|_| acquire("127.0.0.1")).collect();
        assert!(local.iter().all(Option::is_some), "a proxy on this machine");
        drop(local);
        assert!(clients.counts.lock().is_empty(), "no client is kept");
    }
}
