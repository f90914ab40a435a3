//! Tests of benchmarks that start their own nodes. They need the program `weft-bench`.

use std::fs;

use serde_json::Value;

use crate::support::{json, run};

#[test]
#[ignore = "needs weft-bench"]
fn pipeline_benchmark_compares_a_node_with_bare_libraries() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--json", "bench", "pipeline", "--count", "1000", "--rounds", "1"];
    let args = [&args[..], &["--bytes", "32", "--dir", "files"]].concat();
    let measured = json(&run(dir.path(), &args).ok());
    assert_eq!((&measured["readings"], &measured["bytes"]), (&1_000.into(), &32.into()));
    for figure in ["bound_us", "node_us", "node_per_second", "ratio"] {
        assert!(measured[figure].as_f64().unwrap() > 0.0, "{measured}");
    }
    assert!(dir.path().join("files/net/node.log").exists(), "what was named is kept");
    run(dir.path(), &args).fails(2, &["files is not empty", "--dir"]);
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_committee_benchmark_keeps_all_readings() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--json", "bench", "committee", "--changes", "2", "--rate", "10"];
    let measured = json(&run(dir.path(), &args).ok());
    assert_eq!(measured["switch"]["count"], 2);
    assert_eq!(measured["readings"]["missing"], 0);
    assert!(measured["finality"]["count"].as_u64() > Some(0), "{measured}");
}

#[test]
#[ignore = "needs weft-bench"]
fn fleet_benchmark_finds_each_reading_of_counted_streams() {
    let dir = tempfile::tempdir().unwrap();
    let line = "--json bench fleet --nodes 1 --sensors 10 --rate 20 --seconds 1 --counted";
    let args = Vec::from_iter(line.split(' ').chain(["--no-influxdb"]));
    let measured = json(&run(dir.path(), &args).ok());
    assert_eq!(measured["readings"], 20);
    assert_eq!(measured["publish_to_provable"]["count"], 20);
    for (figure, part) in [("lasting_bytes", "store"), ("wire_bytes", "api")] {
        assert!(measured[figure][part].as_f64().unwrap() > 20.0, "{figure}: {measured}");
    }
    run(dir.path(), &["bench", "fleet", "--program", "none"]).fails(2, &["none", "--program"]);
}

#[test]
#[ignore = "needs weft-bench"]
fn transfers_benchmark_finds_each_balance() {
    let dir = tempfile::tempdir().unwrap();
    let line = "--json bench transfers --nodes 1 --accounts 70 --count 200";
    let measured = json(&run(dir.path(), &Vec::from_iter(line.split(' '))).ok());
    assert_eq!(measured["accounts"], 70);
    assert!(measured["final_per_second"].as_f64().unwrap() > 0.0, "{measured}");
}

#[test]
#[ignore = "needs weft-bench"]
fn chunks_benchmark_finds_each_reading_and_the_revenue() {
    let dir = tempfile::tempdir().unwrap();
    let line = "--json bench chunks --nodes 1 --buyers 2 --chunks 5";
    let measured = json(&run(dir.path(), &Vec::from_iter(line.split(' '))).ok());
    assert_eq!(measured["revenue"], 30);
    assert!(measured["cpu_us"]["buyers"].as_f64().unwrap() > 0.0, "{measured}");
}

#[test]
#[ignore = "needs weft-bench"]
fn site_benchmark_finds_each_private_reading() {
    let dir = tempfile::tempdir().unwrap();
    let line = "--json bench fleet --site --sensors 5 --rate 20 --seconds 1";
    let measured = json(&run(dir.path(), &Vec::from_iter(line.split(' '))).ok());
    assert_eq!(measured["readings"], 20);
    assert_eq!(measured["publish_to_subscriber"]["count"], 20);
    assert!(measured["lasting_bytes"]["private"].as_f64().unwrap() > 20.0, "{measured}");
    assert_eq!(measured["influxdb"]["publish_to_ack"]["count"] == 20, has_influxdb(), "{measured}");
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_idle_benchmark_measures_a_site_that_works_afterwards() {
    let dir = tempfile::tempdir().unwrap();
    let line = "--json bench fleet --site --idle --sensors 2 --seconds 1";
    let measured = json(&run(dir.path(), &Vec::from_iter(line.split(' '))).ok());
    assert_eq!(measured["event"], "idle_site");
    assert!(measured["memory_mib"]["all"].as_f64().unwrap() > 1.0, "{measured}");
    assert_eq!(measured["to_influxdb"]["memory_mib"].is_f64(), has_influxdb(), "{measured}");
}

fn has_influxdb() -> bool {
    let version = std::process::Command::new("influxd").arg("version").output();
    version.is_ok_and(|version| version.stdout.starts_with(b"InfluxDB v1."))
}

#[test]
#[ignore = "needs weft-bench"]
fn growth_benchmark_compares_two_numbers_of_devices() {
    let dir = tempfile::tempdir().unwrap();
    let out = run(dir.path(), &["--json", "bench", "growth", "--devices", "100"]).ok();
    let sizes = Vec::from_iter(out.lines().map(json).map(|size| size["devices"].clone()));
    assert_eq!(sizes, [10, 100]);
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_growth_benchmark_measures_each_size() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--json", "bench", "growth", "--sizes", "1000,2000", "--idle-seconds", "1"];
    let text = run(dir.path(), &[&args[..], &["--export", "--dir", "files"]].concat()).ok();
    let [small, large, seals] = &text.lines().map(json).collect::<Vec<_>>()[..] else {
        panic!("two sizes and the seals: {text}");
    };
    for (value, stored) in [(small, 1_000), (large, 2_000)] {
        assert_eq!(value["stored"], stored);
        for of in ["cpu", "memory", "disk", "read", "read_at", "start"] {
            assert!(value[of]["ratio"].as_f64().unwrap() > 0.0, "{of}: {value}");
        }
        assert_eq!(value["export"]["rows"], stored);
        assert_eq!(value["read"]["count"], 2_000);
        assert!(value["written"]["ratio"].is_number() && value["idle"].is_object(), "{value}");
    }
    let sent = |value: &Value| value["disk"]["sent_each"].as_f64().unwrap();
    assert!(sent(small) > 2_671.0, "the first readings bring keys with them");
    assert!(sent(large) < sent(small), "and are less of more");
    assert_eq!((&seals["measured"], &seals["bytes"]), (&false.into(), &2_671.into()));
    assert!(dir.path().join("files/net/node.log").exists(), "what was named is kept");
    let wrong = ["bench", "growth", "--sizes", "2000,1000"];
    run(dir.path(), &wrong).fails(2, &["ascending order", "--sizes 10000,100000"]);
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_report_benchmark_writes_text_json_and_chart() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["bench", "report", "--short", "--only", "pipeline", "--dir", "report"];
    let text = run(dir.path(), &args).ok();
    let file = |name: &str| fs::read_to_string(dir.path().join("report").join(name)).unwrap();
    assert_eq!(file("report.txt"), text);
    assert!(text.contains("\n# weft bench pipeline\n") && text.contains("Short run"), "{text}");
    let report: Value = serde_json::from_str(&file("report.json")).unwrap();
    let values = report["benches"].as_array().unwrap();
    assert_eq!(values.len(), 2, "short readings and long ones: {report}");
    for value in values {
        assert_eq!(value["event"], "pipeline", "{report}");
        assert!(value["ratio"].as_f64().unwrap() > 0.0, "{value}");
    }
    assert!(report["machine"].is_object() && report["short"] == true, "{report}");
    let picture = file("report.svg");
    assert!(picture.starts_with("<svg") && picture.contains("verify"), "{picture}");
    run(dir.path(), &args).fails(1, &["cannot create report"]);
    let wrong = ["bench", "report", "--only", "chess"];
    run(dir.path(), &wrong).fails(2, &["chess", "pipeline"]);
}

#[test]
#[ignore = "needs weft-bench"]
fn sync_benchmark_measures_snapshot_and_archive() {
    let dir = tempfile::tempdir().unwrap();
    let text =
        run(dir.path(), &["--json", "bench", "sync", "--count", "500", "--busy-seconds", "1"]).ok();
    let joined: Vec<_> = text.lines().map(json).collect();
    let ways: Vec<_> = joined.iter().map(|value| value["way"].as_str().unwrap()).collect();
    assert_eq!(ways, ["snapshot", "archive"]);
    for value in &joined {
        // The 16 registrations of the accounts are included.
        assert_eq!((&value["stored"], &value["transactions"]), (&500.into(), &500.into()));
        for figure in ["per_second", "node_us", "bound_us", "ratio"] {
            assert!(value[figure].as_f64().unwrap() > 0.0, "{figure}: {value}");
        }
    }
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_network_benchmark_measures_saturation_and_lower_rates() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--json", "bench", "network", "--nodes", "2", "--count", "1000", "--seconds", "1"];
    let measured = json(&run(dir.path(), &[&args[..], &["--dir", "files"]].concat()).ok());
    let steps = measured["steps"].as_array().unwrap();
    let rates: Vec<_> = steps.iter().map(|step| step["knee_percent"].as_u64()).collect();
    assert_eq!(rates, [None, Some(25), Some(50), Some(80), None]);
    assert_eq!(steps[4]["offered_per_second"], 1_000.0);
    for step in steps {
        assert_eq!((&step["final"], &step["refused"]), (&step["sent"], &0.into()), "{step}");
        for figure in ["cpu_us", "ratio", "wire_ratio", "generator_us"] {
            assert!(step[figure].as_f64().unwrap() > 0.0, "{figure}: {step}");
        }
        assert_eq!(step["memory_mib"].as_array().unwrap().len(), 2);
    }
    assert!(measured["knee_per_second"].as_f64().unwrap() > 0.0, "{measured}");
    assert_eq!(steps[0]["p99_ms"], Value::Null, "a full window has no latency");
    assert!(steps[1]["p99_ms"].as_f64().unwrap() > 0.0, "{measured}");
    for group in ["check", "machine", "net_api"] {
        let used = |step: &Value| step["cpu_split_us"][group].as_f64().unwrap();
        assert!(steps.iter().map(used).sum::<f64>() > 0.0, "{group}: {measured}");
    }
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_overload_benchmark_measures_flood_and_attacks() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--json", "bench", "overload", "--nodes", "2", "--count", "1000", "--seconds", "1"];
    let set = ["--set", "machine.take_bytes_per_s=200000", "--dir", "files"];
    let measured = json(&run(dir.path(), &[&args[..], &set].concat()).ok());
    let (flood, forged) = (&measured["flood"], &measured["forged"]);
    assert_eq!(flood["honest_alone"]["final"], flood["honest_alone"]["sent"], "{measured}");
    assert!(flood["sent"].as_u64().unwrap() > 0, "{measured}");
    assert!(flood["p99_ratio"].as_f64().unwrap() > 0.0, "{measured}");
    let peaks = flood["honest"]["memory_peak_mib"].as_array().unwrap();
    assert_eq!(peaks.len(), 2);
    assert!(peaks.iter().all(|peak| peak.as_u64().unwrap() > 0), "{measured}");
    assert!(measured["reattached"]["attachments"].as_u64().unwrap() > 0, "{measured}");
    assert!(forged["closed_after_ms"].as_f64().unwrap() > 0.0, "{measured}");
    let refusals = forged["load"]["refusals"].as_object().unwrap();
    assert!(refusals.keys().any(|labels| labels.contains("seal")), "{measured}");
    assert!(dir.path().join("files/flood.bin").exists(), "what was named is kept");
}

#[test]
#[ignore = "slow, and needs weft-bench"]
fn slow_overload_benchmark_measures_an_attack_on_the_compute_budget() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--json", "bench", "overload", "--compute", "--nodes", "2", "--seconds", "1"];
    let measured = json(&run(dir.path(), &args).ok());
    assert!(measured["sent"].as_u64() > Some(0), "{measured}");
    for kind in ["agreement_readings", "plain_readings"] {
        assert_eq!(measured[kind]["attacked"]["count"], 100, "{measured}");
    }
}
