//! Relay: delays the UDP datagrams between the nodes of a local network.
//!
//! Each pair of nodes has two sockets. Each node sends to its socket of the pair, and receives from
//! that socket, so a node never sees the real address of a peer.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
};

use tokio::{
    net::UdpSocket,
    sync::mpsc,
    task::JoinSet,
    time::{Duration, Instant, sleep_until},
};
use weft_benches::lock;

use crate::stats::Latencies;

/// Datagrams in flight per direction of a link. Beyond, the socket's buffer fills and drops.
const IN_FLIGHT_MAX: usize = 8_192;

/// One direction of a link.
#[derive(Clone, Copy)]
pub(super) struct Link {
    /// Address at which the sender reaches the receiver.
    pub(super) address: SocketAddr,
    pub(super) delay: Duration,
}

/// The links of all pairs. Ends when dropped.
#[derive(Default)]
pub(super) struct Relay {
    /// By sender and receiver.
    links: BTreeMap<[usize; 2], Link>,
    lateness: Arc<Mutex<Latencies>>,
    tasks: JoinSet<()>,
}

impl Relay {
    /// Links all `nodes`, with one-way delays that are spread evenly over `range`.
    pub(super) async fn start(nodes: &[SocketAddr], range: [Duration; 2]) -> io::Result<Self> {
        let bind = async || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.map(Arc::new);
        let mut relay = Self::default();
        for (a, node_a) in nodes.iter().enumerate() {
            for (b, node_b) in nodes.iter().enumerate().take(a) {
                let delay = spread(relay.links.len() / 2, range);
                let (for_a, for_b) = (bind().await?, bind().await?);
                for_a.connect(node_a).await?;
                for_b.connect(node_b).await?;
                relay.links.insert([a, b], Link { address: for_a.local_addr()?, delay });
                relay.links.insert([b, a], Link { address: for_b.local_addr()?, delay });
                relay.forward(for_a.clone(), for_b.clone(), delay);
                relay.forward(for_b, for_a, delay);
            }
        }
        Ok(relay)
    }

    /// The link from one node to another one.
    pub(super) fn link(&self, from: usize, to: usize) -> Option<Link> {
        self.links.get(&[from, to]).copied()
    }

    /// Times by which datagrams left after their delay, since the previous call.
    pub(super) fn take_lateness(&self) -> Latencies {
        std::mem::take(&mut lock(&self.lateness))
    }

    /// Errors count as lost datagrams: a socket reports each datagram to a node that is down.
    fn forward(&mut self, entry: Arc<UdpSocket>, exit: Arc<UdpSocket>, delay: Duration) {
        let (queue, mut queued) = mpsc::channel(IN_FLIGHT_MAX);
        self.tasks.spawn(async move {
            let mut buffer = Vec::with_capacity(u16::MAX.into());
            while let Ok(place) = queue.reserve().await {
                buffer.clear();
                if entry.recv_buf(&mut buffer).await.is_ok() {
                    place.send((Instant::now() + delay, buffer.clone()));
                }
            }
        });
        let lateness = self.lateness.clone();
        self.tasks.spawn(async move {
            while let Some((due, datagram)) = queued.recv().await {
                sleep_until(due).await;
                let _ = exit.send(&datagram).await;
                lock(&lateness).record(due.elapsed());
            }
        });
    }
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
        let relay = Relay::start(&addresses, RANGE).await.unwrap();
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
}
