//! A queue from an older copy: counters continue above the ledger, and no reading is posted twice.

use std::{collections::BTreeSet, fs, sync::Arc};

use weft_api::{Cursor, NodeClient};
use weft_core::{
    codec::Decode as _, epoch::PROTOCOL_BUNDLES, market::batch::SealedBatch, tx::ContentType,
};
use weft_gateway::{Gateway, config::SealMode};
use weft_node::{Clock, config::Readers};
use weft_sealed::access::{FleetReading, PrivateStore, PrivateStream, Response};
use weft_testing::copy_folder;

use crate::{
    fleet::{Fleet, upgrade},
    live::site,
    private::{closed_store, private_device},
    support::{
        TestNetwork, final_receipt, get, post, post_final, readings, texts, unreachable_node,
    },
};

/// Stops the gateway, and replaces the folder `to` by a copy of `from`.
pub(crate) async fn copy(network: &TestNetwork, gateway: Gateway, from: &str, to: &str) {
    gateway.shutdown().await;
    let _ = fs::remove_dir_all(network.path(to));
    copy_folder(&network.path(from), &network.path(to)).unwrap();
}

/// Queues a reading, and returns the location of its receipt.
async fn queue(gateway: &Gateway, stream: &str, token: &str, text: &str) -> String {
    let (status, answer) = post(gateway, &format!("/up/{stream}"), token, &[], text).await;
    assert_eq!(status, 201, "{answer}");
    let device = stream.split('/').next().unwrap();
    format!("/receipts/{device}/{}", answer["messages"][0].as_str().unwrap())
}

async fn chunks(node: &NodeClient, stream: &str) -> Vec<u64> {
    let posted = node.readings(stream, Cursor::START, 100, Some("all")).await.unwrap().items;
    let posted =
        posted.iter().filter(|one| one.content.content_type == ContentType::SEALED_BATCH.0);
    posted
        .map(|one| SealedBatch::from_bytes(&one.content.bytes().unwrap()).unwrap().chunk)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_starts_without_a_node_repeats_no_number_and_no_reading() {
    for seal in [SealMode::Device, SealMode::Fleet] {
        let network = TestNetwork::new();
        let (private, public) = (private_device(&network), network.device("yard"));
        let (node, api) = network.node().await;
        let start = async |url: &str| {
            let mut config = network.config(url);
            (config.queue.seal, config.queue.batch_wait_ms) = (seal, 1);
            network.gateway_with(config).await
        };
        let streams = [("hall/t", &private), ("yard/t", &public)];
        // Each reading has the same text, so only its message tells it from the others.
        let queue_both = async |gateway: &Gateway| {
            let mut locations = Vec::new();
            for (stream, token) in streams {
                locations.push((queue(gateway, stream, token, "1").await, token));
            }
            locations
        };
        let finish = async |gateway: &Gateway, locations: &[(String, &String)]| {
            let mut bodies = Vec::new();
            for (location, token) in locations {
                bodies.push(final_receipt(gateway, location, token).await["body"].clone());
            }
            bodies
        };
        let gateway = start(&unreachable_node()).await;
        let waiting = queue_both(&gateway).await;
        copy(&network, gateway, "gateway", "copy").await;

        let gateway = start(api.url()).await;
        let bodies = finish(&gateway, &waiting).await;
        let lost = queue_both(&gateway).await;
        finish(&gateway, &lost).await;
        copy(&network, gateway, "copy", "gateway").await;

        let gateway = start(&unreachable_node()).await;
        let new = queue_both(&gateway).await;
        assert!(new.iter().all(|one| !lost.contains(one)), "{new:?}");
        gateway.shutdown().await;
        let gateway = start(api.url()).await;
        assert_eq!(finish(&gateway, &waiting).await, bodies);
        finish(&gateway, &new).await;
        assert_eq!(chunks(&api, "hall/t").await, [0, 1, 2]);
        match seal {
            SealMode::Fleet => assert_eq!(chunks(&api, "fleet").await, [0, 1, 2]),
            _ => assert_eq!(texts(&readings(&api, "yard/t", 3).await), ["1"; 3]),
        }
        assert!(get(&gateway, "/metrics", "").await.1.contains("unknown_bodies_total 4"));
        gateway.shutdown().await;
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_keeps_the_fleet_readings_of_a_lost_chunk_and_a_gap_stands_for_the_others() {
    let network = TestNetwork::new();
    let token = network.device("yard");
    let (node, api) = network.node().await;
    let start = async |url: &str| {
        let mut config = network.config(url);
        config.queue.seal = SealMode::Fleet;
        network.gateway_with(config).await
    };
    let gateway = start(&unreachable_node()).await;
    let waiting = queue(&gateway, "yard/t", &token, "1").await;
    copy(&network, gateway, "gateway", "copy").await;
    let gateway = start(&unreachable_node()).await;
    let lost = queue(&gateway, "yard/t", &token, "2").await;
    copy(&network, gateway, "gateway", "unused").await;
    let gateway = start(api.url()).await;
    final_receipt(&gateway, &lost, &token).await;
    copy(&network, gateway, "copy", "gateway").await;

    let gateway = start(api.url()).await;
    final_receipt(&gateway, &waiting, &token).await;
    post_final(&gateway, "yard/t", &token, b"3").await;
    assert_eq!(chunks(&api, "fleet").await, [0, 2]);
    gateway.shutdown().await;
    node.shutdown().await;
    let store = PrivateStore::open(Arc::new(closed_store(&network).await));
    let frames = store.owner_frames(&PrivateStream::fleet(), 0).await.unwrap();
    let [Response::Cut(kept), Response::Pruned { first: 2 }, Response::Chunk(_)] = &*frames else {
        panic!("{frames:?}")
    };
    let [(_, reading)] = &*kept.readings else { panic!("{kept:?}") };
    assert_eq!(FleetReading::parse(reading).unwrap().reading.bytes, b"1");
}

/// A node that withholds the history shows as little as one that has pruned it.
#[tokio::test(flavor = "multi_thread")]
async fn without_the_history_known_and_unknown_streams_continue_above_the_ledger() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let closed = |config: &mut weft_node::Config| config.api.readers = Readers::Tokens;
    let (node, api) = network.node_with(Clock::start(), closed).await;
    let gateway = network.gateway(api.url()).await;
    post_final(&gateway, "hall/old", &token, b"0").await;
    copy(&network, gateway, "gateway", "copy").await;
    for _ in 0..3 {
        let gateway = network.gateway(api.url()).await;
        for stream in ["hall/old", "hall/new"] {
            post_final(&gateway, stream, &token, b"1").await;
        }
        copy(&network, gateway, "copy", "gateway").await;
    }
    node.shutdown().await;
    let open = |config: &mut weft_node::Config| config.api.readers = Readers::Open;
    let (node, api) = network.node_with(Clock::start(), open).await;
    assert_eq!(chunks(&api, "hall/old").await, [0, 1, 3, 5]);
    assert_eq!(chunks(&api, "hall/new").await, [0, 2, 4]);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_finds_its_chunks_among_the_members_of_bundles() {
    let fleet = Fleet::start_with(PROTOCOL_BUNDLES, Readers::Open, &[]).await;
    let Fleet { network, node, api, .. } = fleet;
    upgrade(&api, PROTOCOL_BUNDLES).await;
    let token = private_device(&network);
    let streams = ["hall/a", "hall/b", "hall/c"];
    let post_bundle = async |gateway: &Gateway| {
        let mut locations = Vec::new();
        for stream in [streams, streams].concat() {
            locations.push(queue(gateway, stream, &token, "1").await);
        }
        gateway.queue().flush().await.unwrap();
        let mut bodies = Vec::new();
        for location in locations {
            bodies.push(final_receipt(gateway, &location, &token).await["body"].to_string());
        }
        bodies
    };
    let gateway = site(&network, Some(&node)).await;
    // Each receipt has the id of the member with its chunk.
    let bodies = post_bundle(&gateway).await;
    assert_eq!(bodies[..3], bodies[3..]);
    assert_eq!(BTreeSet::from_iter(&bodies).len(), 3);
    copy(&network, gateway, "gateway", "copy").await;

    let gateway = site(&network, Some(&node)).await;
    post_bundle(&gateway).await;
    post_bundle(&gateway).await;
    copy(&network, gateway, "copy", "gateway").await;

    let gateway = site(&network, Some(&node)).await;
    post_bundle(&gateway).await;
    let mut sequences = BTreeSet::new();
    for stream in streams {
        assert_eq!(chunks(&api, stream).await, [0, 1, 2, 3]);
        sequences.extend(readings(&api, stream, 4).await.iter().map(|one| one.sequence));
    }
    assert_eq!(sequences.len(), 4);
    gateway.shutdown().await;
    node.shutdown().await;
}
