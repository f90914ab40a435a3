//! Lost disks: time until a validator signs again, and until a stopped network has recovered.

use serde_json::json;
use tokio::time::{Duration, Instant, sleep};
use weft_cli::{failure::Failure, output::Output};

use super::{Measured, load::Load};
use crate::stats::Latencies;
use crate::testnet::Testnet;

/// A short wait before a recovery. After 30 s, validators that all answer resume by themselves.
pub(super) const RECOVERY_AFTER: &str = "machine.recovery_after=5s";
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

/// Empties f + 1 disks at once under load, and recovers with the signatures of a quorum.
pub(super) async fn recover(net: &mut Testnet, load: &Load) -> Result<Measured, Failure> {
    sleep(SIGNING_TIME).await;
    let count = net.nodes.len();
    let quorum = net.quorum();
    let epoch = net.epoch().await?;
    let lost = quorum - 1..count;
    let certified = net.client(lost.start).status().await?.finality.certified;
    let certified = net.client(lost.start).commit(Some(certified)).await?;
    lost.clone().try_for_each(|node| net.lose_disk(node))?;
    load.end();
    for node in lost.clone() {
        net.restart(node).await?;
    }
    for node in 0..count {
        net.wait_for("a standstill", async || {
            let network = net.client(node).network().await?;
            Ok(network.standstill_ms >= network.recovery_after_ms)
        })
        .await?;
    }
    let mut began = Instant::now();
    for node in 0..quorum {
        began = Instant::now();
        let config = net.path(&format!("node{node}.toml"));
        net.command(&["committee", "recover", "--config", &config]).await?;
    }
    net.wait_for_end_of(epoch).await?;
    let ms = began.elapsed().as_millis();
    let lost = lost.len();
    let index = certified.index;
    if net.client(0).commit(Some(index)).await?.id != certified.id {
        return Err(net.failure(&format!("the recovery replaced the certified commit {index}")));
    }
    Ok(Measured {
        value: json!({ "event": "recover", "lost_disks": lost, "new_epoch_ms": ms }),
        text: format!(
            "recovery   {lost} of {count} disks lost; new epoch {ms} ms after signature {quorum}\n"
        ),
    })
}
