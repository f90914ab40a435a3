//! Tests of the gateway with Debian's mosquitto clients, curl and coap-client.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;
use weft_testing::ChildProcess;

use crate::support::{Ended, Gateway, Nodes, Process, base_port, ended, http, run};

/// Runs a system tool to its end.
fn tool(name: &str, args: &[&str]) -> Ended {
    ended(Command::new(name).args(args))
}

fn port(url: &Value) -> String {
    url.as_str().unwrap().rsplit(':').next().unwrap().to_owned()
}

/// Waits until the node at `url` has a reading of `stream` and returns its text.
fn reading(dir: &Path, stream: &str, url: &str) -> String {
    let args = ["tail", stream, "--from", "0", "--limit", "1", "--node", url];
    let line: Value = serde_json::from_str(&run(dir, &args).ok()).unwrap();
    line["text"].as_str().or(line["data"].as_str()).unwrap().to_owned()
}

#[test]
#[ignore = "needs the clients of mosquitto, curl and coap-client-notls"]
fn standard_clients_post_and_receive_receipts() {
    let dir = tempfile::tempdir().unwrap();
    let api = base_port().to_string();
    let dev = Process::start(dir.path(), "dev", &["dev", "--json", "--api-port", &api]);
    let ready = dev.json();
    let gateway = &ready["gateway"];
    let (mqtt, token) = (port(&gateway["mqtt"]), gateway["token"].as_str().unwrap());
    let last = ready["nodes"][3]["api"].as_str().unwrap();
    let login = ["-p", &mqtt, "-u", "thermo-1", "-P", token];

    // Expects three receipts, one per stage. The subscription must be active before the first
    // reading; stdbuf makes mosquitto_sub print that line immediately.
    let mut command = Command::new("stdbuf");
    command
        .args(["-oL", "mosquitto_sub"])
        .args(login)
        .args(["-t", "dn/thermo-1/rcpt", "-C", "3", "-W", "60", "-d"])
        .stdout(Stdio::piped());
    let mut subscriber = ChildProcess::spawn(&mut command, &dir.path().join("sub.log")).unwrap();
    let (_, output) = subscriber.take_pipes();
    let mut lines = BufReader::new(output.unwrap()).lines();
    lines.by_ref().map_while(Result::ok).find(|line| line.contains("SUBACK")).unwrap();
    let publish = |version: &str, more: &[&str]| {
        let args = [&login[..], &["-V", version, "-q", "1"], more].concat();
        tool("mosquitto_pub", &args)
    };
    publish("mqttv311", &["-t", "up/thermo-1/temp", "-m", "21.4"]).ok();
    assert_eq!(reading(dir.path(), "thermo-1/temp", last), "21.4");
    let states = lines.map_while(Result::ok).filter_map(|line| {
        let receipt: Value = serde_json::from_str(&line).ok()?;
        Some(receipt["state"].as_str()?.to_owned())
    });
    assert_eq!(states.collect::<Vec<_>>(), ["accepted", "attached", "final"]);

    let foreign = publish("mqttv5", &["-t", "up/other/temp", "-m", "1", "-d"]);
    assert!((foreign.out.clone() + &foreign.err).contains("135"), "0x87: {foreign:?}");
    let wrong = ["-p", &mqtt, "-u", "thermo-1", "-P", "no", "-t", "up/thermo-1/t", "-m", "1"];
    for version in ["mqttv311", "mqttv5"] {
        let refused = tool("mosquitto_pub", &[&wrong[..], &["-V", version]].concat());
        assert_ne!(refused.code, 0, "{refused:?}");
    }
    others(dir.path(), gateway, last);
    assert!(dev.terminate().success());
}

/// Posts with curl and coap-client.
fn others(dir: &Path, gateway: &Value, last: &str) {
    let token = gateway["token"].as_str().unwrap();
    let url = format!("{}/up/thermo-1/curl", gateway["http"].as_str().unwrap());
    let header = format!("Authorization: Bearer {token}");
    assert!(tool("curl", &["-sSf", "-H", &header, "-d", "21.5", &url]).ok().contains("accepted"));
    assert_eq!(reading(dir, "thermo-1/curl", last), "21.5");
    let senml = dir.join("senml.cbor");
    std::fs::write(&senml, b"\x81\xa2\x00\x61t\x02\x01").unwrap();
    let url = format!("{}/up/thermo-1/coap?token={token}", gateway["coap"].as_str().unwrap());
    let args = ["-m", "post", "-t", "112", "-f", senml.to_str().unwrap(), &url];
    tool("coap-client-notls", &args).ok();
    assert!(!reading(dir, "thermo-1/coap", last).is_empty());
}

#[test]
#[ignore = "needs mosquitto_pub"]
fn killed_gateway_keeps_acknowledged_messages() {
    publish_across_kills(&[]);
}

#[test]
#[ignore = "needs mosquitto_pub"]
fn killed_gateway_keeps_the_acknowledged_messages_of_open_batches() {
    publish_across_kills(&["--batch"]);
}

/// Checks that each reading of a device with `device_flags` is on the ledger once and in order.
fn publish_across_kills(device_flags: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_all(1);
    let node = nodes.url(0);
    let new = [&["device", "new", "k", "--json"], device_flags].concat();
    let made: Value = serde_json::from_str(&run(dir.path(), &new).ok()).unwrap();
    let token = made["token"].as_str().unwrap();
    let flags = format!("--json --node {node} --set queue.batch_wait_ms=1000");
    let mut sent = Vec::new();
    for round in 0..4 {
        let gateway = Gateway::start(dir.path(), &flags);
        let mqtt = gateway.address("mqtt").replace("127.0.0.1:", "");
        for number in 0..5 {
            let text = format!("{round}.{number}");
            let login = ["-p", &mqtt, "-u", "k", "-P", token, "-q", "1", "-t", "up/k/n", "-m"];
            tool("mosquitto_pub", &[&login[..], &[&text]].concat()).ok();
            sent.push(text);
        }
        gateway.process.kill();
    }
    let gateway = Gateway::start(dir.path(), &flags).process;
    let count = sent.len().to_string();
    let args = ["tail", "k/n", "--from", "0", "--limit", &count, "--node", &node];
    let shown = run(dir.path(), &args).ok();
    let texts = shown.lines().map(|line| {
        let reading: Value = serde_json::from_str(line).unwrap();
        reading["text"].as_str().unwrap().to_owned()
    });
    assert_eq!(texts.collect::<Vec<_>>(), sent);
    assert!(gateway.terminate().success());
    // There are no duplicates: the last reading is followed by the next one that is posted.
    let args = ["post", "k/n", "--data", "after", "--node", &node];
    run(dir.path(), &args).ok();
    let count = (sent.len() + 1).to_string();
    let args = ["tail", "k/n", "--all-issuers", "--from", "0", "--limit", &count, "--node", &node];
    assert!(run(dir.path(), &args).ok().lines().last().unwrap().contains("after"));
}

#[test]
#[ignore = "needs weft-bench"]
fn throughput_benchmark_finds_each_reading_in_a_verified_proof() {
    let dir = tempfile::tempdir().unwrap();
    let bench = ["bench", "gateway", "--json", "--devices", "4", "--seconds", "1"];
    let report = run(dir.path(), &[&bench[..], &["--rate", "400"]].concat()).ok();
    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["acknowledged"], 400, "{report}");
    assert_eq!(report["ack_to_provable"]["count"], 400, "{report}");
    assert!(report["ack_to_verified"]["count"].as_u64() > Some(0), "{report}");
    for fault in ["lost", "doubled", "out_of_order"] {
        assert_eq!(report[fault], 0, "{report}");
    }
    run(dir.path(), &["bench", "gateway", "--streams", "8"]).fails(2, &["--broker"]);
}

#[test]
fn devices_are_created_listed_disabled_and_get_new_tokens() {
    let dir = tempfile::tempdir().unwrap();
    let weft = |args: &[&str]| run(dir.path(), args);
    let made: Value =
        serde_json::from_str(&weft(&["device", "new", "a", "--batch", "--json"]).ok()).unwrap();
    let token = made["token"].as_str().unwrap();
    weft(&["device", "new", "a"]).fails(2, &["device a already exists", "weft device token a"]);
    weft(&["device", "new", "a/b"]).fails(2, &["letters, digits"]);
    weft(&["device", "off", "b"]).fails(2, &["does not contain device b", "weft device list"]);
    weft(&["device", "off", "a"]).ok();
    let listed: Value = serde_json::from_str(&weft(&["device", "list", "--json"]).ok()).unwrap();
    assert_eq!((&listed["enabled"], &listed["batch"]), (&false.into(), &true.into()));
    let file = std::fs::read_to_string(dir.path().join("devices.toml")).unwrap();
    assert!(!file.contains(token));
    weft(&["device", "on", "a"]).ok();
    assert!(!weft(&["device", "token", "a"]).ok().contains(token));
}

#[test]
fn the_device_list_shows_the_last_messages_at_a_gateway() {
    let dir = tempfile::tempdir().unwrap();
    let weft = |args: &[&str]| run(dir.path(), args);
    let made: Value = serde_json::from_str(&weft(&["device", "new", "a", "--json"]).ok()).unwrap();
    assert!(weft(&["device", "new", "b"]).ok().contains(made["file"].as_str().unwrap()));
    let (gateway, address) = Gateway::start(dir.path(), "--json --node 127.0.0.1:1").with_http();
    let url = format!("http://{address}");
    let token = made["token"].as_str().unwrap();
    let upload = format!("/up/a/t?token={token}&v=1");
    assert_eq!(http(&address, "GET", &upload, token, "").unwrap().0 / 100, 2);
    for file in ["devices.toml", "on-another-machine.toml"] {
        let listed = weft(&["device", "list", "--gateway", &url, "--devices", file]).ok();
        assert!(listed.starts_with("a  on   last message 2"), "{listed}");
        assert!(listed.contains("b  on   no message yet"), "{listed}");
    }
    assert!(gateway.terminate().success());
    weft(&["device", "list", "--gateway", &url]).fails(3, &["cannot query the gateway", &url]);
}

/// Starts a gateway with further `flags`, and returns it with its HTTP address.
fn start_gateway(nodes: &Nodes, flags: &str) -> (Process, String) {
    Gateway::start(nodes.dir(), &format!("--json --node {} {flags}", nodes.url(0))).with_http()
}

#[test]
fn masked_values_cause_one_warning_per_stream_up_to_a_limit_per_device() {
    let nodes = Nodes::start_all(1);
    let [flood, door] = ["flood", "door"].map(|name| {
        let made = run(nodes.dir(), &["device", "new", name, "--json"]).ok();
        serde_json::from_str::<Value>(&made).unwrap()["token"].as_str().unwrap().to_owned()
    });
    let (gateway, address) = start_gateway(&nodes, "");
    let send = |method: &str, path: &str, token: &str, body: &str| {
        let (status, answer) = http(&address, method, &format!("/up/{path}"), token, body).unwrap();
        assert_eq!(status / 100, 2, "{path}: {answer}");
    };
    for number in 0..66 {
        send("POST", &format!("flood/{number}"), &flood, r#"{"pincode":907856341}"#);
    }
    for _ in 0..2 {
        send("POST", "door/json", &door, r#"{"action_code":907856341}"#);
        send("POST", "door/form", &door, "user_code=907856341&t=1");
        send("POST", "door/query?pincode=907856341&t=1", &door, "");
        send("GET", &format!("door/get?token={door}&pincode=907856341&t=1"), "", "");
        send("GET", &format!("door/login?password={door}&t=1"), "", "");
        send("POST", "door/plain", &door, r#"{"transaction_code":7}"#);
    }
    assert!(gateway.terminate().success());

    let log = std::fs::read_to_string(nodes.dir().join("gateway.log")).unwrap();
    let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("rename its field")));
    let count = |stream: &str| warnings.iter().filter(|line| line.contains(stream)).count();
    assert_eq!(count("flood/"), 64, "{log}");
    assert_eq!(["door/json", "door/form", "door/query", "door/get"].map(count), [1; 4], "{log}");
    assert_eq!(count("door/"), 4, "{log}");
    assert!(!log.contains("907856341") && !log.contains(&door), "{log}");
}

#[test]
fn web_origins_count_under_both_names_of_their_setting() {
    let nodes = Nodes::start_all(1);
    run(nodes.dir(), &["device", "new", "a"]).ok();
    let settings =
        "--set=http.cors_origins=https://new.test --set=devices.cors_origins=https://old.test";
    let (gateway, address) = start_gateway(&nodes, settings);
    for (name, status) in [("new", "204"), ("old", "204"), ("other", "405")] {
        let mut stream = TcpStream::connect(&address).unwrap();
        let origin = format!("Origin: https://{name}.test");
        write!(stream, "OPTIONS /up/a/t HTTP/1.1\r\nHost: gateway\r\n{origin}\r\n\r\n").unwrap();
        let answer = BufReader::new(stream).lines().next().unwrap().unwrap();
        assert!(answer.contains(status), "{name}: {answer}");
    }
    assert!(gateway.terminate().success());
}
