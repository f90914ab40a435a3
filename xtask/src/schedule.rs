//! Schedule of a check: decides which steps run side by side. It starts no program itself.
//!
//! Tests have deadlines, so their expected load stays within the cores of the machine. Linters
//! have none. One of them runs at the lowest priority, and uses the time in which
//! the other steps wait. More would take turns on the cores, and evict each other from the caches.
//!
//! Invariant: while a step is waiting, at least one step runs.

use crate::steps::{Step, Tier};

/// Use of the processor by a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// Idle time only.
    Background,
    /// About this share of a machine with two cores, in percent. Test runners scale with the cores,
    /// so the share holds for larger machines too.
    Share(u32),
}

impl Load {
    /// The step shares the machine only with steps in the background.
    pub(crate) const ALL: Self = Self::Share(100);

    const fn percent(self) -> u32 {
        match self {
            Self::Background => 0,
            Self::Share(percent) => percent,
        }
    }
}

/// Steps that have not ended.
pub(crate) struct Schedule<'a> {
    waiting: Vec<&'a Step>,
    running: Vec<&'a Step>,
}

impl<'a> Schedule<'a> {
    /// Of the steps that can start, the earliest one of `steps` does.
    pub(crate) const fn new(steps: Vec<&'a Step>) -> Self {
        Self { waiting: steps, running: Vec::new() }
    }

    /// Returns a step to start now.
    pub(crate) fn next_start(&mut self) -> Option<&'a Step> {
        let place = self.waiting.iter().position(|step| self.is_ready(step) && self.fits(step))?;
        let step = self.waiting.remove(place);
        self.running.push(step);
        Some(step)
    }

    pub(crate) fn handle_end(&mut self, step: &Step) {
        self.running.retain(|running| running.name != step.name);
    }

    /// Removes and returns the steps that have not started.
    pub(crate) fn cancel(&mut self) -> Vec<&'a Step> {
        std::mem::take(&mut self.waiting)
    }

    /// Removes and returns the steps of the submission tier that have not started.
    pub(crate) fn cancel_submission_tier(&mut self) -> Vec<&'a Step> {
        self.waiting.extract_if(.., |step| matches!(step.tier, Tier::Submission)).collect()
    }

    pub(crate) const fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    fn is_ready(&self, step: &Step) -> bool {
        !self.waiting.iter().chain(&self.running).any(|other| step.follows(other))
    }

    fn fits(&self, step: &Step) -> bool {
        if step.locks_target && self.running.iter().any(|other| other.locks_target) {
            return false;
        }
        let mut loads = self.running.iter().map(|other| other.load);
        match step.load {
            Load::Background => loads.all(|load| load != Load::Background),
            Load::Share(own) => loads.map(Load::percent).sum::<u32>() + own <= Load::ALL.percent(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{DefaultHasher, Hash as _, Hasher as _};

    use super::*;
    use crate::steps::{STEPS, with_artefacts};

    fn draw(seed: u32, step: &Step) -> u64 {
        let mut hasher = DefaultHasher::new();
        (seed, step.name).hash(&mut hasher);
        hasher.finish()
    }

    #[test]
    fn any_selection_runs_whole_in_order_and_within_the_limits() {
        for seed in 0..200 {
            let selected = STEPS.iter().filter(|step| !draw(seed, step).is_multiple_of(3));
            let steps = with_artefacts(&Vec::from_iter(selected));
            let mut schedule = Schedule::new(steps.clone());
            let mut running = Vec::new();
            let mut ended = Vec::new();
            while ended.len() < steps.len() {
                while let Some(step) = schedule.next_start() {
                    let mut earlier = steps.iter().filter(|other| step.follows(other));
                    assert!(earlier.all(|other| ended.contains(&other.name)), "{}", step.name);
                    running.push(step);
                }
                assert!(running.iter().map(|step| step.load.percent()).sum::<u32>() <= 100);
                assert!(running.iter().filter(|step| step.locks_target).count() <= 1);
                running.sort_by_key(|step| draw(seed, step));
                let step = running.pop().expect("steps wait for each other");
                schedule.handle_end(step);
                ended.push(step.name);
            }
            assert!(!schedule.is_running() && schedule.cancel().is_empty());
        }
    }

    #[test]
    fn the_commit_tier_runs_whenever_the_submission_tier_is_cancelled() {
        let selected = STEPS.iter().filter(|step| !matches!(step.tier, Tier::Release));
        let steps = with_artefacts(&Vec::from_iter(selected.filter(|step| !step.is_artefact())));
        for ended_before in 0..steps.len() {
            let mut schedule = Schedule::new(steps.clone());
            let (mut ended, mut cancelled) = (0, Vec::new());
            while let Some(step) = schedule.next_start() {
                schedule.handle_end(step);
                if ended == ended_before {
                    cancelled = schedule.cancel_submission_tier();
                }
                ended += 1;
            }
            assert!(cancelled.iter().all(|step| matches!(step.tier, Tier::Submission)));
            assert_eq!(ended + cancelled.len(), steps.len());
        }
    }
}
