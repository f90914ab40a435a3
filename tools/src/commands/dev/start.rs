//! Start of the nodes of `weft dev`, and their upgrade. A failure names the node and the cause.

use std::{pin::pin, time::Duration};

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};
use weft_api::NodeClient;
use weft_core::{
    address::Address,
    digest::KeyId,
    epoch::{ConfigChange, PROTOCOL_NEWEST},
    time::Time,
};
use weft_node::{Config, Node};
use weft_sdk::network::{START_TIME_MAX, fetch};

use super::reach::api_url;
use crate::{
    failure::Failure,
    governance::{DialogArgs, GovernorArgs, GovernorSession},
    network::Network,
    output::Output,
    service::node::{self, gone},
};

/// Time between two health checks.
const POLL: Duration = Duration::from_millis(20);

/// Wait after which a note explains the delay.
const QUIET: Duration = Duration::from_secs(30);

/// Starts all nodes, and waits until they are ready.
pub(super) async fn run(configs: Vec<Config>, output: Output) -> Result<Vec<Node>, Failure> {
    let nodes = try_join_all(configs.into_iter().map(node::open)).await?;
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
    let client = NodeClient::new(&api_url(node))?;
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

/// Returns once the selected protocol, or a later one, is in force.
pub(super) async fn upgrade(
    protocol: Option<u16>,
    network: &Network,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let config = fetch(node).await?.config;
    let runs = format!("the network in this folder runs protocol {}", config.protocol);
    let Some(protocol) = protocol else {
        if config.protocol < PROTOCOL_NEWEST {
            output.note(&format!("{runs}; `weft dev --protocol {PROTOCOL_NEWEST}` upgrades it"));
        }
        return Ok(());
    };
    if config.protocol > protocol {
        output.note(&format!("{runs}; add --reset for a new one with protocol {protocol}"));
    }
    if config.protocol >= protocol {
        return Ok(());
    }
    let accounts: Vec<_> = network.members.iter().map(|one| Address::of(KeyId(one.id.0))).collect();
    if config.decoded().approval_weight(&accounts) < config.required_weight {
        let cause = format!("cannot upgrade to protocol {protocol}: too few nodes are governors");
        return Err(Failure::usage(cause).next("use `weft network upgrade`, or add --reset"));
    }
    let governs = |(_, one): &(usize, Address)| config.decoded().approval_weight(&[*one]) > 0;
    let governors = accounts.into_iter().enumerate().filter(governs);
    let key = governors.map(|(index, _)| network.key_file(index)).collect();
    let args = GovernorArgs { key, dialog: DialogArgs::CONFIRMED };
    let session = GovernorSession::open(node.clone(), args, output).await?;
    session.propose(ConfigChange::Protocol(protocol), Some(Time::ZERO)).await.map(drop)
}
