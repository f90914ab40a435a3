//! The API refuses far anchors, and the readings of outsiders on a network for members.

use futures_util::future::join_all;
use weft_core::{
    codec::Encode as _,
    device::{AccountRef, Actions, Receiver, Rights, Scope},
    digest::TxId,
    epoch::ConfigChange,
    pow::Search,
    tx::{GrantIssuance, GrantUpdate, Payload, SealedBody, Transaction},
    units::{CommitIndex, Round},
};

use crate::support::{World, account::Account, governance::proposal, http::Api};

/// An attachment of a body that is no registration, with an anchor 2^36 rounds ahead.
fn far(account: &Account, sealed: SealedBody) -> Transaction {
    let mut tx = account.attach(sealed, [TxId::ZERO; 2]);
    (tx.attachment.anchor.index, tx.attachment.anchor.round) = (CommitIndex(1), Round(1 << 36));
    let prefix = tx.attachment.work_prefix(&tx.body_id());
    tx.attachment.nonce = Search::new(&prefix, 2, 0).step(u32::MAX).unwrap();
    tx
}

#[tokio::test(flavor = "multi_thread")]
async fn a_far_anchor_is_refused_permanently_only_by_a_node_with_recent_commits() {
    for (world, expected) in
        [(World::of_one(&[]), (400, "anchor")), (World::new(), (503, "behind"))]
    {
        let node = world.start("a", &[]).await;
        let (api, ann) = (Api::of(&node), Account::new(&world.genesis, 1));
        let wait = if expected.0 == 400 { "?wait=committed" } else { "" };
        for text in ["1", "2"] {
            api.post(&format!("/v1/bodies{wait}"), ann.reading("t", text).to_bytes())
                .await
                .expect(201);
        }
        let tx = far(&ann, ann.reading("t", "3"));
        assert_eq!(api.post_transaction(&tx).await.code(), expected);
        api.get(&format!("/v1/transactions/{}", tx.id())).await.expect(404);
    }
}

/// The codes with which the four routes refuse a body.
async fn refusals(api: &Api, account: &Account, sealed: SealedBody) -> Vec<String> {
    let (body, tx) = (sealed.to_bytes(), account.attach(sealed, [TxId::ZERO; 2]).to_bytes());
    let routes = [
        ("bodies", &body),
        ("bodies/batch", &body),
        ("transactions", &tx),
        ("transactions/batch", &tx),
    ];
    join_all(routes.map(async |(route, bytes)| {
        let answer = api.post(&format!("/v1/{route}"), bytes.clone()).await.json;
        answer.get("refused").unwrap_or(&answer)["code"].as_str().unwrap_or("none").to_owned()
    }))
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn readings_of_outsiders_are_refused_and_not_listed() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let (api, governor) = (Api::of(&node), world.governor("a"));
    let [plant, eva] = [1, 2].map(|seed| Account::new(&world.genesis, seed));
    for account in [&governor, &plant, &eva] {
        api.settle(&account.reading("start", "1")).await.expect(201);
    }
    let changes = [ConfigChange::Protocol(4), ConfigChange::Members(Some(plant.address()))];
    for (epoch, change) in (1..).zip(changes) {
        assert_eq!(api.outcome(&governor, proposal(change)).await, "applied");
        api.until_epoch(epoch).await;
        // The anchor of the next body must be of the new epoch.
        api.settle(&governor.reading("start", "2")).await.expect(201);
    }
    let mut events = api.events("stream=hall", None).await;

    let own = refusals(&api, &eva, eva.reading("hall", "outsider"));
    let forged = refusals(&api, &eva, eva.reading_for(&plant, 9, "hall", "forged"));
    let (own, forged) = tokio::join!(own, forged);
    assert_eq!([own, forged], [["not_member"; 4]; 2]);

    // The handle of the process skips the checks of the API, as a peer does.
    let relayed = eva.attach(eva.reading("hall", "relayed"), [TxId::ZERO; 2]);
    node.submitter().hand_in(relayed.to_bytes().into()).await.unwrap().placed().await.unwrap();

    // The reading arrives before its membership.
    let member = Receiver::Account(AccountRef { address: eva.address(), generation: 0 });
    let rights = Rights::new(member, Actions::MEMBER, Scope::parse("staff").unwrap());
    let grant =
        plant.say(Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None })));
    let outcome = format!("/v1/bodies/{}?wait=committed", relayed.body_id());
    assert_eq!(api.get(&outcome).await.json["outcome"]["code"], "not_member");
    let early = eva.reading("hall", "member");
    let (posted, _) = tokio::join!(api.settle(&early), api.settle(&grant));
    assert_eq!(posted.json["outcome"]["code"], "applied");

    let revocation = Payload::GrantUpdate(GrantUpdate::Revoke(vec![grant.body.id()]));
    assert_eq!(api.outcome(&plant, revocation).await, "applied");
    api.post_body(&early).await.expect(200);
    let listed = api.get("/v1/streams/hall/readings").await.expect(200).json;
    assert_eq!(
        Vec::from_iter(listed["readings"].as_array().unwrap().iter().map(|it| &it["text"])),
        ["member"]
    );
    assert_eq!(events.next().await.unwrap().data["text"], "member");
}
