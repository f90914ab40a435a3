//! Responses of a node that pruned a part of its history.

use weft_core::{
    account::Account as LedgerAccount,
    checkpoint::CheckpointRef,
    codec::Encode as _,
    commit::CommitRecord,
    committee::Author,
    digest::{CheckpointId, CommitId, TxId},
    machine::{Batch, Place, Table, Verdict},
    object::{Object, ObjectKey},
    outcome::Outcome,
    replay::SequenceRestart,
    time::Time,
    units::{CommitIndex, Round, Sequence},
};
use weft_storage::{Config, FjallStore, Store as _};

use crate::support::{World, account::Account, http::Api};

/// Time of the oldest stored commit.
const OLDEST_MS: u64 = 1_790_000_000_000;

/// Writes `batch` to the store, and marks the commits up to 300 as pruned.
fn prune_store(world: &World, mut batch: Batch) {
    let dir = world.data_dir("a").join("store");
    let opened = FjallStore::open(&dir, Config { cache_bytes: 8 << 20 }).unwrap();
    let floor = [301_u64, 500, 301, 0, 0, 0].map(u64::to_le_bytes).concat();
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
    prune_store(&world, Batch::default());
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

/// The state of a sequence on the ledger.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SequenceUse {
    Unused,
    /// A change of the key has reopened the sequence.
    Reopened,
    InPrunedCommit,
    ByAnotherBody,
    BySecondAttachment,
}

/// Sequences of bodies whose first attachment is in no stored commit, each with the outcome of a
/// second attachment.
const BODIES: [(u64, SequenceUse, Option<Outcome>); 7] = [
    (0, SequenceUse::InPrunedCommit, None),
    (1, SequenceUse::InPrunedCommit, Some(Outcome::SeqUsed)),
    (2, SequenceUse::InPrunedCommit, Some(Outcome::Expired)),
    (3, SequenceUse::Unused, None),
    (4, SequenceUse::ByAnotherBody, None),
    (5, SequenceUse::BySecondAttachment, Some(Outcome::Applied)),
    (SequenceRestart::FLOOR_MIN.0, SequenceUse::Reopened, None),
];

/// The records of the ledger for [`BODIES`].
fn ledger_records(issuer: &Account, second_attachments: &[TxId]) -> Batch {
    let (mut batch, mut account) = (Batch::default(), LedgerAccount::default());
    let mut set = |table, key: &[u8], bytes: Vec<u8>| {
        batch.records.set(table, key, Some(bytes.into()));
    };
    let (address, index) = (issuer.address(), CommitIndex(301));
    for ((sequence, usage, outcome), second) in BODIES.into_iter().zip(second_attachments) {
        if let Some(outcome) = outcome {
            let verdict = Verdict { place: Place { index, number: 0 }, outcome };
            set(Table::Ordered, second.as_bytes(), verdict.to_bytes());
        }
        let key = [address.first_key().as_bytes().as_slice(), &sequence.to_be_bytes()].concat();
        match usage {
            SequenceUse::Unused | SequenceUse::Reopened => continue,
            SequenceUse::InPrunedCommit => {}
            SequenceUse::ByAnotherBody => set(Table::Consumed, &key, TxId([9; 32]).to_bytes()),
            SequenceUse::BySecondAttachment => set(Table::Consumed, &key, second.to_bytes()),
        }
        account.consume(Sequence(sequence));
    }
    set(Table::Object, &ObjectKey::account(&address).0, Object::Account(account).to_bytes());
    let next = Sequence(SequenceRestart::FLOOR_MIN.0 + 1);
    let restart = SequenceRestart::after(None, next, (index, Time::ZERO), [].into_iter());
    let restart = Object::SequenceRestart(restart).to_bytes();
    set(Table::Object, &ObjectKey::sequence_restart(&address).0, restart);
    batch
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_body_is_pruned_exactly_if_a_deleted_commit_may_have_applied_it() {
    let world = World::new();
    let (issuer, node) = (Account::new(&world.genesis, 1), world.start("a", &[]).await);
    let (api, mut firsts, mut seconds) = (Api::of(&node), Vec::new(), Vec::new());
    for (sequence, ..) in BODIES {
        let sealed = issuer.reading_at(sequence, "hall", b"21.4");
        let first = issuer.attach(sealed.clone(), api.parents().await);
        api.post_transaction(&first).await.expect(201);
        let second = issuer.attach(sealed.clone(), [TxId::ZERO, first.id()]);
        seconds.push(api.post_transaction(&second).await.id());
        firsts.push((sealed, first));
    }
    node.shutdown().await;
    prune_store(&world, ledger_records(&issuer, &seconds));

    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let graph = api.stream("/v1/dag?recent=200").await.next().await.unwrap().data.to_string();
    for (case, (sealed, first)) in BODIES.into_iter().zip(firsts) {
        let is_pruned = matches!(case.1, SequenceUse::InPrunedCommit | SequenceUse::Reopened);
        let answers = [
            (404, api.get(&format!("/v1/bodies/{}", first.body_id())).await),
            (404, api.get(&format!("/v1/transactions/{}", first.id())).await),
            (409, api.post_body(&sealed).await),
        ];
        assert_eq!(graph.contains(&first.id().to_string()), !is_pruned, "{case:?}");
        for (status, answer) in answers {
            let expected = if is_pruned { (status, Some("pruned")) } else { (200, None) };
            let found = (answer.status.as_u16(), answer.json["code"].as_str());
            assert_eq!(found, expected, "{case:?}");
        }
        if is_pruned {
            let answer = api.post("/v1/transactions?wait=committed", first.to_bytes()).await;
            assert_eq!(answer.code(), (409, "pruned"), "{case:?}");
        }
    }
}
