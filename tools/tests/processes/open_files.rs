//! Gateway and node with more connections than the limit of open files allows.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    path::Path,
    process::Command,
};

use crate::support::{DEADLINE, Nodes, Process, base_port, http, json, run};

/// More connections than 256 files allow, and fewer than the 1,024 that a test may have.
const CONNECTIONS: usize = 300;

/// Starts `weft` after the shell command `limits`.
fn start(dir: &Path, limits: &str, args: &[&str]) -> Process {
    let mut command = Command::new("/bin/sh");
    command.current_dir(dir).env_clear().env("HOME", dir);
    command.args(["-c", &format!("{limits} && exec \"$0\" \"$@\""), env!("CARGO_BIN_EXE_weft")]);
    command.args(args);
    Process::spawn(dir, "limited", command)
}

/// Returns a gateway without a node, its addresses for MQTT and HTTP, and the token of `d`.
fn gateway(dir: &Path, limits: &str) -> (Process, [String; 3]) {
    let device = json(&run(dir, &["device", "new", "d", "--json"]).ok());
    let node = format!("--node=http://127.0.0.1:{}", base_port());
    let [mqtt, http, coap] =
        ["mqtt", "http", "coap"].map(|name| format!("--set={name}.listen=127.0.0.1:0"));
    let process = start(dir, limits, &["gateway", "--json", &node, &mqtt, &http, &coap]);
    let ready = process.json();
    let texts = [&ready["mqtt"], &ready["http"], &device["token"]];
    (process, texts.map(|text| text.as_str().unwrap().replace("http://", "")))
}

fn open(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

/// Sends an MQTT packet of less than 128 bytes, and returns the answer of 4 bytes.
fn exchange(mut link: &TcpStream, kind: u8, texts: &[&str], after_first: &[u8]) -> Option<[u8; 4]> {
    let mut body = Vec::new();
    for (index, text) in texts.iter().enumerate() {
        body.extend(u16::try_from(text.len()).unwrap().to_be_bytes());
        body.extend(text.bytes().chain(after_first.iter().copied().filter(|_| index == 0)));
    }
    link.write_all(&[&[kind, u8::try_from(body.len()).unwrap()], &body[..]].concat()).ok()?;
    let mut answer = [0; 4];
    link.read_exact(&mut answer).ok().map(|()| answer)
}

/// Returns the connections that the gateway accepts.
fn connect_devices(address: &str, token: &str) -> Vec<TcpStream> {
    let connect = |number: usize| {
        let (link, texts) = (open(address), ["MQTT", &number.to_string(), "d", token]);
        (exchange(&link, 0x10, &texts, &[4, 0xc2, 0, 0])? == [0x20, 2, 0, 0]).then_some(link)
    };
    (0..CONNECTIONS).filter_map(connect).collect()
}

fn is_acknowledged(link: &TcpStream) -> bool {
    exchange(link, 0x32, &["up/d/t"], b"\0\x0121.5") == Some([0x40, 2, 0, 1])
}

/// Opens HTTP connections that stay, until the server closes one after its health check.
fn fill_http(address: &str) -> Vec<TcpStream> {
    let connect = |_| {
        let (mut link, mut answer) = (open(address), [0; 1_024]);
        link.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let length = link.read(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer[..length]);
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        (!answer.contains("connection: close")).then_some(link)
    };
    (0..CONNECTIONS).map_while(connect).collect()
}

fn assert_counts_refusals(address: &str) {
    let (_, metrics) = http(address, "GET", "/metrics", "", "").unwrap();
    let line = metrics.lines().find(|line| line.contains("open_files_refusals_total "));
    assert!(line.is_some_and(|line| !line.ends_with(" 0")), "{metrics}");
}

#[test]
fn a_gateway_raises_a_low_soft_limit() {
    let dir = tempfile::tempdir().unwrap();
    let (_gateway, [mqtt, web, token]) = gateway(dir.path(), "ulimit -S -n 128");
    let links = connect_devices(&mqtt, &token);
    assert_eq!(links.len(), CONNECTIONS);
    assert!(links.iter().step_by(30).all(is_acknowledged));
    run(dir.path(), &["doctor", "--gateway", &format!("http://{web}")]).ok();
}

#[test]
fn a_gateway_at_its_hard_limit_serves_connected_devices_and_names_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let (gateway, [mqtt, web, token]) = gateway(dir.path(), "ulimit -n 256");
    let mut links = connect_devices(&mqtt, &token);
    assert!((32..128).contains(&links.len()), "{}", links.len());
    assert_eq!(http(&web, "POST", "/up/d/t", &token, "1").unwrap().0, 201, "HTTP has its share");
    let _idle = fill_http(&web);
    assert!(links.iter().step_by(10).all(is_acknowledged));
    assert_counts_refusals(&web);
    let doctor = run(dir.path(), &["doctor", "--gateway", &format!("http://{web}")]);
    assert_eq!(doctor.code, 1);
    for text in [doctor.out, gateway.errors()] {
        assert!(text.contains("limit of 256 open files") && text.contains("LimitNOFILE"), "{text}");
    }
    links.clear();
    let freed = (0..100).find(|_| !connect_devices(&mqtt, &token).is_empty());
    assert!(freed.is_some(), "closed connections return their files");
}

#[test]
fn a_node_at_its_hard_limit_answers_health_checks_and_names_the_remedy() {
    let nodes = Nodes::init_old(1);
    let node =
        start(nodes.dir(), "ulimit -n 256", &["node", "--json", "--config", "net/node0.toml"]);
    let url = node.json()["api"].as_str().unwrap().to_owned();
    let address = url.replace("http://", "");
    let idle = fill_http(&address);
    assert!(idle.len() < 128, "{}", idle.len());
    assert_counts_refusals(&address);
    let doctor = run(nodes.dir(), &["doctor", "--node", &url]);
    assert!(doctor.code != 0 && doctor.out.contains("LimitNOFILE"), "{doctor:?}");
}
