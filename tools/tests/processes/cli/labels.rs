//! Tests of `weft label`, and of labels in arguments and output.

use std::fs;

use crate::support::{Nodes, json, run};

#[test]
fn labels_are_accepted_and_shown_in_text_only() {
    let nodes = Nodes::start_all(1);
    let (dir, url) = (nodes.dir(), nodes.url(0));
    let on = |args: &[&str]| run(dir, &[args, &["--node", &url]].concat());
    let [ann, ben] = [("ann", "net/demo0.key"), ("ben", "net/demo1.key")].map(|(name, key)| {
        let address = run(dir, &["address", "--key", key]).ok().trim().to_owned();
        run(dir, &["label", if name == "ann" { "add" } else { "new" }, name, &address]).ok();
        address
    });
    let first = on(&["post", "hall/temp", "--data", "21.4", "--key", "net/demo0.key"]);
    assert!(first.err.contains("registers the account"), "{first:?}");
    let sent = on(&["send", "ben", "5000", "--key", "net/demo0.key"]);
    assert!(sent.err.is_empty() && sent.out.contains(&format!("to ben ({ben})")), "{sent:?}");
    let (_, body) = sent.out.split_once("statements list it as ").unwrap();
    assert!(on(&["statement", "ben"]).ok().contains(body.trim()), "{sent:?}");
    on(&["send", "bne", "5000", "--key", "net/demo0.key"]).fails(2, &["\"bne\"", "label list"]);
    assert_eq!(json(&on(&["--json", "balance", "ben"]).ok())["address"], ben);
    assert!(on(&["history", "ben", "--received"]).ok().contains(&format!("from ann ({ann})")));

    let history = on(&["history", "ann"]).ok();
    assert!(history.starts_with("#1") && history.contains("\"hall/temp\": 21.4"), "{history}");
    assert!(on(&["history", "ann", "--from", "0"]).ok().starts_with("#0"));
    assert_eq!(json(&on(&["--json", "history", "ann", "--limit", "1"]).ok())["sequence"], 0);

    let tail = on(&["tail", "hall/temp", "--from", "0", "--limit", "1", "--issuer", "ann"]);
    assert_eq!(json(&tail.ok())["issuer"], ann);
    on(&["read", "hall/temp", "--issuer", "nan"]).fails(2, &["label list"]);

    // A damaged address book affects only commands that name a label.
    fs::write(dir.join(".config/weft/labels.toml"), "ben =").unwrap();
    on(&["balance", "ben"]).fails(2, &["labels.toml", "next:"]);
    run(dir, &["label", "add", "ann", &ann]).fails(2, &["labels.toml"]);
    on(&["balance", &ben]).ok();
}

#[test]
fn label_keeps_its_address_until_it_is_removed() {
    let nodes = Nodes::init(1);
    let label = |args: &[&str]| run(nodes.dir(), &[&["label"], args].concat());
    let [first, second] = ["net/demo0.key", "net/demo1.key"]
        .map(|key| run(nodes.dir(), &["address", "--key", key]).ok().trim().to_owned());
    label(&["add", "plant.5", &first]).ok();
    label(&["add", "plant.5", &first]).ok();
    label(&["add", "plant.5", &second]).fails(2, &[&first, "label remove"]);
    label(&["add", "ben", "tweft1nobody"]).fails(2, &["tweft1nobody"]);
    assert_eq!(json(&label(&["list", "--json"]).ok())["address"], first);
    label(&["remove", "plant.5"]).ok();
    label(&["remove", "plant.5"]).fails(5, &["next:"]);
    assert_eq!(label(&["list"]).ok(), "");
}
