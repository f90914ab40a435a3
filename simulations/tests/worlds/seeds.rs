//! Deterministic simulation tests: random faults by seed.
//!
//! The checkers must pass for each seed. Coverage and efficiency vary by chance, so the tests
//! assert them for the kept seeds, and efficiency also for the median.
//!
//! To run more seeds, from `WEFT_SEED` on: `WEFT_SEEDS=1000 cargo test -p weft-simulations --test
//! worlds seeds::slow -- --nocapture --include-ignored`

use std::collections::BTreeSet;

use weft_sim_network::dst::{
    CampaignKind, Plan, Report,
    seeds::{Runs, run_all},
};

/// Seeds that failed once, each with the fault that it found.
const FAILED_TO_SPREAD: [u64; 5] = [
    1,  // a page of the plain log without new transactions ended the fetch permanently
    51, // unapproved transactions outside the live DAG were no longer announced
    97, // an attachment whose body arrived otherwise was requested forever
    99, // a group larger than the live DAG: transactions were attached, but not found
    9,  // a restarted node requested its complete history repeatedly
];

/// Failed runs from before the current format of plans are tests of their own in `finality.rs`.
const FAILED_TO_END: [u64; 5] = [
    16,   // a follower outside the gossip tree got no checkpoints in an idle network
    5,    // transactions synced by commits still counted as unordered
    317,  // a syncing node wrote two commits twice, and then never reported them
    1169, // transactions attached during a partition were not announced after the sync
    784,  // the second chain of an equivocator was fetched one round per request
];

/// Failed runs whose plans had no sale.
const FAILED_UNSOLD: [u64; 2] = [
    71, // a follower with only a Byzantine peer; the campaign now adds honest peers;
    // and synced transactions that were attached before their parents
    4253, // a leader of a snapshot that the last leader had not seen was not fetched
];

/// Failed runs with epoch changes.
const FAILED_EPOCHS: [u64; 5] = [
    11,  // the last leader replaced the config that it started
    26,  // the reference ledger refunded a bond by the dust of a later epoch
    268, // a proposal had enough approvals only under later governors, and needed one more
    27,  // a proposal of a round time was malformed at a node with an anchor before the upgrade
    197, // a recovery began while a validator withheld a checkpoint to ask the others
];

/// A seed with most rare events of [`SOMETIMES_FINAL`].
const SHOWS_RARE: u64 = 5006;

/// A seed with a trade that pauses with the ledger.
const SHOWS_PAUSE: u64 = 9;

/// A seed of the epochs campaign with a recovery.
const SHOWS_RECOVERY: u64 = 9;

/// Events that must occur with a kept seed; otherwise the campaign does not test them.
const SOMETIMES_SPREAD: [&str; 13] = [
    "transaction",
    "attachment",
    "have",
    "frontier",
    "prune",
    "graft",
    "peers",
    "get_cone",
    "get_transactions",
    "get_key",
    "key",
    "end",
    "reads failed",
];

const SOMETIMES_FINAL: [&str; 17] = [
    "commits",
    "ordered",
    "without effect",
    "certified",
    "convicted",
    "restarted",
    "get_snapshot",
    "channels opened",
    "claims",
    "channels ended",
    "reads failed",
    "trades",
    "trades that paused with the ledger",
    "trades whose seller lost power",
    "trades whose buyer lost power",
    "trades with a broken connection",
    "trades with complete delivery",
];

/// The clock of node 2 is frozen for 19 s.
#[test]
fn all_nodes_agree_after_a_long_freeze() {
    assert_few_copies(&Plan::draw(CampaignKind::Spread, 1_382_840_363).end().unwrap());
}

#[test]
fn all_bodies_become_final_after_rare_faults() {
    let report = Plan::draw(CampaignKind::Finality, SHOWS_RARE).end().unwrap();
    assert!(report.counts["certified"] > 0);
}

#[test]
fn all_nodes_reach_the_last_epoch_after_a_recovery() {
    let report = Plan::draw(CampaignKind::Epochs, SHOWS_RECOVERY).end().unwrap();
    assert!(report.counts["recoveries"] > 0);
}

#[test]
#[ignore = "slow"]
fn slow_all_nodes_agree_after_random_faults() {
    let kept = FAILED_TO_SPREAD.map(|seed| Plan::draw(CampaignKind::Spread, seed));
    let reports = campaign(CampaignKind::Spread, kept.into(), &SOMETIMES_SPREAD);
    let mut full = Vec::from_iter(reports.iter().filter(|report| !report.tiny));
    full.sort_by_key(|report| report.copies);
    let kept = full.iter().filter(|report| FAILED_TO_SPREAD.contains(&report.seed));
    kept.chain(full.get(full.len() / 2)).for_each(|report| assert_few_copies(report));
}

#[test]
#[ignore = "slow"]
fn slow_all_bodies_become_final_after_random_faults() {
    let draw = |seed| Plan::draw(CampaignKind::Finality, seed);
    let unsold = FAILED_UNSOLD.map(Plan::unsold);
    let kept =
        [&FAILED_TO_END.map(draw)[..], &unsold, &[SHOWS_RARE, SHOWS_PAUSE].map(draw)].concat();
    campaign(CampaignKind::Finality, kept, &SOMETIMES_FINAL);
}

#[test]
#[ignore = "slow"]
fn slow_all_nodes_reach_the_last_epoch_after_random_faults() {
    let kept = FAILED_EPOCHS.into_iter().chain([SHOWS_RECOVERY]);
    let kept = kept.map(|seed| Plan::draw(CampaignKind::Epochs, seed));
    let sometimes = [
        "epochs with one validator",
        "epochs after an upgrade",
        "pending configs replaced",
        "recoveries",
        "bodies of disabled devices",
    ];
    campaign(CampaignKind::Epochs, kept.collect(), &sometimes);
}

#[test]
fn seed_determines_the_run() {
    for campaign in [CampaignKind::Spread, CampaignKind::Finality] {
        let trace = |seed| Plan::draw(campaign, seed).run().unwrap().trace;
        assert_eq!(trace(2), trace(2));
        assert_ne!(trace(2), trace(3));
    }
}

fn assert_few_copies(report: &Report) {
    assert!(report.copies <= 300, "seed {}: {} copies of 100", report.seed, report.copies);
}

fn campaign(campaign: CampaignKind, kept: Vec<Plan>, sometimes: &[&'static str]) -> Vec<Report> {
    let kept_count = kept.len();
    let Runs { reports, broken, .. } = run_all(campaign, kept);
    println!("{}", summary(&reports));
    assert!(broken.is_empty(), "{} runs failed:\n{}", broken.len(), broken.join("\n"));
    let counts = reports[..kept_count].iter().flat_map(|report| &report.counts);
    let seen: BTreeSet<&str> = counts.filter(|(_, n)| **n > 0).map(|(name, _)| *name).collect();
    let missing = Vec::from_iter(sometimes.iter().filter(|name| !seen.contains(**name)));
    assert!(missing.is_empty(), "no kept seed has {missing:?}; keep one that has");
    reports
}

/// Prints two lines: machines with normal limits, and with tiny ones.
fn summary(reports: &[Report]) -> String {
    let line = |tiny: bool| {
        let of_kind: Vec<&Report> = reports.iter().filter(|report| report.tiny == tiny).collect();
        let sum =
            |value: fn(&Report) -> u64| of_kind.iter().map(|report| value(report)).sum::<u64>();
        let spread = |value: fn(&Report) -> u64| {
            let mut values: Vec<u64> = of_kind.iter().map(|report| value(report)).collect();
            values.sort_unstable();
            let at =
                |percent: usize| values.get((values.len().max(1) - 1) * percent / 100).copied();
            [at(50), at(95), at(100)].map(Option::unwrap_or_default)
        };
        let slowest = of_kind.iter().max_by_key(|report| report.rest_after);
        let slowest = slowest.map_or(0, |report| report.seed);
        format!(
            "{} {} runs: {} transactions, {} commits, {} deliveries, {} steps of which {} \
             deadlines; median, 95 % and maximum: settled after {:?} ms (seed {slowest}), {:?} \
             copies of 100",
            of_kind.len(),
            if tiny { "tiny" } else { "full" },
            sum(|report| report.transactions),
            sum(|report| report.counts.get("commits").copied().unwrap_or_default()),
            sum(|report| report.deliveries),
            sum(|report| report.steps[0]),
            sum(|report| report.steps[1]),
            spread(|report| report.rest_after.as_millis()),
            spread(|report| report.copies),
        )
    };
    format!("{}\n{}", line(false), line(true))
}
