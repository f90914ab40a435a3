//! Start of the nodes of `weft dev`. A failure names the node, and its stop or its failed checks.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};
use weft_client::host::NodeClient;
use weft_node::{Config, Node};

use crate::{
    failure::Failure,
    governance::progress::START_TIME_MAX,
    service::node::{gone, not_started},
};

/// Time between two health checks.
const POLL: Duration = Duration::from_millis(20);

/// Starts all nodes, and waits until they are ready.
pub(super) async fn run(configs: Vec<Config>) -> Result<Vec<Node>, Failure> {
    let nodes = try_join_all(configs.into_iter().map(Node::open)).await;
    let nodes = nodes.map_err(|error| not_started(&error))?;
    let ready = nodes.iter().enumerate().map(|(index, node)| async move {
        let result = tokio::select! {
            ready = wait_until_ready(node) => ready,
            cause = node.stopped() => Err(gone(&cause)),
        };
        result.map_err(|failure| failure.during(format!("node {index}")))
    });
    try_join_all(ready).await?;
    Ok(nodes)
}

async fn wait_until_ready(node: &Node) -> Result<(), Failure> {
    let client = NodeClient::new(&format!("http://{}", node.api_addr()))?;
    let until = Instant::now() + START_TIME_MAX;
    loop {
        match client.readiness().await {
            Ok(readiness) if readiness.ready => return Ok(()),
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
