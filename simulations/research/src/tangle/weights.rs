//! Samples the growth of cumulative weights.
//!
//! Up to 64 transactions are sampled at a time, one bit each. A transaction inherits the bits of
//! its parents, so one `or` per edge replaces an ancestor search. After the horizon of a batch, the
//! bits are reused for the next batch.
//!
//! Invariant: a bit in `window.marks` belongs to the current batch.

use weft_sim_kernel::random::Seed;

use super::{model::Model, outcome::Weights, window::Window};
use crate::substrate::chance::Chance;

/// Time between two points of a curve, in h.
pub(super) const STEP: f64 = 0.25;

/// Number of transactions sampled at a time.
const BATCH: u32 = 64;

/// Share of new transactions that must approve a transaction for it to count as adapted.
const ADAPTED: f64 = 0.95;

/// One sampled transaction: start, and by step the number of new transactions and of approvers
/// among them.
#[derive(Clone, Debug)]
struct Curve {
    start: f64,
    steps: Vec<[u32; 2]>,
}

/// The sampler.
#[derive(Clone, Debug)]
pub(super) struct WeightSampler {
    steps: usize,
    /// Planned starts, the next one last.
    planned: Vec<f64>,
    /// Start of the current batch, and the length of batches.
    batch: [f64; 2],
    /// Curves of the current batch; the index is the bit.
    active: Vec<Curve>,
    done: Vec<Curve>,
}

/// Time that a batch needs beyond its horizon, so that its samples do not start at once.
pub(super) const SPREAD_MIN: f64 = 1.0;

/// The longest possible horizon for `model`; negative if there is none.
pub(super) fn horizon_max(model: &Model) -> f64 {
    let [from, until] = span(model);
    (until - from) / f64::from(batches(model)) - SPREAD_MIN
}

fn batches(model: &Model) -> u32 {
    model.record.sampled.div_ceil(BATCH).max(1)
}

/// Time span for samples. Its end is reached despite random arrivals.
fn span(model: &Model) -> [f64; 2] {
    let hours = model.hours();
    let doubt = 6.0 * (model.transactions as f64).sqrt() / model.honest_rate();
    [model.record.warm_up * hours, hours - doubt]
}

impl WeightSampler {
    /// A sampler for `model`, whose run must be long enough for its horizon.
    pub(super) fn new(model: &Model, seed: Seed) -> Self {
        let [from, until] = span(model);
        let batches = batches(model);
        let length = (until - from) / f64::from(batches);
        let spread = (length - model.record.horizon).max(0.0);
        let mut chance = Chance::new(seed, "tangle.samples", 0);
        let sampled = model.record.sampled;
        let mut planned: Vec<f64> = (0..sampled)
            .map(|number| {
                let batch = number / BATCH;
                let place = number % BATCH;
                let members = BATCH.min(sampled - batch * BATCH);
                let share = (f64::from(place) + chance.unit()) / f64::from(members);
                from + f64::from(batch) * length + share * spread
            })
            .collect();
        planned.reverse();
        Self {
            steps: super::histogram::bin(model.record.horizon, STEP).max(1),
            planned,
            batch: [from, length],
            active: Vec::new(),
            done: Vec::new(),
        }
    }

    /// Records that `id` was issued: counts it for the current samples, and samples it if one is
    /// due.
    #[inline]
    pub(super) fn handle_issued(&mut self, window: &mut Window, id: u32, now: f64) {
        let [begun, length] = self.batch;
        if now >= begun + length {
            self.batch = [begun + length, length];
            self.done.append(&mut self.active);
            window.marks.clear();
        }
        let mut marks = window.marks.of(id);
        for curve in &mut self.active {
            let step = super::histogram::bin(now - curve.start, STEP);
            if let Some([issued, approving]) = curve.steps.get_mut(step) {
                *issued += 1;
                *approving += u32::from(marks & 1 == 1);
            }
            marks >>= 1;
        }
        let is_due = self.planned.last().is_some_and(|at| *at <= now);
        // The first two transactions may be the pair that lazy transactions approve.
        if is_due && id > 2 && self.active.len() < BATCH as usize {
            self.planned.pop();
            window.marks.set(id, window.marks.of(id) | (1 << self.active.len()));
            self.active.push(Curve { start: now, steps: vec![[0; 2]; self.steps] });
        }
    }

    /// The sampled weights.
    pub(super) fn finish(mut self) -> Weights {
        self.done.append(&mut self.active);
        let count = self.done.len() as f64;
        let mut mean = vec![0.0; self.steps + 1];
        let mut share = vec![0.0; self.steps];
        let mut curves = Vec::new();
        let mut adapted = Vec::new();
        for curve in &self.done {
            let weights = curve.weights();
            for (mean, weight) in mean.iter_mut().zip(&weights) {
                *mean += f64::from(*weight) / count;
            }
            for (share, step) in share.iter_mut().zip(&curve.steps) {
                *share += approving(step) / count;
            }
            let step = curve.steps.iter().position(|step| approving(step) >= ADAPTED);
            adapted.push(step.map(|step| (step as f64 + 1.0) * STEP));
            curves.push(weights);
        }
        Weights { step: STEP, curves, mean, share, adapted }
    }
}

/// Share of approvers among the new transactions of a step; 0 for an empty step.
fn approving([issued, approving]: &[u32; 2]) -> f64 {
    f64::from(*approving) / f64::from((*issued).max(1))
}

impl Curve {
    /// The weight at each step, including the transaction itself.
    fn weights(&self) -> Vec<u32> {
        let mut weight = 1;
        let later = self.steps.iter().map(|[_, approving]| {
            weight += approving;
            weight
        });
        std::iter::once(1).chain(later).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weight_is_the_sum_of_all_approvers() {
        let curve = Curve { start: 0.0, steps: vec![[10, 0], [10, 3], [10, 10]] };
        assert_eq!(curve.weights(), [1, 1, 4, 14]);
    }
}
