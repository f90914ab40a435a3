//! Tests of `weft dev`, from the banner to the summary.

use std::fs;

use serde_json::Value;

use crate::support::{Process, base_port, json, run};

fn dev(dir: &std::path::Path, port: u16, more: &[&str]) -> Process {
    let port = port.to_string();
    let args = [&["dev", "--json", "--api-port", &port][..], more].concat();
    Process::start(dir, "dev", &args)
}

/// Reads all lines up to the summary. Returns the readings before it.
fn readings(process: &Process) -> (Vec<Value>, Value) {
    let mut readings = Vec::new();
    loop {
        let line = process.json();
        match line["event"].as_str() {
            Some("reading") => readings.push(line),
            Some("market") => {}
            Some("summary") => return (readings, line),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
#[ignore = "long"]
fn readings_arrive_at_the_last_node_and_the_next_run_continues() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port());
    let process = dev(dir.path(), port, &[]);
    let ready = process.json();
    assert_eq!(ready["event"], "ready");
    assert!(ready["ready_ms"].is_u64(), "{ready}");
    let last = ready["nodes"][3]["api"].as_str().unwrap().to_owned();
    assert_eq!(last, format!("http://127.0.0.1:{}", port + 3));

    // Checks the address of the banner: reads from the last node directly.
    let is_of_sensor = |line: &Value| line["reading"]["issuer"] == ready["sensor"]["address"];
    let next_reading = || std::iter::repeat_with(|| process.json()).find(is_of_sensor).unwrap();
    let mut arrived = vec![next_reading()];
    let args = ["tail", "telemetry", "--from", "0", "--limit", "1", "--node", &last];
    let shown: Value = serde_json::from_str(&run(dir.path(), &args).ok()).unwrap();
    assert_eq!(shown["issuer"], ready["sensor"]["address"]);

    arrived.push(next_reading());
    process.send_sigterm();
    let (rest, summary) = readings(&process);
    arrived.extend(rest.into_iter().filter(is_of_sensor));
    assert_eq!(summary["sent"], arrived.len(), "{summary}");
    assert_eq!(summary["sent"], summary["arrived"]);
    assert!(summary["p99_ms"].as_u64() >= summary["p50_ms"].as_u64());
    assert_eq!(summary["sent"], summary["final"]);
    assert!(summary["final_p99_ms"].as_u64() >= summary["final_p50_ms"].as_u64());
    assert_eq!(ready["accounts"][1]["balance"], "100000000000");
    for reading in &arrived {
        let (sent, arrived) = (reading["sent"].as_u64(), reading["arrived"].as_u64());
        assert!(sent <= arrived && reading["delay_ms"].is_u64(), "{reading}");
        assert_eq!(reading["outcome"], "applied", "{reading}");
        assert!(reading["final_ms"].as_u64() >= reading["delay_ms"].as_u64(), "{reading}");
        let telemetry = reading["reading"]["text"].as_str().unwrap();
        assert!(serde_json::from_str::<Value>(telemetry).unwrap().is_object());
    }
    assert!(process.wait().success());

    let process = dev(dir.path(), port, &["--for", "2"]);
    let again = process.json();
    assert_eq!(again["genesis"], ready["genesis"]);
    assert_eq!(again["nodes"][0]["node"], ready["nodes"][0]["node"]);
    assert_eq!(again["gateway"]["token"], ready["gateway"]["token"]);
    let (next, _) = readings(&process);
    let sequence = |reading: &Value| reading["reading"]["sequence"].as_u64();
    let next = next.into_iter().find(is_of_sensor).unwrap();
    assert!(sequence(&next) > sequence(arrived.last().unwrap()), "it counts on");
    assert!(process.wait().success());

    let process = dev(dir.path(), port, &["--for", "1", "--reset"]);
    assert_ne!(process.json()["genesis"], ready["genesis"]);
    assert!(process.wait().success());
}

#[test]
fn prints_commands_to_copy_and_stops_on_a_signal() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port().to_string());
    let args = ["dev", "--nodes", "2", "--dir", "here", "--api-port", &port];
    let process = Process::start(dir.path(), "dev", &args);
    assert!(process.line().starts_with("weft dev: 2 nodes, network "));
    let banner = Vec::from_iter(std::iter::repeat_with(|| process.line()).take(10));
    let export = banner.iter().find(|line| line.contains("export WEFT_NODE=")).unwrap();
    let url = export.trim().strip_prefix("export WEFT_NODE=").unwrap().to_owned();
    assert_eq!(url, format!("http://127.0.0.1:{port}"));
    assert!(banner[9].starts_with("Readings as they arrive at node 1"), "{banner:?}");
    let reading = process.line_with("telemetry #0");
    assert!(reading.starts_with("sent ") && reading.contains("  arrived "), "{reading}");
    // Readings of other issuers are printed as well.
    run(dir.path(), &["post", "hall/temp", "--data", "21.4", "--node", &url]).ok();
    assert!(process.line_with("hall/temp #0").ends_with("  21.4"));
    assert!(process.terminate().success());
}

/// 127.0.0.2 stands for another host: it reaches only a socket on all interfaces.
#[cfg(target_os = "linux")]
#[test]
fn only_lan_admits_other_hosts_and_the_folder_keeps_its_disk_limit() {
    let dir = tempfile::tempdir().unwrap();
    let port = base_port();
    let config = || fs::read_to_string(dir.path().join("weft-dev/node0.toml")).unwrap();
    let other = |local: &Value| {
        local.as_str().unwrap().trim_start_matches("http://").replace("127.0.0.1", "127.0.0.2")
    };

    let process = dev(dir.path(), port, &["--nodes", "1", "--quiet", "--lan"]);
    let ready = process.json();
    let gateway = &ready["gateway"];
    assert!(ready["lan"].is_array(), "{ready}");
    assert!(config().contains("disk_max = \"500MB\"") && !config().contains("0.0.0.0"));
    let token = gateway["token"].as_str().unwrap();
    let posted =
        crate::support::http(&other(&gateway["http"]), "POST", "/up/thermo-1/t", token, "7");
    assert_eq!(posted.unwrap().0 / 100, 2);
    assert!(std::net::TcpStream::connect(other(&gateway["mqtt"])).is_ok());
    let url = format!("http://{}", other(&ready["nodes"][0]["api"]));
    let tail = ["tail", "thermo-1/t", "--from", "0", "--limit", "1", "--node", &url];
    assert_eq!(json(&run(dir.path(), &tail).ok())["text"], "7");
    assert!(process.terminate().success());

    for options in [&["--set", "node.disk_max=2GB"][..], &[]] {
        let process = dev(dir.path(), port, options);
        let ready = process.json();
        assert!(ready["lan"].is_null() && config().contains("disk_max = \"2GB\""), "{ready}");
        for local in
            [&ready["nodes"][0]["api"], &ready["gateway"]["http"], &ready["gateway"]["mqtt"]]
        {
            assert!(std::net::TcpStream::connect(other(local)).is_err(), "{local}");
        }
        assert!(process.terminate().success());
    }
}

/// Another test can take a free port between two runs, so one of the three may differ.
#[test]
fn the_gateway_keeps_its_random_ports() {
    let dir = tempfile::tempdir().unwrap();
    let port = base_port();
    let [first, second] = [(); 2].map(|()| {
        let process = dev(dir.path(), port, &["--nodes", "1", "--quiet"]);
        let gateway = process.json()["gateway"].clone();
        assert!(process.terminate().success());
        gateway
    });
    let kept = ["mqtt", "http", "coap"].into_iter().filter(|name| first[name] == second[name]);
    assert!(kept.count() >= 2, "{first} {second}");
}

#[test]
fn dev_network_avoids_taken_ports() {
    let dir = tempfile::tempdir().unwrap();
    let port = base_port();
    let _taken = std::net::TcpListener::bind(("127.0.0.1", port + 1)).unwrap();
    let process = dev(dir.path(), port, &["--nodes", "2"]);
    let ready = process.json();
    let url = ready["nodes"][0]["api"].as_str().unwrap().to_owned();
    assert_ne!(url, format!("http://127.0.0.1:{port}"));
    assert!(process.errors().contains("taken"), "{}", process.errors());
    process.line_with("\"event\":\"reading\"");
    assert!(process.terminate().success());
}

#[test]
fn refuses_foreign_folders_and_a_second_run() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port());
    fs::create_dir(dir.path().join("thesis")).unwrap();
    fs::write(dir.path().join("thesis/text"), "years").unwrap();
    for reset in [&[][..], &["--reset"]] {
        let args = [&["dev", "--dir", "thesis"][..], reset].concat();
        run(dir.path(), &args).fails(2, &["was not created by `weft dev`", "--dir"]);
        assert_eq!(fs::read_dir(dir.path().join("thesis")).unwrap().count(), 1);
    }
    let process = dev(dir.path(), port, &["--nodes", "1"]);
    process.json();
    run(dir.path(), &["dev", "--reset"]).fails(1, &["another `weft dev` is running", "next:"]);
    assert!(process.terminate().success());
}

#[test]
fn quiet_network_applies_settings_and_keeps_its_banner() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port());
    for setting in ["api.redaers=tokens", "node.data_dir=shared"] {
        let key = setting.split('=').next().unwrap();
        run(dir.path(), &["dev", "--set", setting]).fails(2, &[key]);
    }
    assert!(!dir.path().join("weft-dev").exists());
    let options = ["--nodes", "1", "--quiet", "--set", "api.readers=tokens"];
    let process = dev(dir.path(), port, &options);
    let ready = process.json();
    let read = |name| fs::read_to_string(dir.path().join("weft-dev").join(name)).unwrap();
    assert_eq!(ready["gateway"]["token"], read("thermo-1.token").trim());
    assert!(read("banner.txt").contains(&read("thermo-1.token")));
    assert!(read("node0.toml").contains("readers = \"tokens\""));
    let url = ready["nodes"][0]["api"].as_str().unwrap();
    run(dir.path(), &["tail", "telemetry", "--limit", "1", "--node", url]).fails(4, &["token"]);
    // The offer becomes final after the first reading of the sensor.
    assert_eq!(process.json()["event"], "market");
    assert_eq!(process.kill(), [""; 0]);
}

#[test]
#[ignore = "long"]
fn folder_remembers_protocol_and_nodes() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port());
    for (options, nodes, protocol, note) in [
        ("--nodes 1 --protocol 1", 1, 1, ""),
        ("--quiet", 1, 1, "`weft dev --protocol 8` upgrades it"),
        ("--nodes 2 --protocol 6", 2, 6, ""),
        // The only validator knows a peer that does not run.
        ("--nodes 1 --protocol 4", 1, 6, "runs protocol 6; add --reset"),
        ("--reset --nodes 2", 2, 8, ""),
        ("--nodes 1", 2, 8, "running all 2 validators"),
    ] {
        let process = dev(dir.path(), port, &Vec::from_iter(options.split(' ')));
        let ready = json(&process.line_with("\"ready\""));
        let url = ready["nodes"][0]["api"].as_str().unwrap();
        let network = json(&run(dir.path(), &["committee", "--json", "--node", url]).ok());
        assert_eq!(ready["nodes"].as_array().unwrap().len(), nodes, "{options}");
        assert_eq!(network["config"]["protocol"], protocol, "{options}");
        assert!(process.errors().contains(note), "{options}");
    }
    let limited = ["dev", "--api-port", &port.to_string(), "--set", "machine.protocol_max=6"];
    run(dir.path(), &limited).fails(2, &["set machine.protocol_max to 8"]);
}
