//! Submissions: repeated and concurrent ones, and the proof-of-work quota.

use weft_core::{codec::Encode as _, digest::TxId, tx::SealedBody};

use crate::support::{
    World,
    account::Account,
    http::{Api, serde_list},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_submission_gets_the_same_response() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let account = Account::new(&world.genesis, 1);

    let sealed = account.reading("s", "0");
    let first = api.post_body(&sealed).await.expect(201);
    let again = api.post_body(&sealed).await.expect(200);
    assert_eq!(first.json, again.json);

    let tx = account.attach(account.reading("s", "1"), api.parents().await);
    let first = api.post_transaction(&tx).await.expect(201);
    for _ in 0..3 {
        assert_eq!(api.post_transaction(&tx).await.expect(200).json, first.json);
    }
    let log = api.get("/v1/transactions").await.expect(200);
    assert_eq!(log.json["transactions"].as_array().unwrap().len(), 2);
    assert_eq!(log.text("next"), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_posted_concurrently_is_attached_once() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let sealed = Account::new(&world.genesis, 1).reading("s", "0");
    let posts = (0..16).map(|_| api.post_body(&sealed));
    let answers = futures_util::future::join_all(posts).await;
    let made = answers.iter().filter(|answer| answer.status == 201).count();
    assert_eq!(made, 1);
    for answer in &answers {
        assert_eq!(answer.json, answers[0].json);
    }
    let body = api.get(&format!("/v1/bodies/{}", sealed.body.id())).await.expect(200);
    assert_eq!(serde_list::<TxId>(&body.json["attachments"]), [answers[0].id()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_submissions_share_syncs_and_none_is_lost() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let account = Account::new(&world.genesis, 1);
    api.post_body(&account.reading("s", "first")).await.expect(201);
    let sealed: Vec<_> = (0..100).map(|n| account.reading("s", &n.to_string())).collect();
    let posts = sealed.iter().map(|sealed| api.post_body(sealed));
    let mut positions = Vec::new();
    for answer in futures_util::future::join_all(posts).await {
        positions.push(answer.expect(201).text("position").parse::<u64>().unwrap());
    }
    positions.sort_unstable();
    assert_eq!(positions, (2..=101).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_further_attachment_of_a_body_is_the_same_reading() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let account = Account::new(&world.genesis, 1);
    let sealed = account.reading("s", "0");
    let first = api.post_body(&sealed).await.expect(201).id();
    let mut attached = vec![first];
    for parent in 0..3 {
        let parents = [TxId::ZERO, attached[parent]];
        let tx = account.attach(sealed.clone(), parents);
        attached.push(api.post_transaction(&tx).await.expect(201).id());
    }
    let fifth = account.attach(sealed.clone(), [TxId::ZERO, attached[3]]);
    assert_eq!(api.post_transaction(&fifth).await.code(), (409, "enough_attachments"));

    let body = api.get(&format!("/v1/bodies/{}", sealed.body.id())).await.expect(200);
    assert_eq!(serde_list::<TxId>(&body.json["attachments"]), attached);
    assert_eq!(body.id(), first);
    let readings = api.get("/v1/streams/s/readings").await.expect(200);
    assert_eq!(readings.json["readings"].as_array().unwrap().len(), 1);
    let log = api.get("/v1/transactions?after=1&limit=2").await.expect(200);
    assert_eq!(log.json["transactions"].as_array().unwrap().len(), 2);
    assert_eq!(log.text("next"), "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_proof_of_work_for_one_client_is_limited() {
    let world = World::new();
    let mut config = world.config("a", &[]);
    config.api.work_burst = 1 << 16;
    config.api.work_per_second = 1;
    let node = world.start_with("a", config).await;
    let api = Api::of(&node);
    // A registration costs 2^12 hashes on this network, so the bucket holds sixteen.
    for seed in 0..16 {
        let sealed = Account::new(&world.genesis, seed).reading("s", "0");
        api.post_body(&sealed).await.expect(201);
    }
    let account = Account::new(&world.genesis, 16);
    let sealed = account.reading("s", "0");
    let refused = api.post_body(&sealed).await;
    assert_eq!(refused.code(), (429, "quota"));
    assert!(refused.json["retry_after_ms"].as_u64().unwrap() > 1_000_000);
    assert!(refused.headers["retry-after"].to_str().unwrap().parse::<u64>().unwrap() > 1_000);
    // Invalid bodies cost nothing, and clients that do their own proof of work need no quota.
    let tx = account.attach(sealed.clone(), api.parents().await);
    api.post_transaction(&tx).await.expect(201);
    // Bodies that are attached already cost nothing either.
    api.post_body(&sealed).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_of_one_request_are_attached_in_their_order_up_to_the_first_refused() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let account = Account::new(&world.genesis, 1);
    // The key of the account is known once its first body is on disk.
    api.post_body(&account.reading("s", "first")).await.expect(201);
    let sealed: Vec<_> = (0..40).map(|n| account.reading("s", &n.to_string())).collect();
    let bytes =
        |bodies: &[SealedBody]| bodies.iter().flat_map(|sealed| sealed.to_bytes()).collect();

    let answer = api.post("/v1/bodies/batch", bytes(&sealed[..30])).await.expect(200);
    let submitted = answer.json["submitted"].as_array().unwrap().clone();
    assert!(answer.json.get("refused").is_none());
    assert_eq!(submitted.len(), 30);
    for (number, (one, sealed)) in submitted.iter().zip(&sealed).enumerate() {
        assert_eq!(one["body"], sealed.body.id().to_string());
        assert_eq!(one["position"], (number + 2).to_string(), "positions follow the request");
    }
    for pair in submitted.windows(2) {
        let id = pair[1]["id"].as_str().unwrap();
        let tx = api.get(&format!("/v1/transactions/{id}")).await.expect(200);
        let parents = tx.json["parents"].as_array().unwrap();
        assert!(parents.contains(&pair[0]["id"]), "each approves the one before it");
    }
    let again = api.post("/v1/bodies/batch", bytes(&sealed[..30])).await.expect(200);
    assert_eq!(again.json, answer.json, "the same request has the same answer");

    let mut rest = sealed[30..].to_vec();
    rest[4].body = sealed[0].body.clone();
    let answer = api.post("/v1/bodies/batch", bytes(&rest)).await.expect(200);
    assert_eq!(answer.json["submitted"].as_array().unwrap().len(), 4);
    assert_eq!(answer.json["refused"]["code"], "seal");
    api.get(&format!("/v1/bodies/{}", rest[5].body.id())).await.expect(404);

    for (request, status) in [
        (Vec::new(), 400),
        (vec![7; 100], 400),
        (bytes(&vec![sealed[1].clone(); 65]), 400),
        (vec![0; (1 << 20) + 1], 413),
    ] {
        api.post("/v1/bodies/batch", request).await.expect(status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_transactions_is_attached_up_to_the_first_refused() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let account = Account::new(&world.genesis, 1);
    api.post_body(&account.reading("s", "first")).await.expect(201);
    let mut sealed: Vec<_> = (0..8).map(|n| account.reading("s", &n.to_string())).collect();
    sealed[5].seal = sealed[0].seal.clone();
    let (mut parents, mut chain) = (api.parents().await, Vec::new());
    for sealed in sealed {
        let tx = account.attach(sealed, parents);
        parents = [tx.id(), parents[0]];
        chain.push(tx);
    }
    let request: Vec<u8> = chain.iter().flat_map(|tx| tx.to_bytes()).collect();

    let answer = api.post("/v1/transactions/batch", request.clone()).await.expect(200);
    let submitted = answer.json["submitted"].as_array().unwrap();
    assert_eq!(submitted.len(), 5);
    for (one, tx) in submitted.iter().zip(&chain) {
        assert_eq!(one["id"], tx.id().to_string());
    }
    assert_eq!(answer.json["refused"]["code"], "seal");
    let again = api.post("/v1/transactions/batch", request.clone()).await.expect(200);
    assert_eq!(again.json, answer.json, "the same request has the same answer");
    api.get(&format!("/v1/transactions/{}", chain[6].id())).await.expect(404);
    for invalid in [Vec::new(), request[..100].to_vec(), chain[0].to_bytes().repeat(65)] {
        api.post("/v1/transactions/batch", invalid).await.expect(400);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn posts_that_wait_for_admission_leave_connections_to_others() {
    let world = World::new();
    let mut config = world.config("a", &[]);
    (config.api.connections_max, config.machine.take_bytes_per_s) = (4, 1 << 16);
    let node = world.start_with("a", config).await;
    let account = Account::new(&world.genesis, 1);
    Api::of(&node).post_body(&account.reading("s", "first")).await.expect(201);
    let post_until_refused = async || {
        let api = Api::of(&node);
        for _ in 0..100 {
            let answer = api.post_body(&account.reading("s", &"x".repeat(8_000))).await;
            if answer.status != 201 {
                return answer;
            }
        }
        panic!("four posts waited on four connections");
    };
    let clients = (0..4).map(|_| Box::pin(post_until_refused()));
    let (refused, ..) = futures_util::future::select_all(clients).await;
    assert_eq!(refused.code(), (503, "busy"));
    assert!(refused.headers.contains_key("retry-after"));
}
