//! `weft device pair`, `claim`, `presence` and `login`: a device with its own key at a gateway.

use weft_core::address::{Address, NetworkKind};

use crate::{
    devices::ANN,
    support::{Dev, Gateway, Process, base_port, http, json},
};

const REGISTRY: &str = "--devices weft-dev/devices.toml";

#[test]
fn a_device_in_pairing_mode_is_claimed_and_a_copy_of_its_label_fails() {
    let dev = Dev::start();
    let [url, token] = ["http", "token"].map(|field| dev.gateway[field].as_str().unwrap());
    let press_button = |key: &str| {
        let line =
            format!("device pair thermo-1 --json --key {key} --token {token} --gateway {url}");
        Process::start(dev.dir.path(), "pair", &Vec::from_iter(line.split(' ')))
    };
    let ask = |line: &str| dev.run(&format!("device {line} --gateway {url} {REGISTRY} {ANN}"));
    let [sensor, other] = ["sensor.key", "copy.key"].map(|file| {
        dev.local(&format!("key new {file}")).ok();
        dev.address(&format!("--key {file}"))
    });

    ask("claim hall-9").fails(2, &["does not contain device hall-9"]);
    ask(&format!("claim {sensor}")).fails(2, &["--name"]);
    let nowhere = format!("--gateway 127.0.0.1:{} {REGISTRY} {ANN}", base_port());
    dev.run(&format!("device claim thermo-1 {nowhere}")).fails(3, &["cannot reach the gateway"]);
    let stranger = format!("device pair thermo-1 --key sensor.key --token no --gateway {url}");
    dev.local(&stranger).fails(4, &["authentication failed"]);

    let copy = press_button("copy.key");
    ask(&format!("claim {sensor} --name thermo-1")).fails(6, &["not the device of the label"]);
    assert!(copy.wait().success());
    let device = press_button("sensor.key");
    ask(&format!("presence {sensor} --name thermo-1")).ok();
    assert_eq!(device.json()["signed"], "presence", "before the account exists");
    let device = press_button("sensor.key");
    assert_eq!(json(&ask("claim thermo-1 --json").ok())["device"], sensor);
    assert_eq!(device.json()["signed"], "claim");
    assert_eq!(dev.field(&format!("device show thermo-1 {REGISTRY}"), "owner"), dev.address(ANN));

    // The copy names the address of the label, and signs with its own key.
    let id = Address::parse(&other, NetworkKind::Test).unwrap().first_key().to_string();
    let account = serde_json::json!({ "key": id, "account": sensor }).to_string();
    std::fs::write(dev.dir.path().join("copy.key.account"), account).unwrap();
    assert_eq!(dev.address("--key copy.key"), sensor);
    let _copy = press_button("copy.key");
    ask("presence thermo-1").fails(6, &["may be a copy"]);
    let _device = press_button("sensor.key");
    assert_eq!(json(&ask(&format!("presence {sensor} --json")).ok())["present"], true);
}

#[test]
fn a_device_of_an_admitted_owner_logs_in_and_keeps_its_token_after_a_kill() {
    let dev = Dev::start();
    dev.local("key new sensor.key").ok();
    dev.run(&format!("device claim --device-key sensor.key {ANN}")).ok();
    dev.run("gateway --set devices.owners=tweft1typo").fails(2, &["devices.owners", "checksum"]);
    let start = || {
        let flags = format!("--json --node {} --set devices.owners={}", dev.url, dev.address(ANN));
        Gateway::start(dev.dir.path(), &flags).with_http()
    };
    let (gateway, address) = start();
    let login = |account: &str, key: &str| {
        let (account, network) = (dev.address(account), "--committee weft-dev/genesis.toml");
        dev.local(&format!("device login {account} {key} {network} --gateway {address} --json"))
    };
    login(ANN, "--key sensor.key").fails(4, &["another address"]);
    login("--key weft-gateway.key", ANN).fails(4, &["does not serve", "devices.owners"]);
    let login = json(&login("--key weft-gateway.key", "--key sensor.key").ok());
    let [name, token] = ["device", "token"].map(|field| login[field].as_str().unwrap());
    gateway.kill();
    let (_gateway, address) = start();
    assert_eq!(http(&address, "POST", &format!("/up/{name}/t"), token, "21").unwrap().0, 201);
}
