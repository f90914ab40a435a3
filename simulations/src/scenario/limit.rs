//! Limit of a run: the use of each resource in the measured time, and the one that is exhausted.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use weft_core::time::Time;

use super::{sample::Sample, setting::Nodes};
use crate::{
    World,
    world::usage::{Place, Resource, Usage},
};

/// The counters of a world at one time.
#[derive(Clone, Debug)]
pub(super) struct UsageMark {
    pub(super) at: Time,
    usage: Usage,
}

impl UsageMark {
    pub(super) fn of(world: &World) -> Self {
        Self { at: world.now(), usage: world.usage() }
    }

    /// Adds the bars `resource_use` and `limit` for the time since `first`.
    pub(super) fn sample(&self, first: &Self, nodes: &Nodes, sample: &mut Sample) {
        let elapsed_us = self.at.since(first.at).as_millis().max(1) as f64 * 1e3;
        let mut highest: BTreeMap<Resource, (f64, Place)> = BTreeMap::new();
        for (key @ (resource, place), us) in &self.usage {
            let us = us.saturating_sub(first.usage.get(key).copied().unwrap_or(0));
            let percent = (100.0 * us as f64 / elapsed_us).min(100.0);
            if highest.get(resource).is_none_or(|(known, _)| *known < percent) {
                highest.insert(*resource, (percent, *place));
            }
        }
        let bars =
            highest.iter().map(|(resource, (percent, _))| (name(*resource).into(), *percent));
        sample.bars.insert("resource_use".into(), bars.collect());
        highest.retain(|resource, (percent, _)| *percent >= exhausted_percent(*resource));
        // The resources up to the link are independent, so the fullest one counts.
        let fullest = highest.range(..=Resource::Link).max_by(|(_, a), (_, b)| a.0.total_cmp(&b.0));
        if let Some((resource, (percent, place))) = fullest.or(highest.first_key_value()) {
            let place = match *place {
                Place::Node(node) => nodes.name(node),
                Place::Link { from, to } => format!("link {}-{}", nodes.name(from), nodes.name(to)),
            };
            let limit = format!("{} of {place}", name(*resource));
            sample.bars.insert("limit".into(), vec![(limit, *percent)]);
        }
    }
}

/// The exhausted resource of a run, with its use in percent.
pub(super) fn of(sample: &Sample) -> Option<&(String, f64)> {
    sample.bars.get("limit")?.first()
}

const fn name(resource: Resource) -> &'static str {
    match resource {
        Resource::AdmissionRate => "admission rate",
        Resource::Checks => "CPU for checks",
        Resource::Machine => "machine thread",
        Resource::Writer => "writer thread",
        Resource::Uplink => "uplink",
        Resource::Link => "bandwidth",
        Resource::ReceiveWindow => "receive window",
        Resource::CongestionWindow => "congestion window",
        Resource::Syncs => "disk syncs",
        Resource::AdmissionWindow => "admission window",
    }
}

/// The use from which a resource counts as exhausted. Admission keeps the queues short, so a
/// thread or a link that limits the rate still has gaps.
const fn exhausted_percent(resource: Resource) -> f64 {
    match resource {
        Resource::AdmissionRate | Resource::Syncs => 90.0,
        Resource::Checks | Resource::Machine | Resource::Writer => 75.0,
        Resource::Uplink | Resource::Link => 70.0,
        Resource::ReceiveWindow | Resource::CongestionWindow | Resource::AdmissionWindow => 50.0,
    }
}
