//! Delivery: a command reaches one connection of its own device, once, and not late.

use serde_json::json;
use tokio::join;
use weft_api::commands::{CommandQuery, CommandReport, CommandResult};
use weft_testing::WAIT;

use super::{Connection, Home, RELAY, command, outcome, send, sign};
use crate::{
    control::client,
    fleet::{OWNER, write_claims},
    links::CoapLink,
    support::{DEADLINE, post},
    transports::{read, text},
    wire::{dial, packet, publish},
};

#[tokio::test(flavor = "multi_thread")]
async fn each_device_gets_its_own_commands_and_tells_as_much_as_it_can() {
    let (home, gateway) = Home::start().await;
    let mut lock = home.connect(&gateway, "lock", ("#", 1)).await;
    let mut relay = home.connect(&gateway, "relay", ("cmnd/#", 0)).await;
    let level = |value| command("relay", "level").with_value(value);
    assert_eq!(outcome(&gateway, OWNER, level("32")).await, "invalid");
    assert_eq!(outcome(&gateway, OWNER, command("relay", "off")).await, "no_command");
    assert_eq!(outcome(&gateway, OWNER, level("21.50")).await, "sent");
    let (result, first) =
        join!(outcome(&gateway, OWNER, command("lock", "open")), lock.acknowledge());
    assert_eq!((&*result, &*first.payload), ("acknowledged", "open"));
    let received = relay.receive().await;
    assert_eq!((&*received.topic, &*received.payload), (&*first.topic, "21.5"));

    let answer = async {
        assert_eq!(relay.receive().await.topic, "cmnd/relay/STATUS");
        let status = publish("stat/relay/STATUS", 0, b"ON, pin_code: 4711");
        relay.write(&[publish("tele/relay/STATE", 0, b"no"), status].concat()).await;
    };
    let (report, ()) = join!(send(&gateway, OWNER, command("relay", "ask")), answer);
    assert_eq!(report.result, CommandResult::Answered);
    assert_eq!(report.answer.as_deref(), Some("ON, pin_code: xxxx"));
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_or_unacknowledged_command_is_not_sent_later() {
    let (home, gateway) = Home::start().await;
    let soon = |value, ms| {
        let mut command = command("relay", "level").with_value(value).with_id(value);
        command.expires_ms = Some(ms);
        command
    };
    assert_eq!(outcome(&gateway, OWNER, soon("16", 100)).await, "invalid");
    assert_eq!(outcome(&gateway, OWNER, soon("16", 2_000)).await, "expired");
    let mut relay = home.connect(&gateway, "relay", ("#", 1)).await;
    let (result, first) = join!(outcome(&gateway, OWNER, soon("17", 5_000)), relay.receive());
    assert_eq!((&*result, &*first.payload), ("no_acknowledgement", "17"));
    assert!(relay.ends_with_reset().await);

    let waiting = sign(&gateway, (OWNER, OWNER), CommandQuery::Send(soon("18", 50_000))).await;
    gateway.shutdown().await;
    let gateway = home.gateway(home.fleet.api.url()).await;
    let mut relay = home.connect(&gateway, "relay", ("#", 1)).await;
    let replayed = client(&gateway, "").command_request::<CommandReport>(&waiting, DEADLINE).await;
    assert!(replayed.unwrap_err().has_code("challenge"));
    for (value, result) in [("16", CommandResult::Expired), ("17", CommandResult::Open)] {
        let report = send(&gateway, OWNER, soon(value, 50_000)).await;
        assert_eq!((report.result, report.repeat), (result, true));
    }
    assert_eq!(outcome(&gateway, OWNER, soon("19", 50_000).with_id("16")).await, "id_reused");
    assert_eq!(outcome(&gateway, OWNER, soon("19", 50_000).with_id("weft-1")).await, "unknown_id");
    assert_eq!(outcome(&gateway, OWNER, soon("19", 0)).await, "unknown_id");
    let twice = || send(&gateway, OWNER, soon("20", 50_000));
    let (one, other, first) = join!(twice(), twice(), relay.acknowledge());
    assert_eq!(
        (one.repeat != other.repeat, one.receipt, &*first.payload),
        (true, other.receipt, "20")
    );
    let (_, next) = join!(send(&gateway, OWNER, command("relay", "on")), relay.acknowledge());
    assert_eq!(next.payload, "ON");
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_fetch_over_http_and_coap_and_answer_without_a_reading() {
    let (home, gateway) = Home::start().await;
    let token = &home.tokens[1];
    let fetch = async {
        let url = format!("http://{}/dn/lock/command?wait=60s", gateway.addresses().http);
        let request = weft_testing::http_client().delete(url);
        let response = request.bearer_auth(token).send().await.unwrap();
        assert_eq!(response.headers()["weft-command"], "ring");
        assert_eq!(post(&gateway, "/ctl/lock/command", token, &[], "rang").await.0, 204);
    };
    let (report, ()) = join!(send(&gateway, OWNER, command("lock", "ring")), fetch);
    assert_eq!(report.answer.as_deref(), Some("rang"));
    assert_eq!(post(&gateway, "/ctl/lock/command", token, &[], "late").await.0, 404);

    let mut link = CoapLink::open(&gateway, "lock", token).await;
    let fetch = WAIT.until_async(async || link.take_command().await.is_some_and(|it| it == b"pin"));
    assert_eq!(join!(outcome(&gateway, OWNER, command("lock", "pin")), fetch).0, "sent");
    assert_eq!(link.take_command().await, None);

    let redefine = async {
        WAIT.until_async(async || super::rights::log(&gateway, OWNER, "lock").await.end == 3).await;
        home.change("lock", json!({"commands": {"pin": {"payload": "other"}}}));
    };
    assert_eq!(join!(outcome(&gateway, OWNER, command("lock", "pin")), redefine).0, "redefined");
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_from_before_the_claim_keeps_its_qos_in_a_resumed_session() {
    let (home, gateway) = Home::start().await;
    gateway.shutdown().await;
    write_claims(&home.fleet.network, &[]);
    let gateway = home.gateway(home.fleet.api.url()).await;
    let head = [text("MQTT"), vec![4, 0xc0, 0, 60], text("c")].concat();
    let connect = packet(0x10, &[head, text("relay"), text(&home.tokens[0])].concat());
    let mut relay = Connection(dial(&gateway).await);
    relay.write(&connect).await;
    assert_eq!(read(&mut relay.0).await, [0x20, 2, 0, 0]);
    for qos in [0, 1] {
        relay.write(&packet(0x82, &[&[0, 1][..], &text("cmnd/#"), &[qos]].concat())).await;
        assert_eq!(read(&mut relay.0).await, [0x90, 3, 0, 1, qos]);
    }
    gateway.shutdown().await;

    write_claims(&home.fleet.network, &[("relay", RELAY)]);
    let gateway = home.gateway(home.fleet.api.url()).await;
    let mut relay = Connection(dial(&gateway).await);
    relay.write(&connect).await;
    assert_eq!(read(&mut relay.0).await, [0x20, 2, 1, 0]);
    let (result, _) = join!(outcome(&gateway, OWNER, command("relay", "on")), relay.acknowledge());
    assert_eq!(result, "acknowledged");
    home.end(gateway).await;
}
