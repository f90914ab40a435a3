//! Complete logs: counts, range proofs, and queries that a node cannot falsify.

use std::{fs, sync::Arc};

use serde_json::{Value, json};
use weft_api::{Attach, Poster, machine_time};
use weft_core::tx::{Bundle, BundleMember, ContentType, Data, Payload, StreamName};
use weft_keys::Seed;

use super::posts::SingleNode;
use crate::support::{DEADLINE, Ended, ended, json, proxy, weft};

const TRUST: &str = "--committee net/genesis.toml";
const READINGS: [&str; 4] = ["14.2", "3.1", "3.3", "9.5"];

fn run_at(node: &SingleNode, url: &str, line: &str) -> Ended {
    let mut command = weft(node.nodes.dir(), &Vec::from_iter(line.split(' ')));
    ended(command.env("WEFT_NODE", url).env("WEFT_KEY", "net/demo0.key"))
}

fn run(node: &SingleNode, line: &str) -> Ended {
    run_at(node, &node.url, line)
}

/// The sorted texts. Readings that are posted together have no fixed order in the ledger.
fn texts(readings: &Value) -> Vec<&str> {
    let all = readings.as_array().unwrap().iter();
    let mut texts = Vec::from_iter(all.map(|one| one["text"].as_str().unwrap()));
    texts.sort_unstable();
    texts
}

/// Starts a proxy that changes the readings of each page.
fn lying(node: &SingleNode, lie: fn(&mut Vec<Value>)) -> String {
    proxy(&node.url, move |line, forward| {
        if !line.starts_with("GET /v1/readings") {
            return forward();
        }
        let response = String::from_utf8(forward()).unwrap();
        let mut page = json(response.split_once("\r\n\r\n").unwrap().1);
        let readings = page["readings"].as_array_mut().unwrap();
        if readings.len() >= READINGS.len() {
            lie(readings);
        }
        format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{page}").into()
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_counted_stream_is_proved_complete() {
    let node = SingleNode::start();
    node.write("log", READINGS.join("\n").as_bytes());
    let plain = run(&node, "post plain --lines log").ok();
    run(&node, "proof plain --out none").fails(5, &["not counted", "weft count start"]);
    run(&node, "post cold --lines log --counted").ok();
    prove_span(&node);
    notice_lies(&node);
    notice_orders(&node);
    state_figures(&node);

    let ids = Vec::from_iter(plain.lines().map(str::to_owned));
    run(&node, &format!("proof {} --out first", ids[0])).ok();
    let other = fs::read(node.nodes.dir().join("first")).unwrap();
    let head = b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n";
    let url = proxy(&node.url, move |_, _| [head, other.as_slice()].concat());
    run_at(&node, &url, &format!("proof {} --out none", ids[1])).fails(6, &["not that of"]);
    run(&node, &format!("verify first {TRUST} --since 1h")).fails(6, &["no range proof"]);

    prove_member(&node).await;
    end_count(&node);
    notice_renamed_fields(&node);
}

fn prove_span(node: &SingleNode) {
    let written = json(&run(node, "proof cold --out all --json").ok());
    let verdict = json(&run(node, &format!("verify all {TRUST} --json")).ok());
    assert_eq!(texts(&verdict["readings"]), READINGS);
    assert_eq!([&verdict["count"], &verdict["later"], &written["count"]], [4, 0, 4]);
    let [since, until] = ["since", "until"].map(|bound| verdict[bound].as_u64().unwrap());
    let verify = |more: String| run(node, &format!("verify all {TRUST} {more}"));
    let shown = verify(format!("--since {since} --until {until} --stream cold")).ok();
    assert!(shown.contains("14.2") && shown.contains("committed to cold in this span"), "{shown}");
    verify(format!("--since {}", since - 1)).fails(6, &["covers only"]);
    verify(format!("--until {}", until + 1)).fails(6, &["covers only"]);
    let other = run(node, "address --key net/demo1.key").ok();
    verify(format!("--issuer {}", other.trim())).fails(6, &["another issuer"]);

    let mut file = fs::read(node.nodes.dir().join("all")).unwrap();
    let warm = file.windows(4).rposition(|bytes| bytes == b"14.2").unwrap();
    file[warm] = b'0';
    node.write("changed", &file);
    run(node, &format!("verify changed {TRUST}")).fails(6, &["missing, added or altered"]);

    let first = verdict["readings"][0]["committed"].as_u64().unwrap();
    let empty = json(&run(node, &format!("proof cold --until {first} --out empty --json")).ok());
    assert_eq!([&empty["count"], &empty["later"]], [0, 4]);
    for bound in ["since", "until"] {
        run(node, &format!("proof cold --{bound} 1h --out none")).fails(5, &["counted from"]);
    }
    run(node, "proof cold --until 2999-01-01 --out none").fails(4, &["in the future"]);
}

fn notice_lies(node: &SingleNode) {
    let query = |url: &str, stream| run_at(node, url, &format!("export {stream} --json {TRUST}"));
    for (stream, has_range) in [("cold", true), ("plain", false)] {
        let honest = query(&node.url, stream);
        let proved = &json(&honest.err)["proved"];
        assert_eq!((&proved["readings"], proved["range"].is_object()), (&json!(4), has_range));
        assert_eq!(honest.ok(), run(node, &format!("export {stream} --json")).ok());
    }
    let lies: [fn(&mut Vec<Value>); 3] = [
        |rows| rows[1]["text"] = json!("4.2"),
        |rows| rows[1]["values"][0]["value"] = json!(4.2),
        |rows| rows.insert(1, rows[1].clone()),
    ];
    for url in lies.map(|lie| lying(node, lie)) {
        query(&url, "cold").fails(6, &["false reading"]);
        query(&url, "plain").fails(6, &["false reading"]);
    }
    let omits = lying(node, |rows| drop(rows.pop()));
    query(&omits, "cold").fails(6, &["omits"]);
    run_at(node, &omits, &format!("read cold --last 4 {TRUST}")).fails(6, &["omits"]);
    query(&omits, "plain").fails(0, &["completeness is not proved"]);
    assert_eq!(run(node, &format!("read cold {TRUST}")).ok(), run(node, "read cold").ok());
}

/// Rows of one time keep the order of the ledger, in a batch and in single transactions.
fn notice_orders(node: &SingleNode) {
    let swaps = lying(node, |rows| rows.swap(1, 2));
    let repeats = lying(node, |rows| rows[3] = rows[0].clone());
    node.write("equal", b"t,v\n1767480600,1\n1767480600,2\n1767480600,3\n1767480600,4\n");
    for options in ["--batch --counted", "--batch", "--counted"] {
        let stream = options.replace([' ', '-'], "");
        run(node, &format!("post {stream} --csv equal --time t {options}")).ok();
        let query = format!("read {stream} --last 4 {TRUST}");
        assert_eq!(run(node, &query).ok().lines().count(), 4);
        for url in [&swaps, &repeats] {
            run_at(node, url, &query).fails(6, &["false reading"]);
        }
    }
    let takes_older = proxy(&node.url, |line, forward| {
        if !line.starts_with("GET /v1/readings") {
            return forward();
        }
        let response = String::from_utf8(forward()).unwrap();
        let mut page = json(response.split_once("\r\n\r\n").unwrap().1);
        for row in page["readings"].as_array_mut().unwrap() {
            let older = row.to_string().replace(":4}", ":3}").replace(":4.0", ":3.0");
            *row = json(&older);
        }
        format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{page}").into()
    });
    run_at(node, &takes_older, &format!("read batchcounted {TRUST}")).fails(6, &["omits"]);
    run(node, "count end batchcounted counted").ok();
}

/// The name of a field is proved too, also that of a measurement with a slash.
fn notice_renamed_fields(node: &SingleNode) {
    fn rename(rows: &mut [Value], name: &str) {
        rows.iter_mut().for_each(|row| row["values"][1]["name"] = json!(name));
    }
    node.write("points", b"km/h v=1\nkm/h v=2\nkm/h v=3\nkm/h v=4\n");
    run(node, "post km/h --lines points --content-type text --counted").ok();
    let query = |url: String| run_at(node, &url, &format!("read km/h --last 4 {TRUST}"));
    assert_eq!(query(lying(node, |_| {})).ok().lines().count(), 4);
    query(lying(node, |rows| rename(rows, "km/h.v"))).fails(6, &["false reading"]);
    query(lying(node, |rows| rename(rows, "mph.v"))).fails(6, &["false reading"]);
}

/// The figures follow the times inside of a SenML pack, also those before the span.
fn state_figures(node: &SingleNode) {
    let now = machine_time().as_millis() / 1_000;
    let pack = json!([
        { "bt": now, "n": "t", "v": 2, "t": -7_200 }, { "n": "t", "v": 3, "t": -60 },
        { "n": "t", "v": 4 },
    ]);
    run(node, &format!("post pack --counted --content-type senml-json --data {pack}")).ok();
    let figures = json(&run(node, "proof pack --out pack --json").ok());
    assert_eq!(figures["count"], 3);
    assert!(figures["largest_delay_ms"].as_u64().unwrap() > 7_190_000, "{figures}");
    let pause = json!({ "from": (now - 7_200) * 1_000, "to": (now - 60) * 1_000 });
    assert_eq!(figures["longest_pause"], pause);
    run(node, "count end pack").ok();
    run(node, "post pack --counted --data 5").ok();
    run(node, "proof pack --out pack").fails(0, &["omits an earlier count"]);
}

async fn prove_member(node: &SingleNode) {
    let key = Seed::load(&node.nodes.dir().join("net/demo0.key")).unwrap().key().unwrap();
    let poster = Poster::open(node.nodes.client(0), Arc::new(key), Attach::Here).await.unwrap();
    let members = [("cold", "5.5"), ("plain", "6.6")].map(|(stream, text)| {
        let stream = StreamName::parse(stream).unwrap();
        let data = Data { stream, content_type: ContentType::TEXT, bytes: text.into() };
        BundleMember { time: machine_time(), data }
    });
    let bundle = Payload::Bundle(Bundle::new([7; 16], members.into()).unwrap());
    let sealed = poster.seal_draft(|builder, next| builder.payload(next, bundle.clone())).await;
    let posted = poster.send(&sealed.unwrap()).await.unwrap();
    poster.finish(posted.body, DEADLINE).await.unwrap();

    run(node, &format!("proof {} --out member", posted.id.member(1))).ok();
    let verdict = json(&run(node, &format!("verify member {TRUST} --json")).ok());
    assert_eq!([&verdict["member"], &verdict["applied"]], [&json!(1), &json!(true)]);
    assert!(verdict["said"].as_str().unwrap().ends_with("6.6"), "{verdict}");
    assert!(run(node, &format!("read cold {TRUST}")).ok().ends_with("  5.5\n"));
    assert!(run(node, &format!("read plain {TRUST}")).ok().ends_with("  6.6\n"));
}

fn end_count(node: &SingleNode) {
    let issuer = run(node, "address").ok();
    let as_payer = |line: &str| run(node, &format!("count {line} --key net/demo1.key --json"));
    as_payer("start plain").fails(2, &[issuer.trim(), "--issuer-key"]);
    as_payer("end plain").fails(5, &[issuer.trim()]);
    as_payer(&format!("start plain --issuer {}", issuer.trim())).fails(2, &["--issuer-key"]);
    let paid = json(&as_payer("start plain --issuer-key net/demo0.key").ok());
    assert!(paid["issuer"] == issuer.trim() && paid["payer"] != issuer.trim(), "{paid}");
    as_payer(&format!("end cold --issuer {}", issuer.trim())).fails(4, &["payer"]);

    let ended = json(&run(node, "count end cold --json").ok());
    assert!(ended["end"].is_u64() && ended["readings"] == 5, "{ended}");
    assert_eq!(run(node, "count list").ok().lines().count(), 6);
    assert!(run(node, "balance").ok().contains("counted stream"));
    let frozen = json(&run(node, "proof cold --out frozen --json").ok());
    assert_eq!([&frozen["until"], &frozen["count"]], [&ended["end"], &json!(5)]);
    run(node, "proof cold --until now --out none").fails(5, &["count ended"]);
}
