//! Subscriber of the owner: an MQTT client on `weft/#` that notes the arrival of each reading.
//!
//! Invariant: each sensor's readings arrive once and in their order, or there is no result.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Packet, QoS, SubscribeReasonCode};
use tokio::{task::JoinSet, time::sleep};
use weft_cli::failure::Failure;
use weft_node::tokens::{ReaderToken, Scope, TokenStore};

use super::process::{POLL_INTERVAL, SiteProcess};
use crate::{
    fleet::audit::compare,
    gateway::{DeviceLog, stream},
    stats::Latencies,
};

/// Name of the reader token, and of the MQTT client.
const NAME: &str = "owner";

/// The payloads and their times of arrival, by topic.
type Arrivals = HashMap<String, Vec<(Bytes, Instant)>>;

/// Ends when dropped, or at its first error.
pub(super) struct Subscriber {
    arrivals: Arc<Mutex<Arrivals>>,
    _client: AsyncClient,
    _task: JoinSet<()>,
}

impl Subscriber {
    /// Logs in with a new reader token, and returns once the subscription is in force.
    pub(super) async fn start(site: &SiteProcess) -> Result<Self, Failure> {
        let token = ReaderToken::generate(NAME.parse().map_err(Failure::failed)?)?;
        let scope = Scope { all: true, ..Scope::default() };
        TokenStore::new(&site.path("node")).add(&token, &scope).map_err(Failure::failed)?;
        let mut options = MqttOptions::new(NAME, site.mqtt.ip().to_string(), site.mqtt.port());
        options.set_credentials(NAME, token.as_str());
        let (client, mut events) = AsyncClient::new(options, 1);
        client.subscribe("weft/#", QoS::AtLeastOnce).await.map_err(Failure::failed)?;
        let subscribed = await_subscription(&mut events).await;
        subscribed.map_err(|cause| site.failure(&format!("cannot subscribe: {cause}")))?;

        let arrivals = Arc::new(Mutex::new(Arrivals::new()));
        let noted = arrivals.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            while let Ok(event) = events.poll().await {
                if let Event::Incoming(Packet::Publish(message)) = event {
                    let arrival = (message.payload, Instant::now());
                    noted.lock().entry(message.topic).or_default().push(arrival);
                }
            }
        });
        Ok(Self { arrivals, _client: client, _task: task })
    }

    /// Times from publication to arrival, for the readings of `logs`, which follow `warmup`.
    pub(super) async fn latencies(
        &self,
        warmup: &[DeviceLog],
        logs: &[DeviceLog],
        patience: Duration,
    ) -> Result<Latencies, Failure> {
        let until = Instant::now() + patience;
        let mut latencies = Latencies::default();
        for (sensor, (warmup, log)) in (0..).zip(warmup.iter().zip(logs)) {
            let skipped = warmup.published.count();
            let published = skipped + log.published.count();
            let mut arrived = self.arrivals_of(sensor);
            while arrived.len() < published as usize && Instant::now() < until {
                sleep(POLL_INTERVAL).await;
                arrived = self.arrivals_of(sensor);
            }
            let texts = Vec::from_iter(arrived.iter().map(|(bytes, _)| str::from_utf8(bytes).ok()));
            compare(sensor, published, &texts).map_err(|cause| {
                Failure::failed(format!("at the subscriber, {cause}")).next("check the site's log")
            })?;
            let sent = (0..).map_while(|number| log.published.time(number));
            for (sent, (_, arrival)) in sent.zip(arrived.iter().skip(skipped as usize)) {
                latencies.record(arrival.saturating_duration_since(sent));
            }
        }
        Ok(latencies)
    }

    fn arrivals_of(&self, sensor: u32) -> Vec<(Bytes, Instant)> {
        self.arrivals.lock().get(&format!("weft/{}", stream(sensor))).cloned().unwrap_or_default()
    }
}

async fn await_subscription(events: &mut EventLoop) -> Result<(), String> {
    loop {
        let event = events.poll().await.map_err(|error| error.to_string())?;
        if let Event::Incoming(Packet::SubAck(answer)) = event {
            let is_refused = answer.return_codes.contains(&SubscribeReasonCode::Failure);
            return if is_refused { Err("the site refuses the filter".to_owned()) } else { Ok(()) };
        }
    }
}
