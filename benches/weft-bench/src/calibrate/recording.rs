//! Recording: the real results of a calibration, which a file keeps for later comparisons.
//!
//! Invariant: a result is reused only for exactly the shape and the setup that gave the result.

use std::{fs, path::Path};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_cli::failure::Failure;
use weft_core::epoch::PROTOCOL_NEWEST;

use super::shapes::{Setup, Shape};
use crate::{simulator::costs, wide_area::Measurement};

#[derive(Serialize, Deserialize)]
struct Entry {
    shape: Shape,
    real: Measurement,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Recording {
    protocol: u16,
    setup: Setup,
    /// Costs of a node on the machine of the runs.
    pub(super) costs: Value,
    runs: Vec<Entry>,
}

impl Recording {
    pub(super) const fn new(setup: Setup, costs: Value) -> Self {
        Self { protocol: PROTOCOL_NEWEST, setup, costs, runs: Vec::new() }
    }

    pub(super) fn load(path: &Path, setup: Setup) -> Result<Self, Failure> {
        let refuse = |cause: String| {
            Failure::usage(format!("cannot use {}: {cause}", path.display()))
                .next("write a new file with `weft bench calibrate --save FILE`")
        };
        let bytes = fs::read(path).map_err(|error| refuse(error.to_string()))?;
        let found: Self =
            serde_json::from_slice(&bytes).map_err(|error| refuse(error.to_string()))?;
        if (found.protocol, found.setup) != (PROTOCOL_NEWEST, setup) {
            return Err(refuse("its runs had another protocol or setup".into()));
        }
        match costs::NAMES.iter().find(|name| !found.costs.get(name).is_some_and(Value::is_number))
        {
            Some(name) => Err(refuse(format!("the cost {name} is missing"))),
            None => Ok(found),
        }
    }

    pub(super) fn save(&self, path: &Path) -> Result<(), Failure> {
        let text = serde_json::to_string_pretty(self).map_err(Failure::failed)? + "\n";
        fs::write(path, text).map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", path.display()))
                .next("pass a file in a writable folder to --save")
        })
    }

    pub(super) fn get(&self, shape: &Shape) -> Option<&Measurement> {
        self.runs.iter().find(|run| run.shape == *shape).map(|run| &run.real)
    }

    /// Replaces an earlier result with the name of `shape`.
    pub(super) fn insert(&mut self, shape: &Shape, real: Measurement) {
        self.runs.retain(|run| run.shape.name != shape.name);
        self.runs.push(Entry { shape: shape.clone(), real });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calibrate::shapes::Table;

    #[test]
    fn a_file_returns_a_result_only_for_the_same_shape_and_protocol() {
        let Table { setup, mut shapes } = Table::shipped();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("real.json");
        let mut recording =
            Recording::new(setup, costs::NAMES.map(|it| (it, 1)).into_iter().collect());
        let real = Measurement { p50_ms: 260.5, ..Measurement::default() };
        recording.insert(&shapes[2], Measurement::default());
        recording.insert(&shapes[2], real.clone());
        recording.save(&path).unwrap();
        let loaded = Recording::load(&path, setup).unwrap();
        assert_eq!(loaded.get(&shapes[2]), Some(&real));
        shapes[2].rate += 1;
        assert!(shapes.iter().all(|shape| loaded.get(shape).is_none()));
        Recording { protocol: 1, ..loaded }.save(&path).unwrap();
        assert!(Recording::load(&path, setup).err().unwrap().cause().contains("another protocol"));
    }
}
