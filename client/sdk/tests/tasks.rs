//! The calls of a client can run in tasks of their own, and their errors have typed results.

use weft_core::digest::BodyId;
use weft_sdk::{
    AcceptOptions, BuyOptions, ChangeResult, Client, Error, ErrorKind, FollowOptions, NewGrant,
    Proposal, ReadOptions, SellOptions, Settings, Settlement, SubscribeOptions, Terms, Transfer,
};
use weft_sealed::ledger_error::{FailedBody, LedgerError};
use weft_trade::MarketError;

#[tokio::test]
async fn each_call_can_be_spawned_and_reports_a_missing_node() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key");
    weft_keys::create(&key, weft_core::keys::Scheme::MlDsa44).unwrap();
    let settings = Settings::default().with_nodes("http://127.0.0.1:1").with_key(key);
    let client = Client::new(settings).unwrap();
    let task = tokio::spawn(async move {
        [
            client.balance().await.err(),
            client.post("hall/temp", 21.4).await.err(),
            client.send(&Transfer::new("box-7", 1)).await.err(),
            weft_sdk::once("7", client.send(&Transfer::new("box-7", 1))).await.err(),
            client.flush().await.and(client.balance().await).err(),
            client.streams(None).await.err(),
            client.series("a", Some("1h"), &ReadOptions::default()).await.err(),
            client.offers(None).await.err(),
            client.grant(&NewGrant::new("box-7", "ann").with_read("box-7/*")).await.err(),
            client.grants().await.err(),
            client.revoke("abcd").await.err(),
            client.propose(&Terms::new("haul"), &Proposal::new("ann", "box-7/t")).await.err(),
            client.accept("abcd", AcceptOptions::default()).await.err(),
            client.say("abcd", "arrived").await.err(),
            client.vote("abcd", "1", &[]).await.err(),
            client.report("abcd", "4.1", None).await.err(),
            client.top_up("abcd", 1).await.err(),
            client.settle("abcd", &Settlement::default()).await.err(),
            client.agreement("abcd").await.err(),
            client.agreements(None).await.err(),
            client.end_offer("abcd").await.err(),
            client.claim(dir.path()).await.err(),
            async {
                let sale = client.sell("a", &SellOptions::new(1)).await?;
                sale.publish(1.5).await?;
                sale.serve(|_| Ok(())).await?;
                sale.end_offer().await?;
                sale.stop().await
            }
            .await
            .err(),
            async { client.read("a", &ReadOptions::last(1)).await?.collect().await }.await.err(),
            async { client.follow("a", &FollowOptions::default()).await?.next().await }.await.err(),
            async {
                client.subscribe("#", &SubscribeOptions::new("ann", 1, 1)).await?.next().await
            }
            .await
            .err(),
            async { client.buy("abcd", &BuyOptions::new(1)).await?.next().await }.await.err(),
        ]
    });
    for error in task.await.unwrap() {
        assert_eq!(error.unwrap().kind(), ErrorKind::Unreachable);
    }
}

#[tokio::test]
async fn each_device_call_can_be_spawned_and_edits_the_files_of_a_stopped_gateway() {
    let dir = tempfile::tempdir().unwrap();
    let mut settings =
        Settings::default().with_nodes("http://127.0.0.1:1").with_key(dir.path().join("key"));
    settings.devices = Some(dir.path().join("devices.toml"));
    let client = Client::new(settings).unwrap();
    let task = tokio::spawn(async move {
        let first = client.add_device(&weft_sdk::NewDevice::new("a")).await.unwrap();
        assert_ne!(client.replace_device_token("a").await.unwrap().token, first.token);
        let mut input = weft_sdk::InputSettings::default();
        let unnamed = input.clone();
        input.reply = Some("ok".to_owned());
        client.set_device_input("a", &input).await.unwrap();
        client.set_device_input("a", &unnamed).await.unwrap();
        assert_eq!(client.devices().await.unwrap()[0].input.reply, input.reply);
        client.reset_device_input("a", &unnamed).await.unwrap();
        assert_eq!(client.devices().await.unwrap()[0].input.reply, None);
        client.enable_device("a").await.unwrap();
        client.replace_device("a", None).await.unwrap();
        client.disable_device("a", weft_sdk::DisableReason::Stolen).await.unwrap();
        assert!(client.devices().await.unwrap().iter().map(|device| device.enabled).eq([false]));
        [
            client.claim_device("a").await.err(),
            client.name_device("a", "b").await.err(),
            client.retire_device("a").await.err(),
        ]
    });
    for error in task.await.unwrap() {
        assert_eq!(error.unwrap().kind(), ErrorKind::Unreachable);
    }
}

#[test]
fn the_result_of_a_market_call_does_not_depend_on_its_words() {
    let convert = |error: LedgerError| {
        let error = Error::from(MarketError::Open(error));
        error.body().zip(error.result())
    };
    let refusal =
        |cause: &str, body| LedgerError::Refused { code: "late".into(), cause: cause.into(), body };
    let [first, second, other] = [1, 2, 3].map(|byte| BodyId([byte; 32]));
    let misleading = [
        format!("transaction {other} is open: x"),
        format!("transaction {other} had no effect: x"),
    ];
    for cause in misleading.iter().map(String::as_str).chain(["any words"]) {
        assert_eq!(convert(refusal(cause, None)), None, "{cause}");
        let open = refusal(cause, Some(FailedBody::Open(first)));
        let refused = refusal(cause, Some(FailedBody::Refused(second)));
        assert_eq!(convert(open), Some((first, ChangeResult::Open)), "{cause}");
        assert_eq!(convert(refused), Some((second, ChangeResult::Refused)), "{cause}");
    }
}
