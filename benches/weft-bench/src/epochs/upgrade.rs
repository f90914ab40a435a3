//! Rolling upgrade under load: validators restart one by one, then the protocol version rises.
//!
//! A setting limits the nodes to protocol 1. `testing/compat/run.sh` upgrades a released program.

use serde_json::json;
use tokio::time::{Duration, sleep};
use weft_cli::{failure::Failure, output::Output};
use weft_core::epoch::PROTOCOL_NEWEST;

use super::{Measured, load::Load};
use crate::testnet::Testnet;

pub(super) const OLD_PROGRAM: &str = "machine.protocol_max=1";
/// Load before each restart.
const STEADY_TIME: Duration = Duration::from_secs(2);

pub(super) async fn run(
    net: &mut Testnet,
    load: &Load,
    output: Output,
) -> Result<Measured, Failure> {
    net.settings = vec![format!("machine.protocol_max={PROTOCOL_NEWEST}")];
    let count = net.validators.len();
    for node in 0..count {
        sleep(STEADY_TIME).await;
        output.note(&format!("upgrading node {node}"));
        load.expect_failures_at(Some(node));
        net.node(node).process.terminate().map_err(Failure::failed)?;
        wait_for_exit(net, node, 0).await?;
        net.restart(node).await?;
        net.wait_until_ready(node).await?;
        load.expect_failures_at(None);
    }
    let epoch = net.epoch().await?;
    let approved = net.approve(&["network", "upgrade"]).await?;
    net.wait_for_end_of(epoch).await?;
    let ms = approved.elapsed().as_millis();
    let protocol = net.client(0).network().await?.config.protocol;
    // The follower comes after the validators, and was not upgraded.
    wait_for_exit(net, count, 2).await?;
    net.restart(count).await?;
    net.wait_until_ready(count).await?;
    Ok(Measured {
        value: json!({ "event": "upgrade", "protocol": protocol, "new_epoch_ms": ms }),
        text: format!(
            "upgrade    {count} validators; protocol {protocol} {ms} ms after the last approval\n\
             old node   ended with code 2, and continued after its upgrade\n"
        ),
    })
}

/// Waits until a node has ended with the `expected` code.
async fn wait_for_exit(net: &mut Testnet, index: usize, expected: i32) -> Result<(), Failure> {
    let mut node = net.nodes.remove(index);
    let mut status = None;
    net.wait_for(&format!("the end of node {index}"), async || {
        status = node.process.ended().map_err(Failure::failed)?;
        Ok(status.is_some())
    })
    .await?;
    net.nodes.insert(index, node);
    match status.filter(|status| status.code() != Some(expected)) {
        Some(status) => Err(net.failure(&format!("node {index} ended with {status}"))),
        None => Ok(()),
    }
}
