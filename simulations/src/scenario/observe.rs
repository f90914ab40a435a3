//! Measurements on simulated nodes: throughput, latency, fairness and traffic.
//!
//! A body is *final* when the node that received it first reports a commit with its outcome. For
//! clients, which use any node, the first report of any node counts. Latency counts from the
//! creation of the body, also if it was attached several times. Measured are bodies created between
//! the end of the warm-up and the end of the load.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{digest::BodyId, outcome::Outcome, time::Time};
use weft_research::substrate::fair::jain;
use weft_sim_network::{Node, World, world::measure::Issuer};

use crate::scenario::{
    excerpt,
    limit::{self, UsageMark},
    on_node::Parts,
    sample::{Sample, quantile},
    saturation::Saturation,
    setting,
    sizing::Sizing,
};

/// A network carries a load if this share becomes final while the load lasts.
const CARRIED_MIN: f64 = 0.95;

/// Record of one body, from the view of its issuer.
#[derive(Clone, Copy, Debug)]
pub(super) struct BodyRecord {
    pub(super) issuer: Issuer,
    /// Node that received the body first.
    pub(super) node: usize,
    pub(super) made: Time,
    /// Time at which that node reported the body final.
    pub(super) ended: Option<Time>,
    /// Whether a node accepted the body.
    accepted: bool,
    /// Size of the first attachment, in bytes.
    bytes: u64,
}

impl BodyRecord {
    fn latency_ms(&self) -> Option<f64> {
        self.ended.map(|ended| ended.since(self.made).as_millis() as f64)
    }
}

/// Issuers by group.
#[derive(Clone, Debug)]
pub(super) struct IssuerGroups {
    pub(super) honest: Vec<Issuer>,
    pub(super) spammers: Vec<Issuer>,
}

/// Samples the state of a world at intervals.
pub(super) struct Observer {
    begin: Time,
    /// Measured time: from the end of the warm-up to the end of the load.
    window: [Time; 2],
    groups: IssuerGroups,
    tips: Vec<[f64; 2]>,
    lag: Vec<[f64; 2]>,
    sizing: Option<Sizing>,
    saturation: Option<Saturation>,
    /// The counters at both ends of the measured time.
    marks: [Option<UsageMark>; 2],
}

impl Observer {
    pub(super) fn new(world: &World, parts: &Parts<'_>, groups: IssuerGroups) -> Self {
        let begin = world.now();
        let window = [parts.time.warmup, parts.time.duration].map(|span| begin + span.span());
        let nodes = usize::try_from(parts.nodes.validators + parts.nodes.followers).unwrap_or(0);
        let sizing = parts.fleet.as_ref().map(|_| Sizing::new(nodes, window));
        let saturation = parts.load.saturate.then(Saturation::default);
        let marks = [None, None];
        Self { begin, window, groups, tips: Vec::new(), lag: Vec::new(), sizing, saturation, marks }
    }

    /// Whether a saturating load has reached its steady rate, and can end.
    pub(super) fn is_steady(&self) -> bool {
        self.saturation.as_ref().is_some_and(|saturation| saturation.steady_since().is_some())
    }

    /// Takes the counters that are due. A steady saturation replaces the measured time.
    fn mark(&mut self, world: &World) {
        let [from, _] = self.window;
        if let Some(saturation) = &mut self.saturation
            && world.now() >= from
        {
            saturation.look(world);
            if let Some(first) = saturation.steady_since() {
                self.window = [first.at, world.now()];
                self.marks = [Some(first.clone()), None];
            }
        }
        for (mark, due) in self.marks.iter_mut().zip(self.window) {
            if mark.is_none() && world.now() >= due {
                *mark = Some(UsageMark::of(world));
            }
        }
    }

    /// Ends the measured time now, so that time that was never simulated is no standstill.
    pub(super) fn interrupt(&mut self, world: &World) {
        let now = world.now();
        self.window = self.window.map(|at| at.min(now));
        if let [Some(first), last] = &mut self.marks
            && first.at < now
        {
            *last = Some(UsageMark::of(world));
        }
        if let Some(sizing) = &mut self.sizing {
            sizing.interrupt(world);
        }
    }

    /// Seconds since the start.
    fn seconds(&self, at: Time) -> f64 {
        at.since(self.begin).as_millis() as f64 / 1_000.0
    }

    /// Length of the measured time, in seconds.
    fn window_s(&self) -> f64 {
        let [from, until] = self.window;
        until.since(from).as_millis() as f64 / 1_000.0
    }

    fn within(&self, at: Time) -> bool {
        let [from, until] = self.window;
        at >= from && at < until
    }

    /// Records the current state.
    pub(super) fn look(&mut self, world: &World) {
        self.mark(world);
        if let Some(sizing) = &mut self.sizing {
            sizing.look(world);
        }
        let now = self.seconds(world.now());
        let tips: Vec<f64> =
            world.live().filter_map(Node::status).map(|status| status.tip_count as f64).collect();
        self.tips.push([now, tips.iter().sum::<f64>() / tips.len().max(1) as f64]);
        let last = |node: &Node| node.events().commits.last().map_or(0, |last| last.record.index.0);
        let chains = world.nodes().map(last);
        let first = chains.clone().max();
        let last = chains.min();
        self.lag.push([now, (first.unwrap_or(0) - last.unwrap_or(0)) as f64]);
    }

    /// All measurements of the run.
    pub(super) fn sample(&self, world: &World, parts: &Parts<'_>, pictured: bool) -> Sample {
        let mut sample = Sample::default();
        let bodies = body_records(world);
        let records: Vec<&BodyRecord> = bodies.values().collect();
        let counted: Vec<&BodyRecord> =
            records.iter().copied().filter(|one| self.within(one.made)).collect();
        if let [Some(first), Some(last)] = &self.marks {
            last.sample(first, parts.nodes, &mut sample);
        }
        match &self.sizing {
            Some(sizing) => sizing.sample(&mut sample, world, parts, &bodies),
            None => self.load(&mut sample, world, parts, &records),
        }
        self.rates(&mut sample, &records, &counted);
        self.latencies(&mut sample, &counted);
        self.regions(&mut sample, parts, &counted);
        traffic(&mut sample, world, &records);
        self.commits(&mut sample, world);
        sample.series.insert("tips".into(), self.tips.clone());
        sample.series.insert("lag".into(), self.lag.clone());
        let [from, _] = self.window.map(|at| self.seconds(at));
        let warm = |points: &[[f64; 2]]| -> Vec<f64> {
            points.iter().filter(|[at, _]| *at > from).map(|[_, y]| *y).collect()
        };
        let tips = warm(&self.tips);
        sample.put("tips_mean", tips.iter().sum::<f64>() / tips.len() as f64);
        sample.put("lag_max", warm(&self.lag).into_iter().fold(0.0, f64::max));
        sample.put("rejected", world.rejected() as f64);
        let picture = || excerpt::of(world, parts, &bodies, &self.groups, self.begin, self.window);
        sample.dag = if pictured { picture() } else { None };
        sample
    }

    /// The offered load, and whether the network carried it.
    fn load(&self, sample: &mut Sample, world: &World, parts: &Parts<'_>, records: &[&BodyRecord]) {
        let seconds = self.window_s();
        let offered = world.offered(self.window) as f64;
        sample.put("offered_tps", offered / seconds);
        let load = parts.load;
        let stated_tps = load.tps + load.spam_rate() * load.spammers as f64;
        if self.saturation.is_none() {
            sample.put("stated_tps", stated_tps);
        }
        // A run without a measured time allows no verdict.
        let [_, Some(_)] = &self.marks else { return };
        if self.saturation.is_some() {
            sample.put("steady", f64::from(self.is_steady()));
            sample.put("overloaded", 1.0);
            return;
        }
        let of_issuers = records.iter().filter(|one| !matches!(one.issuer, Issuer::Client(_)));
        let done = of_issuers.filter(|one| one.ended.is_some_and(|at| self.within(at))).count();
        // Issuers that wait for an exhausted node offer less than they should.
        let stated = stated_tps * seconds;
        let is_held_back = limit::of(sample).is_some() && offered < stated - 4.0 * stated.sqrt();
        let due = if is_held_back { stated } else { offered };
        // The bodies in flight at both ends of the measured time differ by chance.
        let chance = 3.0 * stated_tps.max(1.0).sqrt();
        if due > 0.0 {
            sample.put("carried", (done as f64 / due).min(1.0));
        }
        sample.put("overloaded", f64::from(done as f64 + chance < CARRIED_MIN * due));
    }

    fn rates(&self, sample: &mut Sample, records: &[&BodyRecord], counted: &[&BodyRecord]) {
        let seconds = self.window_s();
        sample.put("posted_tps", counted.len() as f64 / seconds);
        let accepted = counted.iter().filter(|one| one.accepted).count();
        sample.put("accepted_tps", accepted as f64 / seconds);
        let done: Vec<&&BodyRecord> = records
            .iter()
            .filter(|one| one.ended.is_some_and(|ended| self.within(ended)))
            .collect();
        sample.put("final_tps", done.len() as f64 / seconds);
        let [from, _] = self.window;
        let is_early = |at: Time| self.seconds(at) < self.seconds(from) + seconds / 2.0;
        let early = done.iter().filter(|one| one.ended.is_some_and(is_early)).count() as f64;
        sample.put("final_trend", (done.len() as f64 - early) / early);
        let mut by_issuer: BTreeMap<Issuer, f64> = BTreeMap::new();
        for one in &done {
            *by_issuer.entry(one.issuer).or_default() += 1.0;
        }
        let of = |issuer: &Issuer| by_issuer.get(issuer).copied().unwrap_or_default();
        let honest: Vec<f64> = self.groups.honest.iter().map(of).collect();
        sample.put("honest_tps", honest.iter().sum::<f64>() / seconds);
        sample.put("jain", jain(&honest));
        let open = counted.iter().filter(|one| one.ended.is_none()).count();
        sample.put("unfinal", open as f64 / counted.len().max(1) as f64);
        let named = |(number, count): (usize, &f64)| (format!("p{number}"), count / seconds);
        let mut bars: Vec<(String, f64)> = honest.iter().enumerate().map(named).collect();
        let spam = self.groups.spammers.iter().enumerate();
        bars.extend(spam.map(|(number, who)| (format!("spam {number}"), of(who) / seconds)));
        sample.bars.insert("issuer_tps".into(), bars);
        let mut buckets: BTreeMap<u64, f64> = BTreeMap::new();
        for ended in records.iter().filter_map(|one| one.ended) {
            *buckets.entry(ended.since(self.begin).as_millis() / 1_000).or_default() += 1.0;
        }
        let [_, until] = self.window;
        let whole = until.since(self.begin).as_millis() / 1_000;
        let rate =
            |second: u64| [second as f64 + 0.5, buckets.get(&second).copied().unwrap_or_default()];
        sample.series.insert("finality_rate".into(), (0..whole).map(rate).collect());
    }

    fn latencies(&self, sample: &mut Sample, counted: &[&BodyRecord]) {
        let honest_ones: BTreeSet<Issuer> = self.groups.honest.iter().copied().collect();
        let of = |meant: &dyn Fn(Issuer) -> bool| -> Vec<f64> {
            let meant = counted.iter().filter(|one| meant(one.issuer));
            meant.filter_map(|one| one.latency_ms()).collect()
        };
        let is_client = |issuer: Issuer| matches!(issuer, Issuer::Client(_));
        let mut all = of(&|issuer| !is_client(issuer));
        let mut honest = of(&|issuer| honest_ones.contains(&issuer));
        let mut clients = of(&is_client);
        sample.put_tail("finality", &mut all);
        sample.put_tail("honest_finality", &mut honest);
        sample.put_tail("client_finality", &mut clients);
        let quantiles = [
            ("finality_p50_ms", &all, 0.5),
            ("finality_p95_ms", &all, 0.95),
            ("finality_p99_ms", &all, 0.99),
            ("finality_max_ms", &all, 1.0),
            ("honest_p99_ms", &honest, 0.99),
            ("client_p99_ms", &clients, 0.99),
        ];
        for (name, sorted, share) in quantiles {
            sample.put(name, quantile(sorted, share).unwrap_or(f64::NAN));
        }
    }

    fn regions(&self, sample: &mut Sample, parts: &Parts<'_>, counted: &[&BodyRecord]) {
        let Ok(Some(regions)) = setting::regions(parts.net) else { return };
        let mut bars = Vec::new();
        for (number, name) in regions.names().iter().enumerate() {
            let here = counted.iter().filter(|one| regions.region_of(one.node) == number);
            let mut latencies: Vec<f64> = here.filter_map(|one| one.latency_ms()).collect();
            latencies.sort_by(f64::total_cmp);
            if let Some(median) = quantile(&latencies, 0.5) {
                bars.push((name.clone(), median));
            }
        }
        sample.bars.insert("region_p50_ms".into(), bars);
    }

    fn commits(&self, sample: &mut Sample, world: &World) {
        let [from, until] = self.window;
        let longest_gap = |times: &BTreeSet<Time>| {
            let ends = std::iter::once(from).chain(times.iter().copied());
            let next = times.iter().copied().chain([until]);
            ends.zip(next).map(|(one, next)| next.since(one).as_millis()).max().unwrap_or(0)
        };
        let mut gap = 0;
        let mut most = 0;
        let mut anywhere = BTreeSet::new();
        for node in world.live() {
            let reported = node.events().commits.iter().map(|commit| commit.at);
            let times = reported.filter(|at| self.within(*at));
            most = most.max(times.clone().count());
            gap = gap.max(longest_gap(&times.clone().collect()));
            anywhere.extend(times);
        }
        sample.put("standstill_ms", longest_gap(&anywhere) as f64);
        sample.put("commits_per_s", most as f64 / self.window_s());
        sample.put("gap_max_ms", gap as f64);
        let finals = world.finals();
        let outcomes = finals.bodies.keys().filter_map(|body| finals.outcome(body));
        let lost = outcomes.filter(|outcome| *outcome != Outcome::Applied).count();
        sample.put("conflicts", lost as f64);
    }
}

/// Records of all submitted bodies.
fn body_records(world: &World) -> BTreeMap<BodyId, BodyRecord> {
    let mut records: BTreeMap<BodyId, BodyRecord> = BTreeMap::new();
    for submission in world.submissions().values() {
        let one = records.entry(submission.body).or_insert(BodyRecord {
            issuer: submission.issuer,
            node: submission.node,
            made: submission.submitted,
            ended: None,
            accepted: false,
            bytes: submission.bytes,
        });
        if submission.submitted < one.made {
            one.made = submission.submitted;
            one.node = submission.node;
        }
        one.accepted |= submission.attached.is_some();
    }
    let mut first: BTreeMap<BodyId, Time> = BTreeMap::new();
    for (number, node) in honest_nodes(world) {
        for commit in &node.events().commits {
            for leaf in commit.leaves.iter() {
                // A faulty attachment does not decide its body.
                if leaf.outcome.is_void() {
                    continue;
                }
                let at = first.entry(leaf.body).or_insert(commit.at);
                *at = commit.at.min(*at);
                if let Some(one) = records.get_mut(&leaf.body).filter(|one| one.node == number) {
                    one.ended.get_or_insert(commit.at);
                }
            }
        }
    }
    for (body, one) in &mut records {
        if matches!(one.issuer, Issuer::Client(_)) {
            one.ended = first.get(body).copied();
        }
    }
    records
}

/// Honest nodes with their numbers.
fn honest_nodes(world: &World) -> impl Iterator<Item = (usize, &Node)> {
    world.honest_numbers().into_iter().map(|number| (number, world.node(number)))
}

fn traffic(sample: &mut Sample, world: &World, records: &[&BodyRecord]) {
    let done = records.iter().filter(|one| one.ended.is_some()).count() as f64;
    let nodes = world.honest_numbers();
    let mut bytes = 0.0;
    let mut frames = 0.0;
    let mut copies = 0.0;
    let mut kinds: BTreeMap<&str, f64> = BTreeMap::new();
    for node in &nodes {
        let traffic = world.traffic(*node);
        bytes += traffic.total().bytes as f64;
        frames += traffic.total().frames as f64;
        copies += traffic.of("transaction").frames as f64;
        for (kind, count) in traffic.kinds() {
            *kinds.entry(kind).or_default() += count.bytes as f64;
        }
    }
    let each = done * nodes.len() as f64;
    sample.put("bytes_per_tx", bytes / each);
    sample.put("frames_per_tx", frames / each);
    sample.put("copies_per_tx", copies / each);
    let length = records.iter().map(|one| one.bytes as f64).sum::<f64>() / records.len() as f64;
    sample.put("tx_bytes", length);
    sample.put("wire_ratio", bytes / each / length);
    let shares = kinds.into_iter().map(|(kind, of)| (kind.to_owned(), 100.0 * of / bytes));
    let mut shares: Vec<(String, f64)> = shares.filter(|(_, share)| *share >= 0.5).collect();
    shares.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    sample.bars.insert("bytes_by_kind".into(), shares);
}
