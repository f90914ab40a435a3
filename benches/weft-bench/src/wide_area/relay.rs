//! Relay: passes the UDP datagrams between the nodes of a local network through a link model.
//!
//! Each pair of nodes has two sockets. Each node sends to its socket of the pair, and receives from
//! that socket, so a node never sees the real address of a peer. The relay has a thread of its own,
//! so that a busy load generator does not delay datagrams.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::{
    net::UdpSocket,
    runtime::{Builder, Runtime},
    sync::mpsc,
    time::{Duration, Instant, sleep_until},
};

use super::links::{Conditions, LinkModel, Traffic};
use crate::stats::Latencies;

/// Datagrams in flight per direction of a link: more than the fastest bottleneck with the longest
/// queue holds. Beyond, the socket's buffer fills and drops.
const IN_FLIGHT_MAX: usize = 1 << 20;

/// Requested receive buffer of a socket, so that a late relay causes no loss of its own.
const BUFFER_BYTES: usize = 4 << 20;

/// One direction of a link.
#[derive(Clone, Copy)]
pub(super) struct Link {
    /// Address at which the sender reaches the receiver.
    pub(super) address: SocketAddr,
    pub(super) delay: Duration,
}

/// State that all directions share.
struct Shared {
    model: LinkModel,
    /// Time zero of the model.
    start: Instant,
    lateness: Latencies,
}

impl Shared {
    fn new(conditions: Conditions, seed: u64) -> Self {
        let model = LinkModel::new(conditions, seed);
        Self { model, start: Instant::now(), lateness: Latencies::default() }
    }

    /// Arrival time of a datagram that enters now, without the delay of its link.
    fn send(&mut self, route: [usize; 2], bytes: usize) -> Option<Instant> {
        Some(self.start + self.model.send(route, self.start.elapsed(), bytes)?)
    }
}

/// Counts of a relay since its conditions were set.
pub(super) struct RelayCounts {
    pub(super) traffic: Traffic,
    /// Share of the time in which the bottlenecks sent, if there are any.
    pub(super) link_use: Option<f64>,
    /// Times by which datagrams left later than the model says.
    pub(super) lateness: Latencies,
}

/// The links of all pairs. Ends when dropped.
pub(super) struct Relay {
    /// By sender and receiver.
    links: BTreeMap<[usize; 2], Link>,
    shared: Arc<Mutex<Shared>>,
    /// Absent only during the drop.
    runtime: Option<Runtime>,
}

impl Drop for Relay {
    fn drop(&mut self) {
        // The plain drop of a runtime panics in an asynchronous context.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Relay {
    /// Links all `nodes`, with one-way delays that are spread evenly over `range`. The links have
    /// no other impairment than their MTU.
    pub(super) fn start(nodes: &[SocketAddr], range: [Duration; 2]) -> io::Result<Self> {
        let shared = Arc::new(Mutex::new(Shared::new(Conditions::default(), 0)));
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let handle = runtime.handle().clone();
        let mut relay = Self { links: BTreeMap::new(), shared, runtime: Some(runtime) };
        // Sockets and tasks belong to the runtime of the relay.
        let _context = handle.enter();
        for (a, node_a) in nodes.iter().enumerate() {
            for (b, node_b) in nodes.iter().enumerate().take(a) {
                let delay = spread(relay.links.len() / 2, range);
                let for_a = socket_for(*node_a)?;
                let for_b = socket_for(*node_b)?;
                relay.links.insert([a, b], Link { address: for_a.local_addr()?, delay });
                relay.links.insert([b, a], Link { address: for_b.local_addr()?, delay });
                relay.forward([a, b], [for_a.clone(), for_b.clone()], delay);
                relay.forward([b, a], [for_b, for_a], delay);
            }
        }
        Ok(relay)
    }

    /// The link from one node to another one.
    pub(super) fn link(&self, from: usize, to: usize) -> Option<Link> {
        self.links.get(&[from, to]).copied()
    }

    /// Applies `conditions` to all links, and resets the counts.
    pub(super) fn impair(&self, conditions: Conditions, seed: u64) {
        *self.shared.lock() = Shared::new(conditions, seed);
    }

    pub(super) fn counts(&self) -> RelayCounts {
        let shared = self.shared.lock();
        RelayCounts {
            traffic: shared.model.traffic(),
            link_use: shared.model.link_use(shared.start.elapsed()),
            lateness: shared.lateness.clone(),
        }
    }

    /// Errors count as lost datagrams: a socket reports each datagram to a node that is down.
    fn forward(&self, route: [usize; 2], [entry, exit]: [Arc<UdpSocket>; 2], delay: Duration) {
        let (queue, mut queued) = mpsc::channel(IN_FLIGHT_MAX);
        let shared = self.shared.clone();
        tokio::spawn(async move {
            let mut buffer = Vec::with_capacity(u16::MAX.into());
            while let Ok(place) = queue.reserve().await {
                buffer.clear();
                if let Ok(bytes) = entry.recv_buf(&mut buffer).await
                    && let Some(arrival) = shared.lock().send(route, bytes)
                {
                    place.send((arrival + delay, buffer.clone()));
                }
            }
        });
        let shared = self.shared.clone();
        tokio::spawn(async move {
            while let Some((due, datagram)) = queued.recv().await {
                sleep_until(due).await;
                let _ = exit.send(&datagram).await;
                shared.lock().lateness.record(due.elapsed());
            }
        });
    }
}

/// A socket that exchanges datagrams only with `node`.
fn socket_for(node: SocketAddr) -> io::Result<Arc<UdpSocket>> {
    let socket = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    socket.connect(node)?;
    socket.set_nonblocking(true)?;
    // Some systems refuse a size above their limit. The default size then stays.
    let _ = SockRef::from(&socket).set_recv_buffer_size(BUFFER_BYTES);
    UdpSocket::from_std(socket).map(Arc::new)
}

/// The delay of pair `number`. Multiples of the golden ratio cover a range evenly for each count.
fn spread(number: usize, [low, high]: [Duration; 2]) -> Duration {
    let golden = f64::midpoint(1.0, 5_f64.sqrt());
    low + high.saturating_sub(low).mul_f64((0.5 + number as f64 * golden).fract())
}

#[cfg(test)]
mod tests {
    use super::*;

    const RANGE: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(100)];

    #[test]
    fn delays_cover_the_range_evenly() {
        let mut delays = Vec::from_iter((0..45).map(|pair| spread(pair, RANGE).as_millis()));
        delays.sort_unstable();
        for (rank, delay) in (0..).zip(delays) {
            assert!(delay.abs_diff(50 + rank * 50 / 45) <= 2, "{rank}: {delay}");
        }
    }

    #[tokio::test]
    async fn datagrams_arrive_in_order_after_the_delay_from_the_address_of_the_link() {
        let bind = async || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let nodes = [bind().await, bind().await, bind().await];
        let addresses = nodes.each_ref().map(|node| node.local_addr().unwrap());
        let relay = Relay::start(&addresses, RANGE).unwrap();
        for (from, to) in [(0, 2), (2, 0), (1, 0)] {
            let (link, sent) = (relay.link(from, to).unwrap(), Instant::now());
            for number in 0..5 {
                nodes[from].send_to(&[number], link.address).await.unwrap();
            }
            for number in 0..5 {
                let mut bytes = [0; 2];
                let received = nodes[to].recv_from(&mut bytes).await.unwrap();
                assert_eq!(received, (1, relay.link(to, from).unwrap().address));
                assert!(bytes[0] == number && sent.elapsed() >= link.delay);
            }
        }
    }

    #[tokio::test]
    async fn an_impaired_link_delivers_only_what_the_model_passes() {
        let bind = async || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let nodes = [bind().await, bind().await];
        let addresses = nodes.each_ref().map(|node| node.local_addr().unwrap());
        let relay = Relay::start(&addresses, [Duration::ZERO; 2]).unwrap();
        let conditions = Conditions { loss: 0.5, ..Conditions::default() };
        relay.impair(conditions, 7);
        let (mut model, address) =
            (LinkModel::new(conditions, 7), relay.link(0, 1).unwrap().address);
        for bytes in (1_460..1_480).chain(1..20) {
            nodes[0].send_to(&vec![0; bytes], address).await.unwrap();
            if model.send([0, 1], Duration::ZERO, bytes).is_some() {
                assert_eq!(nodes[1].recv(&mut [0; 2_000]).await.unwrap(), bytes);
            }
        }
        let traffic = relay.counts().traffic;
        assert_eq!(traffic.passed_bytes, model.traffic().passed_bytes);
        assert!(traffic.passed_bytes > 0 && traffic.lost_bytes > 0 && traffic.oversized_bytes > 0);
    }
}
