//! Rights: only the owner and holders of Grants command a device, also without a node.

use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::json;
use tokio::join;
use weft_api::{
    Attach, Poster,
    commands::{CommandLogPage, CommandQuery, CommandReport},
    machine_time,
};
use weft_core::{
    device::{DisableReason, Sale},
    time::Span,
    tx::{DeviceOperation, DevicePurchase, KeyRotate, Output, Payload, Transfer},
    units::Amount,
};
use weft_gateway::Gateway;
use weft_testing::WAIT;

use super::{GUEST, Home, LOCK, ask, command, outcome, sign};
use crate::{
    control::client,
    fleet::{OWNER, address, address_text, apply, key},
    support::{DEADLINE, unreachable_node},
};

const STRANGER: u8 = 31;

pub(super) async fn log(gateway: &Gateway, owner: u8, device: &str) -> CommandLogPage {
    ask(gateway, owner, CommandQuery::Log { device: device.to_owned(), from: 0 }).await.unwrap()
}

async fn pay(from: &Poster, to: u8, amount: u64) {
    let output = Output { to: address(to), amount: Amount(amount) };
    apply(from, Payload::Transfer(Transfer::new(vec![output], Default::default()).unwrap())).await;
}

/// Pays the account `number`, and returns its poster.
async fn fund(home: &Home, number: u8) -> Poster {
    pay(&home.fleet.owner, number, 100_000).await;
    Poster::open(home.fleet.api.clone(), Arc::new(key(number)), Attach::Here).await.unwrap()
}

/// Returns the result of `open` for `account` under the key `signer`.
async fn open_as(gateway: &Gateway, (account, signer): (u8, u8)) -> String {
    let request =
        sign(gateway, (account, signer), CommandQuery::Send(command("lock", "open"))).await;
    let report: CommandReport =
        client(gateway, "").command_request(&request, DEADLINE).await.unwrap();
    let again = client(gateway, "").command_request::<CommandReport>(&request, DEADLINE).await;
    assert!(again.unwrap_err().has_code("challenge"), "a replay");
    report.code.unwrap_or_else(|| report.result.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_covers_its_names_and_its_key_and_its_revocation_drops_a_waiting_command() {
    let (home, gateway) = Home::start().await;
    let (grant, guest) = (home.grant(Some(GUEST), "open").await, fund(&home, GUEST).await);
    let lock = home.connect(&gateway, "lock", ("#", 0)).await;
    assert_eq!(outcome(&gateway, GUEST, command("lock", "open").with_id("first")).await, "sent");
    assert_eq!(outcome(&gateway, GUEST, command("lock", "pin")).await, "no_grant");
    assert_eq!(open_as(&gateway, (STRANGER, STRANGER)).await, "no_grant");
    assert_eq!(open_as(&gateway, (OWNER, STRANGER)).await, "bad_key");
    let page = log(&gateway, OWNER, "lock").await;
    assert_eq!((page.commands.len(), page.refused), (1, 3));
    let query = CommandQuery::Log { device: "lock".to_owned(), from: 0 };
    assert!(ask::<CommandLogPage>(&gateway, GUEST, query).await.unwrap_err().has_code("not_owner"));

    drop(lock);
    let _other_topic = home.connect(&gateway, "lock", ("none", 0)).await;
    let revoke = async {
        WAIT.until_async(async || log(&gateway, OWNER, "lock").await.end == 2).await;
        home.revoke(grant).await;
    };
    assert_eq!(join!(open_as(&gateway, (GUEST, GUEST)), revoke).0, "no_grant");
    assert_eq!(outcome(&gateway, GUEST, command("lock", "open").with_id("first")).await, "sent");

    let _lock = home.connect(&gateway, "lock", ("#", 0)).await;
    home.grant(Some(GUEST), "*").await;
    assert_eq!(open_as(&gateway, (GUEST, GUEST)).await, "sent");
    pay(&guest, OWNER, 1_000).await;
    let (network, next) = (guest.network(), guest.next_sequence().await);
    let rotation = KeyRotate::new(network, &guest.issuer(), next, &key(40)).unwrap();
    apply(&guest, Payload::KeyRotate(rotation)).await;
    WAIT.until_async(async || open_as(&gateway, (GUEST, GUEST)).await == "bad_key").await;
    assert_eq!(open_as(&gateway, (STRANGER, GUEST)).await, "bad_key");
    assert_eq!(open_as(&gateway, (GUEST, 40)).await, "sent");
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_sender_gets_no_answer_but_the_results_of_its_commands() {
    let (home, gateway) = Home::start().await;
    let grant = home.grant(Some(GUEST), "*").await;
    let mut relay = home.connect(&gateway, "relay", ("#", 0)).await;
    let level = |value| command("relay", "level").with_value(value).with_id("level");
    assert_eq!(outcome(&gateway, GUEST, level("21.50")).await, "sent");
    relay.receive().await;
    let revoke = async {
        relay.receive().await;
        home.revoke(grant).await;
    };
    assert_eq!(join!(outcome(&gateway, GUEST, command("relay", "ask")), revoke).0, "no_answer");
    assert_eq!(outcome(&gateway, GUEST, level("21.50")).await, "sent");
    assert_eq!(outcome(&gateway, GUEST, level("22")).await, "id_reused");
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_without_a_node_decides_from_its_last_state_up_to_the_age_of_the_owner() {
    let (home, gateway) = Home::start().await;
    home.change("relay", json!({"max_age_ms": 3_600_000}));
    let revoked = home.grant(Some(STRANGER), "*").await;
    home.grant(Some(GUEST), "*").await;
    home.revoke(revoked).await;
    let list = || CommandQuery::List { device: "lock".to_owned() };
    WAIT.until_async(async || ask::<serde_json::Value>(&gateway, STRANGER, list()).await.is_err())
        .await;
    // This refusal waits for a further read, which follows the write of the one before.
    assert_eq!(open_as(&gateway, (STRANGER, STRANGER)).await, "no_grant");
    gateway.shutdown().await;

    let gateway = home.gateway(&unreachable_node()).await;
    let _lock = home.connect(&gateway, "lock", ("#", 0)).await;
    home.clock.advance(2 * 3_600_000);
    assert_eq!(open_as(&gateway, (GUEST, GUEST)).await, "sent", "the first command of this guest");
    assert_eq!(open_as(&gateway, (STRANGER, STRANGER)).await, "no_grant");
    assert_eq!(outcome(&gateway, OWNER, command("relay", "on")).await, "stale");
    home.clock.advance(22 * 3_600_000);
    assert_eq!(open_as(&gateway, (OWNER, OWNER)).await, "stale");
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_or_sold_device_takes_no_command_and_the_seller_keeps_the_log() {
    let (home, gateway) = Home::start().await;
    let buyer = fund(&home, STRANGER).await;
    home.grant(None, "*").await;
    let _lock = home.connect(&gateway, "lock", ("#", 0)).await;
    assert_eq!(open_as(&gateway, (GUEST, GUEST)).await, "sent");
    home.fleet.update(LOCK, DeviceOperation::Disable(DisableReason::Maintenance)).await;
    let list = || CommandQuery::List { device: address_text(LOCK) };
    let refuses = async |code| {
        let answer = ask::<serde_json::Value>(&gateway, OWNER, list()).await;
        answer.is_err_and(|error| error.has_code(code))
    };
    WAIT.until_async(async || refuses("disabled").await).await;
    home.fleet.update(LOCK, DeviceOperation::Enable).await;
    let sale =
        Sale { price: Amount(1), buyer: None, expiry: machine_time() + Span::from_secs(3_600) };
    home.fleet.update(LOCK, DeviceOperation::Sell(Some(sale))).await;
    let purchase = DevicePurchase { device: address(LOCK), limit: Amount(1), key: None };
    apply(&buyer, Payload::DevicePurchase(purchase.into())).await;
    WAIT.until_async(async || refuses("sold").await).await;
    for account in [OWNER, GUEST, STRANGER] {
        assert_eq!(open_as(&gateway, (account, account)).await, "sold");
    }
    assert_eq!(log(&gateway, OWNER, &address_text(LOCK)).await.commands.len(), 1);
    home.end(gateway).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sender_at_its_limit_takes_no_place_of_the_owner() {
    let (home, gateway) = Home::start().await;
    home.grant(Some(GUEST), "*").await;
    let _lock = home.connect(&gateway, "lock", ("cmnd/#", 0)).await;
    assert_eq!(open_as(&gateway, (GUEST, GUEST)).await, "sent");
    let flood = join_all((0..70).map(|_| outcome(&gateway, GUEST, command("lock", "pin"))));
    let owner = async {
        WAIT.until_async(async || log(&gateway, OWNER, "lock").await.refused >= 6).await;
        assert_eq!(open_as(&gateway, (OWNER, OWNER)).await, "sent");
        home.change("lock", json!({"commands": {"pin": null}}));
    };
    let (results, ()) = join!(flood, owner);
    assert!(results.iter().filter(|result| *result == "limit").count() >= 6, "{results:?}");
    home.end(gateway).await;
}
