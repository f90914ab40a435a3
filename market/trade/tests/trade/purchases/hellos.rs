//! Hellos at a seller service: of callers without a channel, and for a channel that closes.

use std::time::Duration;

use weft_core::{codec::Decode as _, digest::BodyId, keys::Sign as _, market::terms::Unit};
use weft_market::{
    frame::{Code, Hello, Refusal, ToBuyer, ToSeller},
    hello::hello_digest,
    store::BuyerRecords,
};
use weft_trade::{
    buy::survey_channels,
    ledger::Ledger as _,
    sell::{SellerService, SellerSession},
};

use super::{
    FROM_START, run,
    sale::{Sale, WAIT},
};

const EXPORTER: [u8; 32] = [5; 32];
const PATIENCE: Duration = Duration::from_secs(60);

/// A sale with one paid chunk, and the hello of its buyer.
async fn paid_sale() -> (Sale, Hello) {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(1, 1).await;
    assert_eq!(run(&sale, FROM_START, 0).await, "0");
    let records = BuyerRecords::new(sale.buyer.clone());
    let channels = survey_channels(&*sale.ledger, &records, &sale.listing).await.unwrap();
    let open = channels.first().unwrap();
    let (channel, leaves) = (open.channel.id, open.chain.leaves());
    let digest = hello_digest(sale.ledger.network(), &channel, &EXPORTER);
    let signature = sale.ledger.key.sign(&digest).unwrap();
    (sale, Hello { channel, next: 1, paid: 1, keyed: 1, leaves, signature })
}

/// Sends `hello` in a new session. Also returns the code of a refusal.
async fn greet(
    service: &SellerService,
    hello: Hello,
    patience: Duration,
) -> (SellerSession, Option<Code>) {
    let mut session = service.port().open(EXPORTER).await.unwrap();
    let (bytes, _) = session.exchange(vec![ToSeller::Hello(hello)], patience).await;
    match ToBuyer::from_bytes(&bytes) {
        Ok(ToBuyer::Error(refusal)) => (session, Some(refusal.code)),
        _ => (session, None),
    }
}

#[tokio::test]
async fn lookups_for_callers_that_have_left_are_limited_and_delay_no_claim() {
    let (sale, hello) = paid_sale().await;
    sale.ledger.state().ignores_strangers = true;
    let stranger = |number: u64| {
        let mut channel = BodyId::ZERO;
        channel.0[..8].copy_from_slice(&number.to_le_bytes());
        Hello { channel, ..hello.clone() }
    };
    for number in 0..1_024 {
        let (session, code) = greet(&sale.service, stranger(number), Duration::ZERO).await;
        assert!(code.is_none() && !session.is_welcomed());
    }
    assert_eq!(greet(&sale.service, stranger(1_024), PATIENCE).await.1, Some(Code::Busy));
    sale.advance(0).await;
    assert_eq!(sale.ledger.state().channels.get(&hello.channel).unwrap().claimed, 1);
}

#[tokio::test]
async fn a_restarted_seller_refuses_a_channel_whose_close_is_in_flight() {
    let (sale, hello) = paid_sale().await;
    let (mut session, _) = greet(&sale.service, hello.clone(), PATIENCE).await;
    assert!(session.is_welcomed() && !session.is_closed());
    session.exchange(vec![ToSeller::Error(Refusal::REFUND)], PATIENCE).await;
    WAIT.until_async(async || sale.ledger.state().closes > 0).await;
    assert!(session.is_closed());
    assert_eq!(greet(&sale.restart().await, hello, PATIENCE).await.1, Some(Code::Closed));
}
