//! Rows E1 to E4 and E7: commit latencies of a committee of real nodes in lock-step.
//!
//! Every message takes δ. Apart from that, only the pause of a round takes time, as short as
//! possible: 1 ms, plus 1 ms until the timer fires. So a round takes δ + 2 ms without transactions.
//! Transactions travel along the gossip tree, over one or two links, and a checkpoint waits for the
//! transactions that it cites.
//!
//! References are derived from the rules in docs/spec/consensus.md. The time of a commit is
//! that of the round before its leader, one round before the leader's own.
//!
//! E3 uses a committee of two, whose tree is one link. In larger committees, transactions do not
//! travel in lock-step.
//!
//! Left out on purpose: E5 and E6, which are bounds (`bounds`); E8, more than f Byzantine
//! validators, which must be detected (`tests/worlds/byzantine_validators.rs`); the mean latency of
//! a single checkpoint (E2), which nodes do not report and which follows from E3 minus half a
//! round.

use weft_core::time::{Span, Time};
use weft_research::validate::{Bench, Row, Target, head, statistics::mean};
use weft_sim_network::world::{
    Links, Posting, Settings, World, faults::Fault, transport::Transport,
};

/// Delay of every message.
pub(super) const DELTA: Span = Span::from_millis(100);

/// Duration of a round beyond the message delay.
pub(super) const PAUSE: Span = Span::from_millis(2);

/// Leader timeout of a round.
pub(super) const PATIENCE: Span = Span::from_millis(300);

/// Time is in whole milliseconds, and a step takes one.
pub(super) const TICKS: f64 = 5.0;

const RULES: &str = "derived from the commit rule; Starfish (ePrint 2025/567), table 2";

/// E1: latency of a leader's checkpoint.
pub(super) fn leaders(bench: &Bench) -> Vec<Row> {
    let mut rows = Vec::new();
    for validators in [4, 7] {
        let heads = vec![(
            head("E1", format!("leader's checkpoint to commit, n={validators}, ms"), RULES),
            Target::Near {
                reference: 3.0f64.mul_add(ms(DELTA), 2.0 * ms(PAUSE)),
                tolerance: TICKS,
            },
        )];
        rows.extend(bench.rows(bench.either(2, 4), heads, |seed| {
            let world = run(seed, validators, &[], false, Span::from_secs(30))?;
            Some(vec![leader_latency(&world) - ms(DELTA) - ms(PAUSE)])
        }));
    }
    rows
}

/// E3: latency of a transaction submitted at a random time of a round: half a round until the next
/// checkpoint, then three or four rounds.
///
/// A transaction that is left to the share of the other validator is cited by a leader one round
/// later. With two validators, half of the transactions take three rounds and half take four, and
/// the last round has no pause: 4.5δ - δ/n.
pub(super) fn transactions(bench: &Bench) -> Vec<Row> {
    let reference = 4.0f64.mul_add(ms(DELTA) + ms(PAUSE), -ms(PAUSE));
    let heads = vec![(
        head("E3", "transaction to commit, mean, n=2, ms", RULES),
        Target::about(reference, 0.02),
    )];
    bench.rows(bench.either(4, 8), heads, |seed| {
        let world = run(seed, 2, &[], true, Span::from_secs(60))?;
        Some(vec![mean(&latencies(&world))])
    })
}

/// E4: a silent leader costs one leader timeout.
pub(super) fn silent_leader(bench: &Bench) -> Vec<Row> {
    let heads = vec![(
        // The minimum: if the crashed validator leads twice in a row, the gap is two rounds longer.
        head("E4", "commit to commit around a silent leader, one of 4 crashed, ms", RULES),
        Target::Near { reference: ms(PATIENCE) + ms(DELTA), tolerance: TICKS },
    )];
    bench.rows(bench.either(2, 4), heads, |seed| {
        let world = run(seed, 4, &[3], false, Span::from_secs(30))?;
        // Excludes commits around the crash itself and before it.
        let reported = times(&world, Span::from_secs(8));
        let gaps = reported.windows(2).filter_map(|pair| {
            let [before, after] = pair else { return None };
            Some(ms(after.since(*before)))
        });
        gaps.filter(|gap| *gap > ms(PATIENCE)).reduce(f64::min).map(|gap| vec![gap])
    })
}

/// E7: f validators crashed.
pub(super) fn crashed(bench: &Bench) -> Vec<Row> {
    let heads = vec![(
        head("E7", "transaction to commit, 2 of 7 crashed / none, mean", "published 490 to 740 ms"),
        // Silent leaders are demoted, so latency does not rise; with fewer nodes the tree is
        // shorter.
        Target::Between(0.8, 1.8),
    )];
    bench.rows(bench.either(2, 4), heads, |seed| {
        let span = Span::from_secs(40);
        let [healthy, hurt] = [&[][..], &[5, 6]].map(|down| run(seed, 7, down, true, span));
        Some(vec![mean(&latencies(&hurt?)) / mean(&latencies(&healthy?))])
    })
}

/// Runs a committee in lock-step. `posts` adds a sensor at each live validator; the validators in
/// `down` crash after five seconds. `None` if an invariant was violated.
fn run(seed: u64, validators: u32, down: &[usize], posts: bool, span: Span) -> Option<World> {
    let mut world = committee(seed, validators, Span::default(), PATIENCE)?;
    let posting = Posting { every: Span::from_millis(190), ..Posting::default() };
    for node in (0..world.honest_numbers().len()).filter(|node| posts && !down.contains(node)) {
        world.add_poster(node, posting, span);
    }
    for node in down {
        world.plan_fault(Span::from_secs(5), Fault::Crash(*node));
    }
    world.run(span).and_then(|()| world.check_finality()).ok()?;
    Some(world)
}

/// A committee whose messages take at most δ, and up to `sooner` less. Only the leader timeout
/// takes time apart from messages.
pub(super) fn committee(seed: u64, validators: u32, sooner: Span, patience: Span) -> Option<World> {
    let mut settings = Settings { validators: validators.into(), ..Settings::new(seed) };
    let delay = Span::from_millis(DELTA.as_millis().saturating_sub(sooner.as_millis()));
    settings.links = Links { delay: [delay, delay], jitter: sooner, ..Links::default() };
    settings.busy = Span::default();
    settings.limits.rounds.min = Span::from_millis(1);
    settings.limits.rounds.idle = Span::from_millis(1);
    settings.limits.rounds.leader_timeout = patience;
    let transport = Transport { window: false, ..Transport::default() };
    let mut world = World::with_transport(settings, &transport);
    world.mesh(usize::try_from(validators).ok()?);
    Some(world)
}

/// Times at which the first node reported each commit, without the first `warmup`.
fn times(world: &World, warmup: Span) -> Vec<Time> {
    let commits = &world.node(0).events().commits;
    let first = commits.first().map_or(Time::ZERO, |commit| commit.at);
    commits.iter().map(|commit| commit.at).filter(|at| at.since(first) > warmup).collect()
}

/// Mean time from the time of a commit to its report, in ms.
fn leader_latency(world: &World) -> f64 {
    let commits = world.node(0).events().commits.iter().skip(10);
    mean(&commits.map(|commit| ms(commit.at.since(commit.record.time))).collect::<Vec<_>>())
}

/// Time from the submission of each transaction to its commit at the same node, in ms.
fn latencies(world: &World) -> Vec<f64> {
    let mut latencies = Vec::new();
    for node in world.nodes() {
        for commit in node.events().commits.iter().skip(20) {
            for leaf in &*commit.leaves {
                let handed = world.finals().submitted.get(&leaf.tx);
                let here = handed.filter(|(_, at)| world.node(*at).id() == node.id());
                latencies.extend(here.map(|(since, _)| ms(commit.at.since(*since))));
            }
        }
    }
    latencies
}

#[allow(clippy::cast_precision_loss, reason = "spans of a simulation are far below 2^53 ms")]
pub(super) fn ms(span: Span) -> f64 {
    span.as_millis() as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::RowStatus;

    #[test]
    #[ignore = "slow"]
    fn slow_committee_latencies_match_the_derived_values() {
        let bench = Bench::brief();
        let rows = [leaders(&bench), transactions(&bench), silent_leader(&bench)];
        for row in rows.into_iter().flatten() {
            assert_eq!(row.status(), RowStatus::Passed, "{row:?}");
        }
    }
}
