//! Outages of several hours on a simulated clock, and daily quotas.

use weft_gateway::Clock;

use crate::support::{TestNetwork, final_receipt, get, post, readings, texts, unreachable_node};

const HOUR_MS: u64 = 3_600_000;

/// Returns the value of a metric.
fn metric(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(&format!("weft_gateway_{name} ")));
    line.unwrap_or_else(|| panic!("{name}: {text}")).parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_after_an_outage_the_queue_drains_in_order_and_live_data_has_priority() {
    const COUNT: usize = 300;
    let network = TestNetwork::new();
    let (old, live) = (network.device("old"), network.device("live"));
    let clock = Clock::default();
    let gateway = network.gateway_at(network.config(&unreachable_node()), &clock).await;
    for number in 0..COUNT {
        let (status, _) = post(&gateway, "/up/old/n", &old, &[], number.to_string()).await;
        assert_eq!(status, 201);
    }
    clock.advance(5 * HOUR_MS);
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    let age = metric(&metrics, "oldest_age_ms");
    assert!((5 * HOUR_MS..6 * HOUR_MS).contains(&age), "{age}");
    assert_eq!(metric(&metrics, "waiting_messages"), COUNT as u64);
    gateway.shutdown().await;

    let (node, client) = network.node().await;
    let mut config = network.config(client.url());
    // With a minimal guaranteed rate, lagging devices depend on spare capacity.
    config.queue.drain_per_second = 1;
    let gateway = network.gateway_at(config, &clock).await;
    readings(&client, "old/n", 1).await;
    let (status, answer) = post(&gateway, "/up/live/n", &live, &[], "now").await;
    assert_eq!(status, 201);
    let path = format!("/receipts/live/{}", answer["messages"][0].as_str().unwrap());
    final_receipt(&gateway, &path, &live).await;

    let drained = readings(&client, "old/n", COUNT).await;
    let expected: Vec<_> = (0..COUNT).map(|number| number.to_string()).collect();
    assert_eq!(texts(&drained), expected);
    let live = readings(&client, "live/n", 1).await;
    let last = drained.last().unwrap().cursor;
    assert!(live[0].cursor < last, "{:?} waited for all until {last:?}", live[0].cursor);
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    assert_eq!(metric(&metrics, "waiting_messages"), 0);
    assert!(metric(&metrics, "oldest_age_ms") < age, "only the last bodies can be in flight");
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proof_of_work_for_a_device_counts_until_midnight() {
    let network = TestNetwork::new();
    // Small bodies cost four tries here, because the network requires two bits.
    let token = network.device_with("a", |device| device.quota.work_per_day = 8);
    let (node, client) = network.node().await;
    let clock = Clock::default();
    let gateway = network.gateway_at(network.config(client.url()), &clock).await;
    let send = async |text: &str| post(&gateway, "/up/a/n", &token, &[], text).await;
    for text in ["1", "2"] {
        let (status, answer) = send(text).await;
        assert_eq!(status, 201, "{answer}");
        let path = format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap());
        final_receipt(&gateway, &path, &token).await;
    }
    let (status, answer) = send("3").await;
    assert_eq!((status, &answer["code"]), (429, &"quota".into()), "{answer}");
    assert!(answer["detail"].as_str().unwrap().contains("work"), "{answer}");
    clock.advance(24 * HOUR_MS);
    assert_eq!(send("4").await.0, 201, "another day");
    assert_eq!(texts(&readings(&client, "a/n", 3).await), ["1", "2", "4"]);
    gateway.shutdown().await;
    node.shutdown().await;
}
