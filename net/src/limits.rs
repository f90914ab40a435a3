//! Limits on inbound connections, counted by address prefix because node ids cost nothing.
//!
//! Bookkeeping without I/O. Invariant: addresses that are not validated (QUIC Retry, RFC 9000
//! section 8.1) hold at most half of each limit, so forged sender addresses cannot lock out others.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};

use crate::config::NetConfig;

/// Decision on an inbound connection.
#[derive(Debug)]
pub(crate) enum Admission {
    /// Accept. The connection counts until the permit is dropped.
    Accept(ConnectionPermit),
    /// Demand address validation (QUIC Retry).
    Retry,
    /// Refuse.
    Refuse,
}

/// Counts inbound connections and applies the limits.
#[derive(Debug)]
pub(crate) struct ConnectionLimiter {
    counters: Mutex<Counters>,
    handshakes_max: usize,
    handshakes_per_prefix: usize,
    connections_per_prefix: usize,
    exempt_loopback: bool,
}

#[derive(Debug, Default)]
struct Counters {
    handshakes: usize,
    prefixes: HashMap<Prefix, PrefixCount>,
}

#[derive(Debug, Default)]
struct PrefixCount {
    handshakes: usize,
    connections: usize,
}

/// Address prefix that one party typically controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Prefix {
    V4([u8; 3]),
    V6([u16; 3]),
}

impl Prefix {
    fn of(ip: IpAddr) -> Self {
        match ip.to_canonical() {
            IpAddr::V4(ip) => {
                let [a, b, c, _] = ip.octets();
                Self::V4([a, b, c])
            }
            IpAddr::V6(ip) => {
                let [a, b, c, ..] = ip.segments();
                Self::V6([a, b, c])
            }
        }
    }
}

impl ConnectionLimiter {
    pub(crate) fn new(config: &NetConfig) -> Arc<Self> {
        Arc::new(Self {
            counters: Mutex::default(),
            handshakes_max: config.handshakes_max,
            handshakes_per_prefix: config.handshakes_per_prefix,
            connections_per_prefix: config.connections_per_prefix,
            exempt_loopback: config.exempt_loopback,
        })
    }

    /// Decides on a connection from `address`; `validated` tells whether QUIC has validated the
    /// address.
    pub(crate) fn admit(self: &Arc<Self>, address: SocketAddr, validated: bool) -> Admission {
        let ip = address.ip().to_canonical();
        let prefix = (!(self.exempt_loopback && ip.is_loopback())).then(|| Prefix::of(ip));
        let share = |limit: usize| if validated { limit } else { limit / 2 };
        let mut counters = self.counters();
        let mut fits = counters.handshakes < share(self.handshakes_max);
        if let Some(prefix) = prefix {
            let count = counters.prefixes.entry(prefix).or_default();
            fits = fits
                && count.handshakes < share(self.handshakes_per_prefix)
                && count.handshakes + count.connections < self.connections_per_prefix;
            count.handshakes += usize::from(fits);
            counters.remove_if_empty(prefix);
        }
        counters.handshakes += usize::from(fits);
        match (fits, validated) {
            (true, _) => Admission::Accept(ConnectionPermit {
                limiter: self.clone(),
                prefix,
                established: false,
            }),
            (false, false) => Admission::Retry,
            (false, true) => Admission::Refuse,
        }
    }

    fn counters(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock()
    }
}

impl Counters {
    fn remove_if_empty(&mut self, prefix: Prefix) {
        let empty = |count: &PrefixCount| count.handshakes == 0 && count.connections == 0;
        if self.prefixes.get(&prefix).is_some_and(empty) {
            self.prefixes.remove(&prefix);
        }
    }
}

/// One counted connection. Dropping the permit frees its place.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    prefix: Option<Prefix>,
    established: bool,
}

impl ConnectionPermit {
    /// Ends the handshake: the connection counts as established from now on.
    pub(crate) fn establish(&mut self) {
        if !self.established {
            self.release();
            self.established = true;
            if let Some(prefix) = self.prefix {
                self.limiter.counters().prefixes.entry(prefix).or_default().connections += 1;
            }
        }
    }

    fn release(&self) {
        let mut counters = self.limiter.counters();
        if !self.established {
            counters.handshakes = counters.handshakes.saturating_sub(1);
        }
        let Some(prefix) = self.prefix else { return };
        if let Some(count) = counters.prefixes.get_mut(&prefix) {
            let place =
                if self.established { &mut count.connections } else { &mut count.handshakes };
            *place = place.saturating_sub(1);
        }
        counters.remove_if_empty(prefix);
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limiter() -> Arc<ConnectionLimiter> {
        ConnectionLimiter::new(&NetConfig {
            handshakes_max: 8,
            handshakes_per_prefix: 4,
            connections_per_prefix: 5,
            ..NetConfig::default()
        })
    }

    fn enter(
        limiter: &Arc<ConnectionLimiter>,
        ip: &str,
        validated: bool,
    ) -> Result<ConnectionPermit, &'static str> {
        match limiter.admit(SocketAddr::new(ip.parse().unwrap(), 9), validated) {
            Admission::Accept(permit) => Ok(permit),
            Admission::Retry => Err("retry"),
            Admission::Refuse => Err("refuse"),
        }
    }

    #[test]
    fn unvalidated_addresses_hold_at_most_half() {
        let limiter = limiter();
        let _unvalidated = [enter(&limiter, "9.9.9.1", false), enter(&limiter, "9.9.9.2", false)];
        assert_eq!(enter(&limiter, "9.9.9.3", false).unwrap_err(), "retry");
        let _validated = [enter(&limiter, "9.9.9.3", true), enter(&limiter, "9.9.9.3", true)];
        assert_eq!(enter(&limiter, "9.9.9.3", true).unwrap_err(), "refuse");
        assert!(enter(&limiter, "9.9.8.1", true).is_ok(), "another prefix");
    }

    #[test]
    fn the_total_over_all_prefixes_is_bounded() {
        let limiter = limiter();
        let permits: Vec<_> =
            (0..8).map(|net| enter(&limiter, &format!("9.9.{net}.1"), true).unwrap()).collect();
        assert_eq!(enter(&limiter, "9.9.100.1", true).unwrap_err(), "refuse");
        assert_eq!(enter(&limiter, "9.9.100.1", false).unwrap_err(), "retry");
        drop(permits);
        assert!(enter(&limiter, "9.9.100.1", true).is_ok());
    }

    #[test]
    fn established_connections_count_per_prefix() {
        let limiter = limiter();
        let mut permits = Vec::new();
        for _ in 0..5 {
            let mut permit = enter(&limiter, "2001:db8:7::1", true).unwrap();
            permit.establish();
            permit.establish();
            permits.push(permit);
        }
        assert_eq!(enter(&limiter, "2001:db8:7:ffff::2", true).unwrap_err(), "refuse");
        permits.pop();
        assert!(enter(&limiter, "2001:db8:7:ffff::2", true).is_ok());
    }

    #[test]
    fn loopback_is_exempt_from_prefix_limits_and_permits_are_released() {
        let limiter = limiter();
        let permits: Vec<_> =
            (0..8).map(|_| enter(&limiter, "::ffff:127.0.0.1", true).unwrap()).collect();
        assert_eq!(enter(&limiter, "127.0.0.1", true).unwrap_err(), "refuse");
        drop(permits);
        drop(enter(&limiter, "9.9.9.9", true));
        let counters = limiter.counters();
        assert_eq!((counters.handshakes, counters.prefixes.len()), (0, 0));
    }
}
