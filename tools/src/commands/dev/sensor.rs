//! Demo sensor of `weft dev`: posts the telemetry of this machine once a second, as JSON.
//!
//! The sensor is an ordinary client with its own key and proof of work, and posts to node 0 over
//! HTTP. A reading that fails is reported and dropped; the next one follows a second later.

use std::{path::Path, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use weft_client::host::{Attach, NewReading, NodeClient, Poster};
use weft_core::{digest::BodyId, keys::Scheme, tx::ContentType};
use weft_keys::Seed;
use weft_sdk::account::is_taken;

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
    poster: Arc<Poster>,
    gauges: Gauges,
}

impl Sensor {
    /// Opens the sensor with its key file in `dir`; it posts through `node`.
    pub(super) async fn open(dir: &Path, node: NodeClient) -> Result<Self, Failure> {
        let file = dir.join(SENSOR_KEY);
        if !is_taken(&file) {
            Seed::generate(Scheme::MlDsa44)?.store(&file)?;
        }
        let key = Arc::new(Seed::load(&file)?.key()?);
        let poster = Arc::new(Poster::open(node, key, Attach::Here).await?);
        Ok(Self { poster, gauges: Gauges::new() })
    }

    /// The poster, for other transactions of the same account.
    pub(super) fn poster(&self) -> Arc<Poster> {
        self.poster.clone()
    }

    pub(super) fn address(&self) -> String {
        self.poster.address()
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
            let reading = NewReading::now(STREAM, ContentType::JSON, text);
            let sent = match self.poster.post(reading).await {
                Ok(_) => DemoEvent::Posted,
                Err(error) => DemoEvent::Failed(error.to_string()),
            };
            if events.send(sent).await.is_err() {
                return;
            }
        }
    }
}
