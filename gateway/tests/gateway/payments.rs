//! Payments of devices: a transfer goes through the gateway, and its proof comes back in pieces.

use reqwest::Response;
use weft_core::{
    codec::{Decode as _, Encode as _},
    proof::Proof,
    time::Span,
    tx::{ContentType, Output, Payload},
    units::{Amount, Sequence},
};
use weft_device::Builder;
use weft_gateway::Gateway;
use weft_node::{Clock, config::Readers};
use weft_testing::WAIT;

use crate::{
    fleet::{Fleet, OWNER, address, address_text, key},
    support::{TestNetwork, final_receipt, post, post_final},
};

async fn ask(gateway: &Gateway, token: &str, query: &str, range: &str) -> Response {
    let url = format!("http://{}/payments/a?{query}", gateway.addresses().http);
    let request = weft_testing::http_client().get(url);
    request.bearer_auth(token).header("range", range).send().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_pays_once_and_the_receiver_reads_each_proof_in_order() {
    let fleet = Fleet::start(Readers::Open, &[20]).await;
    let token = fleet.network.device("a");
    let gateway = fleet.network.gateway(fleet.api.url()).await;
    let builder = Builder::new(fleet.owner.network(), address(OWNER));
    let first = fleet.owner.next_sequence().await;
    for (at, amount, outcome) in
        [(0, 5_000, "applied"), (1, 7_000, "applied"), (2, 1 << 40, "insufficient")]
    {
        let outputs = vec![Output { to: address(20), amount: Amount(amount) }];
        let draft = builder.transfer(first.checked_add(at).unwrap(), outputs, []).unwrap();
        let body = draft.seal(&key(OWNER)).unwrap().to_bytes();
        for _ in 0..2 {
            let (_, answer) = post(&gateway, "/up/a/pay", &token, &[], body.clone()).await;
            let path = format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap());
            assert_eq!(final_receipt(&gateway, &path, &token).await["outcome"], outcome);
        }
    }
    assert_eq!(fleet.api.account(&address_text(20)).await.unwrap().ledger.balance, "12000");

    let (account, mut cursor) = (format!("account={}", address_text(20)), String::new());
    for amount in [5_000, 7_000] {
        let query = format!("{account}&after={cursor}");
        WAIT.until_async(async || ask(&gateway, &token, &query, "").await.status() == 200).await;
        let mut bytes = Vec::new();
        loop {
            let range = format!("bytes={}-{}", bytes.len(), bytes.len() + 1_023);
            let piece = ask(&gateway, &token, &query, &range).await;
            if piece.status() == 416 {
                break;
            }
            assert_eq!(piece.status(), 206);
            piece.headers()["weft-cursor"].to_str().unwrap().clone_into(&mut cursor);
            bytes.extend(piece.bytes().await.unwrap());
        }
        let proof = Proof::from_bytes(&bytes).unwrap();
        let Payload::Transfer(transfer) = &proof.body.payload else { panic!("{proof:?}") };
        assert_eq!(transfer.outputs()[0].amount, Amount(amount));
        let from = format!("{account}&from_commit={}", proof.record.index.0);
        let found = ask(&gateway, &token, &from, "").await.bytes().await.unwrap();
        assert_eq!(Proof::from_bytes(&found).unwrap().body, proof.body);
    }
    let after_all = format!("{account}&after={cursor}");
    for (token, query, status) in
        [(&*token, &*after_all, 204), (&token, "account=1", 400), ("wrong", &account, 401)]
    {
        assert_eq!(ask(&gateway, token, query, "").await.status(), status);
    }
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_applied_body_is_applied_at_another_gateway_after_its_expiry() {
    let network = TestNetwork::new();
    let (token, start) = (network.device("a"), Clock::start());
    let builder = Builder::new(network.genesis.network(), address(20));
    let draft = builder.reading(Sequence(0), "a/t", ContentType::TEXT, "1").unwrap();
    let expires = start.now() + Span::from_secs(600);
    let body = draft.expires(expires).seal(&key(20)).unwrap().to_bytes();
    for clock in [start, Clock::start_at(expires + Span::from_secs(1))] {
        let (node, api) = network.node_at(clock).await;
        let gateway = match clock.now() < expires {
            true => network.gateway(api.url()).await,
            false => network.other_gateway_at(api.url(), &weft_gateway::Clock::default()).await,
        };
        // Moves the ledger time.
        post_final(&gateway, "a/now", &token, b"1").await;
        let (_, answer) = post(&gateway, "/up/a/t", &token, &[], body.clone()).await;
        let path = format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap());
        assert_eq!(final_receipt(&gateway, &path, &token).await["outcome"], "applied");
        gateway.shutdown().await;
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_token_opens_no_payments_at_a_node_with_reader_tokens() {
    let fleet = Fleet::start(Readers::Tokens, &[]).await;
    let token = fleet.network.device("a");
    let gateway = fleet.network.gateway(fleet.api.url()).await;
    let answer = ask(&gateway, &token, &format!("account={}", address_text(20)), "").await;
    assert_eq!(answer.status(), 403);
    assert!(answer.text().await.unwrap().contains("Weft-Reader-Token"));
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}
