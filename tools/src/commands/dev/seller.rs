//! Demo seller of `weft dev`: offers the sensor's readings as a paid stream.
//!
//! The seller uses the QUIC endpoint of node 0. It starts after the sensor's first transaction: the
//! ledger does not know the account before.

use std::{path::PathBuf, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval, sleep},
};
use weft_client::host::{
    NodeClient, Poster,
    market::{Counter, HttpLedger, MarketError, Sale, Selling},
};
use weft_core::{market::batch::Reading, time::Time, tx::ContentType};
use weft_market::ALPN;
use weft_node::Node;

use super::{
    folder::MARKET,
    sensor::{DemoEvent, STREAM},
};
use crate::{failure::Failure, import::telemetry::Gauges, network::Network, time::now_ms};

const PERIOD: Duration = Duration::from_secs(1);

/// How often the seller checks whether the sensor has posted.
const PATIENCE: Duration = Duration::from_millis(100);

/// Name of the paid stream.
fn stream() -> String {
    format!("{STREAM}/paid")
}

/// Demo seller, ready to start.
pub(super) struct DemoSeller {
    dir: PathBuf,
    node: NodeClient,
    poster: Arc<Poster>,
    counter: Counter,
}

impl DemoSeller {
    /// A seller at the endpoint of `node`, for the account of `poster`.
    pub(super) fn new(
        network: &Network,
        node: Option<&Node>,
        poster: Arc<Poster>,
    ) -> Result<Self, Failure> {
        let node = node.ok_or_else(|| Failure::failed("no node is running"))?;
        let guests = node.host(ALPN).map_err(Failure::failed)?;
        let (endpoint, addresses) = (node.id(), vec![node.p2p_addr()]);
        let counter = Counter { guests, endpoint, addresses, door: None };
        let node = NodeClient::new(&format!("http://{}", node.api_addr()))?;
        Ok(Self { dir: network.dir().join(MARKET), node, poster, counter })
    }

    /// Sells until `stop` is set. Reports the offer, or why there is none.
    pub(super) async fn run(
        self,
        mut stop: watch::Receiver<bool>,
        events: mpsc::Sender<DemoEvent>,
    ) {
        if let Err(error) = self.sell(&mut stop, &events).await {
            let hint = "restart `weft dev`, with --reset if an older version created the folder";
            let cause = format!("cannot sell the sensor's readings: {error}; {hint}");
            // The receiver may have ended already.
            let _ = events.send(DemoEvent::Failed(cause)).await;
        }
    }

    async fn sell(
        self,
        stop: &mut watch::Receiver<bool>,
        events: &mpsc::Sender<DemoEvent>,
    ) -> Result<(), MarketError> {
        while self.poster.next_sequence().await.registers() {
            if *stop.borrow() {
                return Ok(());
            }
            sleep(PATIENCE).await;
        }
        let ledger = Arc::new(HttpLedger::open(self.node, self.poster).await?);
        let title = "Telemetry of this machine".to_owned();
        let sale = Sale { title, ..Sale::per_reading(&stream(), 1) };
        let selling = Selling::open(sale, &self.dir, self.counter, ledger).await?;
        // The receiver may have ended already.
        let _ = events.send(DemoEvent::Offered(selling.listing().id)).await;
        let (mut beat, mut gauges) = (interval(PERIOD), Gauges::new());
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_over = tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => true,
                _ = beat.tick() => false,
            };
            if is_over {
                return selling.stop().await;
            }
            let Ok(bytes) = serde_json::to_vec(&gauges.read()) else { continue };
            let time = Time::from_millis(now_ms());
            let reading = Reading { time, content_type: ContentType::JSON, bytes };
            selling.publish(reading).await?;
        }
    }
}
