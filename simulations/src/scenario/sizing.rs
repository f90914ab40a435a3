//! Sizing: what a fleet needs of each host, from the counts of a run and the costs per operation.
//!
//! Traffic counts as in `weft bench fleet`, without the headers of IP, UDP and TCP. The hardware of
//! the fleet does not limit the run, so a need can exceed its capacity.
//!
//! A run counts operations, bytes on the wire, and bytes that stay on disk.
//!
//! Left out on purpose: memory, queries of readers, the writes of journals and compactions, and
//! the encryption and storage of private readings at their gateway.

use std::collections::BTreeMap;

use weft_core::digest::BodyId;
use weft_core::machine::{Reads as _, Table};
use weft_core::market::batch::SealedBatch;
use weft_core::time::{Span, Time};
use weft_core::units::Position;
use weft_sim_network::{Node, World};

use super::observe::BodyRecord;
use super::on_node::Parts;
use super::sample::{Sample, quantile};
use super::setting::{Fleet, FleetCosts, Hardware};
use crate::report::scale::brief;

/// Gigabytes in 30 days at one byte per second.
const GB_PER_MONTH: f64 = 30.0 * 86_400.0 / 1e9;

/// Bytes of a reading in the indexes of a node: its key `s` in the store, its row in the time
/// index, and its values in the series index (docs/decisions/storage.md).
const INDEX_BYTES: f64 = 41.0 + 29.0 + 14.0;

/// Size of the files of a store, relative to its keys and values (benches/README.md).
const FILE_FACTOR: f64 = 1.5;

/// Bytes of PUBLISH and PUBACK beyond the reading, with a topic of one character.
const MQTT_BYTES: f64 = 11.0;

/// A network carries a fleet if 99 % of the readings are final within this time, beyond the proof
/// interval.
const STEADY_P99_MS: u64 = 5_000;

/// The values that compare a need with a capacity, with the name of the resource.
const RESOURCES: [(&str, &str); 4] = [
    ("cpu_use", "CPU of a node"),
    ("link_use", "link of a node"),
    ("disk_use", "disk of a node"),
    ("gateway_use", "CPU of a gateway"),
];

/// Tables that grow with the history. A node soon deletes checkpoints and snapshots, and the ledger
/// objects of a fleet do not grow.
const LASTING_TABLES: [Table; 6] = [
    Table::Commit,
    Table::Leaves,
    Table::Ordered,
    Table::Consumed,
    Table::Mountain,
    Table::Certificate,
];

/// Bytes of the key of a record before the key of its table (`storage/src/record.rs`).
const RECORD_HEAD_BYTES: usize = 2;

/// Bytes of the records `l`, `t`, `b` and `i` of a transaction, less the attachment in its length.
const TRANSACTION_RECORD_BYTES: usize = (9 + 205) + (33 + 8) + (33 + 8) + (49 + 32) - 104;

/// Observer of the counts between the warm-up and the end of the load.
pub(super) struct Sizing {
    nodes: usize,
    window: [Time; 2],
    first: Option<Counts>,
    last: Option<Counts>,
    is_interrupted: bool,
}

impl Sizing {
    pub(super) const fn new(nodes: usize, window: [Time; 2]) -> Self {
        Self { nodes, window, first: None, last: None, is_interrupted: false }
    }

    pub(super) fn look(&mut self, world: &World) {
        for (counts, due) in [&mut self.first, &mut self.last].into_iter().zip(self.window) {
            if counts.is_none() && world.now() >= due {
                *counts = Some(Counts::of(world, self.nodes));
            }
        }
    }

    pub(super) fn interrupt(&mut self, world: &World) {
        self.last = Some(Counts::of(world, self.nodes));
        self.is_interrupted = true;
    }

    /// Adds the values of the fleet.
    pub(super) fn sample(
        &self,
        sample: &mut Sample,
        world: &World,
        parts: &Parts<'_>,
        bodies: &BTreeMap<BodyId, BodyRecord>,
    ) {
        let (Some(first), Some(last), Some(fleet)) = (&self.first, &self.last, &parts.fleet) else {
            return;
        };
        let Some(costs) = &fleet.costs else { return };
        // The last readings before an interruption had no time to become final.
        let pending_ms = if self.is_interrupted { steady_p99_ms(fleet) } else { 0 };
        let measured_ms = last.at.since(first.at).as_millis().saturating_sub(pending_ms);
        if measured_ms == 0 {
            return;
        }
        let window = [first.at, first.at + Span::from_millis(measured_ms)];
        let published: u64 = world.gateways().map(|one| one.published_within(window)).sum();
        let readings = published as f64 * 1_000.0 / measured_ms as f64;
        sample.put("readings_per_s", readings);
        latencies(sample, world, window, published, bodies);
        let p99 = sample.values.get("reading_p99_ms");
        let is_carried = p99.is_some_and(|p99| *p99 <= steady_p99_ms(fleet) as f64);
        let is_overloaded = published > 0 && !is_carried;
        sample.put("overloaded", f64::from(is_overloaded));
        let needs = Needs { fleet, costs, parts, readings, rates: last.rates(first) };
        needs.per_host(sample);
        needs.per_reading(sample);
        if is_overloaded {
            // The needs are those of the carried part of the load only.
            sample.values.remove("headroom");
        }
    }
}

fn steady_p99_ms(fleet: &Fleet) -> u64 {
    STEADY_P99_MS + fleet.gathering().unwrap_or_default().as_millis()
}

/// Times from the publication of readings until their node reports them final.
fn latencies(
    sample: &mut Sample,
    world: &World,
    [from, until]: [Time; 2],
    published: u64,
    bodies: &BTreeMap<BodyId, BodyRecord>,
) {
    let mut latencies = Vec::new();
    for (body, times) in world.gateways().flat_map(|gateway| gateway.bodies()) {
        let Some(ended) = bodies.get(&body).and_then(|record| record.ended) else { continue };
        let measured = times.into_iter().filter(|at| (from..until).contains(at));
        latencies.extend(measured.map(|at| ended.since(at).as_millis() as f64));
    }
    sample.put_tail("reading_finality", &mut latencies);
    // A reading that never became final took longer than all others.
    latencies.resize(usize::try_from(published).unwrap_or(0), f64::INFINITY);
    for (name, share) in [("reading_p50_ms", 0.5), ("reading_p99_ms", 0.99)] {
        sample.put(name, quantile(&latencies, share).unwrap_or(f64::NAN));
    }
}

/// Rates per second, and the costs that turn them into needs.
struct Needs<'a> {
    fleet: &'a Fleet,
    costs: &'a FleetCosts,
    parts: &'a Parts<'a>,
    readings: f64,
    rates: Counts,
}

impl Needs<'_> {
    /// Cores that are busy with `us` microseconds of work per second on the machine of the costs.
    fn cores(&self, us: f64) -> f64 {
        us * self.fleet.hardware.slowdown / 1e6
    }

    fn bytes_us(&self, bytes: u64) -> f64 {
        bytes as f64 * self.costs.byte_ns / 1_000.0
    }

    /// Members of bundles per second: one per public reading, or one per private chunk.
    fn members(&self) -> f64 {
        let gathering_s = self.fleet.gathering().unwrap_or_default().as_millis() as f64 / 1e3;
        self.readings / (gathering_s / self.fleet.interval.seconds()).max(1.0)
    }

    fn node_cores(&self, node: &NodeCounts) -> f64 {
        let is_private = self.fleet.gathering().is_some();
        let member_bytes = if is_private { SealedBatch::BYTES as u64 } else { self.fleet.bytes };
        self.cores(
            node.transactions * self.parts.costs.transaction_us()
                + self.costs.rest_us_per_s
                + self.rates.checkpoints * self.costs.checkpoint_us
                + self.members() * (self.costs.reading_us + self.bytes_us(member_bytes)),
        )
    }

    /// Cores of all gateways together.
    fn gateway_cores(&self) -> f64 {
        self.cores(
            self.readings * (self.costs.gateway_reading_us + self.bytes_us(self.fleet.bytes)),
        )
    }

    /// Bytes per second that stay on the disk of a node.
    fn lasting(&self, node: &NodeCounts) -> f64 {
        node.lasting + self.members() * INDEX_BYTES
    }

    /// The values of the busiest node or gateway, and the bars of all nodes.
    fn per_host(&self, sample: &mut Sample) {
        let mut put = |name: &str, bars: Option<&str>, need: &dyn Fn(&NodeCounts) -> f64| {
            let needs = self.rates.nodes.iter().map(need);
            let highest = needs.clone().fold(0.0, f64::max);
            sample.put(name, highest);
            let each =
                needs.enumerate().map(|(number, need)| (self.parts.nodes.name(number), need));
            sample.bars.extend(bars.map(|bars| (bars.to_owned(), each.collect())));
            highest
        };
        let cpu = put("node_cpu", Some("cpu_by_node"), &|node| self.node_cores(node));
        let link = put("node_link_mbit", None, &|node| {
            node.sent.max(node.received + node.submitted) * 8.0 / 1e6
        });
        put("node_traffic_gb", Some("traffic_by_node"), &|node| {
            (node.sent + node.received + node.submitted) * GB_PER_MONTH
        });
        let disk = put("node_disk_gb", Some("disk_by_node"), &|node| {
            self.lasting(node) * FILE_FACTOR * GB_PER_MONTH
        });
        let Fleet { sensors, gateways, .. } = *self.fleet;
        let gateway = self.gateway_cores() * sensors.div_ceil(gateways) as f64 / sensors as f64;
        sample.put("gateway_cpu", gateway);
        let Hardware { cores, link_mbit, disk_gb, months, .. } = self.fleet.hardware;
        let uses = [cpu / cores, link / link_mbit, disk * months / disk_gb, gateway / cores];
        let mut bars = Vec::new();
        for ((name, resource), share) in RESOURCES.into_iter().zip(uses) {
            sample.put(name, 100.0 * share);
            bars.push((resource.to_owned(), 100.0 * share));
        }
        sample.bars.insert("use_by_resource".into(), bars);
        sample.put("headroom", 1.0 / uses.into_iter().fold(0.0, f64::max));
    }

    /// The figures of `weft bench fleet`.
    fn per_reading(&self, sample: &mut Sample) {
        let nodes = &self.rates.nodes;
        let sum = |of: &dyn Fn(&NodeCounts) -> f64| nodes.iter().map(of).sum::<f64>();
        let cores = sum(&|node| self.node_cores(node)) + self.gateway_cores();
        sample.put("reading_cpu_us", cores * 1e6 / self.readings);
        let wire = sum(&|node| node.sent + node.submitted) / self.readings;
        sample.put("reading_wire_bytes", wire + self.fleet.bytes as f64 + MQTT_BYTES);
        let rounds = sum(&|node| node.sent + node.received - node.relayed);
        let traffic = sum(&|node| node.sent + node.received + node.submitted);
        sample.put("round_traffic", 100.0 * rounds / traffic);
        let lasting = sum(&|node| self.lasting(node)) / nodes.len() as f64;
        sample.put("reading_disk_bytes", lasting / self.readings);
    }
}

/// The answer for one point, from the means that `value` returns. `None` without a complete run.
/// `limit` names the cause if the network does not keep up.
pub(super) fn verdict(
    fleet: &Fleet,
    limit: &str,
    value: &dyn Fn(&str) -> Option<f64>,
) -> Option<String> {
    let rate = brief(value("readings_per_s")?);
    let load = format!("{rate} readings per second of the stated {}", brief(fleet.rate()));
    let bound = steady_p99_ms(fleet) as f64;
    let Some(p99) = value("reading_p99_ms").filter(|p99| *p99 <= bound) else {
        return Some(format!(
            "the simulated network does not make 99 % of {load} final within {bound} ms, \
             so the needs are lower bounds; {limit}"
        ));
    };
    let uses = RESOURCES.iter().filter_map(|(name, resource)| Some((value(name)?, resource)));
    let (percent, resource) = uses.max_by(|(one, _), (other, _)| one.total_cmp(other))?;
    let state = if percent > 100.0 { "does not suffice" } else { "runs out first" };
    let shown = |name| value(name).map(brief);
    let Hardware { cores, link_mbit, disk_gb, months, .. } = fleet.hardware;
    Some(format!(
        "{load} are final in {} / {} ms (p50 / p99). The busiest node needs {} cores and {} \
         Mbit/s, and per month {} GB of traffic and {} GB of disk. A gateway needs {} cores. With \
         {cores} cores, {link_mbit} Mbit/s and {disk_gb} GB for {months} months, the {resource} \
         {state}: it is used to {} %, so the headroom is {}.",
        shown("reading_p50_ms")?,
        brief(p99),
        shown("node_cpu")?,
        shown("node_link_mbit")?,
        shown("node_traffic_gb")?,
        shown("node_disk_gb")?,
        shown("gateway_cpu")?,
        brief(percent),
        brief(100.0 / percent),
    ))
}

/// Advice for a fleet whose traffic is mostly that of rounds, with their share in percent.
pub(super) fn traffic_advice(fleet: &Fleet, percent: f64) -> Option<String> {
    let advice = match fleet.gathering() {
        None => {
            "Each transaction starts rounds. Private readings can gather instead, which trades \
             latency for traffic: try --set fleet.proof_interval=1min (queue.proof_interval at a \
             gateway)."
        }
        Some(_) => {
            "A longer fleet.proof_interval or fewer gateways start fewer rounds, down to the one \
             round per second of an idle committee."
        }
    };
    (percent > 50.0)
        .then(|| format!("Consensus rounds cause {percent:.0} % of the traffic. {advice}"))
}

/// Counters since the start of a world.
#[derive(Clone, Debug)]
struct Counts {
    at: Time,
    /// Checkpoints of all validators.
    checkpoints: f64,
    /// Validators first, then followers.
    nodes: Vec<NodeCounts>,
}

/// Counters of one node.
#[derive(Clone, Copy, Debug)]
struct NodeCounts {
    transactions: f64,
    /// Bytes of frames to peers.
    sent: f64,
    /// Bytes of frames from peers.
    received: f64,
    /// Bytes of the frames to and from peers that carry transactions.
    relayed: f64,
    /// Bytes of transactions from gateways and clients.
    submitted: f64,
    /// Bytes of keys and values that stay, without the indexes of readings.
    lasting: f64,
}

impl Counts {
    /// The counters of the first `nodes` parties, which are nodes.
    fn of(world: &World, nodes: usize) -> Self {
        let of_node = |number: usize| {
            let submitted = world.submissions().values().filter(|one| one.node == number);
            let frames = [world.sent(number), world.traffic(number)].map(|it| it.of("transaction"));
            NodeCounts {
                transactions: world.node(number).store().log(Position::ZERO, usize::MAX).len()
                    as f64,
                sent: world.sent(number).total().bytes as f64,
                received: world.traffic(number).total().bytes as f64,
                relayed: frames.iter().map(|count| count.bytes as f64).sum(),
                submitted: submitted.map(|one| one.bytes as f64).sum(),
                lasting: lasting_bytes(world.node(number)) as f64,
            }
        };
        // A validator signs one checkpoint per round.
        let rounds = (0..nodes).map(|number| world.node(number).signed().last().0 as f64);
        Self {
            at: world.now(),
            checkpoints: rounds.sum(),
            nodes: (0..nodes).map(of_node).collect(),
        }
    }

    /// The growth of each counter since `earlier`, per second.
    fn rates(&self, earlier: &Self) -> Self {
        let seconds = self.at.since(earlier.at).as_millis() as f64 / 1_000.0;
        let rate = |now: f64, then: f64| (now - then) / seconds;
        let nodes = self.nodes.iter().zip(&earlier.nodes).map(|(now, then)| NodeCounts {
            transactions: rate(now.transactions, then.transactions),
            sent: rate(now.sent, then.sent),
            received: rate(now.received, then.received),
            relayed: rate(now.relayed, then.relayed),
            submitted: rate(now.submitted, then.submitted),
            lasting: rate(now.lasting, then.lasting),
        });
        let checkpoints = rate(self.checkpoints, earlier.checkpoints);
        Self { at: self.at, checkpoints, nodes: nodes.collect() }
    }
}

fn lasting_bytes(node: &Node) -> usize {
    let store = node.store();
    let records = LASTING_TABLES.iter().flat_map(|table| store.records(*table, &[], usize::MAX));
    let records = records.map(|(key, value)| RECORD_HEAD_BYTES + key.len() + value.len());
    let log = store.log(Position::ZERO, usize::MAX).into_iter();
    records.chain(log.map(|entry| TRANSACTION_RECORD_BYTES + entry.bytes as usize)).sum()
}

/// Sizing against measurements, and the verdict on the resource that runs out first.
#[cfg(test)]
mod tests {
    use crate::{
        report::figures::Figures,
        scenario::{
            campaign::{self, Stop, Unwatched},
            chart, overrides,
            plan::Plan,
            read,
        },
    };

    fn run(name: &str, sets: &[(&str, &str)]) -> Figures {
        let sets = sets.iter().map(|(path, value)| ((*path).to_owned(), overrides::value(value)));
        let scenario = overrides::fix(&read::open(name).unwrap(), &Vec::from_iter(sets)).unwrap();
        let plan = Plan::new(scenario).unwrap();
        chart::figures(&plan, &campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched), "again")
    }

    #[test]
    fn predictions_match_the_fleet_benchmark_and_fail_without_bundles() {
        let misses = |protocol, duration| {
            let sets = [("sensors", "1000"), ("protocol", protocol), ("duration", duration)];
            let figures = run("fleet-bench", &sets);
            assert!(figures.expectations.len() > 3);
            Vec::from_iter(figures.expectations.into_iter().filter(|result| !result.is_met))
        };
        assert_eq!(misses("8", "18s"), []);
        assert!(misses("7", "4s").iter().any(|miss| miss.text.starts_with("reading_wire_bytes")));
    }

    #[test]
    fn verdict_names_the_resource_that_runs_out_first() {
        for (path, value, expected) in [
            ("fleet.hardware.disk_gb", "1", "the disk of a node does not suffice"),
            ("fleet.hardware.link_mbit", "0.01", "the link of a node does not suffice"),
            ("fleet.hardware.cores", "0.001", "the CPU of a node does not suffice"),
            ("fleet.hardware.disk_gb", "10000", "the disk of a node runs out first"),
            ("costs.store_us", "3000000", "does not make 99 % of"),
        ] {
            let small =
                [("validators", "1"), ("sensors", "6000"), ("duration", "8s"), (path, value)];
            let figures = run("fleet", &small);
            assert!(figures.notes[1].contains(expected), "{path}: {}", figures.notes[1]);
            let has_headroom = figures.values.iter().any(|it| it.name == "headroom");
            assert_eq!(has_headroom, path != "costs.store_us", "{path}");
        }
    }

    #[test]
    fn a_proof_interval_trades_latency_for_the_traffic_of_rounds() {
        let [public, private] = ["0s", "20s"].map(|interval| {
            let small =
                [("validators", "4"), ("sensors", "200"), ("gateways", "1"), ("duration", "15s")];
            run("fleet", &[&small[..], &[("proof_interval", interval)]].concat())
        });
        let value = |of: &Figures, name| of.values.iter().find(|it| it.name == name).unwrap().mean;
        assert!(public.purpose.contains("4 validators need for 200 sensors"), "{}", public.purpose);
        assert!(public.notes[2].contains("--set fleet.proof_interval"), "{:?}", public.notes);
        assert!(value(&private, "node_traffic_gb") < value(&public, "node_traffic_gb") / 4.0);
        assert!((19_000.0..21_000.0).contains(&value(&private, "reading_p99_ms")));
        assert!(private.expectations.iter().all(|it| it.is_met), "{:?}", private.expectations);
    }
}
