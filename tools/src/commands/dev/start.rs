//! Start of the nodes of `weft dev`. A failure names the node, and its stop or its failed checks.

use std::{pin::pin, time::Duration};

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};
use weft_client::host::NodeClient;
use weft_node::{Config, Node};
use weft_sdk::network::START_TIME_MAX;

use crate::{
    failure::Failure,
    output::Output,
    service::node::{gone, not_started},
};

/// Time between two health checks.
const POLL: Duration = Duration::from_millis(20);

/// Wait after which a note explains the delay.
const QUIET: Duration = Duration::from_secs(30);

/// Starts all nodes, and waits until they are ready.
pub(super) async fn run(configs: Vec<Config>, output: Output) -> Result<Vec<Node>, Failure> {
    let nodes = try_join_all(configs.into_iter().map(Node::open)).await;
    let nodes = nodes.map_err(|error| not_started(&error))?;
    let ready = nodes.iter().enumerate().map(|(index, node)| async move {
        let result = tokio::select! {
            ready = wait_until_ready(node) => ready,
            cause = node.stopped() => Err(gone(&cause)),
        };
        result.map_err(|failure| failure.during(format!("node {index}")))
    });
    {
        let mut ready = pin!(try_join_all(ready));
        match timeout(QUIET, &mut ready).await {
            Ok(ready) => ready?,
            Err(_) => {
                output.note("still starting; a new network needs proof of work, slow under load");
                ready.await?
            }
        };
    }
    Ok(nodes)
}

async fn wait_until_ready(node: &Node) -> Result<(), Failure> {
    let client = NodeClient::new(&format!("http://{}", node.api_addr()))?;
    let mut until = Instant::now() + START_TIME_MAX;
    loop {
        match client.readiness().await {
            Ok(readiness) if readiness.ready => return Ok(()),
            // The validators register. Their proof of work has no longest time.
            Ok(readiness) if readiness.checks.iter().all(|it| it.ok || it.name == "protocol") => {
                until = Instant::now() + START_TIME_MAX;
                sleep(POLL).await;
            }
            _ if Instant::now() < until => sleep(POLL).await,
            readiness => {
                let failed = readiness?.checks.into_iter().filter(|check| !check.ok);
                let causes = Vec::from_iter(failed.filter_map(|check| check.detail)).join(". ");
                return Err(Failure::failed(format!("not ready: {causes}"))
                    .next("see the log with --log info, or start a new network with --reset"));
            }
        }
    }
}
