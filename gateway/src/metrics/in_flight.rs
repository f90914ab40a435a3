//! Times of the bodies in flight, which show that a node accepts bodies and makes none final.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use weft_core::time::Time;

use crate::lock::lock;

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
        *lock(&self.0).entry(now).or_default() += 1;
        Flight { times: self.clone(), since: now }
    }

    pub(super) fn oldest(&self) -> Option<Time> {
        lock(&self.0).keys().next().copied()
    }
}

impl Drop for Flight {
    fn drop(&mut self) {
        let mut times = lock(&self.times.0);
        if let Some(count) = times.remove(&self.since).filter(|count| *count > 1) {
            times.insert(self.since, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
