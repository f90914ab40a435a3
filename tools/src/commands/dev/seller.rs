//! Demo seller of `weft dev`: offers the sensor's readings as a paid stream.
//!
//! The seller uses the QUIC endpoint of node 0. It starts after the sensor's first transaction: the
//! ledger does not know the account before.

use std::time::Duration;

use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use weft_client::host::market::{Counter, Sale, Selling};
use weft_core::{market::batch::Reading, time::Time, tx::ContentType};
use weft_market::ALPN;
use weft_node::Node;
use weft_sdk::{Error, Notes, market::context::MarketContext};

use super::{
    folder::MARKET,
    sensor::{DemoEvent, STREAM, Sensor},
};
use crate::{failure::Failure, import::telemetry::Gauges, network::Network, time::now_ms};

const PERIOD: Duration = Duration::from_secs(1);

/// Name of the paid stream.
fn stream() -> String {
    format!("{STREAM}/paid")
}

/// Demo seller, ready to start.
pub(super) struct DemoSeller {
    market: MarketContext,
    has_posted: watch::Receiver<bool>,
    counter: Counter,
}

impl DemoSeller {
    /// A seller at the endpoint of `node`, for the account of `sensor`.
    pub(super) fn new(network: &Network, node: &Node, sensor: &Sensor) -> Result<Self, Failure> {
        let guests = node.host(ALPN).map_err(Failure::failed)?;
        let (endpoint, addresses) = (node.id(), vec![node.p2p_addr()]);
        let counter = Counter { guests, endpoint, addresses, door: None };
        let market = MarketContext {
            node: sensor.client().node().clone(),
            key: sensor.client().settings().key.clone(),
            dir: network.dir().join(MARKET),
        };
        Ok(Self { market, has_posted: sensor.has_posted(), counter })
    }

    /// Sells until `stop` is set. Reports the offer, or why there is none.
    pub(super) async fn run(
        self,
        mut stop: watch::Receiver<bool>,
        events: mpsc::Sender<DemoEvent>,
    ) {
        if let Err(error) = self.sell(&mut stop, &events).await {
            let hint = "restart `weft dev`, with --reset if an older version created the folder";
            let cause = format!("cannot sell the sensor's readings: {}; {hint}", error.cause());
            // The receiver may have ended already.
            let _ = events.send(DemoEvent::Failed(cause)).await;
        }
    }

    async fn sell(
        mut self,
        stop: &mut watch::Receiver<bool>,
        events: &mpsc::Sender<DemoEvent>,
    ) -> Result<(), Error> {
        // The sensor ends when `stop` is set.
        if self.has_posted.wait_for(|has_posted| *has_posted).await.is_err() {
            return Ok(());
        }
        let context = self.market.open(Notes::NONE).await?;
        context.lock.share().await?;
        let title = "Telemetry of this machine".to_owned();
        let sale = Sale { title, ..Sale::per_reading(&stream(), 1) };
        let selling = Selling::open(sale, &self.market.dir, self.counter, context.ledger).await?;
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
                return Ok(selling.stop().await?);
            }
            let Ok(bytes) = serde_json::to_vec(&gauges.read()) else { continue };
            let time = Time::from_millis(now_ms());
            let reading = Reading { time, content_type: ContentType::JSON, bytes };
            selling.publish(reading).await?;
        }
    }
}
