//! Minimizes the plan of a failing run by delta debugging (Zeller and Hildebrandt, "Simplifying and
//! Isolating Failure-Inducing Input", IEEE TSE 2002).
//!
//! Removes faults first, then load, nodes and time, as long as the run still fails.
//!
//! Invariant: the result fails with the same outcome as the original plan. Labelled random streams
//! allow this: the remaining parts do not change.

use weft_core::time::Span;

use super::plan::{Plan, PlannedFault};
use crate::checkers::RunOutcome;

/// Minimum time under load.
const LOAD_MIN: Span = Span::from_secs(2);

/// A minimized plan.
#[derive(Debug)]
pub struct Shrunk {
    /// The plan.
    pub plan: Plan,
    /// Number of runs that the search took.
    pub runs: usize,
}

impl Plan {
    /// The smallest plan with the same outcome that is found in `runs_max` runs. `None` if this
    /// plan passes. `tell` receives each smaller plan that still fails.
    pub fn shrink(&self, runs_max: usize, mut tell: impl FnMut(&Self)) -> Option<Shrunk> {
        let outcome =
            |plan: &Self| plan.end().map_or_else(|failed| failed.outcome, |_| RunOutcome::Pass);
        let first = outcome(self);
        if first == RunOutcome::Pass {
            return None;
        }
        let mut fails = |plan: &Self| {
            let still = outcome(plan) == first;
            if still {
                tell(plan);
            }
            still
        };
        Some(shrink(self.clone(), runs_max, &mut fails))
    }

    /// The plan without its last node and all references to it; `None` if only one node is left.
    fn without_last_node(&self) -> Option<Self> {
        let last = self.nodes.checked_sub(1).filter(|last| *last > 0)?;
        let mut plan = Self { nodes: last, ..self.clone() };
        plan.options.validators = plan.options.validators.min(last as u64);
        plan.static_peers.retain(|pair| !pair.contains(&last));
        plan.sensors.retain(|sensor| sensor.at != last);
        plan.sale = plan.sale.filter(|sale| !sale.homes().contains(&last));
        plan.faults.retain(|planned| !planned.fault.names().contains(&last));
        Some(plan)
    }
}

struct Search<'a> {
    plan: Plan,
    runs: usize,
    runs_max: usize,
    fails: &'a mut dyn FnMut(&Plan) -> bool,
}

fn shrink(plan: Plan, runs_max: usize, fails: &mut dyn FnMut(&Plan) -> bool) -> Shrunk {
    let mut search = Search { plan, runs: 0, runs_max, fails };
    loop {
        let before = search.plan.clone();
        search.faults();
        search.load();
        while let Some(smaller) = search.plan.without_last_node()
            && search.takes(smaller)
        {}
        search.time();
        if search.plan == before || search.runs >= runs_max {
            return Shrunk { plan: search.plan, runs: search.runs };
        }
    }
}

impl Search<'_> {
    /// Continues with `smaller` if it still fails.
    fn takes(&mut self, smaller: Plan) -> bool {
        if self.runs >= self.runs_max {
            return false;
        }
        self.runs += 1;
        let still = (self.fails)(&smaller);
        if still {
            self.plan = smaller;
        }
        still
    }

    /// Removes chunks of faults, large ones first.
    fn faults(&mut self) {
        let mut chunk = self.plan.faults.len();
        while chunk > 0 {
            let mut at = 0;
            while at < self.plan.faults.len() {
                let end = (at + chunk).min(self.plan.faults.len());
                let kept: Vec<PlannedFault> = self
                    .plan
                    .faults
                    .iter()
                    .enumerate()
                    .filter(|(index, _)| !(at..end).contains(index))
                    .map(|(_, faults)| faults.clone())
                    .collect();
                if !self.takes(Plan { faults: kept, ..self.plan.clone() }) {
                    at = end;
                }
            }
            chunk /= 2;
        }
    }

    fn load(&mut self) {
        if self.plan.sale.is_some() {
            self.takes(Plan { sale: None, ..self.plan.clone() });
        }
        for index in (0..self.plan.sensors.len()).rev() {
            let mut smaller = self.plan.clone();
            smaller.sensors.remove(index);
            self.takes(smaller);
        }
        // The last client first, because random streams depend on the client's number.
        while !self.plan.clients.is_empty() {
            let mut smaller = self.plan.clone();
            smaller.clients.pop();
            if !self.takes(smaller) {
                break;
            }
        }
    }

    fn time(&mut self) {
        while self.plan.load > LOAD_MIN {
            let load = Span::from_millis(self.plan.load.as_millis() * 2 / 3).max(LOAD_MIN);
            let faults = self.plan.faults.iter().map(|planned| PlannedFault {
                after: planned.after.min(load),
                fault: planned.fault.clone(),
            });
            let smaller = Plan { load, faults: faults.collect(), ..self.plan.clone() };
            if !self.takes(smaller) {
                break;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use super::*;
    use crate::{dst::CampaignKind, world::faults::Fault};

    /// Two faults together cause the failure; everything else is removed.
    #[test]
    fn shrunk_plan_keeps_the_faults_that_matter() {
        let mut plan = Plan { nodes: 5, ..Plan::draw(CampaignKind::Finality, 3) };
        let secs = Span::from_secs;
        for (after, fault) in [(3, Fault::Crash(1)), (4, Fault::Block(0, 1)), (5, Fault::Crash(0))]
        {
            plan.faults.push(PlannedFault { after: secs(after), fault });
        }
        let matters = [Fault::Crash(1), Fault::Block(0, 1)];
        let mut fails = |plan: &Plan| {
            let has = |fault: &Fault| plan.faults.iter().any(|planned| planned.fault == *fault);
            matters.iter().all(has)
        };
        let Shrunk { plan, runs } = shrink(plan, 1_000, &mut fails);
        assert_eq!(plan.faults.len(), 2, "{:?}", plan.faults);
        assert_eq!((plan.nodes, plan.load), (2, LOAD_MIN));
        assert!(plan.sensors.is_empty() && plan.clients.is_empty());
        assert!(runs < 100, "{runs}");
    }

    #[test]
    fn plan_survives_serialization() {
        for campaign in [CampaignKind::Spread, CampaignKind::Finality, CampaignKind::Epochs] {
            for seed in 0..20 {
                let plan = Plan::draw(campaign, seed);
                let text = toml::to_string(&plan).unwrap();
                assert_eq!(toml::from_str::<Plan>(&text).unwrap(), plan);
            }
        }
    }

    #[test]
    fn passing_plan_is_not_shrunk() {
        let mut plan = Plan::draw(CampaignKind::Finality, 3);
        plan.faults.clear();
        plan.load = LOAD_MIN;
        assert!(plan.shrink(10, |_| {}).is_none());
    }
}
