//! Sizing against measurements, and the verdict on the resource that runs out first.

use crate::{
    report::figures::Figures,
    scenario::{
        campaign::{self, Stop, Unwatched},
        chart, overrides,
        plan::Plan,
        read,
    },
};

fn run(name: &str, sets: &[(&str, &str)]) -> Figures {
    let sets = sets.iter().map(|(path, value)| ((*path).to_owned(), overrides::value(value)));
    let scenario = overrides::fix(&read::open(name).unwrap(), &Vec::from_iter(sets)).unwrap();
    let plan = Plan::new(scenario).unwrap();
    chart::figures(&plan, &campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched), "again")
}

#[test]
fn predictions_match_the_fleet_benchmark_and_fail_without_bundles() {
    let misses = |protocol, duration| {
        let sets = [("sensors", "1000"), ("protocol", protocol), ("duration", duration)];
        let figures = run("fleet-bench", &sets);
        assert!(figures.expectations.len() > 3);
        Vec::from_iter(figures.expectations.into_iter().filter(|result| !result.is_met))
    };
    assert_eq!(misses("8", "18s"), []);
    assert!(misses("7", "4s").iter().any(|miss| miss.text.starts_with("reading_wire_bytes")));
}

#[test]
fn verdict_names_the_resource_that_runs_out_first() {
    for (path, value, expected) in [
        ("fleet.hardware.disk_gb", "1", "the disk of a node does not suffice"),
        ("fleet.hardware.link_mbit", "0.01", "the link of a node does not suffice"),
        ("fleet.hardware.cores", "0.001", "the CPU of a node does not suffice"),
        ("fleet.hardware.disk_gb", "10000", "the disk of a node runs out first"),
        ("costs.store_us", "3000000", "does not make 99 % of"),
    ] {
        let small = [("validators", "1"), ("sensors", "6000"), ("duration", "8s"), (path, value)];
        let figures = run("fleet", &small);
        assert!(figures.notes[1].contains(expected), "{path}: {}", figures.notes[1]);
        let has_headroom = figures.values.iter().any(|it| it.name == "headroom");
        assert_eq!(has_headroom, path != "costs.store_us", "{path}");
    }
}

#[test]
fn a_proof_interval_trades_latency_for_the_traffic_of_rounds() {
    let [public, private] = ["0s", "20s"].map(|interval| {
        let small =
            [("validators", "4"), ("sensors", "200"), ("gateways", "1"), ("duration", "15s")];
        run("fleet", &[&small[..], &[("proof_interval", interval)]].concat())
    });
    let value = |of: &Figures, name| of.values.iter().find(|it| it.name == name).unwrap().mean;
    assert!(public.purpose.contains("4 validators need for 200 sensors"), "{}", public.purpose);
    assert!(public.notes[2].contains("--set fleet.proof_interval"), "{:?}", public.notes);
    assert!(value(&private, "node_traffic_gb") < value(&public, "node_traffic_gb") / 4.0);
    assert!((19_000.0..21_000.0).contains(&value(&private, "reading_p99_ms")));
    assert!(private.expectations.iter().all(|it| it.is_met), "{:?}", private.expectations);
}
