//! Parameters of a simulated network of nodes.
//!
//! Invariant: every field has a unit and a default, and a written scenario contains all that are
//! not `None`. Left out on purpose: their effect (`on_node`).

mod costs;
mod fleet;

use std::path::Path;

use serde::{Deserialize, Deserializer, Serialize};
use weft_core::{
    epoch::{PROTOCOL_GENESIS, PROTOCOL_NEWEST},
    machine::WindowBudget,
    time::Span,
};
use weft_sim_network::world::{links::Regions, transport::Transport};

use crate::scenario::{config::Scenario, shipped, span::Duration};

pub use self::costs::Costs;
pub(crate) use self::fleet::{Fleet, FleetCosts, Hardware};

/// The parameters that a written scenario can lack, although it has their table.
pub(super) const OPTIONAL: [&str; 3] = ["nodes.protocol", "net.link_bytes_per_ms", "net.queue_ms"];

/// Durations, in virtual time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Times {
    /// Duration of the load. Default 20 s.
    pub duration: Duration,
    /// Initial part of the load that is not measured. Default 4 s.
    pub warmup: Duration,
    /// Time after the load within which all bodies must become final. Default 30 s.
    pub patience: Duration,
}

impl Default for Times {
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self { duration: ms(20_000), warmup: ms(4_000), patience: ms(30_000) }
    }
}

/// Initial connections between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Topology {
    /// Full mesh of validators; each follower is connected to `links` validators, round robin.
    #[default]
    Mesh,
    /// A line.
    Line,
}

/// Nodes. Validators are named v0, v1 and so on, followers f0, f1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Nodes {
    /// Number of validators. Default 4.
    pub validators: u64,
    /// Number of followers, which do not take part in consensus. Default 0.
    pub followers: u64,
    /// Topology.
    pub topology: Topology,
    /// Number of configured connections of a follower to validators. Default 2.
    pub links: u64,
    /// Number of further peers that a node searches for. Default 0.
    pub seeks: u64,
    /// Number of Byzantine peers, each connected to every follower, or to every validator if there
    /// are no followers. Default 0.
    #[serde(rename = "rogues", alias = "byzantine")]
    pub byzantine: u64,
    /// Minimum duration of a round while there are transactions to order. The default, 50 ms,
    /// selects the round time of the protocol.
    pub round_min: Duration,
    /// Initial leader timeout of a round. Default 200 ms, far above a round trip.
    pub leader_timeout: Duration,
    /// Bytes of transactions that a node admits per second. Up to one second's worth is queued,
    /// with fair queueing over issuers. Default 0: the node's own default, which exceeds simulated
    /// loads.
    pub take_bytes_per_s: u64,
    /// Protocol version. Default none: the newest one that allows `round_min`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u16>,
}

impl Default for Nodes {
    fn default() -> Self {
        Self {
            validators: 4,
            followers: 0,
            topology: Topology::Mesh,
            links: 2,
            seeks: 0,
            byzantine: 0,
            round_min: Duration::from_millis(50),
            leader_timeout: Duration::from_millis(200),
            take_bytes_per_s: 0,
            protocol: None,
        }
    }
}

impl Nodes {
    /// The name of the node with this number.
    pub(super) fn name(&self, number: usize) -> String {
        match (number as u64).checked_sub(self.validators) {
            Some(follower) => format!("f{follower}"),
            None => format!("v{number}"),
        }
    }
}

/// Links between nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Net {
    /// Table of round trips between regions: a file, or a shipped one. Nodes are assigned to
    /// regions round robin. Empty: `delay_ms` applies.
    pub rtt: String,
    /// One-way delay, drawn once per pair from this range. Default 10 to 40 ms.
    #[serde(deserialize_with = "number_or_range")]
    pub delay_ms: [u64; 2],
    /// Maximum additional delay per frame, in ms. Default 5.
    pub jitter_ms: u64,
    /// Share of lost packets. Default 0.
    pub loss: f64,
    /// Mean number of packets that are lost in a row. Default 1: losses are independent.
    pub loss_burst: f64,
    /// Upload bandwidth of a node, in bytes per ms; 1,250 are 10 Mbit/s. Default 0: unlimited.
    pub uplink_bytes_per_ms: u64,
    /// Bandwidth of each direction of each link, in bytes per ms. Default none: unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link_bytes_per_ms: Option<u64>,
    /// Longest wait at a limited link or uplink, in ms. Default none: the queue has no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_ms: Option<u64>,
    /// Whether congestion control and flow control limit a sender. Default true.
    pub window: bool,
    /// Memory that a node may add to its receive windows, in bytes. Default 64 MiB.
    pub window_budget_bytes: u64,
}

impl Net {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1 to 1,000")]
    pub(super) fn transport(&self) -> Transport {
        Transport {
            queue: self.queue_ms.map(Span::from_millis),
            loss_burst_permille: (self.loss_burst * 1e3).round() as u64,
            window: self.window,
            window_budget_bytes: self.window_budget_bytes,
        }
    }
}

fn number_or_range<'de, D: Deserializer<'de>>(deserializer: D) -> Result<[u64; 2], D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "write a whole number such as 50, or a range such as [10, 40]")]
    enum Delay {
        Fixed(u64),
        Range([u64; 2]),
    }
    Ok(match Delay::deserialize(deserializer)? {
        Delay::Fixed(ms) => [ms; 2],
        Delay::Range(range) => range,
    })
}

impl Default for Net {
    fn default() -> Self {
        Self {
            rtt: String::new(),
            delay_ms: [10, 40],
            jitter_ms: 5,
            loss: 0.0,
            loss_burst: 1.0,
            uplink_bytes_per_ms: 0,
            link_bytes_per_ms: None,
            queue_ms: None,
            window: true,
            window_budget_bytes: WindowBudget::DEFAULT_BYTES,
        }
    }
}

/// Nodes that receive the load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Home {
    /// All nodes, round robin.
    #[default]
    All,
    /// The validators.
    Validators,
    /// The followers.
    Followers,
}

/// Offered load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Load {
    /// Transactions per second of all honest issuers together. Default 40.
    pub tps: f64,
    /// Whether the issuers submit as fast as the nodes admit, in place of `tps`, until the rate is
    /// steady. Default false.
    pub saturate: bool,
    /// Number of honest issuers. Default 8.
    pub posters: u64,
    /// Size of a reading, in bytes; signature and key of a transaction add about 3,000. Default 64.
    pub bytes: u64,
    /// Closed loop: whether an honest issuer waits until a body is accepted, and retries until
    /// then. Otherwise bodies arrive at random regardless of their result (open loop). Default
    /// true.
    pub waits: bool,
    /// Receiving nodes.
    pub home: Home,
    /// Initial balance of each honest issuer of an open loop. Default 0.
    pub owns: u64,
    /// Number of spammers, each at the first node of `home`. Default 0.
    pub spammers: u64,
    /// Rate of a spammer relative to an honest issuer. Default 10.
    pub spam_factor: f64,
    /// Rate of all spammers together, in transactions per second. Default 0: given by
    /// `spam_factor`.
    pub spam_tps: f64,
    /// Initial balance of each spammer in an open loop. Default 0.
    pub spam_owns: u64,
    /// Number of clients, which pay, double spend and rotate keys. Default 0.
    pub clients: u64,
    /// Mean time between two bodies of a client. Default 400 ms.
    pub client_every: Duration,
}

impl Default for Load {
    fn default() -> Self {
        Self {
            tps: 40.0,
            saturate: false,
            posters: 8,
            bytes: 64,
            waits: true,
            home: Home::All,
            owns: 0,
            spammers: 0,
            spam_factor: 10.0,
            spam_tps: 0.0,
            spam_owns: 0,
            clients: 0,
            client_every: Duration::from_millis(400),
        }
    }
}

impl Load {
    /// Transactions per second of each spammer.
    pub(crate) fn spam_rate(&self) -> f64 {
        if self.spam_tps > 0.0 {
            return self.spam_tps / self.spammers.max(1) as f64;
        }
        self.tps / self.posters.max(1) as f64 * self.spam_factor
    }
}

/// Type of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultKind {
    /// Blocks all traffic between `nodes` and all others, in both directions.
    Partition,
    /// Blocks all traffic between `nodes` and honest others; Byzantine peers stay connected.
    Eclipse,
    /// Blocks all traffic to `nodes`.
    Deaf,
    /// `nodes` lose power, and restart at the end.
    Crash,
    /// `nodes` repeatedly lose power and restart: down for half of `every`, one after the other.
    Churn,
    /// Validators in `nodes` keep their checkpoints to themselves.
    Silent,
    /// Validators in `nodes` send their checkpoints to only f + 1 others.
    Withhold,
    /// Validators in `nodes` send their checkpoints 300 ms late.
    Late,
    /// A second machine with the same key signs other checkpoints for half of the network.
    Equivocate,
}

/// A fault with its nodes and duration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultPlan {
    /// Type of the fault.
    pub kind: FaultKind,
    /// Affected nodes: `v0`, `f3`, `v0-v2`.
    pub nodes: Vec<String>,
    /// Start.
    #[serde(default)]
    pub at: Duration,
    /// End; Byzantine behaviour has none. Default: the end of the load.
    #[serde(default)]
    pub until: Duration,
    /// Churn only: length of one cycle of up and down time. Default 10 s.
    #[serde(default = "churn_cycle")]
    pub every: Duration,
}

/// Default of [`FaultPlan::every`].
pub(crate) const CHURN_CYCLE: Duration = Duration::from_millis(10_000);

const fn churn_cycle() -> Duration {
    CHURN_CYCLE
}

impl FaultKind {
    pub(crate) const fn is_byzantine(self) -> bool {
        matches!(self, Self::Silent | Self::Withhold | Self::Late | Self::Equivocate)
    }
}

impl FaultPlan {
    /// The end of the fault under a load of this `duration`.
    pub(crate) fn end(&self, duration: Duration) -> Span {
        if self.until > self.at { self.until.min(duration) } else { duration }.span()
    }

    /// Churn: begin and end of each outage of `node`. The nodes start one after the other.
    pub(crate) fn outages(
        &self,
        node: usize,
        duration: Duration,
    ) -> impl Iterator<Item = [Span; 2]> {
        let every = self.every.span().as_millis().max(2);
        let end = self.end(duration);
        let shift = (node as u64).saturating_mul(every) / 7 % every;
        let first = self.at.span().as_millis().saturating_add(shift);
        let begins = std::iter::successors(Some(first), move |off| off.checked_add(every));
        let outages = begins.map(move |off| [off, off.saturating_add(every / 2)]);
        outages.map(|outage| outage.map(Span::from_millis)).take_while(move |[_, on]| *on < end)
    }
}

/// The numbers of the nodes with these names.
pub(crate) fn numbers(nodes: &Nodes, names: &[String]) -> Result<Vec<usize>, String> {
    let number = |name: &str| -> Result<u64, String> {
        let (kind, count) = name.split_at_checked(1).unwrap_or(("", ""));
        let count: Option<u64> = count.parse().ok();
        match (kind, count) {
            ("v", Some(count)) if count < nodes.validators => Ok(count),
            ("f", Some(count)) if count < nodes.followers => Ok(nodes.validators + count),
            _ => Err(format!(
                "no node `{name}`: there are v0 to v{} and {} followers",
                nodes.validators.saturating_sub(1),
                nodes.followers
            )),
        }
    };
    let mut found = Vec::new();
    for name in names {
        let (first, last) = name.split_once('-').unwrap_or((name, name));
        if number(first)? > number(last)? {
            return Err(format!("`{name}` names no node, as it descends; write `{last}-{first}`"));
        }
        for each in number(first)?..=number(last)? {
            found.push(usize::try_from(each).map_err(|error| error.to_string())?);
        }
    }
    Ok(found)
}

/// The regions of a network, if it has any.
pub(crate) fn regions(net: &Net) -> Result<Option<Regions>, String> {
    if net.rtt.is_empty() {
        return Ok(None);
    }
    // Relative paths start at the working directory; the folder of the scenario is not stored.
    let text = shipped::file(Path::new(""), &net.rtt)?;
    Regions::parse(&text).map(Some).map_err(|error| format!("{}: {error}", net.rtt))
}

/// Maximum number of parties of a run.
const PARTIES_MAX: u64 = 250;

fn within(name: &str, actual: f64, low: f64, high: f64) -> Result<(), String> {
    let holds = (low..=high).contains(&actual);
    holds.then_some(()).ok_or_else(|| format!("{name} is {actual}: from {low} to {high}"))
}

/// Checks that types cannot express.
pub(crate) fn check(scenario: &Scenario) -> Result<(), String> {
    let (Some(time), Some(nodes), Some(net), Some(load)) =
        (&scenario.time, &scenario.nodes, &scenario.net, &scenario.load)
    else {
        return Ok(());
    };
    within("time.duration in s", time.duration.seconds(), 1.0, 3_600.0)?;
    if time.warmup.seconds() > time.duration.seconds() - 1.0 {
        return Err(format!(
            "time.warmup of {} leaves less than 1s of the {} to measure; lower it, or raise \
             time.duration",
            time.warmup, time.duration
        ));
    }
    within("nodes.validators", nodes.validators as f64, 1.0, 100.0)?;
    let parties = nodes.validators + nodes.followers + nodes.byzantine;
    within("nodes in all", parties as f64, 1.0, PARTIES_MAX as f64)?;
    regions(net)?;
    if let Some(protocol) = nodes.protocol {
        within("nodes.protocol", protocol.into(), PROTOCOL_GENESIS.into(), PROTOCOL_NEWEST.into())?;
    }
    if let Some(rate) = net.link_bytes_per_ms {
        within("net.link_bytes_per_ms", rate as f64, 1.0, 125e6)?;
    }
    if let Some(ms) = net.queue_ms {
        within("net.queue_ms", ms as f64, 1.0, 60_000.0)?;
    }
    within("net.loss_burst", net.loss_burst, 1.0, 1_000.0)?;
    within("net.window_budget_bytes", net.window_budget_bytes as f64, 0.0, (1_u64 << 40) as f64)?;
    within("net.loss", net.loss, 0.0, 0.5)?;
    within("net.delay_ms", net.delay_ms.first().copied().unwrap_or(0) as f64, 0.0, 10_000.0)?;
    within("load.tps", load.tps, 0.001, 1e6)?;
    within("load.posters", load.posters as f64, 1.0, 10_000.0)?;
    within("load.bytes", load.bytes as f64, 1.0, 24.0 * 1024.0)?;
    within("load.spam_tps", load.spam_tps, 0.0, 1e6)?;
    within("load.spam_factor", load.spam_factor, 0.001, 1e4)?;
    if load.home == Home::Followers && nodes.followers == 0 {
        return Err("load.home is \"followers\", but nodes.followers is 0".into());
    }
    let has_timed_parts = !scenario.faults.is_empty() || load.clients > 0;
    if load.saturate && (has_timed_parts || scenario.fleet.is_some()) {
        return Err("load.saturate ends a run once its rate is steady, so it excludes faults, \
                    load.clients and [fleet]; remove those, or state a rate with load.tps"
            .into());
    }
    for fault in &scenario.faults {
        let of = numbers(nodes, &fault.nodes)?;
        if fault.kind.is_byzantine() && of.iter().any(|node| *node as u64 >= nodes.validators) {
            return Err(format!("fault {:?} is for validators", fault.kind));
        }
    }
    scenario.fleet.as_ref().map_or(Ok(()), Fleet::check)
}
