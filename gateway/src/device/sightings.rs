//! Sightings: what the messages of each device have shown once, and the gateway remembers.
//!
//! The queue store keeps them, so a restart neither repeats a notice nor forgets a bridge.

use std::{collections::BTreeSet, mem};

use parking_lot::Mutex;
use weft_registry::DeviceName;

/// Maximum sightings of one kind for a device. Further ones are not remembered, and not reported.
const SIGHTINGS_MAX: usize = 64;

/// Characters of a topic that tell sightings apart.
const TOPIC_CHARS_MAX: usize = 256;

/// A fact about a topic or stream of a device.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sighting {
    /// Zigbee2MQTT has its management topics below this one.
    Bridge,
    /// Messages at or below this topic were dropped.
    Dropped,
    /// A value of this stream was masked.
    Masked,
    /// A repeat in the backlog of a broker got the time of an earlier reading.
    Backdated,
}

/// The sightings of all devices, each as `DEVICE/KIND/TOPIC`.
#[derive(Default)]
pub(crate) struct Sightings {
    known: Mutex<BTreeSet<String>>,
    unsaved: Mutex<Vec<String>>,
}

impl Sightings {
    pub(crate) fn contains(&self, device: &DeviceName, kind: Sighting, topic: &str) -> bool {
        self.known.lock().contains(&kind.record(device, topic))
    }

    /// Returns whether the sighting is new, and is remembered from now on.
    pub(super) fn add(&self, device: &DeviceName, kind: Sighting, topic: &str) -> bool {
        let record = kind.record(device, topic);
        let mut known = self.known.lock();
        if known.contains(&record) {
            return false;
        }
        let prefix = kind.record(device, "");
        let similar = known.range(prefix.clone()..).take_while(|it| it.starts_with(&prefix));
        if similar.count() >= SIGHTINGS_MAX {
            return false;
        }
        known.insert(record.clone());
        self.unsaved.lock().push(record);
        true
    }

    pub(crate) fn restore(&self, stored: Vec<String>) {
        self.known.lock().extend(stored);
    }

    /// Returns the records that were added since the last call.
    pub(crate) fn take_unsaved(&self) -> Vec<String> {
        mem::take(&mut *self.unsaved.lock())
    }
}

impl Sighting {
    fn record(self, device: &DeviceName, topic: &str) -> String {
        let kind = match self {
            Self::Bridge => "bridge",
            Self::Dropped => "dropped",
            Self::Masked => "masked",
            Self::Backdated => "backdated",
        };
        format!("{device}/{kind}/{topic:.TOPIC_CHARS_MAX$}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sighting_is_new_once_and_each_device_and_kind_has_its_own_limit() {
        let sightings = Sightings::default();
        let [a, ab] = ["a", "ab"].map(|name| name.parse().unwrap());
        let add = |device, kind, number: usize| sightings.add(device, kind, &number.to_string());
        assert!(add(&ab, Sighting::Masked, 0));
        assert!(!add(&ab, Sighting::Masked, 0));
        assert_eq!((0..999).filter(|it| add(&a, Sighting::Masked, *it)).count(), SIGHTINGS_MAX);
        assert!(add(&a, Sighting::Dropped, 0) && add(&ab, Sighting::Masked, 1));
        assert_eq!(sightings.take_unsaved().len(), SIGHTINGS_MAX + 3);
    }
}
