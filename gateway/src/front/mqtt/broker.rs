//! Broker link: recognises the bridge of a broker, and the backlog that it sends first.
//!
//! A broker sends its retained messages again when its bridge connects, with nothing that tells
//! them from new ones. A sensor that wakes up, publishes equal retained values and sleeps again
//! sends the same packets. So no pattern of messages counts as a sign of a broker, only things that
//! no sensor does: to mark its CONNECT as that of a bridge, to unsubscribe from the topics to which
//! it then publishes, and to state its connection below `$SYS`. Only mosquitto does the last two.
//!
//! A backlog arrives as fast as it is acknowledged. So it ends once the gateway has to wait for the
//! broker, and each later message is a reading.

use std::time::Duration;

use tokio::time::Instant;

use super::topics;

/// Wait for a packet that ends the backlog, beyond the time that the network needs.
const PAUSE_MAX: Duration = Duration::from_millis(300);

/// Sum of shorter waits that ends the backlog of a broker whose sensors leave no pause.
const WAITED_MAX: Duration = Duration::from_secs(1);

/// Longest backlog, for a broker that never lets the gateway wait.
const BACKLOG_TIME_MAX: Duration = Duration::from_secs(30);

/// Maximum round trip that excuses a wait.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Maximum size of the remembered filters, in bytes. Further ones are no sign of a broker.
const FILTER_BYTES_MAX: usize = 8 << 10;

/// The signs of a broker on one connection.
pub(super) struct BrokerLink {
    /// Whether the CONNECT had the mark of a bridge.
    is_marked: bool,
    /// The topics that mosquitto forwards.
    filters: Vec<String>,
    connected: Instant,
    /// Time of the last packet in either direction.
    active: Instant,
    /// Time from CONNACK to the first packet.
    round_trip: Option<Duration>,
    waited: Duration,
    is_backlog: bool,
}

impl BrokerLink {
    pub(super) const fn new(connected: Instant, is_marked: bool) -> Self {
        Self {
            is_marked,
            filters: Vec::new(),
            connected,
            active: connected,
            round_trip: None,
            waited: Duration::ZERO,
            is_backlog: true,
        }
    }

    /// Handles the arrival of a packet. `is_idle`: whether the gateway had only this to wait for.
    pub(super) fn handle_packet(&mut self, now: Instant, is_idle: bool) {
        let pause = now - std::mem::replace(&mut self.active, now);
        let round_trip = *self.round_trip.get_or_insert(pause.min(ROUND_TRIP_MAX));
        let wait = if is_idle { pause.saturating_sub(2 * round_trip) } else { Duration::ZERO };
        self.waited += wait;
        self.is_backlog &=
            wait < PAUSE_MAX && self.waited < WAITED_MAX && now < self.connected + BACKLOG_TIME_MAX;
    }

    pub(super) const fn handle_answers(&mut self, now: Instant) {
        self.active = now;
    }

    pub(super) fn handle_unsubscribe(&mut self, filters: &[String]) {
        let bytes: usize = self.filters.iter().chain(filters).map(|it| it.len() + 1).sum();
        if self.is_backlog && bytes <= FILTER_BYTES_MAX {
            self.filters.extend_from_slice(filters);
        }
    }

    /// Returns whether the message at `topic` is part of a broker's backlog.
    pub(super) fn handle_publish(&mut self, topic: &str) -> bool {
        if topic.starts_with("$SYS/broker/connection/") {
            self.filters = vec!["#".to_owned()];
        }
        self.is_backlog && (self.is_marked || self.is_mosquitto(topic))
    }

    /// Whether mosquitto forwards `topic`. Other brokers need not replay anything.
    pub(super) fn is_mosquitto(&self, topic: &str) -> bool {
        self.filters.iter().any(|filter| topics::matches(filter, topic))
    }

    /// Whether the sender had the last packet before it connected.
    pub(super) const fn is_backlog(&self) -> bool {
        self.is_backlog
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time until the first packet after the backlog, in ms. Each packet follows the
    /// last answer after a pause, and waits `busy_ms` for its own.
    fn backlog_ms(round_trip_ms: u64, pause_ms: u64, busy_ms: u64) -> u128 {
        let start = Instant::now();
        let mut link = BrokerLink::new(start, false);
        let mut now = start + Duration::from_millis(round_trip_ms);
        link.handle_packet(now, true);
        while link.is_backlog() {
            now += Duration::from_millis(busy_ms);
            link.handle_answers(now);
            now += Duration::from_millis(pause_ms);
            link.handle_packet(now, true);
        }
        (now - start).as_millis()
    }

    #[test]
    fn a_backlog_ends_when_the_gateway_waits_and_outlasts_a_slow_disk_and_network() {
        assert_eq!(backlog_ms(0, 500, 0), 500);
        assert_eq!(backlog_ms(0, 100, 0), 1_000);
        assert_eq!(backlog_ms(0, 0, 2_000), BACKLOG_TIME_MAX.as_millis());
        assert_eq!(backlog_ms(400, 400, 0), BACKLOG_TIME_MAX.as_millis());
    }

    #[test]
    fn a_broker_has_a_mark_or_leaves_its_own_topics_or_states_its_connection() {
        let mut marked = BrokerLink::new(Instant::now(), true);
        assert!(marked.handle_publish("up/a/t") && !marked.is_mosquitto("up/a/t"));
        let mut link = BrokerLink::new(Instant::now(), false);
        assert!(!link.handle_publish("up/a/t"));
        link.handle_unsubscribe(&["cmnd/a/#".to_owned(), "up/a/hall/#".to_owned()]);
        assert!(link.handle_publish("up/a/hall/t") && !link.handle_publish("up/a/t"));
        link.handle_publish("$SYS/broker/connection/pi.weft/state");
        assert!(link.handle_publish("up/a/t"));
    }
}
