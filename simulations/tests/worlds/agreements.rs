//! Agreements under random faults: some seeds of `dst --campaign agreements`.

use std::collections::BTreeSet;

use weft_sim_network::dst::{CampaignKind, Plan};

/// Seeds that together have all of [`EVENTS`], and kill the mutants of agreements.
const SEEDS: [u64; 8] = [0, 1, 2, 6, 7, 8, 10, 16];

/// Events that must occur in some run; otherwise the campaign does not test them.
const EVENTS: [&str; 54] = [
    "votes before the upgrade",
    "top-ups",
    "replayed after not_member",
    "refused owners",
    "sales",
    "retirements",
    "proposals",
    "acceptances",
    "starts",
    "live readings",
    "readings as evidence",
    "statements",
    "timers",
    "failed timers",
    "votes",
    "expiries",
    "payments",
    "device transfers",
    "grants",
    "notifications",
    "ended without acceptance",
    "ended by a settlement",
    "ended by the ledger",
    "ended by the test module",
    "cold chains fulfilled",
    "cold chains refunded",
    "no_module",
    "no_agreement",
    "bad_evidence",
    "rejected",
    "module_failed",
    "device_locked",
    "attached again after compute_limit",
    "epochs under load",
    "restarted",
    "nodes that pruned",
    "nodes that replayed",
    "jumped by a snapshot",
    "bundles",
    "counts",
    "counts with a consent",
    "ends of counts",
    "offer updates",
    "halts",
    "extensions by a halt",
    "declines",
    "proposals that left the ledger",
    "refused votes of an only party",
    "refused registrations",
    "replayed registrations",
    "reports without fuel",
    "restarts of sequences",
    "range proofs",
    "range proofs after a snapshot",
];

#[test]
#[ignore = "slow"]
fn slow_agreements_end_with_equal_steps_on_all_nodes() {
    let reports = SEEDS.map(|seed| Plan::draw(CampaignKind::Agreements, seed).end().unwrap());
    let counts = reports.iter().flat_map(|report| &report.counts);
    let seen: BTreeSet<&str> = counts.filter(|(_, n)| **n > 0).map(|(name, _)| *name).collect();
    let missing = Vec::from_iter(EVENTS.iter().filter(|name| !seen.contains(**name)));
    assert!(missing.is_empty(), "no run has {missing:?}");
}

/// A node that has just joined acknowledges the registration of the sensor with a stale anchor.
#[test]
fn node_repeats_a_stale_registration() {
    let report = Plan::draw(CampaignKind::Agreements, 584).end().unwrap();
    assert!(report.counts["stale"] > 0);
}

/// A node that handles 500 inputs per second joins under load. Each peer starts with an eager link.
#[test]
#[ignore = "slow"]
fn slow_gossip_does_not_starve_a_state_sync() {
    let report = Plan::draw(CampaignKind::Agreements, 475).end().unwrap();
    assert!(report.counts["jumped by a snapshot"] > 0);
}

/// Five nodes attach a body again after `compute_limit`, and the validators reject the last one.
#[test]
#[ignore = "slow"]
fn slow_redundant_attachment_does_not_outlast_the_run() {
    let report = Plan::draw(CampaignKind::Agreements, 352).end().unwrap();
    assert!(report.counts["attached again after compute_limit"] > 0);
}
