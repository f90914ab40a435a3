//! Paid streams: the 402 response, and verified proofs.

use std::{net::SocketAddr, sync::Arc};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};
use weft_api::{Attach, NodeClient, Poster};
use weft_core::{
    digest::BodyId,
    keys::{HostKey, Scheme},
    market::batch::Reading,
    time::Time,
    tx::ContentType,
};
use weft_keys::Seed;
use weft_node::Node;
use weft_readings::SellerEndpoint;
use weft_sealed::ledger_error::LedgerError;
use weft_trade::{
    ledger::{HttpLedger, Ledger as _},
    sell::{Sale, SaleEvent, SellOptions, SellerSockets},
};

use crate::support::{World, account::Account, http::Api};

const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

/// Seeds of seller and buyer, and of an account that posts before them.
const SELLER: u8 = 1;
const BUYER: u8 = 2;
const FIRST: u8 = 3;

fn world() -> World {
    World::of_one(&[SELLER, BUYER, FIRST])
}

fn seed(number: u8) -> Seed {
    Seed { scheme: Scheme::MlDsa44, bytes: [number; 32] }
}

async fn ledger(node: &Node, number: u8) -> HttpLedger {
    let client = NodeClient::new(&format!("http://{}", node.api_addr())).unwrap();
    let key: Arc<HostKey> = Arc::new(seed(number).key().unwrap());
    let poster = Poster::open(client.clone(), key, Attach::Here).await.unwrap();
    HttpLedger::open(client, Arc::new(poster)).await.unwrap()
}

/// Starts a seller at `node` with `readings`, each in a batch of its own.
async fn shop(world: &World, node: &Node, readings: u8) -> (Sale, Vec<BodyId>) {
    // The ledger time follows the clocks from the second commit on.
    let first = Account::new(&world.genesis, FIRST);
    Api::of(node).settle(&first.reading("s", "1")).await.expect(201);
    let counter = SellerEndpoint::open(ANY, Vec::new(), [7; 32]).await.unwrap();
    let mut options = SellOptions::new(3);
    options.sample = Some(5);
    options.sample_delay_s = 0;
    options.describe = false;
    let ledger = Arc::new(ledger(node, SELLER).await);
    let sockets = Arc::new(SellerSockets::for_one(counter, ledger));
    let dir = world.data_dir("shop");
    let selling = Sale::in_store(sockets, "hall/temp", &options, &dir).await.unwrap();
    let mut events = selling.events();
    publish(&selling, 0..readings).await;
    let mut batches = Vec::new();
    while batches.len() < usize::from(readings) {
        if let Ok(SaleEvent::Published { batch, .. }) = events.recv().await.unwrap() {
            batches.push(batch);
        }
    }
    (selling, batches)
}

async fn publish(selling: &Sale, numbers: std::ops::Range<u8>) {
    for number in numbers {
        let (time, bytes) = (Time::from_millis(number.into()), vec![b'0' + number]);
        let reading = Reading { time, content_type: ContentType::TEXT, bytes };
        selling.publish_reading(reading).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_channel_the_response_is_402_with_the_terms() {
    let world = world();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let (selling, _) = shop(&world, &node, 0).await;
    let offer = selling.listing().id;

    let answer = api.get(&format!("/v1/market/streams/{offer}/live")).await;
    assert_eq!(answer.code(), (402, "payment_required"));
    assert_eq!(answer.json["x402Version"], 2);
    let [requirement] = answer.json["accepts"].as_array().unwrap().as_slice() else {
        panic!("one way to pay: {answer:?}")
    };
    let seller = Account::new(&world.genesis, SELLER).address_text();
    assert_eq!(requirement["scheme"], "batch-settlement");
    assert_eq!((&requirement["amount"], &requirement["payTo"]), (&"3".into(), &seller.into()));
    let extra = &requirement["extra"];
    assert_eq!((&extra["offer"], &extra["unit"]), (&offer.to_string().into(), &"chunk".into()));
    assert_eq!(extra["endpoint"], selling.listing().offer.endpoint.to_string());
    assert_eq!(extra["addresses"][0], selling.listing().offer.addresses[0].to_string());
    assert!(extra["command"].as_str().unwrap().contains(&format!("market buy {offer}")));
    assert!(answer.headers.contains_key("payment-required"), "{answer:?}");

    let none = BodyId([9; 32]);
    let answer = api.get(&format!("/v1/market/streams/{none}/live")).await;
    assert_eq!(answer.code(), (404, "not_found"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_accepted_only_with_a_proof_of_the_committee() {
    let world = world();
    let node = world.start("a", &[]).await;
    let (selling, batches) = shop(&world, &node, 2).await;
    let buyer = ledger(&node, BUYER).await;
    let api = Api::of(&node);
    let [first, second] = batches.as_slice() else { panic!("two batches: {batches:?}") };

    let proving = buyer.clone().proving(buyer.node().genesis().await.unwrap());
    assert!(proving.is_proving() && !buyer.is_proving());
    let (issuer, data) = proving.data(*first).await.unwrap().expect("it is final");
    let listing = selling.listing();
    assert_eq!((issuer, data.stream), (listing.seller, listing.offer.stream.clone()));
    assert!(proving.data(BodyId([9; 32])).await.unwrap().is_none());

    // A dishonest node: the proof of another batch, a changed one, and an invalid one.
    let good = api.get_bytes(&format!("/v1/proofs/{first}")).await.expect(200).bytes;
    let mut bent = good.clone();
    *bent.last_mut().unwrap() ^= 1;
    let tips = api.get("/v1/tips").await.expect(200).bytes;
    for lie in [good, bent, b"weft.prf".to_vec()] {
        let liar = NodeClient::new(&liar(tips.clone(), lie).await).unwrap();
        let ledger = HttpLedger::open(liar, buyer.poster().clone()).await.unwrap();
        let ledger = ledger.proving(world.genesis.clone());
        let error = ledger.data(*second).await.expect_err("it is not of this batch");
        let is_told = matches!(&error, LedgerError::Refused { code, .. } if code == "not_proven");
        assert!(is_told, "{error}");
    }
}

/// A server that returns `tips` for tips, and `proof` for all other requests.
async fn liar(tips: Vec<u8>, proof: Vec<u8>) -> String {
    let listener = TcpListener::bind(ANY).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        #[expect(clippy::disallowed_methods, reason = "a mock needs no limits")]
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut asked = Vec::new();
            while !asked.ends_with(b"\r\n\r\n") {
                asked.push(stream.read_u8().await.unwrap());
            }
            let body = if asked.starts_with(b"GET /v1/tips") { &tips } else { &proof };
            let head = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length:";
            let head = format!("{head} {}\r\n\r\n", body.len());
            stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
        }
    });
    url
}
