//! A dishonest seller: it has true messages of a sensor, names that sensor, and changes a value.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use tokio::runtime::Runtime;
use weft_api::{
    Attach, NodeClient, Poster,
    content::{
        offer::{self, Profile, Sensor as OfferSensor},
        signed::{self, Message},
    },
};
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode as _, Encode as _},
    keys::{DeviceKey, Scheme, Sign as _},
    market::batch::Reading,
    time::Time,
    tx::ContentType,
};
use weft_readings::SellerEndpoint;
use weft_trade::{
    ledger::HttpLedger,
    sell::{Sale, SaleEvent, SellOptions, SellerSockets},
};

use super::*;

/// How the seller hides its change.
#[derive(Clone, Copy)]
pub(super) enum Fraud {
    KeepsSignature,
    WithholdsSignature,
}

/// A running sale of three messages, of which the second has a changed value.
pub(super) struct Cheat {
    pub(super) offer: String,
    /// Number of the readings in the first message.
    pub(super) true_readings: usize,
    sale: Sale,
    runtime: Runtime,
    _folder: TempDir,
}

impl Cheat {
    pub(super) fn start(site: &TestSite, sensor: &str, fraud: Fraud) -> Self {
        let seed = [fraud as u8; 32];
        let key = DeviceKey::from_seed(Scheme::MlDsa44, &seed).unwrap();
        let address = Address::of(key.public_key().id()).text(NetworkKind::Public);
        site.run(&format!("send {address} 1000000")).ok();
        let [first, second, third] = true_messages(site);
        let true_readings = first.readings().len();
        let folder = tempfile::tempdir().unwrap();
        let runtime = Runtime::new().unwrap();
        let sale = runtime.block_on(async {
            let sale = open_sale(site.port, key, sensor, folder.path()).await;
            let mut events = sale.events();
            for (message, is_changed) in [(first, false), (second, true), (third, false)] {
                let message = if is_changed { change_last_value(&message) } else { message };
                let count = message.readings().len();
                if is_changed && matches!(fraud, Fraud::WithholdsSignature) {
                    for reading in message.readings() {
                        sale.publish_reading(reading.clone()).await.unwrap();
                    }
                } else {
                    sale.publish_signed(message).await.unwrap();
                }
                let mut published = 0;
                while published < count {
                    let event = events.recv().await.unwrap();
                    if let Ok(SaleEvent::Published { readings, .. }) = event {
                        published += usize::from(readings);
                    }
                }
            }
            sale
        });
        let offer = sale.listing().id.to_string();
        Self { offer, true_readings, sale, runtime, _folder: folder }
    }

    /// The number of readings for which the seller has a payment.
    pub(super) fn paid_readings(&self) -> usize {
        let revenue = self.runtime.block_on(self.sale.revenue()).unwrap();
        revenue.iter().map(|channel| channel.paid as usize).sum()
    }
}

async fn open_sale(port: u16, key: DeviceKey, sensor: &str, folder: &Path) -> Sale {
    let node = NodeClient::new(&format!("http://127.0.0.1:{port}")).unwrap();
    let poster = Poster::open(node.clone(), Arc::new(key), Attach::Here).await.unwrap();
    let ledger = Arc::new(HttpLedger::open(node, Arc::new(poster)).await.unwrap());
    let endpoint = SellerEndpoint::open("127.0.0.1:0".parse().unwrap(), Vec::new(), [7; 32]);
    let sockets = Arc::new(SellerSockets::for_one(endpoint.await.unwrap(), ledger));
    let mut profile = Profile::default();
    profile.sensor = Some(OfferSensor::new(sensor.to_owned(), false));
    let mut options = SellOptions::new(1);
    options.net = Some(true);
    // A sale that describes its readings would withdraw the promise at the first unsigned one.
    options.describe = false;
    options.description = Some(offer::join("", &profile));
    Sale::in_store(sockets, STREAM, &options, &folder.join("store")).await.unwrap()
}

/// The first messages of the sensor, from the chunks that its owner reads.
fn true_messages(site: &TestSite) -> [Message; 3] {
    let rows = rows(&site.run(&format!("grant read {STREAM} --json")).ok());
    let messages = rows.chunk_by(|one, next| one["chunk"] == next["chunk"]).flat_map(|chunk| {
        let reading = |(time, text): (u64, String)| Reading {
            time: Time::from_millis(time),
            content_type: ContentType::TEXT,
            bytes: text.into(),
        };
        let readings = Vec::from_iter(values(chunk).into_iter().map(reading));
        let bytes = HEXLOWER.decode(chunk[0]["blinding"].as_str().unwrap().as_bytes()).unwrap();
        let blinding = Reading { time: Time::ZERO, content_type: ContentType::BLINDING, bytes };
        signed::Signatures::of(&blinding).messages(&readings)
    });
    Vec::from_iter(messages.map(|(_, message)| message).take(3)).try_into().unwrap()
}

/// An encoded message ends with the last digit of its last value.
fn change_last_value(message: &Message) -> Message {
    let mut bytes = message.to_bytes();
    *bytes.last_mut().unwrap() ^= 1;
    Message::from_bytes(&bytes).unwrap()
}
