//! Link faults that consist of many single ones: blocked one by one, or flapping.

use weft_core::time::Span;

use super::{
    chaos::{self, between},
    plan::PlannedFault,
};
use crate::{
    kernel::random::Dice,
    world::{World, faults::Fault},
};

/// Blocks all links between `side` and `others` one by one, and then unblocks them one by one in
/// another order, within a time span.
pub(super) fn swizzle(
    dice: &mut Dice,
    side: &[usize],
    others: &[usize],
    [from, to]: [Span; 2],
) -> Vec<PlannedFault> {
    let pairs = side.iter().flat_map(|a| others.iter().map(move |b| (*a, *b)));
    let mut directions: Vec<[usize; 2]> = pairs.flat_map(|(a, b)| [[a, b], [b, a]]).collect();
    let middle = Span::from_millis(from.as_millis().midpoint(to.as_millis()));
    let mut drawn = Vec::new();
    for (begin, end, clogs) in [(from, middle, true), (middle, to, false)] {
        dice.shuffle(&mut directions);
        let length = between(begin, end).as_millis();
        for (step, [a, b]) in (1..).zip(&directions) {
            let after = begin.as_millis() + length * step / directions.len() as u64;
            let fault = if clogs { Fault::Block(*a, *b) } else { Fault::Unblock(*a, *b) };
            drawn.push(PlannedFault { after: Span::from_millis(after), fault });
        }
    }
    drawn
}

/// Alternately blocks and unblocks the link between `a` and `b`, each for `half`, within a time
/// span. The link is unblocked at the end.
pub(super) fn flap([a, b]: [usize; 2], [from, to]: [Span; 2], half: Span) -> Vec<PlannedFault> {
    let step = half.as_millis().max(1);
    let later = |at: Span| Span::from_millis(at.as_millis() + step);
    let mut drawn = Vec::new();
    let mut at = from;
    while at < to {
        for (x, y) in [(a, b), (b, a)] {
            drawn.push(PlannedFault { after: at, fault: Fault::Block(x, y) });
            drawn.push(PlannedFault { after: later(at).min(to), fault: Fault::Unblock(x, y) });
        }
        at = later(later(at));
    }
    drawn
}

impl World {
    /// Schedules random faults for `span`.
    pub fn chaos(&mut self, span: Span) {
        let nodes = self.honest_numbers().len();
        self.plan_all(chaos::draw(self.seed.dice("chaos", 0), nodes, span));
    }

    /// Blocks all links of the nodes in `side` one by one, and then unblocks them one by one in
    /// another order, within a time span from now on. `chance` determines both orders.
    pub fn swizzle(&mut self, side: &[usize], within: [Span; 2], chance: u64) {
        let parties = 0..self.parties.len();
        let others: Vec<usize> = parties.filter(|number| !side.contains(number)).collect();
        self.plan_all(swizzle(&mut self.seed.dice("swizzle", chance), side, &others, within));
    }

    /// Alternately blocks and unblocks the link of a pair, each for `half`, within a time span from
    /// now on. The link is unblocked at the end.
    pub fn flap(&mut self, pair: [usize; 2], within: [Span; 2], half: Span) {
        self.plan_all(flap(pair, within, half));
    }

    fn plan_all(&mut self, faults: Vec<PlannedFault>) {
        for PlannedFault { after, fault } in faults {
            self.plan_fault(after, fault);
        }
    }
}
