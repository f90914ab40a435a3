//! Simulated devices: MQTT 3.1.1 clients with QoS 1, each with its own connection.
//!
//! The messages of a device are the numbers 0, 1, 2 and so on. The last one is sent when all others
//! are acknowledged, so the gateway has reported every earlier message before it.
//!
//! Invariant: an unacknowledged message is sent again after a reconnect, as the same packet with
//! the DUP flag (MQTT-4.4.0-1, MQTT-3.3.1-1). rumqttc keeps such packets, but does not set the
//! flag, changes their order, and drops them if the gateway has no session. This module corrects
//! all three.

use std::{
    collections::VecDeque,
    mem,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Outgoing, Packet, QoS, Request};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout_at},
};
use weft_benches::lock;
use weft_gateway::device::Token;

use crate::stats::Latencies;

/// Maximum number of unacknowledged messages per device. rumqttc uses twice as many packet ids, so
/// an id is free before it is used again.
const UNACKNOWLEDGED_MAX: u16 = 32;

/// Pause before a device reconnects.
const PAUSE: Duration = Duration::from_millis(200);

/// Schedule of all devices.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// MQTT port of the gateway.
    pub(super) port: u16,
    /// Messages per device, without the last one.
    pub(super) messages: u32,
    /// Whether a device sends one message per interval, or as fast as the gateway acknowledges.
    pub(super) is_paced: bool,
    pub(super) interval: Duration,
    pub(super) start: Instant,
}

impl Plan {
    /// Scheduled time of a message. The devices are spread over an interval.
    pub(super) fn due(&self, device: u32, number: u32) -> Instant {
        if !self.is_paced {
            return self.start;
        }
        let part = (u64::from(device) * 7_919 % 1_000_000) as f64 / 1e6;
        self.start + self.interval.mul_f64(part) + self.interval * number
    }
}

/// Name of a device.
pub(crate) fn name(device: u32) -> String {
    format!("bench-{device}")
}

/// Stream of a device on the ledger.
pub(crate) fn stream(device: u32) -> String {
    format!("{}/n", name(device))
}

/// Acknowledgements of all devices.
pub(super) struct Acknowledgements {
    /// Number of acknowledged messages by device.
    pub(super) acknowledged: Vec<AtomicU32>,
    /// Lost connections.
    pub(super) broken: AtomicU64,
    /// Acknowledgements in the wrong order (MQTT-4.6.0-2).
    pub(super) disordered: AtomicU64,
    /// Time from the schedule of a message to its acknowledgement, in microseconds.
    latencies: Mutex<Latencies>,
    /// Time at which each tenth of all messages was acknowledged.
    tenths: Mutex<Vec<Instant>>,
}

impl Acknowledgements {
    /// Records the time if another tenth of the messages is acknowledged.
    fn pass(&self, plan: Plan) {
        let mut tenths = lock(&self.tenths);
        let counts = self.acknowledged.iter().map(|count| u64::from(count.load(Ordering::Relaxed)));
        let all = u64::from(plan.messages) * self.acknowledged.len() as u64;
        if tenths.len() < 10 && counts.sum::<u64>() * 10 >= (tenths.len() as u64 + 1) * all {
            tenths.push(Instant::now());
        }
    }

    /// Messages per second in the first and in the last tenth. `None` if some are not acknowledged.
    pub(super) fn speeds(&self, plan: Plan) -> Option<[f64; 2]> {
        let tenths = lock(&self.tenths);
        let [first, .., before, last] = tenths.as_slice() else { return None };
        let count = f64::from(plan.messages) * self.acknowledged.len() as f64 / 10.0;
        let speed = |took: Duration| count / took.as_secs_f64().max(1e-6);
        let is_complete = tenths.len() == 10;
        is_complete.then(|| [speed(*first - plan.start), speed(*last - *before)])
    }

    pub(super) fn latencies(&self) -> MutexGuard<'_, Latencies> {
        lock(&self.latencies)
    }

    fn acknowledge(&self, device: u32, plan: Plan) -> u32 {
        let Some(count) = self.acknowledged.get(device as usize) else { return 0 };
        let number = count.fetch_add(1, Ordering::Relaxed);
        if number < plan.messages {
            let late = Instant::now().saturating_duration_since(plan.due(device, number));
            self.latencies().record(late);
        }
        // Not after each message, because the sum is over all devices.
        if number % 16 == 0 || number + 1 >= plan.messages {
            self.pass(plan);
        }
        number + 1
    }
}

/// All simulated devices.
pub(super) struct Fleet {
    acknowledgements: Arc<Acknowledgements>,
    tasks: JoinSet<()>,
}

impl Fleet {
    /// Starts a device for each token.
    pub(super) fn start(tokens: Vec<Token>, plan: Plan) -> Self {
        let acknowledgements = Arc::new(Acknowledgements {
            acknowledged: tokens.iter().map(|_| AtomicU32::new(0)).collect(),
            broken: AtomicU64::new(0),
            disordered: AtomicU64::new(0),
            latencies: Mutex::default(),
            tenths: Mutex::default(),
        });
        let mut tasks = JoinSet::new();
        for (device, token) in (0..).zip(tokens) {
            tasks.spawn(run(device, token, plan, acknowledgements.clone()));
        }
        Self { acknowledgements, tasks }
    }

    /// Waits until all messages are acknowledged, or until `until`. Cancel safe.
    pub(super) async fn ended(&mut self, until: Instant) -> Arc<Acknowledgements> {
        while let Ok(Some(_)) = timeout_at(until, self.tasks.join_next()).await {}
        self.tasks.abort_all();
        self.acknowledgements.clone()
    }
}

async fn run(device: u32, token: Token, plan: Plan, acknowledgements: Arc<Acknowledgements>) {
    let name = name(device);
    let mut options = MqttOptions::new(&name, "127.0.0.1", plan.port);
    options
        .set_credentials(&name, token.as_str())
        .set_inflight(2 * UNACKNOWLEDGED_MAX)
        .set_keep_alive(Duration::from_secs(60));
    let (client, events) = AsyncClient::new(options, UNACKNOWLEDGED_MAX.into());
    let (acknowledged, heard) = watch::channel(0);
    tokio::join!(
        publish(device, client, plan, heard),
        Connection {
            device,
            plan,
            acknowledgements,
            acknowledged,
            in_flight: VecDeque::new(),
            is_done: false
        }
        .follow(events),
    );
}

/// Publishes each message at its scheduled time, and the last one when all others are acknowledged.
async fn publish(device: u32, client: AsyncClient, plan: Plan, mut heard: watch::Receiver<u32>) {
    let topic = format!("up/{}", stream(device));
    for number in 0..=plan.messages {
        let mut needed = number;
        if number < plan.messages {
            sleep_until(plan.due(device, number)).await;
            needed = (number + 1).saturating_sub(UNACKNOWLEDGED_MAX.into());
        }
        if heard.wait_for(|count| *count >= needed).await.is_err() {
            return;
        }
        let payload = number.to_string();
        if client.publish(&topic, QoS::AtLeastOnce, false, payload).await.is_err() {
            return;
        }
    }
}

/// Connection of a device.
struct Connection {
    device: u32,
    plan: Plan,
    acknowledgements: Arc<Acknowledgements>,
    acknowledged: watch::Sender<u32>,
    /// Unacknowledged packets of this connection.
    in_flight: VecDeque<u16>,
    /// Whether all messages are acknowledged.
    is_done: bool,
}

impl Connection {
    /// Handles events and reconnects until all messages are acknowledged.
    async fn follow(mut self, mut events: EventLoop) {
        let mut again = Vec::new();
        while !self.is_done {
            match events.poll().await {
                Ok(Event::Incoming(Packet::ConnAck(_))) => events.pending.extend(again.drain(..)),
                Ok(event) => self.handle_event(&event),
                Err(_) => {
                    // Events from before the disconnect may still be queued.
                    mem::take(&mut events.state.events)
                        .iter()
                        .for_each(|event| self.handle_event(event));
                    // Counts a lost connection once: failed attempts to connect have no packets.
                    if !events.pending.is_empty() || !self.in_flight.is_empty() {
                        self.acknowledgements.broken.fetch_add(1, Ordering::Relaxed);
                    }
                    self.in_flight.clear();
                    again.extend(events.pending.drain(..).map(marked));
                    again.sort_by_key(number);
                    sleep(PAUSE).await;
                }
            }
        }
    }

    fn handle_event(&mut self, event: &Event) {
        match event {
            Event::Outgoing(Outgoing::Publish(packet)) => self.in_flight.push_back(*packet),
            Event::Incoming(Packet::PubAck(ack)) => {
                if self.in_flight.pop_front() != Some(ack.pkid) {
                    self.acknowledgements.disordered.fetch_add(1, Ordering::Relaxed);
                }
                let count = self.acknowledgements.acknowledge(self.device, self.plan);
                self.acknowledged.send_replace(count);
                self.is_done = count > self.plan.messages;
            }
            _ => {}
        }
    }
}

/// Sets the DUP flag of a packet that was sent before.
fn marked(request: Request) -> Request {
    match request {
        Request::Publish(mut publish) if publish.pkid != 0 => {
            publish.dup = true;
            Request::Publish(publish)
        }
        other => other,
    }
}

/// Number of the message in a request. Messages must be repeated in their original order
/// (MQTT-4.6.0-1), which rumqttc does not preserve if a second connection fails early.
fn number(request: &Request) -> Option<u32> {
    match request {
        Request::Publish(publish) => str::from_utf8(&publish.payload).ok()?.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rumqttc::Publish;

    use super::*;

    #[test]
    fn marks_only_repeated_packets_as_duplicates() {
        let request = |pkid| {
            let mut publish = Publish::new("up/a/n", QoS::AtLeastOnce, "1");
            publish.pkid = pkid;
            Request::Publish(publish)
        };
        let is_dup = |request| matches!(request, Request::Publish(Publish { dup: true, .. }));
        assert!(is_dup(marked(request(7))));
        assert!(!is_dup(marked(request(0))));
        assert_eq!(number(&request(7)), Some(1));
    }

    #[test]
    fn spreads_devices_over_a_second() {
        let plan = Plan {
            port: 1,
            messages: 3,
            is_paced: true,
            interval: Duration::from_secs(1),
            start: Instant::now(),
        };
        let second = Duration::from_secs(1);
        assert_eq!(plan.due(5, 2) - plan.due(5, 1), second);
        let mut parts: Vec<_> = (0..2_000).map(|device| plan.due(device, 0)).collect();
        assert!(parts.iter().all(|due| *due < plan.start + second));
        parts.sort();
        parts.dedup();
        assert_eq!(parts.len(), 2_000);
    }
}
