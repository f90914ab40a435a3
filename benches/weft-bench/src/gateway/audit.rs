//! Audit after a run: finds each acknowledged reading in a verified proof, and computes latencies.
//!
//! Invariant: a reading counts once for each proven body that contains it.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use weft_cli::failure::Failure;
use weft_core::{
    codec::Decode as _,
    market::batch::Chunk,
    tx::{ContentType, Data},
};

use super::{
    finality::{Finality, ProvableBody},
    load::DeviceLog,
    protocol::reading_number,
    stream,
};
use crate::stats::Latencies;

/// Counts and latencies of proven readings.
pub(super) struct Audit<'a> {
    logs: &'a [DeviceLog],
    /// Sequence of the body and index within it, by device and number. `None` without a proof.
    places: Vec<Vec<Option<(u64, usize)>>>,
    /// Readings in more than one body, or without a message.
    doubled: u64,
    bodies: usize,
    from_publish: Latencies,
    from_acknowledgement: Latencies,
    /// Time from the acknowledgement until the proof was verified, for the sample.
    sample: Latencies,
}

impl<'a> Audit<'a> {
    /// Verifies the proofs of all bodies, and waits up to `patience` for missing readings.
    pub(super) async fn run(
        finality: &Finality<'_>,
        logs: &'a [DeviceLog],
        patience: Duration,
    ) -> Result<Self, Failure> {
        let devices: HashMap<String, usize> = (0..).map(stream).zip(0..logs.len()).collect();
        let mut audit = Self::new(logs);
        let mut seen = 0;
        let deadline = Instant::now() + patience;
        loop {
            for provable in finality.bodies(seen) {
                seen += 1;
                let body = finality.prove(provable.tx).await?;
                let mut by_device = HashMap::<usize, Vec<u32>>::new();
                for reading in body.readings() {
                    if let Some(device) = devices.get(reading.data.stream.as_str()) {
                        by_device.entry(*device).or_default().extend(numbers(reading.data));
                    }
                }
                audit.bodies += usize::from(!by_device.is_empty());
                for (device, numbers) in by_device {
                    audit.count(device, body.sequence.0, &numbers, provable);
                }
            }
            if audit.lost() == 0 || Instant::now() > deadline {
                return Ok(audit);
            }
            finality.wait_until_quiet(deadline).await;
        }
    }

    pub(super) fn value(&self) -> Value {
        json!({
            "lost": self.lost(), "doubled": self.doubled, "out_of_order": self.out_of_order(),
            "bodies": self.bodies, "publish_to_provable": self.from_publish.value(),
            "ack_to_provable": self.from_acknowledgement.value(),
            "ack_to_verified": self.sample.value(),
        })
    }

    /// Fails if readings were lost, duplicated or reordered.
    pub(super) fn verdict(&self) -> Result<(), Failure> {
        match (self.lost(), self.doubled, self.out_of_order()) {
            (0, 0, 0) => Ok(()),
            (lost, doubled, reordered) => Err(Failure::failed(format!(
                "{lost} acknowledged readings have no proof, {doubled} are duplicates, {reordered} \
                 are out of order"
            ))),
        }
    }

    fn new(logs: &'a [DeviceLog]) -> Self {
        Self {
            logs,
            places: logs.iter().map(|log| vec![None; log.acknowledged.count() as usize]).collect(),
            doubled: 0,
            bodies: 0,
            from_publish: Latencies::default(),
            from_acknowledgement: Latencies::default(),
            sample: Latencies::default(),
        }
    }

    fn count(&mut self, device: usize, sequence: u64, numbers: &[u32], body: ProvableBody) {
        let Some((log, places)) = self.logs.get(device).zip(self.places.get_mut(device)) else {
            return;
        };
        for (index, number) in numbers.iter().copied().enumerate() {
            let Some(place @ None) = places.get_mut(number as usize) else {
                self.doubled += 1;
                continue;
            };
            *place = Some((sequence, index));
            let times = log.published.time(number).zip(log.acknowledged.time(number));
            let Some((published, acknowledged)) = times else { continue };
            self.from_publish.record(body.certified.duration_since(published));
            self.from_acknowledgement.record(body.certified.duration_since(acknowledged));
            if let Some(verified) = body.verified {
                self.sample.record(verified.duration_since(acknowledged));
            }
        }
    }

    fn lost(&self) -> usize {
        self.places.iter().flatten().filter(|place| place.is_none()).count()
    }

    /// Number of readings that the gateway signed before their predecessor.
    fn out_of_order(&self) -> usize {
        let pairs = self.places.iter().flat_map(|places| places.windows(2));
        pairs.filter(|pair| matches!(pair, [Some(first), Some(second)] if second < first)).count()
    }
}

/// The numbers of the readings in a payload.
fn numbers(data: &Data) -> Vec<u32> {
    if data.content_type != ContentType::BATCH {
        return reading_number(&data.bytes).into_iter().collect();
    }
    let readings = Chunk::from_bytes(&data.bytes).map(Chunk::into_readings).unwrap_or_default();
    readings.iter().filter_map(|reading| reading_number(&reading.bytes)).collect()
}

#[cfg(test)]
mod tests {
    use weft_core::digest::TxId;

    use super::*;

    #[test]
    fn lost_duplicate_and_reordered_readings_fail_the_audit() {
        let (mut log, start) = (DeviceLog::default(), Instant::now());
        log.published.advance(4, start);
        log.acknowledged.advance(4, start + Duration::from_millis(1));
        let certified = start + Duration::from_millis(2);
        let (logs, body) = ([log], ProvableBody { tx: TxId::ZERO, certified, verified: None });
        let audit = |bodies: &[(u64, &[u32])]| {
            let mut audit = Audit::new(&logs);
            bodies.iter().for_each(|(sequence, numbers)| audit.count(0, *sequence, numbers, body));
            audit
        };
        let faults = |bodies: &[(u64, &[u32])]| {
            let audit = audit(bodies);
            assert!(audit.verdict().is_err());
            (audit.lost(), audit.doubled, audit.out_of_order())
        };
        let complete = audit(&[(2, &[2, 3]), (1, &[0, 1])]);
        assert!(complete.verdict().is_ok());
        assert_eq!(complete.from_publish.ms(0.5), 2.0);
        assert_eq!(complete.from_acknowledgement.ms(0.5), 1.0);
        assert_eq!(faults(&[(1, &[0, 1, 3])]), (1, 0, 0));
        assert_eq!(faults(&[(1, &[0, 1, 2, 3]), (2, &[3, 4])]), (0, 2, 0));
        assert_eq!(faults(&[(2, &[0, 1]), (1, &[2, 3])]), (0, 0, 1));
    }
}
