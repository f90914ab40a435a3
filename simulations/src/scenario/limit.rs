//! Limit of a run: the use of each resource in the measured time, and the one that is exhausted.

use std::collections::BTreeMap;

use weft_core::time::Time;
use weft_sim_network::{
    World,
    world::usage::{Place, Resource, Usage},
};

use super::{sample::Sample, setting::Nodes};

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

/// A report names the resource whose doubling raises the rate, and only under overload.
#[cfg(test)]
mod tests {
    use crate::{
        report::{figures::Figures, page::page},
        scenario::{
            campaign::{self, Stop, Watch},
            chart,
            plan::{Job, Plan},
            read,
            sample::Sample,
            tests::{figures_of, node, value},
        },
    };

    fn run(settings: &str) -> Figures {
        figures_of(&node(&format!(
            "[time]\nduration = '8s'\nwarmup = '4s'\npatience = '5min'\n{settings}"
        )))
    }

    #[test]
    #[ignore = "slow"]
    fn slow_more_of_the_named_resource_raises_the_saturated_rate() {
        for (limit, key, scarce, doubled) in [
            ("admission rate of v", "[nodes]\ntake_bytes_per_s", 600_000, 1_200_000),
            ("CPU for checks of v", "[costs]\nverify_us", 8_000, 4_000),
            ("machine thread of v", "[costs]\nhandle_us", 6_000, 3_000),
            ("writer thread of v", "[costs]\nstore_us", 10_000, 5_000),
            ("uplink of v", "[net]\nuplink_bytes_per_ms", 750, 1_500),
            ("bandwidth of link v", "[net]\nlink_bytes_per_ms", 250, 500),
        ] {
            let [scarce, doubled] = [scarce, doubled]
                .map(|it| run(&format!("[load]\nsaturate = true\nbytes = 4000\n{key} = {it}\n")));
            assert!(scarce.notes[1].contains(&format!("limit: {limit}")), "{:?}", scarce.notes);
            let gain = value(&doubled, "final_tps") / value(&scarce, "final_tps");
            assert!(gain > 1.4, "{limit}: {gain}");
        }
    }

    #[test]
    fn a_load_that_is_not_carried_is_named_and_its_latencies_are_marked() {
        for (net, waits, limit) in [
            ("loss = 0.0", false, None),
            ("loss = 0.2", false, Some("limit: congestion window of link v")),
            ("uplink_bytes_per_ms = 750", true, Some("limit: uplink of v")),
        ] {
            let load = format!("[load]\ntps = 150\nbytes = 16000\nwaits = {waits}");
            let figures = run(&format!("{load}\n[net]\n{net}\n"));
            let page = page(&figures, &[]);
            for part in
                ["of the load became final in time", "ms, uncalibrated", ">load not carried<"]
            {
                assert_eq!(page.contains(part), limit.is_some(), "{net}: {part}");
            }
            assert!(limit.is_none_or(|limit| page.contains(limit)), "{:?}", figures.notes);
            assert!(!page.contains("raise load.posters"));
        }
    }

    #[test]
    fn a_saturating_load_ends_at_its_steady_rate_or_says_that_it_did_not() {
        let network =
            "[nodes]\nvalidators = 1\ntake_bytes_per_s = 500_000\n[load]\nsaturate = true\n";
        let steady = figures_of(&node(&format!("[time]\nduration = '1h'\n{network}")));
        // A local submission costs a quarter more than its size.
        let bytes_per_s = 1.25 * value(&steady, "final_tps") * value(&steady, "tx_bytes");
        assert!((bytes_per_s / 500_000.0 - 1.0).abs() < 0.03, "{bytes_per_s}");
        assert!(steady.notes[1].contains(" tx/s; limit: admission rate"), "{:?}", steady.notes);
        assert!(steady.notes.concat().contains("Calibration"), "{:?}", steady.notes);
        let percent = value(&steady, "use of admission rate");
        assert!(percent > 90.0 && value(&steady, "use of machine thread") < 50.0);
        let row = format!("<td>admission rate</td><td class=\"number\">{percent:.0} %</td>");
        assert!(page(&steady, &[]).contains(&row));
        assert!(run(network).notes[1].contains("not steady"));
    }

    /// Interrupts a run after a tenth of its duration.
    struct Interrupter(Stop);

    impl Watch for Interrupter {
        fn moved(&self, _: Job, permille: u64) {
            if permille >= 100 {
                self.0.ask();
            }
        }

        fn ended(&self, _: Job, _: &Sample) {}
    }

    #[test]
    fn an_interrupted_run_with_a_full_queue_keeps_its_rate_and_its_limit() {
        let text = node(
            "[time]\nduration = '100s'\nwarmup = '4s'\n[load]\nsaturate = true\nposters = 60\n\
             [nodes]\nvalidators = 1\ntake_bytes_per_s = 100_000\n",
        );
        let plan = Plan::new(read::parse("my.toml", &text).unwrap()).unwrap();
        let watch = Interrupter(Stop::new());
        let figures =
            chart::figures(&plan, &campaign::run(&plan, &plan.jobs, &watch.0, &watch), "");
        let notes = &figures.notes;
        assert!(notes[1].contains("(interrupted); limit: admission rate"), "{notes:?}");
        assert!(page(&figures, &[]).contains("ms, uncalibrated"));
        assert!(value(&figures, "final_tps") > 15.0, "{notes:?}");
        assert!(value(&figures, "standstill_ms") < 2_000.0);
        assert!((1.0..=660.0).contains(&value(&figures, "rejected")), "once per issuer and second");
    }
}
