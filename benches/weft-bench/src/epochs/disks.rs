//! Lost disks: time until a validator signs again.

use serde_json::json;
use tokio::time::{Duration, Instant, sleep};
use weft_cli::{failure::Failure, output::Output};

use super::Measured;
use crate::stats::Latencies;
use crate::testnet::Testnet;

/// Time in which all validators sign before a disk is lost.
const SIGNING_TIME: Duration = Duration::from_secs(3);

/// Empties the disks of `count` validators, each after the one before signs again.
pub(super) async fn replace(
    net: &mut Testnet,
    count: usize,
    output: Output,
) -> Result<Measured, Failure> {
    let mut times = Latencies::default();
    for node in (1..net.nodes.len()).cycle().take(count) {
        sleep(SIGNING_TIME).await;
        net.lose_disk(node)?;
        let began = Instant::now();
        net.restart(node).await?;
        net.wait_until_ready(node).await?;
        times.record(began.elapsed());
        output.note(&format!("node {node} signs again after {} ms", began.elapsed().as_millis()));
    }
    let p50 = times.ms(0.5);
    let max = times.ms(1.0);
    Ok(Measured {
        value: json!({ "event": "replace_disks", "signs_again": times.value() }),
        text: format!("disks      {count}; start to signing p50 {p50} ms, max {max} ms\n"),
    })
}
