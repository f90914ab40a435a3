//! A gateway that reports a stream to an agreement, and publishes the steps over MQTT.

use std::{fs, time::Duration};

use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Packet, QoS};
use serde_json::Value;
use tokio::time::timeout;
use wast::{Wat, parser};
use weft_api::Cursor;
use weft_core::agreement::{Action, Event as ModuleEvent};
use weft_testing::WAIT;

use super::Shipment;
use crate::support::{DEADLINE, Gateway, http, json};

/// The device `box` at its running gateway.
struct Logger {
    gateway: Gateway,
    token: String,
}

impl Logger {
    fn start(shipment: &Shipment, token: &str) -> Self {
        let dir = shipment.nodes.dir();
        let mut command = Gateway::command(dir, "--json");
        command.env("WEFT_NODE", shipment.nodes.url(0));
        Self { gateway: Gateway::spawn(dir, command), token: token.to_owned() }
    }

    fn post(&self, stream: &str, text: &str) {
        self.post_with(&self.token, &format!("box/{stream}"), text);
    }

    fn post_with(&self, token: &str, stream: &str, text: &str) {
        let address = self.gateway.address("http");
        let answer = http(&address, "POST", &format!("/up/{stream}"), token, text);
        assert_eq!(answer.unwrap().0, 201);
    }

    async fn subscribe(&self) -> (AsyncClient, EventLoop) {
        let address = self.gateway.address("mqtt");
        let (host, port) = address.split_once(':').unwrap();
        let mut options = MqttOptions::new("lock", host, port.parse().unwrap());
        options.set_credentials("box", &self.token).set_keep_alive(Duration::ZERO);
        let (client, mut events) = AsyncClient::new(options, 8);
        client.subscribe("dn/box/agree/+", QoS::AtMostOnce).await.unwrap();
        while !matches!(events.poll().await.unwrap(), Event::Incoming(Packet::SubAck(_))) {}
        (client, events)
    }
}

/// Returns commit and readings of the steps with readings, once they have `count` readings.
async fn reported(shipment: &Shipment, count: usize) -> Vec<(u64, Vec<String>)> {
    let (node, id) = (shipment.nodes.client(0), shipment.id.parse().unwrap());
    let (mut next, mut found) = (0, Vec::<(u64, Vec<String>)>::new());
    while found.iter().map(|(_, texts)| texts.len()).sum::<usize>() < count {
        let steps = node.agreement_steps(&id, next, Some(DEADLINE)).await.unwrap();
        next = steps.last().expect("a further step").0 + 1;
        for (_, step) in steps {
            if let Action::Run { event: ModuleEvent::Readings { chunk, .. }, .. } = step.action {
                let texts =
                    chunk.into_readings().into_iter().map(|one| String::from_utf8(one.bytes));
                found.push((step.commit.0, texts.map(Result::unwrap).collect()));
            }
        }
    }
    found
}

fn refuses_other_streams(shipment: &Shipment) {
    let id = &shipment.id;
    let report = |line: &str| shipment.run(&format!("device report {line}"));
    report(&format!("box/humidity {id}")).fails(2, &["no source", "/box/temp", "next:"]);
    report(&format!("box/temp {id} --gateway-key net/demo0.key")).fails(2, &["no source"]);
    report(&format!("box/temp {}", "0".repeat(64))).fails(5, &["does not exist"]);
    report("box/temp --stop").fails(2, &["no report of box/temp"]);
    shipment.run("device new box --private --devices private/devices.toml").ok();
    report(&format!("box/temp {id} --devices private/devices.toml")).fails(2, &["is private"]);
}

/// Runs the stopped node without its vote, so that it accepts bodies but commits none, until the
/// gateway has delivered some readings of another device. A gateway that does not wait for the
/// outcome of a report submits its backlog in that time, and one commit then orders all of it.
fn deliver_without_commits(shipment: &mut Shipment, logger: &Logger, token: &str) {
    shipment.run("key new follower.key").ok();
    shipment.nodes.start_with(0, &["--set", "node.key_file=follower.key"]);
    let tail = shipment.spawn("clock", "tail clock/tick --from 0");
    for number in 0..5 {
        logger.post_with(token, "clock/tick", &format!("tick-{number}"));
        tail.line_with(&format!("tick-{number}"));
    }
    shipment.nodes.take(0).kill();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn each_reading_reaches_the_agreement_once_and_in_order_until_its_end() {
    let mut shipment = Shipment::start();
    refuses_other_streams(&shipment);
    let token = json(&shipment.run("device new box --json").ok())["token"].clone();
    let clock = json(&shipment.run("device new clock --json").ok())["token"].clone();
    let (token, id) = (token.as_str().unwrap(), shipment.id.clone());
    let mut logger = Logger::start(&shipment, token);
    shipment.run(&format!("device report box/temp {id}")).ok();
    let mut sent = Vec::new();
    let mut send = |logger: &Logger, count| {
        for _ in 0..count {
            let text = format!(r#"{{"note":"{:0>80}","temp":4.1}}"#, sent.len());
            logger.post("temp", &text);
            sent.push(text);
        }
        logger.post("door", "closed");
    };
    for _ in 0..3 {
        send(&logger, 20);
        logger.gateway.process.kill();
        logger = Logger::start(&shipment, token);
    }
    // The backlog of an outage needs more fuel than one body has.
    shipment.nodes.take(0).kill();
    send(&logger, 60);
    deliver_without_commits(&mut shipment, &logger, clock.as_str().unwrap());
    shipment.nodes.start(0);
    let steps = reported(&shipment, sent.len()).await;
    assert!(steps.is_sorted_by(|one, next| one.0 < next.0), "one body per commit");
    assert_eq!(Vec::from_iter(steps.into_iter().flat_map(|(_, texts)| texts)), sent);

    let (_client, mut events) = logger.subscribe().await;
    logger.post("temp", "9.5");
    loop {
        let event = timeout(DEADLINE, events.poll()).await.unwrap().unwrap();
        let Event::Incoming(Packet::Publish(message)) = event else { continue };
        assert_eq!(message.topic, format!("dn/box/agree/{id}"));
        let step: Value = serde_json::from_slice(&message.payload).unwrap();
        if step["ends"] == true {
            assert_eq!(step["effects"][0]["level"], "violation", "{step}");
            break;
        }
    }
    logger.post("temp", "4.2");
    let tail = shipment.spawn("tail", "tail box/temp --from 0");
    assert_eq!(json(&tail.line_with("\"text\":\"9.5\""))["text"], "9.5");
    let body = json(&tail.line_with("\"text\":\"4.2\""))["body"].clone();
    let path = format!("/v1/bodies/{}", body.as_str().unwrap());
    let address = shipment.nodes.url(0).replace("http://", "");
    let content = json(&http(&address, "GET", &path, "", "").unwrap().1)["content"].clone();
    assert_eq!((&content["text"], &content["agreement"]), (&"4.2".into(), &Value::Null));
    let rows = shipment.run("export box/temp").ok();
    assert!(rows.contains(&format!("{:0>80}", 119)), "{rows}");
    shipment.run("device report box/temp --stop").ok();
    loses_no_reading_without_fuel(&mut shipment, &logger).await;
}

/// A module that needs about 150,000 fuel for the text `slow`, and never ends for the text `hang`.
const GREEDY: &str = r#"(module (memory (export "memory") 1) (data (i32.const 0) "\01")
    (func (export "room") (param i32) (result i32)
        (i32.store (i32.const 12) (local.get 0)) (i32.const 16))
    (func (export "step") (result i64) (local $at i32) (local $word i32) (local $turns i32)
        (local.set $at (i32.load (i32.const 12)))
        (loop $scan
            (local.set $word (i32.load offset=15 (local.get $at)))
            (loop $hang (br_if $hang (i32.eq (local.get $word) (i32.const 0x676e6168))))
            (if (i32.eq (local.get $word) (i32.const 0x776f6c73)) (then (loop $slow
                (local.set $turns (i32.add (local.get $turns) (i32.const 1)))
                (br_if $slow (i32.lt_u (local.get $turns) (i32.const 20000))))))
            (br_if $scan (local.tee $at (i32.sub (local.get $at) (i32.const 1)))))
        (i64.const 12))
    (func (export "describe") (result i64) (i64.const 0)))"#;

async fn loses_no_reading_without_fuel(shipment: &mut Shipment, logger: &Logger) {
    let text = parser::ParseBuffer::new(GREEDY).unwrap();
    let code = parser::parse::<Wat<'_>>(&text).unwrap().encode().unwrap();
    fs::write(shipment.nodes.dir().join("greedy.wasm"), code).unwrap();
    let sensor = format!("{}/box/load", shipment.address("weft-gateway.key"));
    let new = format!("agree new module greedy.wasm --end 1d --sensor {sensor} --unchecked");
    let proposed = json(&shipment.run(&format!("{new} --key net/demo1.key --json")).ok());
    proposed["agreement"].as_str().unwrap().clone_into(&mut shipment.id);
    shipment.run(&format!("device report box/load {}", shipment.id)).ok();
    logger.post("load", "hang");
    assert_eq!(applied(shipment, 1).await, ["hang"]);
    logger.post("load", "slow");
    assert_eq!(reported(shipment, 1).await[0].1, ["slow"]);
    assert_eq!(applied(shipment, 2).await, ["hang", "slow"]);
}

/// Returns the texts of `box/load` that took effect, once there are `count`.
async fn applied(shipment: &Shipment, count: usize) -> Vec<String> {
    let node = shipment.nodes.client(0);
    let applied = WAIT.every_ms(100).retry_async(async || {
        let all = node.readings("box/load", Cursor::START, 10, Some("all")).await.unwrap().items;
        let mut texts = Vec::new();
        for reading in all {
            let outcome = node.body(reading.body).await.unwrap().fate.outcome;
            texts
                .extend(reading.content.text.filter(|_| outcome.is_some_and(|it| it.is_applied())));
        }
        if texts.len() >= count { Ok(texts) } else { Err(texts) }
    });
    applied.await.unwrap()
}
