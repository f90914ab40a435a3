//! Notes of a report: the modelled costs, and verdicts that are computed from the samples.

use super::{chart::PlanSamples, sizing};
use crate::report::scale::brief;

/// Share of the stated rate that chance does not explain, beyond four standard deviations.
const SHORTFALL_MAX: f64 = 0.01;

impl PlanSamples<'_> {
    /// The costs come first.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.plan.scenario.costs.iter().map(|costs| costs.line()));
        for (index, point) in self.plan.points.iter().enumerate() {
            let value = |name: &str| self.complete_mean(index, name);
            let note = match point.scenario.fleet() {
                Some(fleet) => sizing::verdict(&fleet, &value),
                None => self.shortfall(index),
            };
            let place = point.name();
            let place = if place.is_empty() { place } else { format!("{place}: ") };
            notes.extend(note.map(|note| format!("{place}{note}")));
        }
        notes
    }

    /// A warning if the issuers of a point offered less than the stated load.
    fn shortfall(&self, point: usize) -> Option<String> {
        let scenario = &self.plan.points.get(point)?.scenario;
        let time = scenario.time.as_ref()?;
        let load = scenario.load.as_ref()?;
        let (cause, next) = match load.waits {
            true => {
                ("each body waited for its node", "raise load.posters, or set load.waits = false")
            }
            false => ("their registrations waited", "raise time.warmup, or use fewer issuers"),
        };
        let stated = self.mean(point, "stated_tps")?;
        let offered = self.mean(point, "offered_tps")?;
        let seconds = (time.duration.seconds() - time.warmup.seconds()) * offered.runs as f64;
        let chance = 4.0 / (stated.mean * seconds).sqrt();
        (offered.mean < stated.mean * (1.0 - SHORTFALL_MAX - chance)).then(|| {
            format!(
                "the issuers offered only {} of the stated {} tx/s, because {cause}; {next}",
                brief(offered.mean),
                brief(stated.mean),
            )
        })
    }
}
