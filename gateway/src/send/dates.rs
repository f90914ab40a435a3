//! Timestamps of readings, and comparison of the clocks behind them.
//!
//! A body has the time that the device stated. Without one, it has the time of arrival at the
//! gateway, corrected to the network's time. This also applies to impossible times, which lie in
//! the future or before any clock was set. SenML payloads keep the time of the device, so that
//! readers see both.

use weft_client::host::ClockComparison;
use weft_core::time::Time;

use super::Sender;
use crate::{
    device::DeviceName,
    lock::lock,
    queue::{Content, Entry},
    upload::MessageId,
};

impl Sender {
    /// Measures the offset of the network's time, and reports a clock that became wrong.
    pub(super) async fn compare_clocks(&self) {
        let offset_ms = loop {
            self.follow_clock();
            let compared = self.node.compare_clocks(|| self.clock.now()).await;
            if let Ok(ClockComparison { node_problem: Some(problem), .. }) = &compared {
                tracing::warn!("{problem}");
            }
            match compared.map(|compared| compared.offset_ms) {
                // A clock step during the measurement invalidates the result.
                Ok(Some(_)) if self.follow_clock() => {}
                Ok(Some(offset_ms)) => break offset_ms,
                Ok(None) => return tracing::debug!("the node does not report the network's time"),
                Err(error) => return tracing::debug!(%error, "cannot compare the clocks"),
            }
        };
        let before = self.clock.problem();
        self.clock.set_offset(offset_ms);
        self.metrics.clock_offset(self.clock.offset_ms());
        match self.clock.problem() {
            Some(problem) if before.is_none() => tracing::warn!(
                "{problem}: readings get the network's time; synchronise the clock with NTP"
            ),
            None if before.is_some() => {
                tracing::info!("the clock of this machine is correct again")
            }
            _ => {}
        }
    }

    fn follow_clock(&self) -> bool {
        lock(&self.backlog).follow_clock(&self.clock)
    }

    /// Sets the time of each message; `taken` contains the times of arrival.
    pub(super) fn date(&self, entries: &mut [Entry], taken: &[(MessageId, Time)]) {
        for entry in entries {
            let found = taken.binary_search_by_key(&entry.id, |(id, _)| *id).ok();
            if let Some((_, received)) = found.and_then(|at| taken.get(at)) {
                entry.received = *received;
            }
            let time = match &mut entry.content {
                Content::Reading { time, .. } => time,
                Content::Private { reading, .. } => &mut reading.time,
                Content::Fleet(fleet) => &mut fleet.reading.time,
                Content::Sealed(_) => continue,
            };
            if *time != Time::ZERO && self.clock.is_wrong(*time, entry.received) {
                self.report(&entry.device, *time);
                *time = Time::ZERO;
            }
            if *time == Time::ZERO {
                *time = self.clock.date(entry.received);
            }
        }
    }

    /// Counts a reading with an impossible time, and reports its device once.
    fn report(&self, device: &DeviceName, time: Time) {
        self.metrics.device_clock_wrong();
        let mut reported = lock(&self.wrong_clocks);
        if reported.insert(device.clone()) {
            let time = time.as_millis();
            let message = "wrong device clock: the gateway dates the device's readings";
            tracing::warn!(%device, time, "{message}");
        }
    }
}
