//! Load of the export benchmark: batches of many sensors, with values and times that vary.
//!
//! Invariant: a reading follows from its stream and number, so the check needs no memory.

use bytes::Bytes;
use weft_cli::{failure::Failure, network::Network};
use weft_client::host::machine_time;
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    time::{Span, Time},
    tx::{ContentType, SealedBody},
};

use crate::{attach::Attacher, issuers::Issuers, node::Node, peer::GossipPeer, workload::ISSUERS};

/// Number of sensors. The first transaction of each account belongs to another stream.
pub(super) const STREAMS: usize = 64;

/// Readings of all sensors: one per second each, with a jitter of up to 255 ms.
#[derive(Clone, Copy)]
pub(super) struct Sensors {
    start: Time,
    pub(super) batch: usize,
    pub(super) transactions: usize,
}

impl Sensors {
    /// At least `readings` readings, which end now.
    pub(super) fn new(readings: usize, batch: usize) -> Self {
        let transactions = readings.div_ceil(batch).next_multiple_of(STREAMS);
        let seconds = transactions / STREAMS * batch + 1;
        Self { start: machine_time().before(Span::from_secs(seconds as u64)), batch, transactions }
    }

    pub(super) fn stream(sensor: usize) -> String {
        format!("hall-{sensor}/temp")
    }

    pub(super) const fn per_stream(&self) -> usize {
        self.transactions / STREAMS * self.batch
    }

    /// Time and value: a slow cycle with noise, with two decimals.
    pub(super) fn reading(&self, sensor: usize, number: usize) -> (Time, String) {
        // The finaliser of SplitMix64.
        let mut noise = ((number * STREAMS + sensor) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        noise = (noise ^ noise >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        noise ^= noise >> 27;
        let hundredths = 1_500 + (number as u64 / 60 % 1_000).abs_diff(500) + noise % 50;
        let time = self.start + Span::from_millis(number as u64 * 1_000 + (noise >> 56));
        (time, (hundredths as f64 / 100.0).to_string())
    }

    fn content(&self, transaction: usize) -> (String, Reading) {
        let sensor = transaction % STREAMS;
        let first = transaction / STREAMS * self.batch;
        let reading = |number| {
            let (time, value) = self.reading(sensor, number);
            Reading { time, content_type: ContentType::TEXT, bytes: value.into_bytes() }
        };
        let chunk = Chunk::new((first..first + self.batch).map(reading).collect());
        let bytes = chunk.expect("the arguments limit the size of a batch").to_bytes();
        let batch = Reading { content_type: ContentType::BATCH, bytes, ..reading(first) };
        (Self::stream(sensor), batch)
    }
}

/// Sends the transactions of the sensors to a node.
pub(super) struct Sender<'a> {
    node: &'a Node,
    peer: GossipPeer,
    issuers: Issuers,
    attacher: Attacher,
}

impl<'a> Sender<'a> {
    /// Connects to the node, and registers the accounts.
    pub(super) async fn open(node: &'a Node, network: &Network) -> Result<Self, Failure> {
        let peer = node.connect_peer(network).await?;
        let attacher = Attacher::new(&network.genesis);
        let issuers = Issuers::generate(&network.genesis, ISSUERS)?;
        let mut sender = Self { node, peer, issuers, attacher };
        let bodies = sender.issuers.register()?;
        sender.ingest(bodies).await?;
        Ok(sender)
    }

    /// Sends the next `count` transactions, and waits until they are final.
    pub(super) async fn send(&mut self, sensors: &Sensors, count: usize) -> Result<(), Failure> {
        let bodies = self.issuers.sign_each(count, |place| sensors.content(place - ISSUERS))?;
        self.ingest(bodies).await
    }

    async fn ingest(&mut self, bodies: Vec<SealedBody>) -> Result<(), Failure> {
        self.attacher.update_tips(&self.node.client().tips().await?);
        let attach = |body| Bytes::from(self.attacher.attach_body(body).to_bytes());
        self.node.ingest(&Vec::from_iter(bodies.into_iter().map(attach)), &self.peer).await
    }
}
