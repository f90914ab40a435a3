//! Refused logins: the devices whose token the gateway does not accept.
//!
//! A sensor with a mistyped or replaced token looks healthy from outside, and all its readings are
//! lost. Anybody can present a wrong token, though, so a refusal counts only while nothing of that
//! device gets through.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use weft_core::time::{Span, Time};
use weft_registry::DeviceName;

/// Time after the first refusal in which a device can still show that it works.
const PATIENCE: Span = Span::from_secs(30);

/// Time after which a refusal is forgotten. A sensor on a battery tries once a day.
const MEMORY: Span = Span::from_secs(25 * 3_600);

/// Names without a device that are remembered. A further one displaces the oldest.
const STRANGERS_MAX: usize = 256;

/// Also has names that the gateway does not know, because a restore can have lost their devices.
#[derive(Default)]
pub(crate) struct RefusedLogins(Mutex<Runs>);

#[derive(Default)]
struct Runs {
    by_name: BTreeMap<DeviceName, Run>,
    /// The names without a device, the oldest first. Some can have left `by_name`.
    strangers: VecDeque<DeviceName>,
}

/// Refusals without a success between them.
struct Run {
    first: Time,
    last: Time,
    count: u32,
}

impl RefusedLogins {
    pub(crate) fn note(&self, device: DeviceName, is_known: bool, now: Time) {
        let Runs { by_name, strangers } = &mut *self.0.lock();
        if !is_known && !by_name.contains_key(&device) {
            strangers.push_back(device.clone());
            if strangers.len() > STRANGERS_MAX
                && let Some(oldest) = strangers.pop_front()
            {
                by_name.remove(&oldest);
            }
        }
        let run = by_name.entry(device).or_insert(Run { first: now, last: now, count: 0 });
        run.last = now;
        run.count = run.count.saturating_add(1);
    }

    pub(crate) fn end(&self, device: &DeviceName) {
        self.0.lock().by_name.remove(device);
    }

    /// The number of refusals of each device that has sent nothing since the first one.
    pub(crate) fn lasting(
        &self,
        now: Time,
        last_message: impl Fn(&DeviceName) -> Option<Time>,
    ) -> BTreeMap<DeviceName, u32> {
        // Without the lock, because the store can be slow and each login takes it.
        let firsts =
            Vec::from_iter(self.0.lock().by_name.iter().map(|(it, run)| (it.clone(), run.first)));
        for (device, first) in firsts {
            if last_message(&device) >= Some(first) {
                self.end(&device);
            }
        }
        let runs = &mut self.0.lock().by_name;
        runs.retain(|_, run| now < run.last + MEMORY);
        let lasting = runs.iter().filter(|(_, run)| now >= run.first + PATIENCE);
        lasting.map(|(device, run)| (device.clone(), run.count)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_counts_only_while_nothing_of_the_device_gets_through() {
        let at = |seconds: u64| Time::from_millis(seconds * 1_000);
        let name = |name: &str| name.parse::<DeviceName>().unwrap();
        let refused = RefusedLogins::default();
        for device in ["typo", "typo", "corrected", "connected"] {
            refused.note(name(device), true, at(100));
        }
        for number in 0..10 * STRANGERS_MAX {
            refused.note(name(&format!("scan{number}")), false, at(125));
        }
        assert_eq!(refused.0.lock().by_name.len(), 3 + STRANGERS_MAX);
        refused.end(&name("corrected"));
        let last_message = |device: &DeviceName| match device.as_str() {
            "connected" => Some(at(110)),
            _ => Some(at(50)),
        };
        assert!(refused.lasting(at(120), last_message).is_empty());
        assert_eq!(refused.lasting(at(130), last_message), [(name("typo"), 2)].into());
        assert!(refused.lasting(at(125) + MEMORY, last_message).is_empty());
    }
}
