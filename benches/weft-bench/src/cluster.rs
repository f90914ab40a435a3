//! Node processes of a local network, with samples of their CPU time, memory and metrics.

use std::path::Path;

use clap::value_parser;
use weft_api::NodeClient;
use weft_cli::{failure::Failure, network::Network};
use weft_core::{epoch::PROTOCOL_NEWEST, message::PeerAddress};

use crate::{
    process::{Service, weft},
    usage::Usage,
    workload::ReadingSize,
};

/// Proof of work for a small transaction. Low, because benchmarks do not measure it.
pub(super) const WORK_BITS: u8 = 4;

/// Arguments of benchmarks that start several nodes.
#[derive(Debug, clap::Args)]
pub(super) struct ClusterArgs {
    /// Number of nodes
    #[arg(
        long,
        value_name = "N",
        default_value_t = 4,
        value_parser = value_parser!(u16).range(2..=16),
    )]
    pub(super) nodes: u16,
    #[command(flatten)]
    pub(super) size: ReadingSize,
    /// Readings to measure the saturation throughput with
    #[arg(
        long,
        value_name = "N",
        default_value_t = 20_000,
        value_parser = value_parser!(u32).range(100..=1_000_000),
    )]
    pub(super) count: u32,
    /// Protocol version of the network
    #[arg(
        long,
        value_name = "VERSION",
        default_value_t = PROTOCOL_NEWEST,
        value_parser = value_parser!(u16).range(1..=i64::from(PROTOCOL_NEWEST)),
    )]
    pub(super) protocol: u16,
    /// Pause of a round under load, from protocol 3 on [default: by the number of nodes]
    #[arg(long, value_name = "MS", value_parser = value_parser!(u8).range(5..=50))]
    pub(super) round_ms: Option<u8>,
}

/// A running node.
pub(super) struct ClusterNode {
    pub(super) process: Service,
    pub(super) client: NodeClient,
    pub(super) address: PeerAddress,
}

/// Resource usage and metrics of a node at one moment.
#[derive(Clone, Debug)]
pub(super) struct NodeSample {
    pub(super) usage: Usage,
    /// Bytes that the node has sent in UDP datagrams to other nodes of the network.
    pub(super) wire_bytes: u64,
    pub(super) metrics: Metrics,
}

impl ClusterNode {
    /// Starts node `index` of `network` and waits until it accepts connections. Its errors go to
    /// `log`.
    pub(super) async fn start(
        network: &Network,
        index: usize,
        more: impl IntoIterator<Item = String>,
        log: &Path,
    ) -> Result<Self, Failure> {
        let member = network.members.get(index).ok_or_else(|| Failure::failed("no such node"))?;
        let mut command = weft();
        command.args(["node", "--json", "--log", "warn", "--config"]);
        command.arg(network.config_file(index)).args(more);
        let process = Service::start(&format!("node {index}"), command, log).await?;
        let client = NodeClient::new(&format!("http://{}", member.ports.api_address()))?;
        let address = PeerAddress { id: member.id, address: member.ports.p2p_address() };
        Ok(Self { process, client, address })
    }
}

/// Metrics of a node in the Prometheus text format.
#[derive(Clone, Debug)]
pub(super) struct Metrics(pub(super) String);

impl Metrics {
    /// Sum of the metric `name` over all labels.
    pub(super) fn sum(&self, name: &str) -> f64 {
        self.values(name).map(|(_, value)| value).sum()
    }

    /// Value of the metric `name` with exactly these labels; zero if the metric is absent.
    pub(super) fn with_labels(&self, name: &str, labels: &str) -> f64 {
        self.values(name).find(|(found, _)| *found == labels).map_or(0.0, |(_, value)| value)
    }

    /// Labels and value of each line of the metric `name`.
    pub(super) fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.lines().filter_map(move |line| {
            let rest = line.strip_prefix(name)?;
            let (labels, value) = rest.rsplit_once(' ')?;
            let is_whole = labels.is_empty() || labels.starts_with('{');
            is_whole.then_some((labels, value.parse().ok()?))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_a_metric_over_its_labels() {
        let text = "# TYPE weft_a counter\nweft_a_total{kind=\"x\"} 2\nweft_a_total{kind=\"y\"} 3\n\
                    weft_a_total_more 50\nweft_b 0.5\n";
        let metrics = Metrics(text.to_owned());
        assert_eq!(metrics.sum("weft_a_total"), 5.0);
        assert_eq!(metrics.sum("weft_b"), 0.5);
        assert_eq!(metrics.sum("weft_c"), 0.0);
        assert_eq!(metrics.with_labels("weft_a_total", "{kind=\"y\"}"), 3.0);
        let labels: Vec<_> = metrics.values("weft_a_total").map(|(labels, _)| labels).collect();
        assert_eq!(labels, ["{kind=\"x\"}", "{kind=\"y\"}"]);
    }
}
