//! Responses of a node that pruned a part of its history.

use weft_core::{
    checkpoint::CheckpointRef,
    codec::Encode as _,
    commit::CommitRecord,
    committee::Author,
    digest::{CheckpointId, CommitId},
    machine::{Batch, Table},
    time::Time,
    units::{CommitIndex, Round},
};
use weft_storage::{Config, FjallStore, Store as _};

use crate::support::{World, http::Api};

/// Time of the oldest stored commit.
const OLDEST_MS: u64 = 1_790_000_000_000;

/// Creates a store in which the commits up to 300 are pruned.
fn pruned_store(world: &World) {
    let dir = world.data_dir("a").join("store");
    let opened = FjallStore::open(&dir, Config { cache_bytes: 8 << 20 }).unwrap();
    let floor = [301_u64, 500, 301, 0, 0, 0].map(u64::to_le_bytes).concat();
    let mut batch = Batch::default();
    batch.records.set(Table::State, b"p", Some(floor.into()));
    let oldest = CommitRecord {
        network: world.genesis.network(),
        index: CommitIndex(301),
        previous: CommitId([1; 32]),
        leader: CheckpointRef { round: Round(501), author: Author(0), id: CheckpointId([2; 32]) },
        time: Time::from_millis(OLDEST_MS),
        last: true,
        leaves: 0,
        order_root: [0; 32],
        history_root: [0; 32],
        state_root: None,
        window_root: None,
    };
    batch.records.set(Table::Commit, &301_u64.to_be_bytes(), Some(oldest.to_bytes().into()));
    opened.store.commit(&batch, true).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn pruned_items_are_not_reported_as_unknown() {
    let world = World::new();
    pruned_store(&world);
    let mut config = world.config("a", &[]);
    config.node.history = Some("s3://acme-history".parse().unwrap());
    let node = world.start_with("a", config).await;
    let api = Api::of(&node);
    let status = api.get("/v1/status").await.expect(200);
    assert_eq!(status.json["history"], "s3://acme-history");
    assert_eq!(status.json["finality"]["lowest"], 301);
    assert_eq!(status.json["retention"]["pruned_before"], OLDEST_MS);
    let zeros = "0".repeat(64);
    for path in [
        format!("/v1/transactions/{zeros}"),
        format!("/v1/bodies/{zeros}"),
        format!("/v1/proofs/{zeros}"),
        "/v1/commits/300".to_owned(),
        "/v1/commits/1".to_owned(),
    ] {
        let problem = api.get(&path).await.expect(404);
        assert_eq!(problem.text("code"), "pruned", "{path}");
        assert_eq!(problem.json["pruned_before"], OLDEST_MS, "{path}");
        let detail = problem.text("detail");
        assert!(detail.contains("pruned at commit 300; "), "{path}: {detail}");
        assert!(detail.contains("ask an archive node"), "{path}: {detail}");
    }
    let feed = api.get("/v1/history?after=300.17").await;
    assert_eq!(feed.code(), (404, "pruned"), "commit 300 can have further transactions");
    assert_eq!(feed.headers["link"], "<s3://acme-history>; rel=\"archives\"");
    let gap = api.get("/v1/events?kinds=agreements&after=0.299").await;
    assert_eq!(gap.code(), (404, "pruned"), "the steps of commit 300 would be missing");
    assert_eq!(api.get("/v1/events?kinds=readings&after=0.299").await.code(), (404, "pruned"));
    let problem = api.get("/v1/commits/302").await.expect(404);
    assert_eq!(problem.text("code"), "not_found", "a future commit");
}
