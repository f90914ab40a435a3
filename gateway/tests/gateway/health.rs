//! Health: wrong clocks of gateways and devices, and a full queue.

use std::time::{SystemTime, UNIX_EPOCH};

use weft_api::NodeClient;
use weft_gateway::Clock;

use crate::support::{TestNetwork, get, post, readings, unreachable_node};

const HOUR_MS: u64 = 3_600_000;

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

/// Fails unless the last reading of `stream` has the current time.
async fn is_dated_now(client: &NodeClient, stream: &str) {
    let found = readings(client, stream, 1).await;
    let time = found.last().unwrap().time;
    assert!(time.abs_diff(now_ms()) < HOUR_MS / 2, "{stream}: {time}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_with_a_wrong_clock_uses_the_network_time_and_reports_it() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let clock = Clock::default();
    clock.advance(2 * HOUR_MS);
    // The correct time is unknown until the node is reachable.
    let gateway = network.gateway_at(network.config(&unreachable_node()), &clock).await;
    assert_eq!(post(&gateway, "/up/a/early", &token, &[], "1").await.0, 201);
    assert_eq!(get(&gateway, "/healthz", "").await, (200, "ok\n".to_owned()));
    gateway.shutdown().await;

    let (node, client) = network.node().await;
    let gateway = network.gateway_at(network.config(client.url()), &clock).await;
    is_dated_now(&client, "a/early").await;
    assert_eq!(post(&gateway, "/up/a/late", &token, &[], "2").await.0, 201);
    is_dated_now(&client, "a/late").await;
    let (status, health) = get(&gateway, "/healthz", "").await;
    assert_eq!(status, 200);
    assert!(health.contains("s ahead of the network's"), "{health}");
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    let offset = metrics.lines().find(|line| line.starts_with("weft_gateway_clock_offset_seconds"));
    assert!(offset.unwrap().contains(" -7"), "-7200 or nearly so: {offset:?}");
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readings_with_an_impossible_device_time_are_dated_by_the_gateway() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let senml = [("content-type", "application/senml+json")];
    let ahead = now_ms() / 1_000 + 3 * 86_400;
    for (stream, time) in [("reset", 946_684_805), ("ahead", ahead)] {
        let pack = format!(r#"[{{"n":"t","v":1,"t":{time}}}]"#);
        let (status, answer) =
            post(&gateway, &format!("/up/a/{stream}"), &token, &senml, pack).await;
        assert_eq!(status, 201, "{answer}");
        is_dated_now(&client, &format!("a/{stream}")).await;
    }
    // An old time is valid, because devices deliver stored readings.
    let (status, _) =
        post(&gateway, "/up/a/old", &token, &senml, r#"[{"n":"t","v":1,"t":1500000000}]"#).await;
    assert_eq!(status, 201);
    assert_eq!(readings(&client, "a/old", 1).await[0].time, 1_500_000_000_000);
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    assert!(metrics.contains("weft_gateway_device_clock_wrong_total 2\n"), "{metrics}");
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_is_reported_as_unhealthy() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.queue.messages_max = 1;
    let gateway = network.gateway_with(config).await;
    assert_eq!(get(&gateway, "/healthz", "").await.0, 200);
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "1").await.0, 201);
    let (status, cause) = get(&gateway, "/healthz", "").await;
    assert_eq!(status, 503);
    assert!(cause.contains("the queue is full: 1 messages wait"), "{cause}");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_of_the_last_message_survives_a_restart() {
    let network = TestNetwork::new();
    let token = network.device("a");
    network.device("silent");
    network.device_with("off", |device| device.enabled = false);
    let gateway = network.gateway(&unreachable_node()).await;
    let before = now_ms() / 1_000;
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "1").await.0, 201);
    let sent = before..=now_ms() / 1_000;
    gateway.shutdown().await;

    let clock = Clock::default();
    clock.advance(48 * HOUR_MS);
    let gateway = network.gateway_at(network.config(&unreachable_node()), &clock).await;
    let json = [("content-type", "application/json")];
    assert_eq!(post(&gateway, "/up/a/t", &token, &json, "{").await.0, 400);
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    let last = |device: &str| {
        let series = format!("weft_gateway_last_message_seconds{{device=\"{device}\"}} ");
        metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse::<u64>().ok())
    };
    assert!(sent.contains(&last("a").unwrap()), "a refused message does not count: {metrics}");
    assert_eq!((last("silent"), last("off")), (Some(0), None));
    gateway.shutdown().await;
}
