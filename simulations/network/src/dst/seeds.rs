//! Runs one campaign over recorded plans and over further seeds.
//!
//! `WEFT_SEED` is the first further seed and `WEFT_SEEDS` their number; the defaults are 0 and 20.

use std::ops::Range;

use super::{CampaignKind, Plan, Report};

/// Results of a campaign.
#[derive(Debug)]
pub struct Runs {
    /// Reports of all runs without violations.
    pub reports: Vec<Report>,
    /// Descriptions of all failed runs, one line each.
    pub broken: Vec<String>,
    /// Number of further seeds.
    pub others: u64,
}

/// Runs the `kept` plans and the further seeds. Failed runs are printed at once.
///
/// # Panics
/// A variable is not a number.
pub fn run_all(campaign: CampaignKind, kept: Vec<Plan>) -> Runs {
    let seeds = further_seeds();
    let others = seeds.end - seeds.start;
    let mut runs = Runs { reports: Vec::new(), broken: Vec::new(), others };
    let drawn = seeds.map(|seed| Plan::draw(campaign, seed));
    for plan in kept.into_iter().chain(drawn) {
        match plan.end() {
            Ok(report) => runs.reports.push(report),
            Err(failed) => {
                println!("{failed}");
                runs.broken.push(failed.to_string());
            }
        }
    }
    runs
}

/// The seeds that `WEFT_SEED` and `WEFT_SEEDS` select.
///
/// # Panics
/// A variable is not a number.
pub fn further_seeds() -> Range<u64> {
    let first = number("WEFT_SEED", 0);
    first..first + number("WEFT_SEEDS", 20)
}

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}
