//! A node that deletes nothing, at its disk limit.

use weft_core::{
    committee::Committee,
    pow::Search,
    tx::{Attachment, Output, Transfer},
    units::Amount,
};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_full_archive_signs_and_refuses_readings_until_it_has_space() {
    refuses_readings_until_it_has_space(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_without_a_limit_signs_and_refuses_readings_until_it_has_space() {
    refuses_readings_until_it_has_space(false).await;
}

async fn refuses_readings_until_it_has_space(is_archive: bool) {
    let committee = Committee::of([seed(1).key().unwrap().public_key().clone()]).unwrap();
    let (genesis, dir) = (Genesis { committee, ..genesis() }, tempfile::tempdir().unwrap());
    let mut config = config(&dir);
    config.node.archive = is_archive;
    let mut parts = Components::open(config, genesis.clone(), key(1)).await.unwrap();
    let store = Arc::new(Failing { free_bytes: Some(9 << 30).into(), ..Failing::default() });
    parts.store = store.clone();
    parts.wake_bytes_min = 0;
    let url = format!("http://{}", parts.api.plain);
    let (stop, stopping) = StopSender::new();
    let (supervisor, _) =
        parts.run(Clock::start(), stopping, watch::channel(None).0).await.unwrap();
    let http = weft_testing::http_client();
    let get =
        async |path| http.get(format!("{url}{path}")).send().await.unwrap().text().await.unwrap();
    let post = async |path, bytes: Vec<u8>| -> Value {
        let answer = http.post(format!("{url}{path}")).body(bytes).send().await.unwrap();
        serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap()
    };
    let seal = |account, sequence, payload| {
        let (network, sequence) = (genesis.network(), Sequence(sequence));
        let body = Body { network, sequence, payload, ..registration(account).body };
        SealedBody { seal: Seal::new(&body, &seed(account).key().unwrap()).unwrap(), body }
    };

    let reading = seal(2, 0, registration(2).body.payload);
    let mut tx = reading.clone().attach(Attachment::new([TxId::ZERO; 2], genesis.commit()));
    let (prefix, bits) =
        (tx.attachment.work_prefix(&tx.body_id()), Rules::new(&genesis).work_bits(&tx));
    tx.attachment.nonce = Search::new(&prefix, bits, 0).step(u32::MAX).unwrap();
    for (path, bytes) in [("/v1/bodies", reading.to_bytes()), ("/v1/transactions", tx.to_bytes())] {
        let problem = post(path, bytes).await;
        assert!(problem["status"] == 503 && problem["code"] == "disk_full", "{problem}");
        assert_eq!(problem["retry_after_ms"], 5_000);
    }
    assert!(get("/metrics").await.contains("weft_retention_refusing 1\n"));
    let status: Value = serde_json::from_str(&get("/v1/status").await).unwrap();
    assert_eq!(status["retention"]["state"], "refusing");
    assert_eq!(status["retention"]["limit_bytes"], 49_u64 << 30);

    // The only validator commits a transfer, so it signs.
    let outputs = vec![Output { to: reading.body.issuer, amount: Amount(1_000) }];
    let transfer = Payload::Transfer(Transfer::new(outputs, Default::default()).unwrap());
    let commit_transfer = async |sequence| {
        let done =
            post("/v1/bodies?wait=committed", seal(3, sequence, transfer.clone()).to_bytes()).await;
        assert!(done["commit"].is_u64(), "{done}");
    };
    commit_transfer(0).await;

    *store.free_bytes.lock() = None;
    for sequence in 1.. {
        if post("/v1/bodies", reading.to_bytes()).await["id"].is_string() {
            break;
        }
        assert!(sequence < 500, "the node still refuses readings");
        commit_transfer(sequence).await;
    }
    stop.stop();
    supervisor.await.unwrap();
}
