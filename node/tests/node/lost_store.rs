//! Starts with a lost or old store, or without the other nodes.

use std::fs;

use weft_testing::copy_folder;

use crate::support::{World, account::Account, http::Api};

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_node_takes_no_body_until_it_has_the_commits_of_a_peer() {
    let world = World::of_one(&[1]);
    let account = Account::new(&world.genesis, 1);
    let a = world.start("a", &[]).await;
    Api::of(&a).settle(&account.reading("hall", "1")).await.expect(201);
    let config = world.config("b", &[&a]);
    a.shutdown().await;

    let b = world.start_with("b", config).await;
    let (api, path) = (Api::of(&b), format!("/v1/accounts/{}", account.address_text()));
    assert_eq!(api.post_body(&account.reading_at(0, "hall", b"2")).await.code(), (503, "behind"));
    let _a = world.start("a", &[&b]).await;
    let next = loop {
        if let Some(next) = api.get(&path).await.json["next"].as_u64() {
            break next;
        }
    };
    assert_eq!(next, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_validator_continues_the_chain_of_a_follower_and_starts_no_other() {
    let world = World::of_one(&[1]);
    let account = Account::new(&world.genesis, 1);
    let a = world.start("a", &[]).await;
    let b = world.start("b", &[&a]).await;
    let mut commit = 0;
    while commit < 40 {
        commit = Api::of(&b).settle(&account.reading("hall", "1")).await.json["commit"]
            .as_u64()
            .unwrap();
    }
    a.shutdown().await;
    b.shutdown().await;
    fs::remove_dir_all(world.data_dir("a").join("store")).unwrap();

    // The follower knows without a quorum that its commits are certified.
    let b = world.start("b", &[]).await;
    let certified = Api::of(&b).get("/v1/status").await.json["finality"]["certified"].as_u64();
    assert!(certified >= Some(32), "{certified:?}");
    b.shutdown().await;

    let a = world.start("a", &[]).await;
    let api = Api::of(&a);
    assert_eq!(api.post_body(&account.reading_at(0, "hall", b"2")).await.code(), (503, "behind"));
    assert!(api.get("/readyz").await.expect(503).json.to_string().contains("--new-chain"));
    assert_eq!(api.get("/v1/status").await.json["finality"]["round"], 0);
    let b = world.start("b", &[&a]).await;
    api.until_certified(32).await;
    assert_eq!(
        api.get("/v1/commits/30").await.text("id"),
        Api::of(&b).get("/v1/commits/30").await.text("id")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_validator_signs_nothing_on_an_old_copy_before_it_has_the_chain_of_its_peer() {
    let world = World::of_one(&[1]);
    let account = Account::new(&world.genesis, 1);
    let (store, copy) = (world.data_dir("a").join("store"), world.data_dir("copy"));
    let a = world.start("a", &[]).await;
    Api::of(&a).settle(&account.reading("hall", "1")).await.expect(201);
    a.shutdown().await;
    copy_folder(&store, &copy).unwrap();

    let a = world.start("a", &[]).await;
    let b = world.start("b", &[&a]).await;
    let settled = Api::of(&b).settle(&account.reading("hall", "2")).await;
    let commit = settled.json["commit"].as_u64().unwrap();
    let config = world.config("a", &[&b]);
    a.shutdown().await;
    b.shutdown().await;
    fs::remove_dir_all(&store).unwrap();
    copy_folder(&copy, &store).unwrap();

    let a = world.start_with("a", config).await;
    let api = Api::of(&a);
    let round = async || api.get("/v1/status").await.json["finality"]["round"].as_u64().unwrap();
    let before = round().await;
    assert_eq!(api.post_body(&account.reading_at(1, "hall", b"3")).await.code(), (503, "behind"));
    assert!(api.get("/readyz").await.expect(503).json.to_string().contains("p2p.peers"));
    assert_eq!(round().await, before);

    let b = world.start("b", &[&a]).await;
    while api.get("/v1/status").await.json["finality"]["committed"].as_u64() < Some(commit) {}
    let path = format!("/v1/commits/{commit}");
    assert_eq!(api.get(&path).await.text("id"), Api::of(&b).get(&path).await.text("id"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_validator_signs_after_a_restart_once_its_peer_has_reported() {
    let world = World::of_one(&[1]);
    let account = Account::new(&world.genesis, 1);
    let a = world.start("a", &[]).await;
    let b = world.start("b", &[&a]).await;
    Api::of(&b).settle(&account.reading("hall", "1")).await.expect(201);
    a.shutdown().await;
    let a = world.start("a", &[&b]).await;
    while Api::of(&a).get("/v1/status").await.json["finality"]["signing"] != "active" {}
    Api::of(&a).settle(&account.reading("hall", "2")).await.expect(201);
}
