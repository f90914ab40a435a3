//! Benchmarks of payments: transfers on the ledger, and paid chunks in channels.
//!
//! Invariant: a run prints its figures only if the money and the data have arrived.

pub(crate) mod chunks;
pub(crate) mod transfers;

use std::path::{Path, PathBuf};

use clap::value_parser;
use weft_cli::failure::Failure;

use crate::{
    cluster::NodeSample,
    process::{FolderArgs, select_weft},
    testnet::Testnet,
    usage::Usage,
};

/// Arguments of both benchmarks.
#[derive(Debug, clap::Args)]
struct SetupArgs {
    /// Number of validators
    #[arg(long, value_name = "N", default_value_t = 4,
        value_parser = value_parser!(u16).range(1..=16))]
    nodes: u16,
    /// Program that runs the other processes, such as an earlier release [default: the weft beside
    /// this program]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    #[command(flatten)]
    folder: FolderArgs,
}

impl SetupArgs {
    /// Starts validators with default settings and the newest protocol, in a folder below `dir`.
    async fn start_network(&self, dir: &Path) -> Result<Testnet, Failure> {
        self.program.as_deref().map(select_weft).transpose()?;
        let net = Testnet::start(&dir.join("net"), self.nodes, 0, &[]).await?;
        net.wait_for_mesh().await?;
        net.change(&["network", "upgrade"]).await?;
        Ok(net)
    }
}

/// A `count` with its `noun`, as "1 node" or "4 nodes".
fn counted(count: &serde_json::Value, noun: &str) -> String {
    let ending = if count.as_u64() == Some(1) { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// Sums a `figure` over all nodes. The figure gets the later and the earlier usage of a node.
fn sum_over_nodes(
    after: &[NodeSample],
    before: &[NodeSample],
    figure: impl Fn(&Usage, &Usage) -> f64,
) -> f64 {
    after.iter().zip(before).map(|(after, before)| figure(&after.usage, &before.usage)).sum()
}
