//! Tests of `weft post` and `weft tail`.

use std::{fs, process::Stdio};

use serde_json::Value;

use crate::support::{Ended, Nodes, Process, run, weft};

/// A single node and commands that use it.
pub(super) struct SingleNode {
    pub(super) nodes: Nodes,
    pub(super) url: String,
}

impl SingleNode {
    pub(super) fn start() -> Self {
        let nodes = Nodes::start_all(1);
        let url = nodes.url(0);
        Self { nodes, url }
    }

    pub(super) fn run(&self, args: &[&str]) -> Ended {
        run(self.nodes.dir(), &[args, &["--node", &self.url]].concat())
    }

    pub(super) fn post(&self, args: &[&str]) -> Vec<String> {
        let text = self.run(&[&["post"], args].concat()).ok();
        text.lines().map(str::to_owned).collect()
    }

    /// Content type and content of the readings in a stream, by sequence number.
    pub(super) fn stream(&self, name: &str, count: usize) -> Vec<(u64, String)> {
        let count = count.to_string();
        let text = self.run(&["tail", name, "--from", "0", "--limit", &count]).ok();
        let mut readings: Vec<Value> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        readings.sort_by_key(|reading| reading["sequence"].as_u64());
        let shown = readings.iter().map(|reading| {
            let text = reading["text"].as_str().or(reading["data"].as_str());
            (reading["content_type"].as_u64().unwrap(), text.unwrap().to_owned())
        });
        shown.collect()
    }

    pub(super) fn write(&self, name: &str, bytes: &[u8]) {
        fs::write(self.nodes.dir().join(name), bytes).unwrap();
    }
}

fn of(content_type: u64, text: &str) -> (u64, String) {
    (content_type, text.to_owned())
}

#[test]
fn posts_arguments_files_tables_and_lines() {
    let node = SingleNode::start();
    let first = node.run(&["post", "a", "--data", "21.4"]);
    assert!(first.err.contains("created a key in"), "{first:?}");
    assert_eq!(first.ok().trim().len(), 64);
    node.post(&["a", "--data", "{\"v\":1}"]);
    let pack = r#"[{"n":"a","v":1}]"#;
    node.write("pack.json", format!("\u{feff}{pack}").as_bytes());
    node.post(&["a", "--file", "pack.json", "--content-type", "senml-json"]);
    node.run(&["post", "a", "--data", "{", "--content-type", "json"]).fails(2, &["invalid JSON"]);
    node.post(&["a", "--data", "x", "--content-type", "40000"]);
    node.post(&["frost", "--data", "-5.5"]);
    assert_eq!(node.stream("frost", 1), [of(0, "-5.5")]);
    assert_eq!(
        node.stream("a", 4),
        [of(0, "21.4"), of(50, "{\"v\":1}"), of(110, pack), of(40_000, "x")]
    );

    node.write("raw.bin", b"\xff\x00\x01");
    node.post(&["b", "--file", "raw.bin", "--attach", "node"]);
    assert_eq!(node.stream("b", 1), [of(42, "ff0001")]);

    node.write("table.csv", b"t,room\n1,hall\n2,\n");
    assert_eq!(node.post(&["c/d e", "--csv", "table.csv"]).len(), 2);
    let rows = [of(50, "{\"t\":1,\"room\":\"hall\"}"), of(50, "{\"t\":2,\"room\":null}")];
    assert_eq!(node.stream("c/d e", 2), rows);

    let json = node.run(&["--json", "post", "e", "--data", ""]).ok();
    let posted: Value = serde_json::from_str(&json).unwrap();
    assert_eq!((&posted["stream"], &posted["sequence"]), (&"e".into(), &8.into()));
}

#[test]
fn posts_lines_as_they_arrive_and_prints_ids_in_order() {
    let node = SingleNode::start();
    let args = ["--json", "post", "lines", "-", "--node", &node.url];
    let mut post = Process::start(node.nodes.dir(), "post", &args);
    // Writes the next line only after the last one is acknowledged.
    for sequence in 0..3 {
        post.write(&format!("line {sequence}"));
        assert_eq!(post.json()["sequence"], sequence);
    }
    for turn in 3..200 {
        post.write(&turn.to_string());
    }
    post.end_input();
    for sequence in 3..200 {
        assert_eq!(post.json()["sequence"], sequence);
    }
    assert!(post.wait().success());
    assert_eq!(node.stream("lines", 200).len(), 200);

    // The last row waits for further ones when the signal comes.
    let args = ["--json", "post", "rows", "-", "--batch", "--node", &node.url];
    let mut post = Process::start(node.nodes.dir(), "batch", &args);
    post.write(&["1"; 300].join("\n"));
    post.json();
    assert_eq!(post.terminate().code(), Some(1));
    assert_eq!(node.stream("rows", 300).len(), 300);
}

#[test]
fn post_errors_name_the_line() {
    let node = SingleNode::start();
    let long = "x".repeat(25 * 1_024);
    node.write("long.txt", long.as_bytes());
    node.run(&["post", "s", "--file", "long.txt"]).fails(2, &["too long", "split"]);
    node.run(&["post", "s", "--file", "none.txt"]).fails(2, &["none.txt"]);
    node.run(&["post", "", "--data", "x"]).fails(2, &["stream"]);
    node.run(&["post", "s", "--data", "x", "--content-type", "xml"]).fails(2, &["senml-json"]);
    node.run(&["post", "s", "--data", "x", "--key", "none.key"]).fails(2, &["weft key new"]);
    node.write("ragged.csv", b"a,b\n1,2\n3\n4,5\n");
    let ragged = node.run(&["post", "s", "--csv", "ragged.csv"]);
    assert_eq!(ragged.out, "", "nothing is posted before the whole table is valid");
    ragged.fails(2, &["ragged.csv", "line 3 has 1 fields"]);
    node.write("long.csv", format!("a\nshort\n{long}\n").as_bytes());
    node.run(&["post", "s", "--csv", "long.csv"]).fails(2, &["line 3", "too long"]);
}

#[test]
fn unreachable_or_invalid_node_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let nobody = ["post", "s", "--data", "x", "--node", "http://127.0.0.1:1"];
    run(dir.path(), &nobody).fails(3, &["cannot reach", "weft dev", "--node"]);
    run(dir.path(), &["tail", "s", "--node", "http://127.0.0.1:1"]).fails(3, &["cannot reach"]);
    let json = run(dir.path(), &["--json", "status", "--node", "http://127.0.0.1:1"]);
    let error: Value = serde_json::from_str(&json.err).unwrap();
    assert_eq!(error["error"]["exit"], 3);
    run(dir.path(), &["status", "--node", "ftp://127.0.0.1"]).fails(2, &["http://HOST:PORT"]);
    run(dir.path(), &["status", "--node", "127.0.0.1:1"]).fails(3, &["http://127.0.0.1:1"]);
    let mut by_environment = weft(dir.path(), &["status"]);
    let by_environment = by_environment.env("WEFT_NODE", "http://127.0.0.1:1");
    crate::support::ended(by_environment).fails(3, &["127.0.0.1:1"]);
}

#[test]
fn commands_with_one_key_never_reuse_a_sequence() {
    let node = SingleNode::start();
    let dir = node.nodes.dir();
    let args = ["--json", "post", "lines", "-", "--node", &node.url];
    let mut first = Process::start(dir, "first", &args);
    first.write("one");
    assert_eq!(first.json()["sequence"], 0);
    let args = ["--json", "post", "lines", "--data", "three", "--node", &node.url];
    let second = Process::start(dir, "second", &args);
    first.write("two");
    first.end_input();
    assert_eq!(first.json()["sequence"], 1);
    assert_eq!(second.json()["sequence"], 2);
    assert!(first.wait().success() && second.wait().success());

    // Another node may not know the latest sequence number of this key, but this file does.
    let counts = dir.join(".config/weft/key.next");
    let text = fs::read_to_string(&counts).unwrap();
    fs::write(&counts, text.replace(": 3", ": 9")).unwrap();
    let json = node.run(&["--json", "post", "lines", "--data", "later"]).ok();
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["sequence"], 9);
    fs::write(&counts, "scribble").unwrap();
    let json = node.run(&["--json", "post", "lines", "--data", "later"]).ok();
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["sequence"], 10);
}

#[test]
fn tail_starts_at_a_cursor_and_filters_by_issuer() {
    let node = SingleNode::start();
    for (key, text) in [("one.key", "1"), ("two.key", "2"), ("one.key", "3")] {
        let file = node.nodes.dir().join(key);
        if !file.exists() {
            run(node.nodes.dir(), &["key", "new", key]).ok();
        }
        node.post(&["s", "--data", text, "--key", key]);
    }
    let tail = |more: &[&str]| {
        let text = node.run(&[&["tail", "s"], more].concat()).ok();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<Value>>()
    };
    let all = tail(&["--from", "0", "--limit", "3", "--all-issuers"]);
    let texts: Vec<_> = all.iter().map(|reading| reading["text"].as_str().unwrap()).collect();
    assert_eq!(texts, ["1", "2", "3"]);
    let cursor = all[1]["cursor"].as_str().unwrap();
    let behind = tail(&["--from", cursor, "--limit", "1", "--all-issuers"]);
    assert_eq!(behind, all[2..]);
    let issuer = all[0]["issuer"].as_str().unwrap();
    let of_one = tail(&["--from", "0", "--limit", "2", "--issuer", issuer]);
    assert_eq!(of_one, [all[0].clone(), all[2].clone()]);
    // This read waits until the readings are final, and a name follows from those.
    node.run(&["read", "s"]).fails(2, &["ambiguous"]);
    node.run(&["tail", "s", "--from", "0"]).fails(2, &["ambiguous", "--all-issuers"]);
    assert_eq!(tail(&["--from", "0", "--limit", "2", "--key", "one.key"]), of_one);
    assert!(tail(&["--limit", "0", "--all-issuers"]).is_empty());
    node.run(&["tail", "s", "--from", "x"]).fails(2, &["cursor"]);
    node.run(&["tail", "s", "--issuer", "me"]).fails(4, &["address", "parameter"]);
    node.run(&["tail", ""]).fails(4, &["stream"]);
}

#[test]
fn closed_output_ends_a_command_without_an_error() {
    let node = SingleNode::start();
    node.post(&["s", "--data", "1"]);
    node.post(&["s", "--data", "2"]);
    node.write("rows.txt", "1\n".repeat(257).as_bytes());
    for args in [
        &["tail", "s", "--from", "0", "--node", &node.url][..],
        &["post", "rows", "--lines", "rows.txt", "--node", &node.url],
        &["--help"],
        &["completions", "bash"],
        &["status", "--node", &node.url],
    ] {
        // A pipe that is closed before the first byte.
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = weft(node.nodes.dir(), args);
        let child = command.stdout(writer).stderr(Stdio::piped()).spawn().unwrap();
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{args:?}: {output:?}");
        assert!(output.stderr.is_empty(), "{args:?}: {output:?}");
    }
    // The import has continued after its first group of 256 rows.
    assert_eq!(node.stream("rows", 257).len(), 257);
}
