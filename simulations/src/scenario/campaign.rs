//! Runs a plan on several threads.
//!
//! Invariant: the result depends on the plan alone, and samples are in the order of the runs. Only
//! an interruption is visible, as missing runs.

use std::sync::atomic::{AtomicBool, Ordering};

use rayon::prelude::*;
use weft_sim_kernel::trace::Trace;

use crate::scenario::{
    config::Engine,
    on_node, on_tangle,
    plan::{Job, Plan},
    sample::Sample,
};

/// Flag that interrupts a campaign.
#[derive(Debug, Default)]
pub struct Stop(AtomicBool);

impl Stop {
    /// A flag that is not set.
    pub const fn new() -> Self {
        Self(AtomicBool::new(false))
    }

    /// Sets the flag: no further runs start, and current ones end soon.
    pub fn ask(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether the flag is set.
    pub fn is_asked(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Additional data that a run keeps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extras {
    /// A DAG excerpt.
    pub(super) pictured: bool,
    /// A journal of events.
    pub(super) journal: bool,
}

/// Observer of the progress of a campaign.
pub trait Watch: Sync {
    /// A run reached `permille` of its duration. Several runs report in parallel.
    fn moved(&self, job: Job, permille: u64);
    /// A run ended.
    fn ended(&self, job: Job, sample: &Sample);
}

/// An observer that ignores everything.
#[derive(Clone, Copy, Debug)]
pub struct Unwatched;

impl Watch for Unwatched {
    fn moved(&self, _: Job, _: u64) {}
    fn ended(&self, _: Job, _: &Sample) {}
}

/// Runs `jobs` of `plan` on the threads of the current pool.
pub fn run(plan: &Plan, jobs: &[Job], stop: &Stop, watch: &dyn Watch) -> Vec<Sample> {
    // Jobs differ widely in length, so no thread takes several at once.
    let samples = jobs.par_iter().with_max_len(1).filter_map(|job| {
        if stop.is_asked() {
            return None;
        }
        let sample = one(plan, *job, stop, watch)?;
        watch.ended(*job, &sample);
        Some(sample)
    });
    samples.collect()
}

/// Runs one job. `None` if it was stopped before it had a result.
pub fn one(plan: &Plan, job: Job, stop: &Stop, watch: &dyn Watch) -> Option<Sample> {
    let scenario = &plan.points.get(job.point)?.scenario;
    let moved = |permille| watch.moved(job, permille);
    // One excerpt is enough, and only the first run always exists.
    let pictured = plan.jobs.first() == Some(&job);
    let extras = Extras { pictured, journal: pictured && plan.journal };
    let mut sample = match scenario.scenario.engine {
        Engine::Node => on_node::run(scenario, job.seed, extras, stop, &moved),
        Engine::Tangle => on_tangle::run(scenario, job.seed, pictured)?,
    };
    sample.point = job.point;
    sample.seed = job.seed;
    Some(sample)
}

/// A digest over the digests of all runs.
pub fn trace(samples: &[Sample]) -> String {
    let mut trace = Trace::new();
    for sample in samples {
        trace.add(weft_core::time::Time::ZERO, sample.point, sample.trace.as_bytes());
    }
    hex(&trace.digest())
}

/// `bytes` in hexadecimal.
pub(crate) fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
