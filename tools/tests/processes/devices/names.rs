//! One name for a plain sensor, from its claim to its sale, for its owner and for others.

use rumqttc::{Client, Event, MqttOptions, Packet, QoS};
use serde_json::{Value, json};
use weft_testing::WAIT;

use super::{ACME, ANN, BOB};
use crate::support::{DEADLINE, Dev, base_port, http, json};

/// Selects an empty registry, as on another machine.
const ELSEWHERE: &str = "--devices elsewhere/devices.toml";

#[test]
#[ignore = "long"]
fn a_plain_sensor_keeps_its_name_from_claim_to_sale() {
    let dev = Dev::start();
    for (label, key) in [("ann", ANN), ("bob", BOB), ("acme", ACME)] {
        dev.local(&format!("label add {label} {}", dev.address(key))).ok();
    }
    dev.run("device new box-7 --claim").fails(4, &["needs 20,000, has 0"]);
    let made = &dev.lines(&format!("device new box-7 --claim {ANN}"))[0];
    let [address, token] = ["address", "token"].map(|field| made[field].as_str().unwrap());
    ignore_impostor(&dev, address, token);
    change_signer(&dev);
    subscribe_by_owner(&dev);
    replace(&dev, token);
    refuse_retirement(&dev);

    dev.run(&format!("device sell box-7 --price 5 {ANN}")).ok();
    dev.run(&format!("device buy ann/box-7 --max 5 {BOB} {ELSEWHERE}")).ok();
    assert_eq!(listed(&dev, "box-7"), json!([false, "sold"]));
    dev.run(&format!("device show ann/box-7 {ELSEWHERE}")).fails(2, &["nor a known device"]);
    post_final(&dev, "ann/box-7/temp", "96", ACME);
    dev.run("read ann/box-7/temp").fails(2, &["ann has no device box-7"]);
    dev.run(&format!("send box-7 5000 {ANN}")).fails(2, &["box-7 was sold"]);
    let offline = dev.local(&format!("device list --node 127.0.0.1:{}", base_port())).ok();
    assert!(offline.starts_with("box-7     ?    unknown"), "{offline}");
    dev.run(&format!("device replace box-7 {ANN}")).ok();
    assert_eq!(listed(&dev, "box-7"), json!([true, "not claimed"]));

    let made = dev.local("device new lab --private").ok();
    assert!(made.contains("refuses readings until claimed: weft device claim lab --plain"));
    assert_eq!(listed(&dev, "lab"), json!([false, "not claimed"]));
    let before = dev.balance(ANN);
    for _ in 0..2 {
        dev.run(&format!("device claim lab --plain {ANN}")).ok();
        assert_eq!(dev.balance(ANN), before - 20_000);
    }
    dev.run(&format!("device retire lab --yes {ANN}")).ok();
    assert_eq!((dev.balance(ANN), listed(&dev, "lab")), (before, json!([false, "retired"])));
}

/// The fields `enabled` and `state` of a device in the list.
fn listed(dev: &Dev, name: &str) -> Value {
    let row = dev.lines("device list").into_iter().find(|row| row["device"] == name).unwrap();
    json!([row["enabled"], row["state"]])
}

/// Another account publishes the same name, posts first, and gives a Grant to the reader.
fn ignore_impostor(dev: &Dev, address: &str, token: &str) {
    let acme = format!("{ACME} --devices acme/devices.toml");
    let other = dev.field(&format!("device new box-7 --claim --signed-by acme {acme}"), "address");
    dev.run(&format!("post box-7/temp --data 99 {ACME}")).ok();
    let grant = dev.field(&format!("grant create box-7 --disable --to bob {acme}"), "grant");
    dev.run(&format!("device show box-7 {BOB} {ELSEWHERE}")).fails(2, &["OWNER/NAME"]);
    for (name, key, found) in
        [("ann/box-7", BOB, address), ("acme/box-7", BOB, &other), ("box-7", ANN, address)]
    {
        assert_eq!(dev.field(&format!("device show {name} {key} {ELSEWHERE}"), "address"), found);
    }
    let off = format!("device off acme/box-7 --grant {} {BOB}", grant.split_at(8).0);
    let id = dev.field(&off, "id");
    assert_eq!(dev.field(&format!("get {}", id.split_at(12).0), "id"), id);

    dev.until_answer("box-7", token, 201);
    WAIT.until(|| !dev.run("read box-7/temp --issuer box-7").out.is_empty());
    for (issuer, text) in
        [("", "21"), (" --issuer ann/box-7", "21"), (" --issuer acme/box-7", "99")]
    {
        assert_eq!(dev.field(&format!("read box-7/temp{issuer}"), "text"), text, "{issuer}");
    }
    dev.run(&cold_chain("acme", "box-7/temp")).fails(2, &["box-7 is ambiguous"]);
}

fn post_final(dev: &Dev, stream: &str, text: &str, key: &str) {
    let id = dev.field(&format!("post {stream} --data {text} {key}"), "id");
    while dev.lines(&format!("get {id}"))[0]["outcome"].is_null() {}
}

/// An MQTT reader selects the device of another company, although the gateway has its own.
fn subscribe_by_owner(dev: &Dev) {
    let topic = format!("weft/{}/box-7/door", dev.address(ACME));
    let port = dev.gateway["mqtt"].as_str().unwrap().rsplit_once(':').unwrap().1;
    let (client, mut connection) =
        Client::new(MqttOptions::new("reader", "127.0.0.1", port.parse().unwrap()), 8);
    client.subscribe(&topic, QoS::AtMostOnce).unwrap();
    let mut next = || loop {
        if let Event::Incoming(Packet::Publish(message)) =
            connection.recv_timeout(DEADLINE).unwrap().unwrap()
        {
            assert_eq!(message.topic, topic);
            return message.payload;
        }
    };
    assert_eq!(next(), "98");
    post_final(dev, "box-7/door", "95", BOB);
    post_final(dev, "box-7/door", "94", ACME);
    assert_eq!(next(), "94");
}

/// The name keeps its age and its readings. The replaced signer no longer counts.
fn change_signer(dev: &Dev) {
    let gateway = dev.field("device show box-7", "signer");
    let post = |text: &str, key: &str| post_final(dev, "box-7/door", text, key);
    post("98", ACME);
    dev.run(&format!("device name box-7 --signed-by bob {ANN}")).ok();
    let listed = dev.run(&format!("device list {ANN}")).err;
    assert!(listed.contains("run `weft device name box-7`"), "{listed}");
    post("1", BOB);
    dev.run(&format!("device name box-7 --signed-by {gateway} {ANN}")).ok();
    post("97", BOB);

    let [ann, acme] = [ANN, ACME].map(|key| dev.address(key));
    let get = |query: &str| {
        let address = dev.url.trim_start_matches("http://");
        json(&http(address, "GET", &format!("/v1/readings?{query}"), "", "").unwrap().1)
    };
    let texts = |query: &str| {
        let page = get(&format!("final=1&{query}"));
        json!(Vec::from_iter(page["readings"].as_array().unwrap().iter().map(|it| &it["text"])))
    };
    for (query, text) in [
        ("stream=box-7/door".to_owned(), "1"),
        ("stream=box-7/door&issuer=box-7".to_owned(), "1"),
        (format!("stream={ann}/box-7/door&caller={acme}"), "1"),
        (format!("stream=box-7/door&caller={acme}"), "98"),
        (format!("stream=box-7/door&owner={acme}"), "98"),
        (format!("stream=box-7/door&issuer={acme}/box-7"), "98"),
    ] {
        assert_eq!(texts(&query), json!([text]), "{query}");
    }
    let resolution = &get("stream=box-7/door&last=1")["resolution"];
    let found = json!([resolution["by"], resolution["owner"], resolution["other_issuers"]]);
    assert_eq!(found, json!(["oldest_name", ann, 1]));
    assert_eq!(get(&format!("stream={acme}/box-7/door"))["readings"].as_array().unwrap().len(), 1);
    assert_eq!(get(&format!("stream={acme}/box-8/door"))["code"], "parameter");
    let by_cursor = get("stream=box-7/door&after=0");
    assert_eq!(
        json!([by_cursor["readings"][0]["text"], by_cursor["readings"][1]]),
        json!(["1", null])
    );
    for (command, text) in [
        ("read ann/box-7/door", "1"),
        ("tail box-7/door --from 0 --limit 1", "1"),
        ("tail acme/box-7/d* --from 0 --limit 1", "98"),
    ] {
        assert_eq!(dev.field(command, "text"), text, "{command}");
    }
}

fn cold_chain(seller: &str, source: &str) -> String {
    let terms = "--profile gdp-2-8 --pay 5000 --arrival-by 1d";
    format!("agree new cold-chain {terms} --to {seller} --sensor {source} {BOB}")
}

fn replace(dev: &Dev, old_token: &str) {
    dev.run(&format!("device off box-7 --reason stolen {ANN} {ELSEWHERE}")).ok();
    assert_eq!(listed(dev, "box-7"), json!([false, "disabled (stolen)"]));
    dev.run(&format!("device replace box-7 {BOB}")).fails(4, &["belongs to ann"]);
    dev.until_answer("box-7", &dev.field(&format!("device replace box-7 {ANN}"), "token"), 201);
    dev.until_answer("box-7", old_token, 401);
    assert_eq!(listed(dev, "box-7"), json!([true, "claimed"]));
    let [old, new] = dev.lines("device history box-7 --keys").try_into().unwrap();
    assert!(old["until"] == new["since"] && new["until"].is_null() && old["key"] != new["key"]);
    assert_eq!(new["key"], dev.field("device show box-7", "key"));
}

/// The device is a source of an agreement; another device has a deposit in it.
fn refuse_retirement(dev: &Dev) {
    const ROBOT: &str = "--key robot.key";
    dev.local("key new robot.key").ok();
    dev.run(&format!("device claim --device-key robot.key --name robot {BOB}")).ok();
    dev.run(&format!("send robot 1000000 {BOB}")).ok();
    let id = dev.field(&cold_chain("ann", "box-7/temp").replace(BOB, ROBOT), "agreement");
    dev.run(&format!("device retire robot --yes {BOB}")).fails(4, &["has locked 5,000"]);
    dev.run(&format!("agree accept {id} --yes {ANN}")).ok();
    dev.run(&format!("device retire box-7 --yes {ANN}")).fails(4, &["depend on the device"]);
}
