//! Refusal log: warns of publications without effect, which QoS 0 and MQTT 3.1.1 cannot report.

use std::{collections::BTreeSet, fmt::Display, time::Duration};

use tokio::time::Instant;

use crate::ingest::secrets::mask_text;

/// Time in which a connection gets one warning for each topic.
const PERIOD: Duration = Duration::from_secs(60);

/// Maximum topics with a warning in one period. Further topics wait for a later period.
const TOPICS_MAX: usize = 16;

/// Maximum length of a logged topic, in characters. The rest is omitted.
const TOPIC_CHARS_MAX: usize = 256;

/// The warnings of one connection.
pub(super) struct RefusalLog {
    device: Option<String>,
    client: String,
    /// The token of the connection, which a topic can contain.
    password: Box<[u8]>,
    since: Instant,
    topics: BTreeSet<String>,
}

impl RefusalLog {
    pub(super) fn new(device: Option<&str>, client: &str, password: &[u8]) -> Self {
        Self {
            device: device.map(str::to_owned),
            client: mask_text(client, password).into_owned(),
            password: password.into(),
            since: Instant::now(),
            topics: BTreeSet::new(),
        }
    }

    pub(super) fn warn(&mut self, topic: &str, refusal: impl Display) {
        if let Some(topic) = self.admit(topic, Instant::now()) {
            let device = self.device.as_deref();
            tracing::warn!(device, client = self.client, topic, %refusal, "message refused");
        }
    }

    /// Returns the topic for the log, if a warning is due.
    fn admit(&mut self, topic: &str, now: Instant) -> Option<String> {
        if now.duration_since(self.since) >= PERIOD {
            self.since = now;
            self.topics.clear();
        }
        if self.topics.len() >= TOPICS_MAX {
            return None;
        }
        let masked = mask_text(topic, &self.password);
        let topic = String::from_iter(masked.chars().take(TOPIC_CHARS_MAX));
        self.topics.insert(topic.clone()).then_some(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_topic_hides_no_other_and_the_limit_ends_with_its_period() {
        let mut log = RefusalLog::new(None, "assistant", b"");
        let start = log.since;
        assert_eq!((0..100).filter_map(|_| log.admit("status", start)).count(), 1);
        let others = (0..100).filter_map(|number| log.admit(&number.to_string(), start));
        assert_eq!(others.count(), TOPICS_MAX - 1);
        assert_eq!(log.admit("cmnd/heater", start + PERIOD).as_deref(), Some("cmnd/heater"));
    }
}
