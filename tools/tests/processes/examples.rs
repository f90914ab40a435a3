//! Runs two examples of `weft-sdk`: one sells a stream, the other buys it.

use std::{cell::RefCell, time::Duration};

use tokio::{sync::mpsc, time::timeout};

use crate::support::{DEADLINE, Nodes};

#[allow(dead_code, unreachable_pub, reason = "its main is for people")]
#[path = "../../../client/sdk/examples/buy.rs"]
mod buy;
#[allow(dead_code, unreachable_pub, reason = "its main is for people")]
#[path = "../../../client/sdk/examples/sell.rs"]
mod sell;

#[tokio::test]
async fn buy_example_buys_from_sell_example() {
    let nodes = Nodes::start_all(1);
    let (url, dir) = (nodes.url(0), nodes.dir());
    let key = |name: &str| dir.join("net").join(name).display().to_string();
    let (offered, mut offers) = mpsc::channel(1);
    let told = |offer: &str| offered.try_send(offer.to_owned()).unwrap();
    let (seller, shop) = (key("demo1.key"), dir.join("example-sell"));
    let selling = sell::sell(&url, &seller, "127.0.0.1:0", &shop, told);
    let bought = RefCell::new(Vec::new());
    let buying = async {
        let offer = offers.recv().await.unwrap();
        let told = |text: &str| bought.borrow_mut().push(text.to_owned());
        let (buyer, purse) = (key("demo0.key"), dir.join("example-buy"));
        buy::buy(&url, &buyer, &offer, &purse, told).await
    };
    // The seller publishes one reading per second, and each must become final.
    let patience = DEADLINE + Duration::from_secs(10);
    tokio::select! {
        sold = selling => panic!("it sells for ever: {sold:?}"),
        bought = timeout(patience, buying) => bought.expect("an end in time").unwrap(),
    }
    let numbers: Vec<_> = (0..10).map(|number| number.to_string()).collect();
    assert_eq!(bought.into_inner(), numbers);
}
