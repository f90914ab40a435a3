//! Registry of all result values: name, unit and meaning.
//!
//! Invariant: figures and expectations can use listed values only, and `explain` describes all of
//! them.

use crate::scenario::{config::Engine, read::nearest};

/// Type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One number per run.
    Value,
    /// A series over time.
    Series,
    /// The distribution of a latency.
    Tail,
    /// One number per name.
    Bars,
}

/// A result value.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// Name, as used in `[expect]` and `[[figure]]`.
    pub name: &'static str,
    /// Engine that produces the value.
    pub engine: Engine,
    /// Type of the value.
    pub kind: Kind,
    /// Unit; empty for a count or a share.
    pub unit: &'static str,
    /// Description.
    pub meaning: &'static str,
}

const fn node(kind: Kind, name: &'static str, unit: &'static str, meaning: &'static str) -> Metric {
    Metric { name, engine: Engine::Node, kind, unit, meaning }
}

const fn tangle(
    kind: Kind,
    name: &'static str,
    unit: &'static str,
    meaning: &'static str,
) -> Metric {
    Metric { name, engine: Engine::Tangle, kind, unit, meaning }
}

use Kind::{Bars, Series, Tail, Value};

/// All values by engine, in order of display.
pub const METRICS: &[Metric] = &[
    node(Value, "stated_tps", "tx/s", "Load that the scenario states, including spam."),
    node(
        Value,
        "offered_tps",
        "tx/s",
        "Bodies that issuers and spammers offered after the warm-up.",
    ),
    node(Value, "posted_tps", "tx/s", "Bodies created after the warm-up and submitted to a node."),
    node(Value, "accepted_tps", "tx/s", "Submitted bodies that a node accepted."),
    node(Value, "rejected", "", "Bodies of an offered load that nodes rejected."),
    node(Value, "final_tps", "tx/s", "Bodies that became final between warm-up and end of load."),
    node(
        Value,
        "final_trend",
        "",
        "final_tps of the second half over that of the first: 1 if steady.",
    ),
    node(Value, "carried", "", "Share of the load that became final while the load lasted."),
    node(Value, "overloaded", "", "1 if the network did not carry the load, or was saturated."),
    node(Value, "steady", "", "With load.saturate: 1 if the rate settled within time.duration."),
    node(Value, "honest_tps", "tx/s", "Final bodies per second of honest issuers."),
    node(Value, "unfinal", "", "Share of submitted bodies that were not final at the end."),
    node(
        Value,
        "finality_p50_ms",
        "ms",
        "Median time from the creation of a body until its node reported it final.",
    ),
    node(Value, "finality_p95_ms", "ms", "95th percentile of the time until final."),
    node(Value, "finality_p99_ms", "ms", "99th percentile of the time until final."),
    node(Value, "finality_max_ms", "ms", "Maximum time until final."),
    node(Value, "honest_p99_ms", "ms", "finality_p99_ms of honest issuers."),
    node(
        Value,
        "client_p99_ms",
        "ms",
        "finality_p99_ms of clients, whose load includes double spends: time until an outcome.",
    ),
    node(
        Value,
        "conflicts",
        "",
        "Bodies of clients that lost a conflict over a sequence number or funds.",
    ),
    node(
        Value,
        "jain",
        "",
        "Jain's fairness index of the final bodies per honest issuer: 1 if all are equal.",
    ),
    node(Value, "bytes_per_tx", "B", "Received bytes per node and final body."),
    node(Value, "frames_per_tx", "", "Received frames per node and final body."),
    node(Value, "copies_per_tx", "", "Mean number of times a node receives each transaction."),
    node(Value, "tx_bytes", "B", "Mean size of a transaction on the wire."),
    node(
        Value,
        "wire_ratio",
        "",
        "bytes_per_tx / tx_bytes: (n - 1) / n if n nodes receive only what they lack, once.",
    ),
    node(Value, "commits_per_s", "/s", "Commits per second after the warm-up."),
    node(Value, "gap_max_ms", "ms", "Longest time without a commit at any running node."),
    node(Value, "standstill_ms", "ms", "Longest time in which no node reported a commit."),
    node(
        Value,
        "lag_max",
        "commits",
        "Maximum number of commits between the first and the last honest node.",
    ),
    node(Value, "tips_mean", "", "Mean number of tips over nodes and time."),
    node(Value, "readings_per_s", "/s", "Fleet: readings that the sensors published."),
    node(Value, "reading_p50_ms", "ms", "Fleet: median time from publication until final."),
    node(Value, "reading_p99_ms", "ms", "Fleet: 99th percentile of that time."),
    node(Value, "reading_cpu_us", "us", "Fleet: CPU time of all nodes and gateways per reading."),
    node(Value, "reading_wire_bytes", "B", "Fleet: bytes on all links per reading."),
    node(
        Value,
        "reading_disk_bytes",
        "B",
        "Fleet: keys and values that stay, per node and reading.",
    ),
    node(Value, "node_cpu", "cores", "Fleet: CPU load of the busiest node."),
    node(Value, "node_link_mbit", "Mbit/s", "Fleet: mean rate of the busiest link and direction."),
    node(Value, "node_traffic_gb", "GB/month", "Fleet: sent and received by the busiest node."),
    node(Value, "round_traffic", "%", "Fleet: share of the traffic that carries no transaction."),
    node(Value, "node_disk_gb", "GB/month", "Fleet: growth of the files of a node."),
    node(Value, "gateway_cpu", "cores", "Fleet: CPU load of a gateway."),
    node(Value, "cpu_use", "%", "Fleet: node_cpu over fleet.hardware.cores."),
    node(Value, "link_use", "%", "Fleet: node_link_mbit over fleet.hardware.link_mbit."),
    node(Value, "disk_use", "%", "Fleet: use of the disk after fleet.hardware.months."),
    node(Value, "gateway_use", "%", "Fleet: gateway_cpu over fleet.hardware.cores."),
    node(
        Value,
        "headroom",
        "",
        "Fleet: capacity over need of the resource that runs out first; absent under overload.",
    ),
    node(Series, "finality_rate", "tx/s", "Bodies that become final per second, over time."),
    node(Series, "tips", "", "Mean number of tips over nodes, over time."),
    node(
        Series,
        "lag",
        "commits",
        "Number of commits between the first and the last node, over time.",
    ),
    node(Tail, "finality", "ms", "Distribution of the time until final."),
    node(Tail, "honest_finality", "ms", "Distribution for honest issuers."),
    node(Tail, "client_finality", "ms", "Distribution for clients."),
    node(
        Tail,
        "reading_finality",
        "ms",
        "Fleet: distribution of the time until a reading is final.",
    ),
    node(Bars, "cpu_by_node", "cores", "Fleet: CPU load, by node."),
    node(Bars, "traffic_by_node", "GB/month", "Fleet: sent and received bytes, by node."),
    node(Bars, "disk_by_node", "GB/month", "Fleet: growth of the files, by node."),
    node(Bars, "use_by_resource", "%", "Fleet: need over capacity, by resource."),
    node(
        Bars,
        "resource_use",
        "%",
        "Use of each resource, at the node or link where it is highest.",
    ),
    node(
        Bars,
        "limit",
        "%",
        "Use of the exhausted resource, if any. In points.csv, its name as text.",
    ),
    node(Bars, "region_p50_ms", "ms", "Median time until final, by region of the node."),
    node(Bars, "issuer_tps", "tx/s", "Final bodies per second, by issuer."),
    node(Bars, "bytes_by_kind", "%", "Received bytes, by message type."),
    tangle(Value, "tips", "", "Mean number of tips after the warm-up: L0."),
    tangle(
        Value,
        "tips_theory",
        "",
        "k' rate h / (k' - 1) with k' = k (1 - q): Popov, The Tangle; q adds tips, removes none.",
    ),
    tangle(Value, "tips_deviation", "", "Standard deviation of the tips over time."),
    tangle(
        Value,
        "tips_growth",
        "/h",
        "Growth of the number of tips after the warm-up; about 0 if stable.",
    ),
    tangle(Value, "approval_mean_h", "h", "Mean time from issue to the first approval."),
    tangle(
        Value,
        "approval_theory_h",
        "h",
        "Theoretical value: h + h / (k - 1), for a constant delay without lazy transactions.",
    ),
    tangle(Value, "orphans", "", "Share of transactions that expired without approval."),
    tangle(
        Value,
        "orphans_theory",
        "",
        "exp(-(k/x)(D-1)) with x = 1 + (x/k)(1 - exp(-(k/x)(D-2))), for a delay of 1 and a \
         maximum tip age D.",
    ),
    tangle(Value, "coverage_p50_h", "h", "Median time until blocks of 2f + 1 validators cover it."),
    tangle(Value, "coverage_p95_h", "h", "95th percentile of the time until covered."),
    tangle(Value, "coverage_p999_h", "h", "99.9th percentile of the time until covered."),
    tangle(Value, "block_parents", "", "Mean number of parents of a validator's block."),
    tangle(
        Value,
        "lead_p50_h",
        "h",
        "Median time until a private double spend falls behind permanently.",
    ),
    tangle(Value, "lead_p95_h", "h", "95th percentile of this time."),
    tangle(
        Value,
        "parasite_share",
        "",
        "Share of honest transactions that approve the parasite chain at the end.",
    ),
    tangle(
        Value,
        "attack_success",
        "",
        "Share of sampled transactions whose rival has at least their weight at the release.",
    ),
    tangle(Series, "tip_count", "", "Number of tips over time: L(t)."),
    tangle(Series, "weight", "", "Mean cumulative weight of the sampled transactions, over age."),
    tangle(Series, "success", "", "Share of races won by the attacker, by release time."),
    tangle(Tail, "approval", "h", "Distribution of the time to the first approval."),
    tangle(Tail, "coverage", "h", "Distribution of the time until covered."),
    tangle(Bars, "approvers", "", "Share of transactions by number of direct approvers."),
];

/// The value with this name.
///
/// # Errors
/// The engine has no such value; the message names the most similar one.
pub fn find(name: &str, engine: Engine) -> Result<&'static Metric, String> {
    let of_engine = || METRICS.iter().filter(|metric| metric.engine == engine);
    of_engine().find(|metric| metric.name == name).ok_or_else(|| {
        let near = nearest(name, of_engine().map(|metric| metric.name)).unwrap_or_default();
        let owner = match engine {
            Engine::Node => "nodes",
            Engine::Tangle => "the abstract Tangle",
        };
        format!("no value `{name}` of {owner}; did you mean `{near}`?")
    })
}
