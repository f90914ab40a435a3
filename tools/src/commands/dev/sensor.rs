//! Demo sensor of `weft dev`: posts the telemetry of this machine once a second, as JSON.
//!
//! The sensor is an ordinary client with its own key and proof of work, and posts to node 0 over
//! HTTP. A reading that fails is reported and dropped; the next one follows a second later.
//! The key is locked only during a post, so commands can use it too.

use std::{path::Path, time::Duration};

use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use weft_core::digest::BodyId;
use weft_node::Node;
use weft_sdk::{Client, Settings, key_source::create_missing_file};

use crate::{failure::Failure, import::telemetry::Gauges, network::SENSOR_KEY};

/// The stream of the sensor.
pub(super) const STREAM: &str = "telemetry";

const PERIOD: Duration = Duration::from_secs(1);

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
        let url = format!("http://{}", node.api_addr());
        let mut settings = Settings::default().with_nodes(url).with_key(file);
        settings.token = Some(node.reader_token().to_owned());
        let client = Client::new(settings)?;
        let address = client.address().await?;
        Ok(Self { client, address, has_posted: watch::Sender::new(false), gauges: Gauges::new() })
    }

    /// The client, for other transactions of the same account.
    pub(super) const fn client(&self) -> &Client {
        &self.client
    }

    /// Becomes true once a node has stored a reading.
    pub(super) fn has_posted(&self) -> watch::Receiver<bool> {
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
