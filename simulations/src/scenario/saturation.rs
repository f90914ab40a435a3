//! Steady state of a saturating load: divides a run into periods, until its rate settles.
//!
//! The admission window and the congestion windows open gradually, so no fixed warm-up fits all
//! networks. Periods are short at a high rate, where each simulated second is expensive. A
//! longer run compares more periods, so that the bursts of an uneven rate even out.

use std::ops::RangeInclusive;

use weft_core::time::Span;
use weft_sim_network::{Node, World};

use super::limit::UsageMark;

/// A period ends after this time if it has enough transactions, and else after the longer time.
const PERIOD_MIN: Span = Span::from_secs(2);
const PERIOD_MAX: Span = Span::from_secs(10);
const PERIOD_TRANSACTIONS: f64 = 4_000.0;

/// Ratios of the rates of both halves of the measured time that count as steady.
const STEADY: RangeInclusive<f64> = 0.9..=1.07;

/// The begin of a period.
struct Boundary {
    mark: UsageMark,
    /// Committed transactions, as the mean over the nodes.
    committed: f64,
}

/// The periods after the warm-up.
#[derive(Default)]
pub(super) struct Saturation {
    boundaries: Vec<Boundary>,
}

impl Saturation {
    pub(super) fn look(&mut self, world: &World) {
        let of_node = |node: &Node| -> usize {
            node.events().commits.iter().map(|commit| commit.leaves.len()).sum()
        };
        let total: usize = world.nodes().map(of_node).sum();
        let committed = total as f64 / world.nodes().count() as f64;
        let is_due = self.boundaries.last().is_none_or(|last| {
            let is_full = committed - last.committed >= PERIOD_TRANSACTIONS;
            world.now().since(last.mark.at) >= if is_full { PERIOD_MIN } else { PERIOD_MAX }
        });
        if is_due {
            self.boundaries.push(Boundary { mark: UsageMark::of(world), committed });
        }
    }

    /// The begin of the last two thirds of the periods, if both thirds have the same rate.
    pub(super) fn steady_since(&self) -> Option<&UsageMark> {
        let third = (self.boundaries.len() / 3).max(1);
        let mut newest = self.boundaries.iter().rev().step_by(third);
        let last = newest.next()?;
        let middle = newest.next()?;
        let first = newest.next()?;
        let rate = |from: &Boundary, to: &Boundary| {
            (to.committed - from.committed) / to.mark.at.since(from.mark.at).as_millis() as f64
        };
        STEADY.contains(&(rate(middle, last) / rate(first, middle))).then_some(&first.mark)
    }
}
