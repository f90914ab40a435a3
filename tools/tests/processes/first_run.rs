//! The way of a new user through `weft dev`: four nodes, a reading, a payment and a purchase.

use std::{fs, os::unix::fs::PermissionsExt as _};

use weft_core::keys::{Dilithium2Key, Scheme};

use crate::support::{Nodes, Process, base_port, http, json, run};

#[test]
fn a_reading_a_payment_and_a_purchase_pass_through_four_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let port = base_port().to_string();
    let dev = Process::start(dir.path(), "dev", &["dev", "--json", "--quiet", "--api-port", &port]);
    let ready = dev.json();
    let api = |index: usize| ready["nodes"][index]["api"].as_str().unwrap();
    let at_node = |index, line: &str| {
        let args = Vec::from_iter(line.split(' ').chain(["--node", api(index)]));
        run(dir.path(), &args).ok()
    };

    let gateway = ready["gateway"]["http"].as_str().unwrap().strip_prefix("http://").unwrap();
    let token = ready["gateway"]["token"].as_str().unwrap();
    let (status, answer) = http(gateway, "POST", "/up/thermo-1/temp", token, "21.4").unwrap();
    assert_eq!(status, 201, "{answer}");
    assert_eq!(json(&at_node(3, "tail thermo-1/temp --from 0 --limit 1"))["text"], "21.4");

    let payee = run(dir.path(), &["address", "--key", "weft-dev/demo1.key"]).ok();
    at_node(1, &format!("send {} 5000 --key weft-dev/demo0.key", payee.trim()));
    let balance = json(&at_node(1, "balance --json --key weft-dev/demo1.key"));
    assert_eq!(balance["balance"], "100000005000");

    let market = json(&dev.line_with("\"market\""));
    let offer = market["offer"].as_str().unwrap();
    let buy = format!("market buy {offer} --max 1000 --from 0 --limit 2 --key weft-dev/demo2.key");
    let bought = at_node(0, &buy);
    assert_eq!(bought.matches("memory_used_mib").count(), 2, "{bought}");
    assert!(dev.terminate().success());
}

#[test]
fn only_a_dev_network_accepts_keys_of_dilithium2_from_the_start() {
    let nodes = Nodes::start_all(1);
    let weft = |line: &str| run(nodes.dir(), &Vec::from_iter(line.split(' ')));
    let port = base_port().to_string();
    let args = ["dev", "--json", "--quiet", "--nodes", "1", "--api-port", &port];
    let dev = Process::start(nodes.dir(), "dev", &args);
    let url = dev.json()["nodes"][0]["api"].as_str().unwrap().to_owned();

    let stored = Dilithium2Key::generate().to_stored();
    let (public, secret) = stored.split_at(Scheme::Dilithium2.public_key_bytes());
    for (name, halves) in [("own.key", [public, secret]), ("swapped.key", [secret, public])] {
        fs::write(nodes.dir().join(name), halves.concat()).unwrap();
        fs::set_permissions(nodes.dir().join(name), fs::Permissions::from_mode(0o600)).unwrap();
    }
    weft("key show swapped.key").fails(2, &["swapped.key", "before the secret key"]);
    weft("key new --scheme dilithium2 new.key").ok();
    for key in ["own.key", "new.key"] {
        assert_eq!(json(&weft(&format!("key show --json {key}")).ok())["scheme"], "dilithium2");
        weft(&format!("post {key} --data 21.4 --key {key} --node {url}")).ok();
        let read = weft(&format!("tail {key} --from 0 --limit 1 --node {url}")).ok();
        assert_eq!(json(&read)["text"], "21.4");
    }
    let refused = weft(&format!("post t --data 1 --key own.key --node {}", nodes.url(0)));
    assert!(refused.code != 0 && refused.err.contains("dilithium2"), "{refused:?}");
}
