//! Tokens: programs send over HTTP and MQTT, for as long as one Grant lasts.

use serde_json::Value;
use weft_api::commands::{CommandQuery, CommandToken};

use super::{Connection, GUEST, Home, ask};
use crate::{
    fleet::OWNER,
    support::post,
    transports::text,
    wire::{packet, publish},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_token_sends_the_commands_of_its_grant_and_ends_with_it() {
    let (home, gateway) = Home::start().await;
    let grant = home.grant(Some(GUEST), "level").await;
    home.grant(Some(GUEST), "*").await;
    let issue =
        async |account| ask::<CommandToken>(&gateway, account, CommandQuery::Token { grant }).await;
    assert!(issue(OWNER).await.is_err_and(|error| error.has_code("no_grant")));
    let token = issue(GUEST).await.unwrap().token;
    gateway.shutdown().await;

    let gateway = home.gateway(home.fleet.api.url()).await;
    let mut relay = home.connect(&gateway, "relay", ("#", 0)).await;
    let once = [("idempotency-key", "a")];
    for is_repeat in [false, true] {
        let (status, report) = post(&gateway, "/commands/relay/level", &token, &once, "16").await;
        assert_eq!((status, &report["repeat"]), (200, &is_repeat.into()), "{report}");
    }
    assert_eq!(post(&gateway, "/commands/relay/on", &token, &[], "").await.0, 403);
    assert_eq!(post(&gateway, "/commands/relay/level", &token[..170], &[], "16").await.0, 401);
    assert_eq!(post(&gateway, "/commands/relay/level", &home.tokens[0], &[], "16").await.0, 401);

    let mut sender = Connection::open(&gateway, ("any", &token), ("result/#", 0)).await;
    let topic = "command/relay/level";
    let retained = packet(0x31, &[&text(topic), &b"17"[..]].concat());
    let resent = packet(0x3a, &[&text(topic), &[0, 1][..], b"18"].concat());
    sender
        .write(&[retained, resent, publish(topic, 2, b"19"), publish(topic, 0, b"20")].concat())
        .await;
    for expected in ["refused", "open", "sent", "sent"] {
        let report: Value = serde_json::from_str(&sender.receive().await.payload).unwrap();
        assert_eq!(report["result"], expected, "{report}");
    }
    for expected in ["16", "19", "20"] {
        assert_eq!(relay.receive().await.payload, expected);
    }
    home.revoke(grant).await;
    sender.ends_with_reset().await;
    assert_eq!(post(&gateway, "/commands/relay/level", &token, &[], "16").await.0, 403);
    home.end(gateway).await;
}
