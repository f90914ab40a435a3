//! Demo seller of `weft dev`: offers the telemetry of this machine as paid streams.
//!
//! The seller uses the QUIC endpoint of node 0, and the TCP port with its number. It starts after
//! the sensor's first transaction: the ledger does not know the account before.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use weft_client::host::market::{
    SaleDetails, SaleSettings, SaleStore, SellerEndpoint, SellerSite, StreamSale,
};
use weft_core::{
    market::{batch::Reading, terms::Sample},
    time::Time,
    tx::ContentType,
};
use weft_market::ALPN;
use weft_node::Node;
use weft_sdk::{Error, Notes, market::context::MarketContext};

use super::{
    folder::MARKET,
    sensor::{DemoEvent, STREAM, Sensor},
};
use crate::{failure::Failure, import::telemetry::Gauges, network::Network, time::now_ms};

const PERIOD: Duration = Duration::from_secs(1);

/// A visitor sees a sample some seconds after the start.
const SAMPLE: Sample = Sample { readings: 10, delay_s: 5 };

/// The offers of single gauges: last part of the stream, title, field of the telemetry, and unit.
const GAUGES: [[&str; 4]; 2] = [
    ["cpu", "Processor load of this machine", "cpu_percent", "%"],
    ["memory", "Used memory of this machine", "memory_used_mib", "MiB"],
];

/// Periods between two readings of a single gauge.
const GAUGE_PERIODS: usize = 2;

/// Demo seller, ready to start.
pub(super) struct DemoSeller {
    market: MarketContext,
    has_posted: watch::Receiver<bool>,
    endpoint: SellerEndpoint,
    http: SocketAddr,
}

impl DemoSeller {
    /// A seller at the endpoint of `node`, for the account of `sensor`.
    pub(super) fn new(network: &Network, node: &Node, sensor: &Sensor) -> Result<Self, Failure> {
        let guests = node.host(ALPN).map_err(Failure::failed)?;
        let http = node.p2p_addr();
        let endpoint =
            SellerEndpoint { guests, endpoint: node.id(), addresses: vec![http], door: None };
        let market = MarketContext {
            node: sensor.client().node().clone(),
            key: sensor.client().settings().key.clone(),
            dir: network.dir().join(MARKET),
        };
        Ok(Self { market, has_posted: sensor.has_posted(), endpoint, http })
    }

    /// Sells until `stop` is set. Reports the first offer, or why there is none.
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
        let mut site = SellerSite::for_many(self.endpoint, context.ledger);
        // The receiver of the events may have ended already.
        if let Err(error) = site.listen_http(self.http, None).await {
            let _ = events.send(DemoEvent::Failed(format!("browsers cannot buy: {error}"))).await;
        }
        let site = Arc::new(site);
        let dir = &self.market.dir;
        let whole =
            open(&site, format!("{STREAM}/paid"), "Telemetry of this machine", dir.clone()).await?;
        let _ = events.send(DemoEvent::Offered(whole.listing().id)).await;
        let gauge = |[name, title, ..]: [&'static str; 4]| {
            open(&site, format!("{STREAM}/paid-{name}"), title, dir.join(format!("sell-{name}")))
        };
        let singles = try_join_all(GAUGES.map(gauge)).await?;
        drop(site);
        let mut beat = interval(PERIOD);
        let mut gauges = Gauges::new();
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for period in (0..GAUGE_PERIODS).cycle() {
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => break,
                _ = beat.tick() => {}
            }
            let telemetry = json!(gauges.read());
            whole.publish(reading(&telemetry)).await?;
            if period > 0 {
                continue;
            }
            for (sale, [name, _, field, unit]) in singles.iter().zip(GAUGES) {
                let Some(value) = telemetry.get(field) else { continue };
                sale.publish(reading(&json!([{ "n": name, "v": value, "u": unit }]))).await?;
            }
        }
        let stopped = join_all(singles.into_iter().chain([whole]).map(StreamSale::stop)).await;
        Ok(stopped.into_iter().collect::<Result<(), _>>()?)
    }
}

async fn open(
    site: &Arc<SellerSite>,
    stream: String,
    title: &str,
    dir: PathBuf,
) -> Result<StreamSale, Error> {
    let defaults = SaleSettings::per_reading(&stream, 1);
    let settings = SaleSettings { title: title.to_owned(), sample: SAMPLE, ..defaults };
    let mut details = SaleDetails::default();
    details.describes_readings = true;
    Ok(StreamSale::open_at(site.clone(), settings, details, SaleStore::Directory(&dir)).await?)
}

fn reading(value: &Value) -> Reading {
    let time = Time::from_millis(now_ms());
    let bytes = value.to_string().into_bytes();
    Reading { time, content_type: ContentType::JSON, bytes }
}
