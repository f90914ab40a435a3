//! Processing costs of a simulated node, from a measurement file or from the scenario.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::FleetCosts;
use crate::scenario::{read, shipped};

/// Processing costs, in microseconds. -1 in a file: the value of `source`, or 0 without a source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Costs {
    /// File with measured costs, or a shipped one; empty: everything takes no time.
    pub source: String,
    /// Verification of one signature.
    pub verify_us: i64,
    /// Decoding and hashing of one transaction.
    pub hash_us: i64,
    /// Proof of work of a client, per attachment.
    pub work_us: i64,
    /// Processing of one input by the machine.
    pub handle_us: i64,
    /// Write of one transaction.
    pub store_us: i64,
    /// Write of a batch, regardless of its size.
    pub batch_us: i64,
    /// Sync of the disk.
    pub sync_us: i64,
    /// Number of cores that verify signatures.
    pub cores: i64,
}

impl Default for Costs {
    fn default() -> Self {
        Self {
            source: String::new(),
            verify_us: -1,
            hash_us: -1,
            work_us: -1,
            handle_us: -1,
            store_us: -1,
            batch_us: -1,
            sync_us: -1,
            cores: -1,
        }
    }
}

/// A file with measured costs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Measured {
    /// Origin of the measurement.
    origin: String,
    /// Size of a transaction with a reading of 64 bytes.
    bytes: u64,
    costs: Costs,
    fleet: Option<FleetCosts>,
}

impl Costs {
    const FIELDS: usize = 8;

    const fn fields(&mut self) -> [&mut i64; Self::FIELDS] {
        [
            &mut self.verify_us,
            &mut self.hash_us,
            &mut self.work_us,
            &mut self.handle_us,
            &mut self.store_us,
            &mut self.batch_us,
            &mut self.sync_us,
            &mut self.cores,
        ]
    }

    /// Replaces defaults by the values of `source`. Relative paths start at `folder`. Returns the
    /// costs for a fleet, if the source has them.
    pub(crate) fn fill(&mut self, folder: &Path) -> Result<Option<FleetCosts>, String> {
        if let Some(cost) = self.fields().into_iter().find(|cost| **cost < -1) {
            return Err(format!("a value of [costs] is {cost}; write 0 or more, or leave it out"));
        }
        let mut known = Self::default();
        let mut fleet = None;
        if !self.source.is_empty() {
            let text = shipped::file(folder, &self.source)?;
            let read: Result<Measured, _> = toml::from_str(&text);
            let read =
                read.map_err(|error| format!("{}: {}", self.source, read::meant(error.message())))?;
            if read.origin.is_empty() || read.bytes == 0 {
                return Err(format!("{} lacks `origin` or `bytes`", self.source));
            }
            known = read.costs;
            fleet = read.fleet;
        }
        for (own, known) in self.fields().into_iter().zip(known.fields()) {
            *own = if *own < 0 { (*known).max(0) } else { *own };
        }
        Ok(fleet)
    }

    /// CPU time of a transaction at a node.
    pub(crate) fn transaction_us(&self) -> f64 {
        [self.verify_us, self.hash_us, self.handle_us, self.store_us]
            .map(|us| us as f64)
            .iter()
            .sum()
    }

    /// CPU time of a transaction, relative to the measured one of `costs.toml`.
    pub(crate) fn slowdown(&self) -> f64 {
        let measured: Measured = toml::from_str(shipped::COSTS).expect("a valid shipped file");
        self.transaction_us() / measured.costs.transaction_us()
    }

    /// One line for captions.
    pub(crate) fn line(&self) -> String {
        let Self { verify_us, hash_us, work_us, handle_us, store_us, batch_us, sync_us, .. } =
            *self;
        if [verify_us, hash_us, work_us, handle_us, store_us, batch_us, sync_us] == [0; 7] {
            return "only the network takes time: rates are no prediction".into();
        }
        format!(
            "costs of {}: verify {verify_us} us on {} cores, hash {hash_us}, work {work_us}, \
             handle {handle_us}, store {store_us}, batch {batch_us}, sync {sync_us} us; modelled, \
             not measured here",
            if self.source.is_empty() { "the scenario" } else { &self.source },
            self.cores.max(1),
        )
    }
}
