//! Prometheus metrics of the gateway, recorded at its interfaces.
//!
//! Names are `weft_gateway_<subject>_<unit>`. Labels never contain values that a device chooses.
//!
//! The times of the bodies in flight show that a node accepts bodies and makes none final.

mod expiries;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeLabelSet, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use weft_api::commands::CommandResult;
use weft_core::time::{Span, Time};
use weft_registry::DeviceName;

use crate::queue::QueueStats;
use crate::resources::ResourceMetrics;
use crate::upload::{Accepted, Refusal, SIGNED_BODY};

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DeviceLabel {
    device: String,
}

/// Metrics of a gateway.
#[derive(Default)]
pub(crate) struct Metrics {
    registry: Mutex<Registry>,
    pub(crate) resources: ResourceMetrics,
    pub(crate) flights: FlightTimes,
    accepted: Counter,
    repeated: Counter,
    ignored: Counter,
    refused: Family<Reason, Counter>,
    commands: Family<Reason, Counter>,
    attached: Counter,
    finals: Family<Reason, Counter>,
    requeued: Counter,
    lost_bodies: Counter,
    receipts_lost: Counter,
    waiting: Gauge,
    waiting_bytes: Gauge,
    waiting_devices: Gauge,
    oldest_ms: Gauge,
    outgoing: Gauge,
    held: Gauge,
    missing_files: Gauge,
    unknown_bodies: Counter,
    lost_chunks: Counter,
    fleet_unread: Gauge,
    connections: Gauge,
    clock_offset: Gauge,
    device_clocks: Counter,
    readers: Gauge,
    slow_readers: Counter,
    skipped: Family<Reason, Counter>,
    last_message: Family<DeviceLabel, Gauge>,
    withheld: Gauge,
    pub(crate) expiries: expiries::Expiries,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let mut registry = Registry::with_prefix("weft_gateway");
        let metrics = Self::default();
        let m = &metrics;
        m.resources.register(&mut registry);
        registry.register("accepted", "Messages stored durably", m.accepted.clone());
        registry.register(
            "repeated",
            "Repeated messages that were already stored",
            m.repeated.clone(),
        );
        registry.register("refused", "Messages refused, by reason", m.refused.clone());
        registry.register("ignored", "Messages to ignored topics", m.ignored.clone());
        registry.register("attached", "Bodies stored durably by the node", m.attached.clone());
        registry.register("final", "Bodies with a final outcome, by outcome", m.finals.clone());
        registry.register(
            "given_back",
            "Bodies without effect, whose messages were requeued",
            m.requeued.clone(),
        );
        registry.register(
            "receipts_lost",
            "Receipts dropped because a device did not read them",
            m.receipts_lost.clone(),
        );
        registry.register("waiting_messages", "Messages in the queue", m.waiting.clone());
        registry.register(
            "waiting_bytes",
            "Size of the messages in the queue",
            m.waiting_bytes.clone(),
        );
        registry.register(
            "waiting_devices",
            "Devices with messages in the queue",
            m.waiting_devices.clone(),
        );
        registry.register(
            "oldest_age_ms",
            "Longest wait in the queue: of a message for its body, or of a body for its outcome",
            m.oldest_ms.clone(),
        );
        registry.register(
            "outgoing_bodies",
            "Bodies in flight: sealed, but not final",
            m.outgoing.clone(),
        );
        registry.register("held_bodies", "Bodies kept for disabled devices", m.held.clone());
        let unread = "Age of the oldest fleet chunk that no exporter has read; 0 without one";
        registry.register("fleet_unread_seconds", unread, m.fleet_unread.clone());
        registry.register("mqtt_connections", "Open MQTT connections", m.connections.clone());
        let offset =
            "Offset of the network's time from this machine's clock; 0 if the clock is right";
        registry.register("clock_offset_seconds", offset, m.clock_offset.clone());
        let wrong = "Readings whose device stated an impossible time";
        registry.register("device_clock_wrong", wrong, m.device_clocks.clone());
        let last =
            "Unix time of the last stored message of each enabled device; 0 if there is none";
        registry.register("last_message_seconds", last, m.last_message.clone());
        registry.register("readers", "Connected MQTT readers", m.readers.clone());
        let slow = "Readers that were disconnected because their queue was full";
        registry.register("slow_readers", slow, m.slow_readers.clone());
        let skipped = "Readings withheld from readers: of another `issuer`, or over the `backlog`";
        registry.register("readings_skipped", skipped, m.skipped.clone());
        ["issuer", "backlog"].into_iter().for_each(|reason| m.readings_skipped(reason, 0));
        registry.register("commands", "Commands for devices, by result", m.commands.clone());
        m.register_signed(&mut registry);
        m.register_restores(&mut registry);
        let withheld = "1 if a site omits its devices, and the expiries of tokens and Grants, \
                        because the request has no credential";
        registry.register("withheld", withheld, m.withheld.clone());
        m.expiries.register(&mut registry);
        Self { registry: Mutex::new(registry), ..metrics }
    }

    fn register_signed(&self, registry: &mut Registry) {
        let lost = "Bodies that devices signed, which were accepted and took no effect";
        registry.register("lost_bodies", lost, self.lost_bodies.clone());
        // An alert sees no increase in a counter that begins with 1.
        for reason in [SIGNED_BODY, "format", "quota", "not_allowed", "disk_full", "storage"] {
            self.refused.get_or_create(&Reason { reason }).inc_by(0);
        }
    }

    fn register_restores(&self, registry: &mut Registry) {
        let missing = "Used files that have vanished since the start";
        registry.register("missing_files", missing, self.missing_files.clone());
        let unknown = "Bodies on the ledger that the queue lacked at the start, as after a restore";
        registry.register("unknown_bodies", unknown, self.unknown_bodies.clone());
        let lost = "Private and fleet chunks that were skipped after a restore";
        registry.register("lost_chunks", lost, self.lost_chunks.clone());
    }

    pub(crate) fn command(&self, result: CommandResult) {
        self.commands.get_or_create(&Reason { reason: result.name() }).inc();
    }

    pub(crate) fn missing_files(&self, count: usize) {
        self.missing_files.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub(crate) fn unknown_bodies(&self, count: u64) {
        self.unknown_bodies.inc_by(count);
    }

    pub(crate) fn lost_chunks(&self, count: u64) {
        self.lost_chunks.inc_by(count);
    }

    pub(crate) fn accepted(&self, accepted: &Accepted) {
        if accepted.is_repeat {
            self.repeated.inc()
        } else {
            self.accepted.inc()
        };
    }

    pub(crate) fn refused(&self, refusal: &Refusal) {
        self.refused.get_or_create(&Reason { reason: refusal.code() }).inc();
    }

    pub(crate) fn repeated(&self) {
        self.repeated.inc();
    }

    pub(crate) fn ignored(&self) {
        self.ignored.inc();
    }

    pub(crate) fn attached(&self) {
        self.attached.inc();
    }

    /// Counts a final body. `is_applied`: whether the body took effect.
    pub(crate) fn finalized(&self, is_applied: bool) {
        let reason = if is_applied { "applied" } else { "other" };
        self.finals.get_or_create(&Reason { reason }).inc();
    }

    pub(crate) fn lost_body(&self) {
        self.lost_bodies.inc();
    }

    pub(crate) fn requeued(&self) {
        self.requeued.inc();
    }

    /// Sets the offset of the network's time from this machine's clock. Returns the earlier one, in
    /// seconds.
    pub(crate) fn clock_offset(&self, offset_ms: i64) -> i64 {
        self.clock_offset.set(offset_ms / 1_000)
    }

    pub(crate) fn device_clock_wrong(&self) {
        self.device_clocks.inc();
    }

    pub(crate) fn receipt_lost(&self) {
        self.receipts_lost.inc();
    }

    pub(crate) fn connected(&self, change: i64) {
        self.connections.inc_by(change);
    }

    pub(crate) fn reader_connected(&self, change: i64) {
        self.connected(change);
        self.readers.inc_by(change);
    }

    pub(crate) fn slow_reader(&self) {
        self.slow_readers.inc();
    }

    pub(crate) fn readings_skipped(&self, reason: &'static str, count: u64) {
        self.skipped.get_or_create(&Reason { reason }).inc_by(count);
    }

    pub(crate) fn outgoing(&self, count: usize) {
        self.outgoing.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub(crate) fn fleet_unread(&self, age: Span) {
        self.fleet_unread.set(i64::try_from(age.as_millis() / 1_000).unwrap_or(i64::MAX));
    }

    pub(crate) fn withheld(&self, is_withheld: bool) {
        self.withheld.set(is_withheld.into());
    }

    pub(crate) fn held(&self, count: usize) {
        self.held.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Returns all metrics in OpenMetrics format, with the current queue statistics and the time of
    /// the last message of each device.
    pub(crate) fn text(
        &self,
        stats: QueueStats,
        devices: Vec<(DeviceName, Time)>,
        now: Time,
    ) -> String {
        let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let oldest = stats.oldest.into_iter().chain(self.flights.oldest()).min().unwrap_or(now);
        self.waiting.set(signed(stats.count as u64));
        self.waiting_bytes.set(signed(stats.bytes));
        self.waiting_devices.set(signed(stats.devices as u64));
        self.oldest_ms.set(signed(now.as_millis().saturating_sub(oldest.as_millis())));
        let mut out = String::new();
        let registry = self.registry.lock();
        self.last_message.clear();
        for (device, last) in devices {
            let label = DeviceLabel { device: device.into() };
            self.last_message.get_or_create(&label).set(signed(last.as_millis() / 1_000));
        }
        text::encode(&mut out, &registry).expect("writing to a string never fails");
        out
    }
}

/// Number of bodies in flight, by the time at which their flight began.
#[derive(Clone, Default)]
pub(crate) struct FlightTimes(Arc<Mutex<BTreeMap<Time, usize>>>);

/// The flight of one body, which ends with the drop.
pub(crate) struct Flight {
    times: FlightTimes,
    since: Time,
}

impl FlightTimes {
    pub(crate) fn begin(&self, now: Time) -> Flight {
        *self.0.lock().entry(now).or_default() += 1;
        Flight { times: self.clone(), since: now }
    }

    fn oldest(&self) -> Option<Time> {
        self.0.lock().keys().next().copied()
    }
}

impl Drop for Flight {
    fn drop(&mut self) {
        let mut times = self.times.0.lock();
        if let Some(count) = times.remove(&self.since).filter(|count| *count > 1) {
            times.insert(self.since, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dashboard_and_alerts_use_existing_metrics() {
        let metrics = Metrics::new();
        metrics.refused(&Refusal::Login);
        metrics.finalized(true);
        let grant = weft_api::expiry::ExpiryKind::Grant;
        metrics.expiries.set_grants(vec![(grant, Time::ZERO)]);
        metrics.expiries.update(None, false, Time::ZERO);
        let devices = vec![("a".parse().unwrap(), Time::ZERO)];
        let text = metrics.text(QueueStats::default(), devices, Time::ZERO);
        let names = |text: &str| -> Vec<String> {
            let words = text.split(|it: char| !it.is_ascii_lowercase() && it != '_');
            words.filter(|word| word.starts_with("weft_gateway_")).map(Into::into).collect()
        };
        let samples = text.lines().filter(|line| !line.starts_with('#'));
        let served: Vec<_> = samples.flat_map(names).collect();
        let dashboard = include_str!("../../deploy/grafana/weft-gateway.json");
        for used in [dashboard, include_str!("../../deploy/alerts.yml")].map(names) {
            assert!(!used.is_empty());
            assert_eq!(used.iter().find(|name| !served.contains(name)), None);
        }
    }

    #[test]
    fn the_oldest_flight_counts_until_its_last_body_ends() {
        let times = FlightTimes::default();
        let flights = [1, 1, 2].map(|ms| times.begin(Time::from_millis(ms)));
        let after = flights.map(|flight| {
            drop(flight);
            times.oldest().map(Time::as_millis)
        });
        assert_eq!(after, [Some(1), Some(2), None]);
    }
}
