//! A seller that knows no inquiries gets neither a deposit nor a payment.

use std::assert_matches;

use weft_core::{codec::Encode as _, market::terms::Unit, time::Span};
use weft_market::frame::{Code, Quote, Refusal, ToBuyer};
use weft_readings::SellerEndpoint;
use weft_trade::MarketError;

use super::{FROM_START, run, sale::Sale};

/// Tag of the request for terms, which each release answers.
const ASK: u8 = 2;

/// Moves the offer to a seller that quotes its terms, and calls each other frame malformed.
async fn replace_seller(sale: &Sale) {
    let listen = "127.0.0.1:0".parse().unwrap();
    let mut endpoint = SellerEndpoint::open(listen, Vec::new(), [2; 32]).await.unwrap();
    let mut listing = sale.listing.clone();
    listing.offer.addresses.clone_from(&endpoint.addresses);
    let quote = Quote {
        offer: listing.id,
        price: listing.offer.price,
        unit: listing.offer.unit,
        first: 0,
        next: 2,
        lasting: Span::from_secs(60),
        grace: Span::from_secs(60),
    };
    sale.ledger.state().listing = Some(listing);
    tokio::spawn(async move {
        let _socket = endpoint.door;
        while let Some(guest) = endpoint.guests.accept().await {
            let (mut sender, mut receiver) = guest.connection.accept_bi().await.unwrap();
            let mut tag = [0];
            receiver.read_exact(&mut tag).await.unwrap();
            let answer = match tag {
                [ASK] => ToBuyer::Quote(quote),
                _ => ToBuyer::Error(Refusal::new(Code::Malformed, 0)),
            };
            sender.write_all(&answer.to_bytes()).await.unwrap();
            guest.connection.closed().await;
        }
    });
}

#[tokio::test]
async fn an_outdated_seller_is_refused_with_and_without_a_stored_channel() {
    for channels in [0, 1] {
        let mut sale = Sale::open(Unit::Chunk, 100).await;
        sale.publish(1, 1).await;
        if channels > 0 {
            assert_eq!(run(&sale, FROM_START, 0).await, "0");
        }
        replace_seller(&sale).await;
        let refused = sale.buy(FROM_START).await.err();
        assert_matches!(refused, Some(MarketError::Outdated));
        assert_eq!(sale.ledger.state().opened, channels);
    }
}
