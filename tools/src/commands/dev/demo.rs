//! Demo accounts of `weft dev`: a sensor and a seller with telemetry, and the faucet for buyers.
//!
//! The sensor is an ordinary client with its own key and proof of work, and posts to node 0 over
//! HTTP. A reading that fails is reported and dropped; the next one follows a second later.
//! The key is locked only during a post, so commands can use it too.
//!
//! The seller uses the QUIC endpoint of node 0, and the TCP port with its number. It starts after
//! the sensor's first transaction: the ledger does not know the account before.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures_util::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::{
    sync::{mpsc, watch},
    task::spawn_blocking,
    time::{MissedTickBehavior, interval},
};
use weft_api::NodeClient;
use weft_core::{
    digest::BodyId,
    market::{batch::Reading, terms::Sample},
    time::Time,
    tx::ContentType,
};
use weft_market::ALPN;
use weft_node::{FaucetRequest, Node};
use weft_readings::SellerEndpoint;
use weft_sdk::{
    Client, Error, Notes, Settings, account::Account, key_source::create_missing_file,
    session::payment::Payment,
};
use weft_trade::sell::{Sale, SellOptions, SellerSockets};

use super::{folder::MARKET, reach::api_url};
use crate::{
    failure::Failure,
    import::telemetry::Gauges,
    network::{Network, SENSOR_KEY},
    time::now_ms,
};

/// The stream of the sensor.
pub(super) const STREAM: &str = "telemetry";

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

/// Amount of one payment: some hours of the demo's readings.
const FAUCET_AMOUNT: u64 = 20_000;

/// Events of the demo sensor and the demo seller.
#[derive(Debug)]
pub(super) enum DemoEvent {
    /// Node 0 stored a reading.
    Posted,
    /// A reading or an offer failed, with the cause.
    Failed(String),
    /// The readings are for sale.
    Offered(BodyId),
}

pub(super) struct Sensor {
    client: Client,
    address: String,
    has_posted: watch::Sender<bool>,
    gauges: Gauges,
}

impl Sensor {
    /// Opens the sensor with its key file in `dir`; it posts through `node`.
    pub(super) async fn open(dir: &Path, node: &Node) -> Result<Self, Failure> {
        let file = dir.join(SENSOR_KEY);
        create_missing_file(&file)?;
        let mut settings = Settings::default().with_nodes(api_url(node)).with_key(file);
        settings.token = Some(node.reader_token().to_owned());
        let client = Client::new(settings)?.with_notes(Notes::NONE);
        let address = client.address().await?;
        Ok(Self { client, address, has_posted: watch::Sender::new(false), gauges: Gauges::new() })
    }

    /// The client, for other transactions of the same account.
    pub(super) const fn client(&self) -> &Client {
        &self.client
    }

    /// Becomes true once a node has stored a reading.
    fn has_posted(&self) -> watch::Receiver<bool> {
        self.has_posted.subscribe()
    }

    pub(super) fn address(&self) -> String {
        self.address.clone()
    }

    /// Posts until `stop` is set.
    pub(super) async fn run(
        mut self,
        mut stop: watch::Receiver<bool>,
        events: mpsc::Sender<DemoEvent>,
    ) {
        let mut beat = interval(PERIOD);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                _ = beat.tick() => {}
            }
            let Ok(text) = serde_json::to_vec(&self.gauges.read()) else { return };
            let sent = match self.client.post(STREAM, text).await {
                Ok(_) => {
                    self.has_posted.send_replace(true);
                    DemoEvent::Posted
                }
                Err(error) => DemoEvent::Failed(error.to_string()),
            };
            if events.send(sent).await.is_err() {
                return;
            }
        }
    }
}

/// Demo seller, ready to start.
pub(super) struct DemoSeller {
    client: Client,
    dir: PathBuf,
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
        let client = sensor.client().clone();
        let dir = network.dir().join(MARKET);
        Ok(Self { client, dir, has_posted: sensor.has_posted(), endpoint, http })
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
        let context = self.client.market_account().await?;
        context.lock.share().await?;
        let mut sockets = SellerSockets::for_many(self.endpoint, context.ledger);
        // The receiver of the events may have ended already.
        if let Err(error) = sockets.listen_http(self.http, None, None) {
            let _ = events.send(DemoEvent::Failed(format!("browsers cannot buy: {error}"))).await;
        }
        let sockets = Arc::new(sockets);
        let dir = &self.dir;
        let whole = open_offer(
            &sockets,
            format!("{STREAM}/paid"),
            "Telemetry of this machine",
            dir.clone(),
        )
        .await?;
        let _ = events.send(DemoEvent::Offered(whole.offer())).await;
        let gauge = |[name, title, ..]: [&'static str; 4]| {
            open_offer(
                &sockets,
                format!("{STREAM}/paid-{name}"),
                title,
                dir.join(format!("sell-{name}")),
            )
        };
        let singles = try_join_all(GAUGES.map(gauge)).await?;
        drop(sockets);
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
            whole.publish_reading(reading(&telemetry)).await?;
            if period > 0 {
                continue;
            }
            for (sale, [name, _, field, unit]) in singles.iter().zip(GAUGES) {
                let Some(value) = telemetry.get(field) else { continue };
                sale.publish_reading(reading(&json!([{ "n": name, "v": value, "u": unit }])))
                    .await?;
            }
        }
        let stopped = join_all(singles.into_iter().chain([whole]).map(Sale::stop)).await;
        for result in stopped {
            result?;
        }
        Ok(())
    }
}

async fn open_offer(
    sockets: &Arc<SellerSockets>,
    stream: String,
    title: &str,
    dir: PathBuf,
) -> Result<Sale, Error> {
    let mut options = SellOptions::new(1);
    options.title = Some(title.to_owned());
    options.sample = Some(SAMPLE.readings);
    options.sample_delay_s = SAMPLE.delay_s;
    options.net = Some(false);
    Sale::in_store(sockets.clone(), &stream, &options, &dir).await
}

fn reading(value: &Value) -> Reading {
    let time = Time::from_millis(now_ms());
    let bytes = value.to_string().into_bytes();
    Reading { time, content_type: ContentType::JSON, bytes }
}

/// Opens the faucet at each of `nodes`. `first` takes the payments.
pub(super) fn open_faucet(network: &Network, nodes: &[Node], first: &NodeClient) {
    for requests in nodes.iter().filter_map(Node::open_faucet) {
        tokio::spawn(serve_faucet(requests, network.dir().join("faucet.key"), first.clone()));
    }
}

/// Answers the requests of one node, until that node stops.
async fn serve_faucet(mut requests: mpsc::Receiver<FaucetRequest>, key: PathBuf, node: NodeClient) {
    while let Some(FaucetRequest { address, done, .. }) = requests.recv().await {
        let paid = pay(&address, &key, node.clone()).await;
        // The visitor may have left.
        let _ = done.send(paid.map(|()| FAUCET_AMOUNT).map_err(|error| error.cause().to_owned()));
    }
}

async fn pay(to: &str, key: &Path, node: NodeClient) -> Result<(), Error> {
    let key = key.to_owned();
    // The open waits for `weft faucet`, which can have the same key.
    let open = spawn_blocking(move || Account::open(Some(&key), Notes::NONE));
    let mut account = open.await.map_err(Error::failed)??;
    let payment = Payment { to, amount: FAUCET_AMOUNT, reference: "faucet" };
    payment.pay(&mut account, node, true).await.map(drop)
}
