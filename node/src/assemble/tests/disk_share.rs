//! The share of unfunded issuers at a node near its disk limit.

use weft_core::{committee::Committee, units::Amount};
use weft_testing::WAIT;

use super::*;
use crate::ops::config::ByteSize;

#[tokio::test(flavor = "multi_thread")]
async fn unfunded_issuers_are_limited_once_they_would_displace_funded_readings() {
    post_near_the_limit(Exempt::Listed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_exempts_all_accounts_limits_none() {
    post_near_the_limit(Exempt::All).await;
}

#[derive(PartialEq)]
enum Exempt {
    Listed,
    All,
}

async fn post_near_the_limit(exempts: Exempt) {
    let committee = Committee::of([seed(1).key().unwrap().public_key().clone()]).unwrap();
    let [funded, poor] = [2, 3].map(|account| registration(account).body.issuer);
    let genesis = Genesis { committee, accounts: vec![(funded, Amount(1_000))], ..genesis() };
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(&dir);
    let listed = registration(4).body.issuer.text(genesis.kind);
    config.node.exempt_accounts = vec![listed.try_into().unwrap()];
    config.node.exempt_all = exempts == Exempt::All;
    // One key can then save up 9 kB.
    config.node.disk_max = Some(ByteSize(1_000_000));
    let exempt = config.node.data_dir.join("exempt-accounts");
    let mut parts = Components::open(config, genesis.clone(), key(1)).await.unwrap();
    let store = Arc::new(Failing::default());
    parts.store = store.clone();
    let url = format!("http://{}", parts.api.plain);
    let (stop, stopping) = StopSender::new();
    let (supervisor, _) =
        parts.run(Clock::start(), stopping, watch::channel(None).0).await.unwrap();
    let http = weft_testing::http_client();
    let metrics =
        async || http.get(format!("{url}/metrics")).send().await.unwrap().text().await.unwrap();
    let post = async |account, sequence| -> Value {
        let (network, sequence) = (genesis.network(), Sequence(sequence));
        let body = Body { network, sequence, ..registration(account).body };
        let seal = Seal::new(&body, &seed(account).key().unwrap()).unwrap();
        let request = http.post(format!("{url}/v1/bodies?wait=committed"));
        let answer = request.body(SealedBody { body, seal }.to_bytes()).send().await.unwrap();
        serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap()
    };
    let post_all = async |account, sequences: std::ops::Range<u64>| {
        for sequence in sequences {
            let answer = post(account, sequence).await;
            if answer["outcome"]["code"] != "applied" {
                return Some(answer);
            }
        }
        None
    };

    assert_eq!(post_all(3, 0..8).await, None, "the store has no funded reading");
    if exempts == Exempt::All {
        assert_eq!(post_all(2, 0..1).await, None);
        // A changed figure shows that the node has measured after the funded reading.
        for gib in [9_u64, 30] {
            *store.free_bytes.lock() = Some(gib << 30);
            let line = format!("weft_disk_free_bytes {}\n", gib << 30);
            WAIT.every_ms(20).until_async(async || metrics().await.contains(&line)).await;
        }
        assert!(metrics().await.contains("weft_retention_limiting_unfunded 0\n"));
        assert_eq!(post_all(3, 8..16).await, None);
        stop.stop();
        return supervisor.await.unwrap();
    }
    let mut next = 0;
    while !metrics().await.contains("weft_retention_limiting_unfunded 1\n") {
        assert!(next < 1_000 && post_all(2, next..next + 1).await.is_none());
        next += 1;
    }
    let problem = post_all(3, 8..16).await.unwrap();
    assert!(problem["status"] == 503 && problem["code"] == "disk_share", "{problem}");
    assert!(problem["detail"].as_str().unwrap().contains("exempt-accounts"), "{problem}");
    assert!(metrics().await.contains("reason=\"disk_share\"} 1\n"));
    assert_eq!(post_all(4, 0..8).await, None, "the settings exempt this account");

    std::fs::write(exempt, format!("mistake\n\n{} # gateway\n", poor.text(genesis.kind))).unwrap();
    while post_all(3, 16..24).await.is_some() {
        assert!(next < 1_000 && post_all(2, next..next + 1).await.is_none());
        next += 1;
    }
    stop.stop();
    supervisor.await.unwrap();
}
