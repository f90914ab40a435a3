//! Port reservation for tests and benchmarks that run side by side, in threads or in processes.
//!
//! A test needs a reservation if it names a port before a server binds the port, or if it restarts
//! a server. Other tests bind port 0.
//!
//! Invariants: all ports are below the ephemeral range, so the system assigns none of them. A bound
//! socket is the lock of a block, so a reservation ends with its process, also after a kill.

use std::{
    mem,
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    ops::Range,
    process,
};

use parking_lot::Mutex;

/// Above the ports of `weft dev`.
const FIRST: u16 = 15_000;
/// The last block ends below the ports of the test of a year.
const BLOCKS: u16 = 270;
/// Nodes per block. The next port is the lock.
const NODES_MAX: u16 = 9;
/// Distance from the API port of a node to its peer port.
const ROW_PORTS: u16 = 100;
/// API ports and peer ports, and both again for a `weft dev` that avoids a taken port.
const ROWS: u16 = 4;

/// Reserves the ports of a network of at most 9 nodes, and returns the API port of node 0.
///
/// # Panics
/// No block is free.
pub fn base_port() -> u16 {
    reserve_block().expect("no free ports; run fewer tests per process")
}

/// Reserves the API port and the peer port of one node, for TCP and UDP. `None` if no block is
/// free.
pub fn reserve_node_ports() -> Option<(u16, u16)> {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock();
    if unused.is_empty() {
        let base = reserve_block()?;
        *unused = base..base + NODES_MAX;
    }
    unused.next().map(|api| (api, api + ROW_PORTS))
}

fn reserve_block() -> Option<u16> {
    // Successive processes start at different blocks, so late packets reach no other test.
    let start = process::id() as usize % usize::from(BLOCKS);
    let mut bases = (0..BLOCKS).cycle().skip(start).take(BLOCKS.into()).map(base_of);
    bases.find(|base| try_reserve(*base))
}

/// Reserves one address on loopback, for TCP and UDP.
pub fn reserve_address() -> SocketAddr {
    loopback(base_port())
}

fn try_reserve(base: u16) -> bool {
    let Ok(lock) = UdpSocket::bind(loopback(base + NODES_MAX)) else { return false };
    mem::forget(lock);
    ports(base).map(loopback).all(|at| TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok())
}

const fn base_of(block: u16) -> u16 {
    let per_row = ROW_PORTS / (NODES_MAX + 1);
    FIRST + block / per_row * ROWS * ROW_PORTS + block % per_row * (NODES_MAX + 1)
}

fn ports(base: u16) -> impl Iterator<Item = u16> {
    (0..ROWS).flat_map(move |row| (0..NODES_MAX).map(move |node| base + row * ROW_PORTS + node))
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn blocks_share_no_port() {
        let mut seen = BTreeSet::new();
        for base in (0..BLOCKS).map(base_of) {
            assert!(ports(base).chain([base + NODES_MAX]).all(|port| seen.insert(port)), "{base}");
        }
        assert!(seen.last() < Some(&26_000));
    }

    #[test]
    fn single_nodes_and_networks_share_no_port() {
        let mut seen = BTreeSet::from_iter(ports(base_port()));
        for _ in 0..3 * NODES_MAX {
            let (api, peer) = reserve_node_ports().unwrap();
            assert!(seen.insert(api) && seen.insert(peer), "{api}");
        }
        assert!(ports(base_port()).all(|port| seen.insert(port)));
    }

    #[test]
    fn block_stays_reserved_while_no_server_uses_it() {
        let base = base_port();
        assert!(!try_reserve(base));
        assert_ne!(base_port(), base);
    }
}
