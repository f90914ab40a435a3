//! Tests of tags, fields and statistics in `weft read`, `export`, `streams` and `tail`.

use super::posts::SingleNode;
use crate::support::{ended, json, weft};

/// 2025-10-25T21:00:00Z, which is 23:00 in Berlin. The next day there has 25 hours.
const START: u64 = 1_761_426_000;

/// A kitchen has a reading in each of 28 hours, and a freezer in the first two.
fn start() -> SingleNode {
    let node = SingleNode::start();
    let row = |room, hour: u64, values| {
        format!("{{\"room\":\"{room}\",{values},\"ts\":{}}}\n", START + hour * 3_600)
    };
    let mut rows = row("freezer", 0, r#""t":-18,"door":0"#.to_owned());
    rows += &row("freezer", 1, r#""t":-3.5"#.to_owned());
    rows.extend((0..28).map(|hour| row("kitchen", hour, format!("\"t\":{hour}"))));
    node.write("air.jsonl", rows.as_bytes());
    node.post(&["shop/air", "--lines", "air.jsonl", "--time", "ts"]);
    node.await_final(&node.post(&["shop/a,b", "--data", "=7"])[0]);
    node
}

/// The output lines of a command whose words have no spaces.
fn lines(node: &SingleNode, line: &str) -> Vec<String> {
    let mut command = weft(node.nodes.dir(), &Vec::from_iter(line.split(' ')));
    command.args(["--node", &node.url]).env("TZ", "Europe/Berlin");
    ended(&mut command).ok().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "long"]
fn series_are_selected_and_summarised() {
    let node = start();
    // Proofs make the client select and calculate.
    for source in ["", " --committee net/genesis.toml"] {
        check_selectors(&node, source);
        check_statistics(&node, source);
    }
    check_newest(&node);
    check_tables(&node);
    let refused = |line: &str, code, cause| {
        node.run(&Vec::from_iter(line.split(' '))).fails(code, &[cause]);
    };
    refused("read shop/air --tag room", 2, "NAME=VALUE");
    refused("read shop/air --tag room=a --tag room=b", 2, "two values");
    refused("read shop/air --every often", 2, "invalid interval");
    refused("read shop/air --mean --last 3", 2, "--last");
    refused("read shop/none --every 1h", 5, "unknown stream");
    refused("export shop/air --mean --out a.parquet", 2, "FILE.csv");
}

fn check_selectors(node: &SingleNode, source: &str) {
    let run = |line: &str| lines(node, &format!("{line}{source}"));
    let thaw = "2025-10-25T22:00:00.000Z  room=freezer  t=-3.5";
    assert_eq!(run("read shop/air --tag room=freezer --field t"), [thaw]);
    assert_eq!(run("read shop/air --tag room=freezer --last 5").len(), 2);
    assert_eq!(
        run("read shop/air --field door"),
        ["2025-10-25T21:00:00.000Z  room=freezer  door=0"]
    );
    assert_eq!(run("read shop/air --tag room=cellar"), [""; 0]);
    let table = run("export shop/air --field door");
    assert_eq!((table[0].as_str(), table.len()), ("time,stream,issuer,door,room", 2));
    assert_eq!(run("export shop/* --tag room=freezer --columns t"), ["t", "-18", "-3.5"]);
}

fn check_statistics(node: &SingleNode, source: &str) {
    let run = |line: &str| lines(node, &format!("{line}{source}"));
    assert_eq!(
        run("read shop/air --tag room=kitchen --field t --every 1d --local --count --last-value"),
        [
            "2025-10-25T00:00:00.000+02:00  room=kitchen  t  count=1  last=0",
            "2025-10-26T00:00:00.000+02:00  room=kitchen  t  count=25  last=25",
            "2025-10-27T00:00:00.000+01:00  room=kitchen  t  count=2  last=27",
        ]
    );
    assert_eq!(
        run("export shop/* --field t,door --every 1d --until 2025-10-26 --mean --max"),
        [
            "time,stream,room,mean(door),max(door),mean(t),max(t)",
            "2025-10-25T00:00:00.000Z,shop/air,freezer,0,0,-10.75,-3.5",
            "2025-10-25T00:00:00.000Z,shop/air,kitchen,,,1,2",
        ]
    );
    assert_eq!(
        run("export shop/air --tag room=freezer --field t --sum --first-value --long"),
        [
            "time,stream,tags,field,unit,sum,first",
            "2025-10-25T21:00:00.000Z,shop/air,room=freezer,t,,-21.5,-18",
        ]
    );
}

fn check_newest(node: &SingleNode) {
    let values = |line| {
        let value = |line: &String| line.rsplit("  ").next().unwrap().to_owned();
        Vec::from_iter(lines(node, line).iter().map(value))
    };
    assert_eq!(values("read shop/air --field t"), ["t=-3.5", "t=27"]);
    assert_eq!(values("read shop/air --field t --at 2025-10-25T21:30"), ["t=-18", "t=0"]);
    assert_eq!(values("read shop/air --field t --last 1"), ["t=27"]);
    assert_eq!(values("read shop/air --field t --last 2 --per-series").len(), 4);
    // Without the flag, a program gets one value per stream, as from each release.
    for (flag, count) in [("", 2), (" --per-series", 3)] {
        let read = |name| lines(node, &format!("read shop/{name} --json{flag}"));
        let each = [read("air"), read("a,b")].concat();
        assert_eq!((each.len(), &each), (count, &read("*")));
    }
    let listed = lines(node, "streams --series");
    let door = Vec::from_iter(listed[1].split_whitespace().take(3));
    assert_eq!((listed.len(), door), (6, vec!["shop/air", "room=freezer", "door"]));
    let followed = lines(node, "tail shop/air --from 0 --tag room=kitchen --limit 1");
    assert!(json(&followed[0])["text"].as_str().unwrap().contains("kitchen"), "{followed:?}");
}

/// The table of the node gives the bytes of the pages, which an export with proofs reads.
fn check_tables(node: &SingleNode) {
    for options in ["--csv", "--local --spreadsheet", "--raw --last 2", "--columns t,a,time,t"] {
        let export = format!("export shop/* {options}");
        let proved = format!("{export} --committee net/genesis.toml");
        assert_eq!(lines(node, &export), lines(node, &proved), "{options}");
    }
}
