//! Deterministic simulation testing: campaigns over seeds with random faults, checked during and
//! after each run.
//!
//! ```text
//! seed -> plan (random) -> world -> checkers -> report, or a violation -> a smaller plan
//! ```

mod agreements;
mod chaos;
mod epochs;
mod far_anchors;
mod finality;
mod link_faults;
mod plan;
mod run;
mod sale;
pub mod seeds;
mod shrink;
mod spread;

#[cfg(test)]
pub(crate) use self::run::probe;
pub use self::{
    plan::{CampaignKind, Options, Plan, PlannedFault, Sensor},
    run::{FailedRun, Report},
    sale::Sale,
    shrink::Shrunk,
};

impl Plan {
    /// The plan of `seed`.
    pub fn draw(campaign: CampaignKind, seed: u64) -> Self {
        match campaign {
            CampaignKind::Spread => spread::draw(seed),
            CampaignKind::Finality => finality::draw(seed),
            CampaignKind::Epochs => epochs::draw(seed),
            CampaignKind::Agreements => agreements::draw(seed),
        }
    }

    /// The plan of a seed of [`CampaignKind::Finality`] without a sale and its outage of the
    /// ledger.
    pub fn unsold(seed: u64) -> Self {
        finality::unsold(seed)
    }
}
