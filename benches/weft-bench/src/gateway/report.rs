//! Report of `weft bench gateway`.

use std::{
    sync::{Arc, MutexGuard, atomic::Ordering},
    time::Duration,
};

use serde_json::{Value, json};

use super::{
    devices::{Acknowledgements, Plan},
    ledger::Counts,
    process::Files,
};
use crate::stats::latency_table;
use weft_cli::{failure::Failure, time::ms};

pub(super) struct Report<'a> {
    pub(super) devices: Arc<Acknowledgements>,
    pub(super) ledger: MutexGuard<'a, Counts>,
    /// Downtime after each kill.
    pub(super) killed: Vec<Duration>,
    /// Time from the last acknowledgement to the commit of the last message.
    pub(super) drained: Duration,
    /// Whether all messages were on the ledger in time.
    pub(super) complete: bool,
    /// Bytes that the gateway wrote to disk.
    pub(super) written_bytes: u64,
    pub(super) plan: Plan,
}

impl Report<'_> {
    fn acknowledged(&self) -> impl Iterator<Item = u32> {
        self.devices.acknowledged.iter().map(|count| count.load(Ordering::Relaxed))
    }

    fn lost(&self) -> usize {
        let devices = self.acknowledged().enumerate();
        devices.map(|(device, count)| self.ledger.lost(device, count)).sum()
    }

    pub(super) fn value(&self) -> Value {
        let acknowledged: u64 = self.acknowledged().map(u64::from).sum();
        let speeds = self.devices.speeds(self.plan);
        let [first, last] = speeds.unwrap_or_default().map(f64::round);
        let closed: Vec<_> = self.killed.iter().map(|closed| ms(*closed)).collect();
        json!({
            "event": "gateway", "devices": self.devices.acknowledged.len(),
            "acknowledged": acknowledged, "lost": self.lost(), "doubled": self.ledger.doubled(),
            "out_of_order": {
                "acknowledgements": self.devices.disordered.load(Ordering::Relaxed),
                "readings": self.ledger.disordered,
            },
            "kills": closed.len(), "doors_closed_ms": closed,
            "connections_broken": self.devices.broken.load(Ordering::Relaxed),
            "bodies": self.ledger.bodies, "bodies_without_effect": self.ledger.without_effect,
            "accepted": self.devices.latencies().value(),
            "final": self.ledger.latencies.value(),
            "complete": self.complete, "drained_ms": ms(self.drained),
            "written_bytes_each": self.written_bytes / acknowledged.max(1),
            "speed": { "first_tenth_per_s": first, "last_tenth_per_s": last,
                "last_to_first": (last / first.max(1.0) * 100.0).round() / 100.0 },
        })
    }

    pub(super) fn text(value: &Value) -> String {
        let stages = ["accepted", "final"].map(|stage| (stage, &value[stage]));
        let speed = &value["speed"];
        let end = if value["complete"] == true { "all final" } else { "NOT all final" };
        format!(
            "{} devices, {} messages acknowledged, {} kills; {} bodies on the ledger\n\
             lost {}, duplicates {}, out of order {}, without effect {}\n\n{}\n\
             downtime       {} ms\n{end:<15}{} ms after the last acknowledgement\n\
             written        {} bytes per message\n\
             throughput     {} messages/s in the first tenth, {} in the last\n",
            value["devices"],
            value["acknowledged"],
            value["kills"],
            value["bodies"],
            value["lost"],
            value["doubled"],
            value["out_of_order"],
            value["bodies_without_effect"],
            latency_table(stages),
            value["doors_closed_ms"],
            value["drained_ms"],
            value["written_bytes_each"],
            speed["first_tenth_per_s"],
            speed["last_tenth_per_s"],
        )
    }

    /// Fails if messages were lost, duplicated or acknowledged in the wrong order.
    pub(super) fn verdict(&self, files: &Files) -> Result<(), Failure> {
        let lost = self.lost();
        let doubled = self.ledger.doubled();
        let acks = self.devices.disordered.load(Ordering::Relaxed);
        let cause = if lost + doubled > 0 {
            format!("{lost} acknowledged messages were lost, {doubled} are duplicates")
        } else if acks > 0 {
            format!("{acks} acknowledgements were out of order")
        } else if !self.complete {
            "not all messages were sent and final in time".to_owned()
        } else {
            return Ok(());
        };
        let next = format!("check {} and the queue beside it", files.log().display());
        Err(Failure::failed(cause).next(next))
    }
}
