//! A gateway returns to a node that began at a snapshot, and lacks its key and its open body.

use std::{fs, sync::Arc};

use serde_json::Value;
use tokio::time::timeout;
use weft_api::{Attach, Poster};
use weft_core::{
    account::Account,
    address::Address,
    codec::{Decode as _, Encode as _},
    genesis::Genesis,
    keys::{HostKey, Scheme, Sign as _},
    machine::{Batch, Table},
    object::{Object, ObjectKey},
    tx::{ContentType, SealedBody, Transaction},
    units::Sequence,
};
use weft_device::Builder;
use weft_gateway::{Clock, Gateway};
use weft_storage::{Config, FjallStore, Store as _};
use weft_testing::WAIT;

use crate::support::{DEADLINE, TestNetwork, final_receipt, get, post, readings, texts};

/// Replaces the store of the node by one in which pruned commits used `used` sequences of `issuer`.
fn replace_store(network: &TestNetwork, issuer: &Address, used: u64) {
    let dir = network.path("node").join("store");
    fs::remove_dir_all(network.path("node")).unwrap();
    let (mut batch, mut account) = (Batch::default(), Account::default());
    (0..used).for_each(|sequence| account.consume(Sequence(sequence)));
    let object = Object::Account(account).to_bytes();
    batch.records.set(Table::Object, &ObjectKey::account(issuer).0, Some(object.into()));
    let floor = [2_u64, 0, 2, 0, 0, 0].map(u64::to_le_bytes).concat();
    batch.records.set(Table::State, b"p", Some(floor.into()));
    let opened = FjallStore::open(&dir, Config { cache_bytes: 8 << 20 }).unwrap();
    opened.store.commit(&batch, true).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_with_a_pruned_outcome_is_not_posted_again() {
    let mut network = TestNetwork::new();
    // Without finality, the body after the registration stays open.
    network.genesis = Genesis::without_finality("test", network.genesis.params.clone());
    let token = network.device("a");
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let (_, answer) = post(&gateway, "/up/a/n", &token, &[], "once").await;
    let issuer = readings(&client, "a/n", 1).await.remove(0).issuer;
    gateway.shutdown().await;
    node.shutdown().await;
    replace_store(&network, &Address::parse(&issuer, network.genesis.kind).unwrap(), 2);

    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let path = format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap());
    assert_eq!(final_receipt(&gateway, &path, &token).await["outcome"], "pruned");
    post(&gateway, "/up/a/n", &token, &[], "next").await;
    assert_eq!(texts(&readings(&client, "a/n", 1).await), ["next"]);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_refusal_of_a_second_attachment_does_not_repeat_a_pruned_reading() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, client) = network.follower().await;
    let gateway = network.gateway(client.url()).await;
    let (_, answer) = post(&gateway, "/up/a/n", &token, &[], "once").await;
    let first = readings(&client, "a/n", 1).await.remove(0).id;
    let bytes = client.transaction_bytes(first).await.unwrap();
    let Transaction { body, seal, .. } = Transaction::from_bytes(&bytes).unwrap();
    gateway.shutdown().await;
    node.shutdown().await;
    replace_store(&network, &body.issuer, 2);

    let (node, client) = network.node().await;
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap());
    let poster = Poster::open(client.clone(), key, Attach::Here).await.unwrap();
    let second = poster.send(&SealedBody { body, seal }).await.unwrap();
    let shown = client.settled(second.body).await.unwrap().fate;
    assert_eq!((shown.outcome.unwrap().code.as_str(), shown.winner), ("seq_used", None));

    let gateway = network.gateway(client.url()).await;
    let path = format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap());
    assert_eq!(final_receipt(&gateway, &path, &token).await["outcome"], "pruned");
    assert_eq!(client.account(&poster.address()).await.unwrap().next, 2);
    gateway.shutdown().await;
    node.shutdown().await;
}

/// Returns the receipt at `path` once it is final or refused.
async fn decided_receipt(gateway: &Gateway, path: &str, token: &str) -> Value {
    let receipt = WAIT.retry_async(async || {
        let receipt: Value = serde_json::from_str(&get(gateway, path, token).await.1).unwrap();
        let is_decided = receipt["state"] == "final" || receipt["state"] == "refused";
        if is_decided { Ok(receipt) } else { Err(receipt) }
    });
    receipt.await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_supplies_its_key_with_a_repeated_registration() {
    let network = TestNetwork::new();
    let (token, key) =
        (network.device("a"), HostKey::from_seed(Scheme::MlDsa44, &[77; 32]).unwrap());
    let address = Address::of(key.public_key().id());
    let builder = Builder::new(network.genesis.network(), address);
    let send = async |gateway: &Gateway, sequence| {
        let draft = builder.reading(Sequence(sequence), "own", ContentType::TEXT, "1").unwrap();
        let kind = [("content-type", "application/vnd.weft.body")];
        let bytes = draft.seal(&key).unwrap().to_bytes();
        let (_, answer) = post(gateway, "/up/a/sealed", &token, &kind, bytes).await;
        let path = format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap());
        decided_receipt(gateway, &path, &token).await
    };
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    assert_eq!(timeout(DEADLINE, send(&gateway, 0)).await.unwrap()["outcome"], "applied");
    gateway.shutdown().await;
    node.shutdown().await;
    replace_store(&network, &address, 1);

    let (node, client) = network.node().await;
    let clock = Clock::default();
    let gateway = network.gateway_at(network.config(client.url()), &clock).await;
    assert_eq!(timeout(DEADLINE, send(&gateway, 1)).await.unwrap()["state"], "refused");
    // Skips the pause of the device after a refusal.
    clock.advance(60_000);
    timeout(DEADLINE, send(&gateway, 0)).await.unwrap();
    assert_eq!(timeout(DEADLINE, send(&gateway, 2)).await.unwrap()["outcome"], "applied");
    gateway.shutdown().await;
    node.shutdown().await;
}
