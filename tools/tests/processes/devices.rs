//! `weft device`, `weft grant` and `weft org` on `weft dev`: the life of one sensor.

mod backup;
mod corrections;
mod erasure;
mod names;
mod private;
mod queries;
mod remote;
mod sharing;
mod trace;

use std::fs;

use serde_json::Value;
use weft_testing::Wait;

use crate::support::{Dev, Ended, Gateway, Nodes, Process, base_port, http, json, run};

/// Most checks run the program, so the pause is longer than usual.
const WAIT: Wait = weft_testing::WAIT.every_ms(100);

/// Funded accounts of `weft dev`.
pub(crate) const ANN: &str = "--key weft-dev/demo1.key";
pub(crate) const BOB: &str = "--key weft-dev/demo2.key";
pub(crate) const ACME: &str = "--key weft-dev/faucet.key";

impl Dev {
    /// Sends readings of the demo device until the gateway answers with `status`.
    #[track_caller]
    fn until_gateway_answers(&self, status: u16) {
        self.until_answer("thermo-1", self.gateway["token"].as_str().unwrap(), status);
    }

    /// Sends readings of `device` until the gateway answers with `status`.
    #[track_caller]
    fn until_answer(&self, device: &str, token: &str, status: u16) {
        let address = self.gateway["http"].as_str().unwrap().trim_start_matches("http://");
        let path = format!("/up/{device}/temp");
        WAIT.every_ms(50).until(|| http(address, "POST", &path, token, "21").unwrap().0 == status);
    }

    /// Posts a reading with a key file and returns its outcome, or `bad_key` for a refusal.
    pub(crate) fn post(&self, key: &str) -> String {
        let posted = self.run(&format!("post hall/temp --json --data 21 --key {key}"));
        if posted.code != 0 && [&posted.out, &posted.err].iter().any(|it| it.contains("not_member"))
        {
            posted.fails(4, &["weft org add"]);
            return "not_member".to_owned();
        }
        if posted.code != 0 {
            posted.fails(4, &["not in force"]);
            return "bad_key".to_owned();
        }
        let body = json(&posted.out)["body"].as_str().unwrap().to_owned();
        self.run(&format!("proof {body} --patience 60 --out posted.proof")).ok();
        self.lines(&format!("get {body}"))[0]["outcome"]["code"].as_str().unwrap().to_owned()
    }
}

#[test]
#[ignore = "long"]
fn a_sensor_is_made_claimed_shared_sold_admitted_and_retired() {
    let dev = Dev::start();
    let sensor = claim(&dev);
    steal(&dev);
    let grant = share(&dev, &sensor);
    sell(&dev, &sensor);
    assert_eq!(dev.lines(&format!("grant list {ANN}"))[0]["void"], true);
    dev.run(&format!("grant token {grant} {BOB}")).fails(4, &["an owner has changed"]);
    dev.run(&format!("grant revoke {grant} {ANN}")).ok();
    dev.run(&format!("grant revoke {grant} {ANN}")).fails(5, &["was revoked"]);
    admit(&dev);

    let before = dev.balance(BOB);
    dev.run(&format!("device retire {sensor} {BOB}")).fails(2, &["not confirmed", "--yes"]);
    dev.run(&format!("device retire {sensor} --yes {BOB}")).ok();
    assert_eq!(dev.balance(BOB), before + 10_000);
    dev.run(&format!("device show {sensor}")).fails(5, &["retired"]);
    let history = dev.lines(&format!("device history {sensor}"));
    let verbs = history.iter().map(|one| one["content"]["summary"].as_str().unwrap());
    let verbs = Vec::from_iter(verbs.map(|summary| summary.split(' ').next().unwrap()));
    assert_eq!(verbs, ["claim", "disable", "set", "enable", "disable", "offer", "buy", "retire"]);
    assert!(dev.run(&format!("history {BOB}")).ok().contains(&format!("retire device {sensor}")));
}

fn claim(dev: &Dev) -> String {
    dev.local("key new sensor.key").ok();
    let sensor = dev.address("--key sensor.key");
    let batch = format!("device batch births.csv --model acme/t100 --out proofs.csv {ACME}");
    let births = dev.path("births.csv");
    fs::write(&births, format!("{sensor}\n{sensor}\n")).unwrap();
    dev.run(&batch).fails(2, &["line 2", "listed twice"]);
    fs::write(&births, format!("address,serial\n{},6\n{sensor},7\n", dev.address(BOB))).unwrap();
    dev.run(&batch).ok();
    dev.run("device show sensor").fails(2, &["nor a known device"]);
    dev.run(&format!("device show {sensor}")).fails(5, &["not claimed"]);
    let claim = "device claim --device-key sensor.key --proof proofs.csv --name hall-2";
    dev.run(&format!("{claim} {ANN}")).ok();
    dev.run(&format!("{claim} {BOB}")).fails(4, &["has an owner"]);
    let shown = &dev.lines("device show hall-2 --committee weft-dev/genesis.toml")[0];
    assert_eq!(shown["origin"]["manufacturer"], dev.address(ACME));
    assert!(shown["owner"] == dev.address(ANN) && shown["proven"]["commit"].is_u64(), "{shown}");
    assert_eq!(dev.field(&format!("device show {ANN}"), "name"), "hall-2");
    assert_eq!(dev.post("sensor.key"), "applied");
    let request = format!("grant request {sensor} --read hall/* --purpose research {BOB}");
    dev.run(&request).fails(2, &["has no gateway", "--since all"]);
    sensor
}

/// The gateway of the registry knows the sensor under the same name.
fn steal(dev: &Dev) {
    dev.local("device new hall-2").ok();
    let is_enabled = || dev.lines("device list")[0]["enabled"] == true;
    let unreachable = format!("device off hall-2 {ANN} --node 127.0.0.1:{}", base_port());
    dev.local(&unreachable).fails(3, &["at this gateway, but not on the ledger"]);
    assert!(!is_enabled());
    dev.run(&format!("device off hall-2 --reason stolen {ANN}")).ok();
    assert_eq!(dev.post("sensor.key"), "bad_key");
    dev.run(&format!("device on hall-2 {ANN}")).fails(4, &["stolen", "weft device key hall-2"]);
    assert!(!is_enabled());
    dev.run(&format!("device key hall-2 --to sensor.key {ANN}")).fails(2, &["current one"]);
    dev.run(&format!("device key hall-2 --to second.key {ANN}")).ok();
    dev.run(&format!("device on hall-2 {ANN}")).ok();
    assert!(is_enabled());
    assert_eq!([dev.post("sensor.key"), dev.post("second.key")], ["bad_key", "applied"]);
}

/// Runs `weft grant token` while the key is locked, as it is during `weft post -`.
fn token_scope_with_locked_key(dev: &Dev, grant: &str) -> Value {
    let counts = fs::File::open(dev.path("weft-dev/demo2.key.next")).unwrap();
    counts.lock().unwrap();
    let line = format!("grant token {grant} {BOB} --json --node {}", dev.url);
    let token = Process::start(dev.dir.path(), "token", &Vec::from_iter(line.split(' ')));
    let scope = token.json()["scope"].clone();
    assert!(token.wait().success());
    scope
}

/// Returns the id of a Grant that stays.
fn share(dev: &Dev, sensor: &str) -> String {
    let request = format!("grant request {sensor} --read hall/* --purpose research --until 30d");
    let grant = dev.field(&format!("{request} --since all {BOB}"), "grant");
    assert_eq!(dev.field(&format!("grant list {ANN}"), "state"), "requested");
    for flags in ["--until 7d", "--since 30d"] {
        dev.run(&format!("grant approve {grant} {flags} {ANN}")).fails(2, &["--since all"]);
    }
    dev.run(&format!("grant approve {grant} --since all --until 31d {ANN}"))
        .fails(4, &["later than the request"]);
    dev.run(&format!("grant approve {grant} --since all --until 7d {ANN}")).ok();
    assert_eq!(token_scope_with_locked_key(dev, &grant), "hall/*");

    let create = format!("grant create --all --manage --delegate --to {}", dev.address(BOB));
    let parent = dev.field(&format!("{create} {ANN}"), "grant");
    let derive = format!("grant create hall-2 --parent {parent} --to {}", dev.address(ACME));
    dev.run(&format!("{derive} --read * --since all {BOB}")).fails(4, &["does not cover"]);
    let audit = dev.field(&format!("{derive} --disable {BOB}"), "grant");
    dev.run(&format!("device off {sensor} {ACME}")).fails(4, &["only the owner"]);
    dev.run(&format!("device off {sensor} --grant {audit} {ACME}")).ok();
    dev.run(&format!("grant revoke {parent} {audit} {ANN}")).ok();
    grant
}

fn sell(dev: &Dev, sensor: &str) {
    let (buy, before) =
        (format!("device buy {sensor} {BOB} --max"), [ANN, BOB].map(|key| dev.balance(key)));
    dev.run(&format!("{buy} 5000")).fails(4, &["not for sale"]);
    dev.run(&format!("device sell hall-2 --price 0 {ANN}")).fails(2, &["--to"]);
    dev.run(&format!("device sell hall-2 --price 5000 --to {} {ANN}", dev.address(BOB))).ok();
    dev.run(&format!("{buy} 4999")).fails(4, &["the price is 5000"]);
    dev.run(&format!("{buy} 6000 --new-key third.key")).ok();
    assert_eq!([ANN, BOB].map(|key| dev.balance(key)), [before[0] + 5_000, before[1] - 5_000]);
    assert_eq!([dev.post("second.key"), dev.post("third.key")], ["bad_key", "applied"]);
}

fn admit(dev: &Dev) {
    let bob = dev.address(BOB);
    // The repeat continues the first Grant, although it has another expiry.
    let add = format!("org add {bob} --role installer {ACME}");
    dev.run(&format!("{add} --until 30d --timeout 0")).fails(4, &["repeat it unchanged"]);
    dev.run(&format!("{add} --until 60d")).ok();
    assert_eq!(dev.lines(&format!("org list {ACME}")).len(), 1);
    dev.govern(&format!("members {}", dev.address(ACME)));
    assert_eq!(dev.field(&format!("org list {ACME}"), "role"), "installer");
    assert_eq!([dev.post("third.key"), dev.post("weft-dev/demo1.key")], ["applied", "not_member"]);
    dev.run(&format!("org remove {bob} {ACME}")).ok();
    dev.run(&format!("org remove {bob} {ACME}")).fails(5, &["not a member"]);
    assert_eq!(dev.post("third.key"), "not_member");
    dev.govern("members all");
}

/// No switch, sale or retirement names the registry, so each refusal comes from the ledger.
#[test]
#[ignore = "long"]
fn a_gateway_refuses_a_device_that_is_disabled_sold_or_retired_on_the_ledger() {
    let dev = Dev::start();
    dev.local("key new sensor.key").ok();
    let (sensor, registry) = (dev.address("--key sensor.key"), "--devices weft-dev/devices.toml");
    dev.run(&format!("device claim --device-key sensor.key --name thermo-1 {registry} {ANN}")).ok();
    dev.until_gateway_answers(201);
    dev.run(&format!("device off {sensor} {ANN}")).ok();
    dev.until_gateway_answers(401);
    dev.run(&format!("device on {sensor} {ANN}")).ok();
    dev.until_gateway_answers(201);

    dev.run(&format!("device sell {sensor} --price 1 {ANN}")).ok();
    dev.run(&format!("device buy {sensor} --max 1 --new-key new.key {BOB}")).ok();
    dev.until_gateway_answers(401);
    let token_hash = || {
        let stored = weft_registry::Registry::load(&dev.path("weft-dev/devices.toml"));
        Vec::from_iter(stored.unwrap().devices.into_values().map(|device| device.token))
    };
    let (sellers, name) = (token_hash(), format!("device name {sensor} thermo-1 {registry} {BOB}"));
    dev.run(&name).ok();
    assert_ne!(token_hash(), sellers, "the token of the seller has ended");
    let issued = json(&dev.local(&format!("device token thermo-1 {registry} --json")).ok());
    let token = issued["token"].as_str().unwrap();
    dev.run(&name).ok();
    dev.until_answer("thermo-1", token, 201);
    dev.run(&format!("device retire {sensor} --yes {BOB}")).ok();
    dev.until_answer("thermo-1", token, 401);
    fs::write(dev.path("weft-dev/claimed.toml"), "").unwrap();
    dev.until_answer("thermo-1", token, 201);
}

#[test]
fn commands_name_the_protocol_that_they_need() {
    let nodes = Nodes::init_old(1).started();
    for line in ["device show", "grant list", "org list"] {
        let args = Vec::from_iter(line.split(' '));
        let ended = run(nodes.dir(), &[&args[..], &["--node", &nodes.url(0)]].concat());
        ended.fails(4, &["need protocol 4", "weft network upgrade"]);
    }
}
