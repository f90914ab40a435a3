//! Rows E5 and E6: upper bounds of the commit latency under jitter up to δ, and with one Byzantine
//! validator.
//!
//! A row shows the maximum over all seeds, not a mean.
//!
//! The published bounds (Starfish, ePrint 2025/567, table 2: 6δ to 7δ, and 12δ + 4Δ with a timeout
//! of 2Δ) are for a protocol that counts from the leader's checkpoint, never changes its schedule
//! and pushes all referenced blocks. The bounds here are derived from the rules in
//! docs/spec/consensus.md. Latency counts from the time of a commit, the median of the round before
//! its leader R, until a node reports the commit.
//!
//! **Rounds.** Let D be the time within which all honest validators accept what one of them
//! accepted, p the pause and P the leader timeout, P >= 2D. A validator creates a checkpoint of a
//! round by (C1) or (C3) from data that all others have D later, so the others follow within D + p.
//! No timeout of an honest leader expires, and all vote for the leader. So a round takes at most D
//! + p; where a slot has votes of both kinds, the next two rounds may take D + P.
//!
//! **All honest (E5, D = δ).** R - 1 is complete D + p after its median, R + 2 three rounds later,
//! and all nodes have R + 2 after D: 5δ + 4p. Votes split only at a schedule change: the
//! checkpoints of the round after the last leader of a schedule are voted on before the next leader
//! is known. That slot is decided by the slot three rounds later, whose commit is complete three
//! rounds later than the slot's own would be, and one of these rounds takes P: 8δ + 6p + P. The
//! next three slots wait for it.
//!
//! **One Byzantine validator (E6).** It leads once in a cycle, so of slots three rounds apart it
//! leads at most two, around the end of a cycle. The next slot, R + 6, is decided by R + 8 and
//! decides both. From the median of R - 1, one round completes R - 1, nine more lead to R + 8, four
//! of which take P instead of p, and D follows: 11D + 6p + 4P. If R is the last leader of a
//! schedule, the leaders up to R + 7 were unknown: R + 1 waits for R + 4, R + 4 for R + 7 and R +
//! 10. The Byzantine validator may lead R + 10 again, which is then decided by R + 15. Three more
//! rounds take P: 17D + 9p + 7P, which includes the longest time without a commit. A validator that
//! withholds referenced checkpoints makes D = 3δ plus the delay before a fetch: announcement,
//! request, response.
//!
//! Left out on purpose: a network that reorders messages by content. Delays are random here, so a
//! row that passes proves no bound; a row that fails disproves it.

use weft_core::{params::SCHEDULE_LEADERS, time::Span};
use weft_research::validate::{Bench, Head, Row, Target, head, statistics::mean};
use weft_sim_network::world::{
    World, byzantine_validator::Behaviour, events::Commit, faults::Fault,
};

use super::committee::{DELTA, PATIENCE, PAUSE, TICKS, committee, ms};

const RULES: &str = "derived from the pacemaker; cf. Starfish (ePrint 2025/567), table 2";

/// Time for a missing checkpoint to arrive before it is fetched.
const FETCH_DELAY: Span = Span::from_millis(30);

/// Number of slots after a schedule change that may wait for a slot whose leader was unknown at the
/// vote: with all validators honest, and with one Byzantine validator.
const BEHIND_CHANGE: [u64; 2] = [4, 10];

/// The bound for given numbers of dissemination delays, pauses and leader timeouts.
fn bound(reach: Span, patience: Span, [reaches, pauses, patiences]: [f64; 3]) -> f64 {
    reaches.mul_add(ms(reach), pauses.mul_add(ms(PAUSE), patiences.mul_add(ms(patience), TICKS)))
}

/// E5: all validators are honest, and messages take from δ/2 to δ.
pub(super) fn asynchrony(bench: &Bench) -> Vec<Row> {
    let half = Span::from_millis(DELTA.as_millis() / 2);
    let row = |what: &str, limit: f64| {
        let quantity = format!("commit under jitter up to δ, n=4, {what}, ms");
        (head("E5", quantity, RULES), Target::Between(ms(DELTA), limit))
    };
    let at_most = |counts| bound(DELTA, PATIENCE, counts);
    let heads = vec![
        row("mean", at_most([16.0 / 3.0, 0.0, 0.0])),
        row("worst", at_most([5.0, 4.0, 0.0])),
        row("worst after a new schedule", at_most([8.0, 6.0, 1.0])),
    ];
    worst_of(bench.either(2, 8), heads, bench, |seed| {
        let mut world = committee(seed, 4, half, PATIENCE)?;
        world.run(Span::from_secs(30)).and_then(|()| world.check_finality()).ok()?;
        let (after, others): (Vec<&Commit>, Vec<&Commit>) =
            commits(&world).partition(|commit| is_behind_change(commit, BEHIND_CHANGE[0]));
        let [after, others] = [after, others].map(|commits| latencies(&commits));
        Some(vec![mean(&[&after[..], &others].concat()), worst(&others), worst(&after)])
    })
}

/// E6: one of seven validators withholds, delays or duplicates its checkpoints.
pub(super) fn one_byzantine(bench: &Bench) -> Vec<Row> {
    let fetched = Span::from_millis(3 * DELTA.as_millis() + FETCH_DELAY.as_millis());
    let behaviours = [
        ("silent", Behaviour::Silent, DELTA),
        ("late", Behaviour::Late(Span::from_millis(250)), DELTA),
        ("withholding", Behaviour::Withholding, fetched),
        ("many-faced", Behaviour::Equivocating, fetched),
    ];
    let rows = behaviours.into_iter().flat_map(|(name, behaviour, reach)| {
        let patience = PATIENCE.max(Span::from_millis(2 * reach.as_millis()));
        let row = |what: &str, counts| {
            let quantity = format!("commit, one of 7 {name}, {what}, ms");
            let limit = bound(reach, patience, counts);
            (head("E6", quantity, RULES), Target::Between(ms(DELTA), limit))
        };
        let heads = vec![
            row("worst", [11.0, 6.0, 4.0]),
            row("longest time without a commit", [17.0, 9.0, 7.0]),
        ];
        worst_of(bench.either(2, 8), heads, bench, move |seed| {
            let mut world = committee(seed, 7, Span::default(), patience)?;
            world.plan_fault(Span::from_secs(3), Fault::Corrupt(6, behaviour));
            world.run(Span::from_secs(20)).and_then(|()| world.check_finality()).ok()?;
            let reported: Vec<&Commit> = commits(&world).collect();
            let of_one = |commit: &&Commit| !is_behind_change(commit, BEHIND_CHANGE[1]);
            let of_one: Vec<&Commit> = reported.iter().copied().filter(of_one).collect();
            Some(vec![worst(&latencies(&of_one)), longest_gap(&world, &reported)])
        })
    });
    rows.collect()
}

/// One row per head with the maximum over all seeds.
fn worst_of(
    seeds: u32,
    heads: Vec<(Head, Target)>,
    bench: &Bench,
    values: impl Fn(u64) -> Option<Vec<f64>> + Sync,
) -> Vec<Row> {
    let rows = bench.rows(1, heads, |_| {
        let each: Option<Vec<Vec<f64>>> = (0..u64::from(seeds)).map(&values).collect();
        // `max` would skip a seed without a value.
        let each = each.filter(|each| each.iter().flatten().all(|value| !value.is_nan()));
        each?.into_iter().reduce(|one, other| {
            one.into_iter().zip(other).map(|(one, other)| one.max(other)).collect()
        })
    });
    rows.into_iter().map(|row| Row { seeds, ..row }).collect()
}

/// Commits that the first node reported, without the first ten.
fn commits(world: &World) -> impl Iterator<Item = &Commit> {
    world.node(0).events().commits.iter().skip(10)
}

/// Whether votes for the commit, or for a slot that it waits for, were cast before its schedule was
/// known. Without transactions each leader has one commit.
fn is_behind_change(commit: &Commit, slots: u64) -> bool {
    (1..=slots).contains(&(commit.record.index.0 % SCHEDULE_LEADERS))
}

/// From the time of each commit to its report, in ms.
fn latencies(commits: &[&Commit]) -> Vec<f64> {
    commits.iter().map(|commit| ms(commit.at.since(commit.record.time))).collect()
}

/// The longest time without a commit, in ms. The next commit is at most three slots later, so it
/// counts from a time at which the previous one was not reported.
fn longest_gap(world: &World, reported: &[&Commit]) -> f64 {
    let ends = reported.iter().map(|commit| commit.at).skip(1).chain([world.now()]);
    reported.iter().zip(ends).map(|(commit, next)| ms(next.since(commit.at))).fold(0.0, f64::max)
}

fn worst(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}
