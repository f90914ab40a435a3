//! `dst`: deterministic simulation testing, with random faults by seed.
//!
//! Invariant: results are printed in the order of the seeds, whatever the number of threads.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use clap::ValueEnum;
use rayon::prelude::*;
use weft_sim_network::dst::{CampaignKind, FailedRun, Plan, Report};

use crate::{
    cli::{
        exit::{Code, Failure, end, say},
        progress::{Bar, stop_on_interrupt},
    },
    scenario::{campaign::Stop, plan::Shard},
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Campaign to run
    #[arg(long, value_enum, default_value_t = Campaign::Finality)]
    pub(super) campaign: Campaign,
    /// Number of seeds
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Run further seeds for this many minutes
    #[arg(long)]
    minutes: Option<u64>,
    /// Run one shard of the seeds, as 0/4 for the first of four
    #[arg(long)]
    shard: Option<Shard>,
    /// Stop at the first seed that fails
    #[arg(long)]
    until_broken: bool,
}

/// A campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Campaign {
    /// A committee with Byzantine validators, double spends and all kinds of faults
    Finality,
    /// Gossip and catching up without a committee, over many topologies
    Spread,
    /// Changes of committee, parameters and protocol, and recoveries, under all kinds of faults
    Epochs,
    /// Agreements with faulty modules, under faults, epoch changes, pruning and state sync
    Agreements,
}

impl Campaign {
    /// Its name on the command line.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Finality => "finality",
            Self::Spread => "spread",
            Self::Epochs => "epochs",
            Self::Agreements => "agreements",
        }
    }

    /// The plan of `seed`.
    pub(super) fn plan(self, seed: u64) -> Plan {
        let campaign = match self {
            Self::Finality => CampaignKind::Finality,
            Self::Spread => CampaignKind::Spread,
            Self::Epochs => CampaignKind::Epochs,
            Self::Agreements => CampaignKind::Agreements,
        };
        Plan::draw(campaign, seed)
    }
}

/// Number of seeds between two checks of the clock.
const BATCH: u64 = 16;

/// One of this many seeds runs twice, to check that both runs are equal.
const TWICE_EVERY: u64 = 16;

/// Results so far.
#[derive(Default)]
struct Tally {
    passed: usize,
    failed: usize,
    counts: BTreeMap<&'static str, u64>,
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let stop = stop_on_interrupt();
    let deadline = args.minutes.map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
    let bar = Bar::new(usize::try_from(args.seeds).unwrap_or(0));
    let last = args.first.saturating_add(args.seeds);
    let mut next = args.first;
    let mut tally = Tally::default();
    let goes_on = |next: u64, tally: &Tally| match deadline {
        _ if args.until_broken && tally.failed > 0 => false,
        Some(deadline) => Instant::now() < deadline,
        None => next < last,
    };
    while goes_on(next, &tally) && !stop.is_asked() {
        let batch = if deadline.is_some() { next + BATCH } else { (next + BATCH).min(last) };
        for (seed, ended) in batch_of(args, next..batch, stop, &bar) {
            tally.count(args.campaign, seed, ended);
        }
        next = batch;
    }
    bar.clear();
    let Tally { passed, failed, counts } = tally;
    let name = args.campaign.name();
    say(format!("{name} campaign, seeds from {} up to {next}; events of all runs:", args.first));
    let counts: Vec<String> =
        counts.iter().map(|(what, often)| format!("{often} {what}")).collect();
    say(format!("  {}", counts.join(", ")));
    end(passed, failed, Code::Unsafe)
}

type Ended = Option<Result<Report, FailedRun>>;

/// Runs some seeds in parallel and returns their results in the order of the seeds.
fn batch_of(args: &Args, seeds: std::ops::Range<u64>, stop: &Stop, bar: &Bar) -> Vec<(u64, Ended)> {
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let is_ours =
        |seed: &u64| shard.takes(usize::try_from(seed - args.first).unwrap_or(usize::MAX));
    let seeds: Vec<u64> = seeds.filter(is_ours).collect();
    let ended = seeds.par_iter().map(|seed| {
        let plan = args.campaign.plan(*seed);
        let ended = (!stop.is_asked())
            .then(|| if seed % TWICE_EVERY == 0 { plan.end_twice() } else { plan.end() });
        bar.advance(1);
        (*seed, ended)
    });
    ended.collect()
}

impl Tally {
    fn count(&mut self, campaign: Campaign, seed: u64, ended: Ended) {
        match ended {
            None => {}
            Some(Ok(report)) => {
                self.passed += 1;
                for (what, often) in report.counts {
                    *self.counts.entry(what).or_default() += often;
                }
            }
            Some(Err(failed)) => {
                self.failed += 1;
                say(failed);
                let name = campaign.name();
                say(format!("  replay:  replay --campaign {name} --seed {seed}"));
                say(format!("  shrink:  shrink --campaign {name} --seed {seed}"));
            }
        }
    }
}
