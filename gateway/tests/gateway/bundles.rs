//! Protocol 8: bundles, confirmed names, and sequences that a change of the key lowers.

use std::{fs, sync::Arc};

use weft_api::{Attach, NewReading, NodeClient, Poster, Reading, names::PublishedName};
use weft_core::{
    address::NetworkKind,
    device::AccountRef,
    digest::BodyId,
    epoch::PROTOCOL_BUNDLES,
    keys::Sign as _,
    tx::{GrantIssuance, KeyRotate, Payload},
    units::Sequence,
};
use weft_gateway::{Clock, Gateway, config::BundleMode};
use weft_node::config::Readers;
use weft_testing::WAIT;

use crate::{
    fleet::{Fleet, address, address_text, apply, key, upgrade, write_claims},
    restore::copy,
    support::{final_receipt, open, post_final, readings, texts, unreachable_node},
};

/// Number of the key of the gateway.
const GATEWAY: u8 = 9;

/// Readings per device in a burst: more than a quiet gateway sends at once.
const BURST: usize = 6;

/// Queues a burst of each device to its stream `topic`. Returns the locations of the receipts.
async fn burst(gateway: &Gateway, devices: &[(&str, String)], topic: &str) -> Vec<Vec<String>> {
    let mut locations = vec![Vec::new(); devices.len()];
    // A client per request would be too slow for a burst.
    let client = weft_testing::http_client();
    for number in 0..BURST {
        for ((name, token), own) in devices.iter().zip(&mut locations) {
            let url = format!("http://{}/up/{name}/{topic}", gateway.addresses().http);
            let request = client.post(url).bearer_auth(token).body(number.to_string());
            let answer: serde_json::Value = request.send().await.unwrap().json().await.unwrap();
            own.push(format!("/receipts/{name}/{}", answer["messages"][0].as_str().unwrap()));
        }
    }
    locations
}

/// Returns the readings of a burst by device, and compares the first and the last receipt.
async fn finish(
    (gateway, api): (&Gateway, &NodeClient),
    devices: &[(&str, String)],
    topic: &str,
    locations: &[Vec<String>],
) -> Vec<Vec<Reading>> {
    let mut all = Vec::new();
    for ((name, token), own) in devices.iter().zip(locations) {
        let mut receipts = Vec::new();
        for location in [&own[0], &own[BURST - 1]] {
            receipts.push(final_receipt(gateway, location, token).await);
        }
        let found = readings(api, &format!("{name}/{topic}"), BURST).await;
        assert_eq!(texts(&found), Vec::from_iter((0..BURST).map(|number| number.to_string())));
        for (receipt, reading) in receipts.iter().zip([&found[0], &found[BURST - 1]]) {
            assert_eq!(receipt["body"], reading.body.to_string(), "{receipt}");
            assert!(receipt["tx"].is_null() || receipt["tx"] == reading.id.to_string());
        }
        all.push(found);
    }
    all
}

/// Number of signed bodies.
fn bodies(readings: &[Vec<Reading>]) -> usize {
    let mut sequences = Vec::from_iter(readings.iter().flatten().map(|one| one.sequence));
    sequences.sort_unstable();
    sequences.dedup();
    sequences.len()
}

async fn publish(fleet: &Fleet, name: &str, device: u8) -> BodyId {
    let device = AccountRef { address: address(device), generation: 1 };
    let rights = PublishedName::rights(name, device, address(GATEWAY)).unwrap();
    let issuance = GrantIssuance::New { rights, expiry: None };
    apply(&fleet.owner, Payload::GrantIssuance(issuance.into())).await
}

async fn is_confirmed(api: &NodeClient, name: &str, device: u8) -> bool {
    let confirmed = api.signer_confirmed(&address_text(device), name, &address_text(GATEWAY)).await;
    confirmed.unwrap().is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn bundles_and_confirmations_begin_at_the_upgrade_and_survive_a_restore() {
    let fleet = Fleet::start_with(PROTOCOL_BUNDLES, Readers::Open, &[20, 21, 22]).await;
    let Fleet { network, api, .. } = &fleet;
    let devices = ["a", "b", "alarm"].map(|name| (name, network.device(name)));
    fs::write(network.path("inputs.toml"), "[devices.alarm]\nimmediate = true\n").unwrap();
    write_claims(network, &[("a", 20), ("b", 21)]);
    publish(&fleet, "a", 20).await;
    let gateway = network.gateway(api.url()).await;
    let sent = burst(&gateway, &devices, "old").await;
    assert_eq!(bodies(&finish((&gateway, api), &devices, "old", &sent).await), 3 * BURST);

    upgrade(api, PROTOCOL_BUNDLES).await;
    WAIT.until_async(async || is_confirmed(api, "a", 20).await).await;
    publish(&fleet, "b", 22).await;
    publish(&fleet, "b", 21).await;
    WAIT.until_async(async || is_confirmed(api, "b", 21).await).await;
    assert!(!is_confirmed(api, "b", 22).await, "the name belongs to another device");
    // On a slow machine, the readings of a burst can arrive too rarely.
    let mut topics = (0..).map(|round| format!("new{round}"));
    WAIT.until_async(async || {
        let topic = topics.next().unwrap();
        let sent = burst(&gateway, &devices, &topic).await;
        let found = finish((&gateway, api), &devices, &topic, &sent).await;
        assert_eq!(bodies(&found[2..]), BURST);
        bodies(&found[..2]) < 2 * BURST
    })
    .await;

    // The lost run posts the waiting messages of the copy as one bundle.
    copy(network, gateway, "gateway", "copy").await;
    let gateway = network.gateway(&unreachable_node()).await;
    let sent = burst(&gateway, &devices[..2], "copy").await;
    copy(network, gateway, "gateway", "copy").await;
    for _ in 0..2 {
        let gateway = network.gateway(api.url()).await;
        assert_eq!(bodies(&finish((&gateway, api), &devices[..2], "copy", &sent).await), 1);
        copy(network, gateway, "copy", "gateway").await;
    }

    let mut config = network.config(api.url());
    config.devices.bundle = BundleMode::Off;
    let gateway = network.gateway_with(config).await;
    let sent = burst(&gateway, &devices[..1], "off").await;
    assert_eq!(bodies(&finish((&gateway, api), &devices[..1], "off", &sent).await), BURST);
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_key_delivers_the_backlog_of_an_account_without_sequences() {
    let fleet = Fleet::start_with(PROTOCOL_BUNDLES, Readers::Open, &[]).await;
    let Fleet { network, api, .. } = &fleet;
    upgrade(api, PROTOCOL_BUNDLES).await;
    let devices = [("a", network.device("a"))];
    let gateway = network.gateway(api.url()).await;
    post_final(&gateway, "a/first", &devices[0].1, b"1").await;
    copy(network, gateway, "gateway", "copy").await;

    // Another holder of the key jumps to the end of the sequences, and the queue follows.
    let holder = Poster::open(api.clone(), Arc::new(key(GATEWAY)), Attach::Here).await.unwrap();
    holder.count_from(Sequence(Sequence::LIMIT - 3)).await;
    let jump = holder.post(NewReading::text("jump", "1")).await.unwrap();
    api.settled(jump.body).await.unwrap();
    let gateway = network.gateway(api.url()).await;
    post_final(&gateway, "a/high", &devices[0].1, b"1").await;
    copy(network, gateway, "gateway", "copy").await;
    let gateway = network.gateway(&unreachable_node()).await;
    let sent = burst(&gateway, &devices, "late").await;
    copy(network, gateway, "gateway", "copy").await;

    let last = Sequence(Sequence::LIMIT - 1);
    holder.count_from(last).await;
    let rotation = KeyRotate::new(holder.network(), &holder.issuer(), last, &key(10)).unwrap();
    apply(&holder, Payload::KeyRotate(rotation)).await;
    let rotated = api.network().await.unwrap().last_commit.index;
    WAIT.until_async(async || api.tips().await.unwrap().anchor.index.0 >= rotated).await;
    let config = network.config(api.url());
    let new_key = key(10).public_key().id();
    Gateway::choose_account(&config, new_key, address(GATEWAY), NetworkKind::Test).unwrap();
    let gateway = open(config, 10, &Clock::default()).await;
    let found = finish((&gateway, api), &devices, "late", &sent).await;
    assert!(found[0][0].sequence < 1 << 50);
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}
