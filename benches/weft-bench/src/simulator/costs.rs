//! Costs of a node on this machine, in the terms of the simulator.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
    time::Instant,
};

use serde_json::{Value, json};
use weft_cli::{failure::Failure, output::Output};

use crate::{node, pipeline, stats::median, usage::cores};

/// Size of a reading, in bytes.
const READING_BYTES: usize = 32;

/// Number and size of the writes that measure a sync.
const SYNCS: usize = 101;
const SYNC_BYTES: usize = 16 << 10;

/// Names of the costs in a scenario.
pub(crate) const NAMES: [&str; 6] =
    ["verify_us", "hash_us", "handle_us", "store_us", "sync_us", "cores"];

/// Measures the disk in `dir`, and a node with `rounds` times `readings`.
pub(crate) async fn measure(
    dir: &Path,
    readings: usize,
    rounds: u8,
    output: Output,
) -> Result<Value, Failure> {
    let network = node::network(&dir.join("net"), 0)?;
    let sync_us = measure_sync(&dir.join("syncs"))
        .map_err(|error| Failure::failed(format!("cannot write in {}: {error}", dir.display())))?;
    let node = pipeline::measure(&network, dir, readings, READING_BYTES, rounds, output).await?;
    Ok(assign(&node, sync_us))
}

/// The costs as settings of a scenario.
pub(crate) fn settings(costs: &Value) -> [String; NAMES.len()] {
    NAMES.map(|name| format!("costs.{name}={}", costs[name].as_f64().unwrap_or_default()))
}

/// Divides the whole CPU time of a transaction among the stages of the simulator. `hash_us` is
/// charged for duplicates too, so that cost includes the network.
fn assign(pipeline: &Value, sync_us: f64) -> Value {
    let us = |path| pipeline.pointer(path).and_then(Value::as_f64).unwrap_or_default();
    let check = us("/node_split_us/check");
    let machine = us("/node_split_us/machine");
    let verify = us("/bound_split_us/verify").min(check);
    let receive = check - verify + us("/node_split_us/net_api");
    let store = (us("/node_us") - verify - receive - machine).max(0.0);
    let costs = [verify, receive, machine, store, sync_us, cores() as f64];
    NAMES.into_iter().zip(costs.map(|cost| json!(cost.round()))).collect()
}

/// Median time of a small write with its sync, in microseconds.
fn measure_sync(path: &Path) -> io::Result<f64> {
    let mut file = File::create(path)?;
    let bytes = vec![1; SYNC_BYTES];
    let times = (0..SYNCS).map(|_| {
        let start = Instant::now();
        file.write_all(&bytes)?;
        file.sync_data()?;
        Ok(start.elapsed().as_secs_f64() * 1e6)
    });
    times.collect::<io::Result<_>>().map(median)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stages_share_the_whole_cpu_time() {
        let pipeline = json!({
            "node_us": 62.0, "bound_split_us": { "verify": 7.0 },
            "node_split_us": { "check": 13.0, "machine": 15.0, "net_api": 11.0 },
        });
        let costs = assign(&pipeline, 400.2);
        let found = NAMES.map(|name| costs[name].as_f64().unwrap());
        assert_eq!(found[..5], [7.0, 17.0, 15.0, 23.0, 400.0]);
    }
}
