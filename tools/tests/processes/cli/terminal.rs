//! Tests of the output on a terminal, beside that in a pipe.

use std::{path::Path, process::Command};

use crate::support::{Nodes, ended, json, run};

/// Runs `weft` with a pseudo-terminal, and returns the lines of its screen.
fn on_terminal(dir: &Path, line: &str) -> Vec<String> {
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", &format!("\"$WEFT\" {line}"), "/dev/null"]);
    script.current_dir(dir).env_clear().env("HOME", dir).env("WEFT", env!("CARGO_BIN_EXE_weft"));
    ended(&mut script).ok().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs script of util-linux"]
fn a_terminal_gets_headers_and_readable_readings() {
    let nodes = Nodes::start_all(1);
    let dir = nodes.dir();
    let node = format!("--node {}", nodes.url(0));
    let in_pipe = |line: &str| run(dir, &Vec::from_iter(line.split(' '))).ok();
    let address = in_pipe("address --key net/demo0.key");
    in_pipe(&format!("label create ann {}", address.trim()));
    in_pipe(&format!("device add box-7 {node}"));
    in_pipe("token add ann --all --dir net");
    for (line, header) in [
        ("label list".to_owned(), "LABEL  ADDRESS"),
        (format!("device list {node}"), "DEVICE  SWITCH  LEDGER"),
        ("token list --dir net".to_owned(), "TOKEN  VALID"),
    ] {
        let shown = on_terminal(dir, &line);
        assert!(shown.iter().any(|row| row.starts_with(header)), "{shown:?}");
        assert_eq!(in_pipe(&line).lines().count(), 1, "{line}");
    }

    in_pipe(&format!("post hall/temp --data 21.4 --key net/demo0.key {node}"));
    in_pipe(&format!("post hall/temp --data \u{1b}[2J --key net/demo0.key {node}"));
    let tail = format!("tail hall/temp --from 0 {node} --limit");
    let shown = on_terminal(dir, &format!("{tail} 2 --all-issuers"));
    assert!(
        shown[0].ends_with(&format!("  hall/temp  ann ({})  21.4", address.trim())),
        "{shown:?}"
    );
    assert!(shown[1].contains("[2J") && !shown[1].contains('\u{1b}'), "{shown:?}");
    assert_eq!(json(&on_terminal(dir, &format!("{tail} 1 --json"))[0])["text"], "21.4");
    assert_eq!(json(&in_pipe(&format!("{tail} 1")))["text"], "21.4");
}

#[test]
#[ignore = "needs script of util-linux"]
fn a_terminal_is_asked_before_a_separate_gateway_gets_a_public_device() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let new = "device new porch --devices devices.toml";
    // The input of the terminal ends, which counts as "no".
    let shown = on_terminal(dir, &format!("{new} || true")).join("\n");
    assert!(shown.contains("will be public") && shown.contains("was not added"), "{shown}");
    let shown = on_terminal(dir, &format!("{new} --public")).join("\n");
    assert!(shown.contains("token") && !shown.contains("[y/N]"), "{shown}");
}
