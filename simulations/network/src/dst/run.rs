//! Runs a plan: first load with faults, then recovery with at most f Byzantine validators, until
//! everything is final and all checkers pass.

use std::{
    collections::BTreeMap,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
};

use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    machine::{Archive, Reads as _},
    outcome::Outcome,
    time::{Span, Time},
    tx::{Payload, SealedBody},
};

use super::{
    agreements, epochs, far_anchors,
    plan::{CampaignKind, Plan},
    sale::RunningSale,
};
use crate::{
    checkers::{Rule, RunOutcome, Violation, agreement, determinism, durability, fairness},
    world::{Node, Posting, World, faults::Fault, measure::Issuer},
};

/// Report of a run without violations.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// Whether the machines had tiny limits, which are hit all the time.
    pub tiny: bool,
    /// Number of nodes at the end.
    pub nodes: usize,
    /// Number of transactions on the first node.
    pub transactions: u64,
    /// Number of delivered frames.
    pub deliveries: u64,
    /// Number of machine steps, and of those caused by a deadline alone.
    pub steps: [u64; 2],
    /// Time from the end of the load until everything was known, or final, on all nodes.
    pub rest_after: Span,
    /// Received transactions per 100 stored ones, duplicates included; the maximum over all nodes.
    /// Arrivals during a frozen clock do not count, because a node needs a timer to prune a link.
    pub copies: u64,
    /// Event counts: frames by type, outcomes, evidence and others.
    pub counts: BTreeMap<&'static str, u64>,
    /// Digest over all deliveries.
    pub trace: [u8; 32],
}

/// Time in which traffic must stay low after everything has settled.
const IDLE_SPAN: Span = Span::from_secs(30);

/// Time for which a probe posts at each honest node.
const PROBE_SPAN: Span = Span::from_secs(3);

/// Maximum time until a reading known to a single honest validator is final, in an idle network.
const PROBE_LATENCY_MAX: Span = Span::from_secs(20);

/// Time without load in which sites come to rest, and their ledger time becomes old.
const TIME_AT_REST: Span = Span::from_secs(55);

/// A run with a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRun {
    /// Outcome.
    pub outcome: RunOutcome,
    /// Description.
    pub what: String,
}

impl From<Violation> for FailedRun {
    fn from(broken: Violation) -> Self {
        Self { outcome: broken.rule.outcome(), what: broken.to_string() }
    }
}

impl fmt::Display for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.outcome, self.what)
    }
}

impl Plan {
    /// Runs the plan. A panic of the node's code counts as a failed run.
    pub fn end(&self) -> Result<Report, FailedRun> {
        match catch_unwind(AssertUnwindSafe(|| self.run())) {
            Ok(ended) => ended.map_err(FailedRun::from),
            Err(cause) => {
                let text = cause.downcast_ref::<String>().map(String::as_str);
                let text = text.or_else(|| cause.downcast_ref::<&str>().copied());
                let what = format!("seed {}: {}", self.seed, text.unwrap_or("no message"));
                Err(FailedRun { outcome: RunOutcome::Panicked, what })
            }
        }
    }

    /// Runs the plan twice; both runs must deliver the same bytes (C6).
    pub fn end_twice(&self) -> Result<Report, FailedRun> {
        let first = self.end()?;
        let second = self.end()?;
        determinism::same_run(self.seed, &first.trace, &second.trace)?;
        Ok(first)
    }

    /// Runs the plan.
    pub fn run(&self) -> Result<Report, Violation> {
        let mut world = self.world();
        if self.is_of_sites() {
            world.run(TIME_AT_REST)?;
        }
        if let Some(sale) = &self.sale {
            return self.run_sale(sale.open(world)?);
        }
        if self.campaign == CampaignKind::Agreements {
            return self.run_agreements(&mut world);
        }
        self.begin(&mut world);
        world.run(self.load)?;
        let loaded = world.now();
        let rested = match self.campaign {
            CampaignKind::Spread => self.spread(&mut world)?,
            CampaignKind::Epochs | CampaignKind::Agreements => {
                epochs::conclude(&mut world, self.patience)?;
                self.finality(&mut world)?
            }
            CampaignKind::Finality => {
                world.check_finality()?;
                heal(&mut world);
                if self.faults.iter().any(|planned| matches!(planned.fault, Fault::Propose(_))) {
                    world.run_until_changed(self.patience)?;
                }
                self.finality(&mut world)?
            }
        };
        with_ranges(self.report(&world, rested.since(loaded)), &mut world)
    }

    /// Runs the plan with a sale, which ends by itself after all faults.
    fn run_sale(&self, mut deal: RunningSale) -> Result<Report, Violation> {
        self.begin(deal.world());
        deal.run(self.load)?;
        let loaded = deal.world().now();
        deal.world().check_finality()?;
        heal(deal.world());
        let traded = deal.end(self.patience)?;
        let rested = self.finality(deal.world())?;
        let mut report = self.report(deal.world(), rested.since(loaded));
        report.counts.extend(traded);
        Ok(report)
    }

    /// Runs the plan with the load of agreements, until all of them have ended.
    fn run_agreements(&self, world: &mut World) -> Result<Report, Violation> {
        let archive = agreements::run(self, world)?;
        let loaded = world.now();
        epochs::conclude(world, self.patience)?;
        world.run_until_final(self.patience)?;
        world.run_until_agreements_end(archive, self.patience)?;
        let rested = self.finality(world)?;
        world.check_agreements(archive)?;
        let mut report = self.report(world, rested.since(loaded));
        report.counts.extend(agreements::counts(world, archive));
        with_ranges(report, world)
    }

    fn spread(&self, world: &mut World) -> Result<Time, Violation> {
        world.run_until_settled(self.patience)?;
        let settled = world.now();
        becomes_idle(world, settled)?;
        world.check_convergence()?;
        Ok(settled)
    }

    fn finality(&self, world: &mut World) -> Result<Time, Violation> {
        world.run_until_final(self.patience)?;
        let finished = world.now();
        if self.is_of_sites() {
            world.run(TIME_AT_REST)?;
        }
        far_anchors::send(world);
        probe(world)?;
        world.run_until_accounts_can_act(self.patience)?;
        world.check_safety()?;
        world.check_final_state()?;
        Ok(finished)
    }

    fn report(&self, world: &World, rest_after: Span) -> Report {
        let mut copies = 0;
        let mut steps = [0, 0];
        for (number, node) in world.nodes().enumerate() {
            let held = node.status().map_or(0, |status| status.next.0).max(1);
            let received = world.traffic(number).of("transaction").frames;
            copies = copies.max(received.saturating_sub(node.received_frozen) * 100 / held);
            let [all, ticks] = steps;
            steps = [all + node.step_stats().steps, ticks + node.step_stats().ticks];
        }
        let (trace, deliveries) = world.trace();
        let first = world.live().next().and_then(Node::status);
        let mut counts = event_counts(world);
        if self.campaign == CampaignKind::Epochs {
            counts.extend(epochs::counts(world));
        }
        Report {
            seed: self.seed,
            tiny: self.options.live_count_max < 1_000,
            nodes: world.nodes().count(),
            transactions: first.map_or(0, |status| status.next.0),
            deliveries,
            steps,
            rest_after,
            copies,
            counts,
            trace,
        }
    }
}

/// Checks the range proofs, and adds the events of protocol 8 to `report`.
fn with_ranges(mut report: Report, world: &mut World) -> Result<Report, Violation> {
    for event in world.check_ranges()? {
        *report.counts.entry(event).or_default() += 1;
    }
    Ok(report)
}

/// Configures an honest peer for each honest node. A node that knows only Byzantine peers would
/// never receive anything.
fn heal(world: &mut World) {
    let honest = world.honest_numbers();
    for (by, to) in honest.iter().skip(1).zip(honest.iter().cycle().take(honest.len() - 1)) {
        world.connect(*by, *to);
    }
}

/// C15: a reading that a single honest validator received becomes final soon, for each validator.
/// C14: validators with equal load get similar shares.
pub(crate) fn probe(world: &mut World) -> Result<(), Violation> {
    let posting = Posting { every: Span::from_millis(500), ..Posting::default() };
    let from = world.now();
    let earlier = world.posters.len();
    for node in world.honest_numbers() {
        world.add_poster(node, posting, PROBE_SPAN);
    }
    let probers = earlier..world.posters.len();
    world.run(PROBE_SPAN)?;
    world.run(Span::from_secs(1))?;
    world.run_until_final(PROBE_LATENCY_MAX).map_err(|broken| match broken.rule {
        Rule::C7Liveness => Violation { rule: Rule::C15Censorship, ..broken },
        _ => broken,
    })?;
    world.run(Span::from_secs(5))?;
    let Some(watch) = world.honest_numbers().first().copied() else { return Ok(()) };
    let shares = world.summary(watch, from, world.now()).by_issuer;
    let share = |poster| shares.get(&Issuer::Poster(poster)).copied().unwrap_or_default();
    fairness::similar_shares(&probers.map(share).collect::<Vec<_>>())
        .map_err(|broken| world.located(&broken))
}

/// After all nodes agree, no node sends a transaction, and little else.
fn becomes_idle(world: &mut World, settled: Time) -> Result<(), Violation> {
    world.run_until(settled + Span::from_secs(5), |_| false)?;
    let nodes: Vec<usize> = (0..world.nodes().count()).collect();
    let before: Vec<_> = nodes.iter().map(|node| world.traffic(*node).clone()).collect();
    world.run(IDLE_SPAN)?;
    let frames_max = 10 * nodes.len() as u64;
    for (node, before) in nodes.into_iter().zip(before) {
        let since = world.traffic(node).since(&before);
        if since.of("transaction").frames > 0 || since.total().frames > frames_max {
            let what = format!("node {node} received {since:?} while idle");
            return Err(world.located(&Violation::new(Rule::C10Bounds, what)));
        }
    }
    Ok(())
}

fn event_counts(world: &World) -> BTreeMap<&'static str, u64> {
    let mut counts: BTreeMap<&'static str, u64> = BTreeMap::new();
    for (number, _) in world.nodes().enumerate() {
        for (kind, count) in world.traffic(number).kinds() {
            *counts.entry(kind).or_default() += count.frames;
        }
    }
    let longest = agreement::longest(world.nodes());
    let leaves = || longest.iter().flat_map(|commit| commit.leaves.iter());
    let failed = leaves().filter(|leaf| leaf.outcome != Outcome::Applied);
    let most = |of: fn(&Node) -> usize| world.nodes().map(of).max().unwrap_or_default() as u64;
    let whole = world.nodes().filter(|node| node.events().is_whole()).count();
    let applied = leaves().filter(|leaf| leaf.outcome == Outcome::Applied);
    counts.extend(market_counts(world, applied.map(|leaf| leaf.body)));
    counts.extend([
        ("commits", longest.len() as u64),
        ("ordered", leaves().count() as u64),
        ("without effect", failed.count() as u64),
        ("stale", most(|node| node.events().stale.len())),
        ("certified", most(|node| usize::try_from(node.events().certified).unwrap_or(usize::MAX))),
        ("convicted", most(|node| node.events().convicted.len())),
        ("reads failed", world.nodes().map(|node| node.events().failed_reads).sum()),
        ("restarted", most(|node| usize::try_from(node.lives()).unwrap_or(usize::MAX)) - 1),
        ("jumped by a snapshot", (world.nodes().count() - whole) as u64),
        ("dropped what was final", most(|node| usize::from(!durability::is_whole(node)))),
    ]);
    counts
}

/// Market operations that took effect, as far as a node still has the bodies.
fn market_counts(world: &World, applied: impl Iterator<Item = BodyId>) -> [(&'static str, u64); 3] {
    let mut opened = 0;
    let mut claimed = 0;
    let mut ended = 0;
    let store = world.live().next().map(Node::store);
    for (store, id) in store.into_iter().cycle().zip(applied) {
        let sealed = store.sealed_body(&id).and_then(|bytes| SealedBody::from_bytes(&bytes).ok());
        match sealed.map(|sealed| sealed.body.payload) {
            Some(Payload::ChannelOpen(_)) => {
                opened += 1;
                ended += u64::from(Archive::new(store).settlement(&id).is_some());
            }
            Some(Payload::ChannelClaim(_)) => claimed += 1,
            _ => {}
        }
    }
    [("channels opened", opened), ("claims", claimed), ("channels ended", ended)]
}
