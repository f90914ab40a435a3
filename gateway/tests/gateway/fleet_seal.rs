//! `queue.seal = "fleet"`: the readings of all devices share one sealed batch.

use std::{fs, net::UdpSocket};

use weft_api::Cursor;
use weft_core::{codec::Decode as _, tx::Transaction};
use weft_gateway::config::SealMode;
use weft_registry::PrivateDevices;
use weft_testing::WAIT;

use crate::support::{TestNetwork, final_receipt, get, post, readings, unreachable_node};

#[tokio::test(flavor = "multi_thread")]
async fn queued_readings_of_several_devices_form_one_batch_after_a_restart() {
    let network = TestNetwork::new();
    let devices = ["a", "b", "c"].map(|name| (name, network.device(name)));
    let mut config = network.config(&unreachable_node());
    config.queue.seal = SealMode::Fleet;
    let (gateway, mut locations) = (network.gateway_with(config).await, Vec::new());
    for (name, token) in &devices {
        let (status, answer) = post(&gateway, &format!("/up/{name}/t"), token, &[], "21.4").await;
        assert_eq!(status, 201, "{answer}");
        let id = answer["messages"][0].as_str().unwrap().to_owned();
        locations.push((format!("/receipts/{name}/{id}"), id));
    }
    let (own, foreign) = (&locations[0].0, format!("/receipts/a/{}", locations[1].1));
    assert!(get(&gateway, own, &devices[0].1).await.1.contains("accepted"));
    assert_eq!(get(&gateway, &foreign, &devices[0].1).await.0, 404);
    gateway.shutdown().await;

    // A change of the setting publishes no queued reading.
    let (node, client) = network.node().await;
    let mut config = network.config(client.url());
    config.queue.batch_wait_ms = 1;
    let gateway = network.gateway_with(config).await;
    let posted = readings(&client, "fleet", 1).await;
    for ((_, token), (location, id)) in devices.iter().zip(&locations) {
        let receipt = final_receipt(&gateway, location, token).await;
        assert_eq!(receipt["messages"], serde_json::json!([id]));
        assert_eq!(receipt["body"], posted[0].body.to_string());
    }
    let bytes = client.transaction_bytes(posted[0].id).await.unwrap();
    let body = Transaction::from_bytes(&bytes).unwrap().body;
    let batch = body.payload.reading().unwrap().sealed_batch().unwrap();
    assert_eq!(batch.count, 4, "three readings and the blinding");
    assert_eq!(client.readings("a/t", Cursor(0), 1, Some("all")).await.unwrap().items, []);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_gateway_with_something_to_serve_takes_the_address_for_readers() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut private = PrivateDevices::generate().unwrap();
    private.listen = weft_testing::reserve_address();
    fs::write(network.path("private.toml"), toml::to_string(&private).unwrap()).unwrap();
    let is_free = || UdpSocket::bind(private.listen).is_ok();

    let (node, client) = network.node().await;
    let mut config = network.config(client.url());
    let gateway = network.gateway_with(config.clone()).await;
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "21.4").await.0, 201);
    readings(&client, "a/t", 1).await;
    assert!(is_free() && !config.gateway.data_dir.join("private").exists());
    gateway.shutdown().await;

    // The store of a fleet stays readable after a change of the setting.
    for seal in [SealMode::Fleet, config.queue.seal] {
        config.queue.seal = seal;
        let gateway = network.gateway_with(config.clone()).await;
        WAIT.until_async(async || !is_free()).await;
        gateway.shutdown().await;
        WAIT.until_async(async || is_free()).await;
    }
    node.shutdown().await;
}
