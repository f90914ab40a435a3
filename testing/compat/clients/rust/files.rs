//! Checks a proof, and opens files of a gateway and of the market.

use std::{error::Error, path::Path, sync::Arc, time::Duration};

use weft_client::host::{
    Attach, NodeClient, Poster,
    market::{Budget, Buying, HttpLedger, Progress, Sale},
};
use weft_core::{
    codec::{Decode as _, Encode as _},
    keys::{HostKey, HostVerifier, Scheme},
    outcome::Outcome as Became,
    proof::Proof,
    tx::Payload,
    units::Amount,
};
use weft_gateway::{
    Config, Gateway,
    device::{Device, DeviceName, Quota, Registrar, Registry, Token},
};
use weft_market::buyer::Exposure;

use crate::Outcome;

/// Checks a proof with the committee's keys, and with the function that browsers load.
pub(crate) async fn verify(url: &str, bytes: &[u8]) -> Outcome {
    let genesis = NodeClient::new(url)?.genesis().await?;
    let proof = Proof::from_bytes(bytes)?;
    let proven = proof.verify(&genesis.committee, genesis.network(), &HostVerifier, None)?;
    assert_eq!(proven.outcome, Became::Applied);
    assert!(matches!(&proof.body.payload, Payload::Data(data) if data.bytes == b"21.4".as_slice()));
    let said: serde_json::Value =
        serde_json::from_str(&weft_verifier::judge(&genesis.to_bytes(), bytes))?;
    assert_eq!(said.pointer("/proven/id"), Some(&proven.tx.to_string().into()), "{said}");
    Ok(())
}

/// Runs a gateway of its own, and buys a stream whose seller is away.
pub(crate) async fn open(url: &str, folder: &Path) -> Outcome {
    let devices = folder.join("rust-devices.toml");
    let mut registrar = Registrar::open(&devices)?;
    let token = Token::generate().ok_or("no random bytes")?;
    let quota = Quota { messages_per_day: 5, ..Quota::default() };
    let device = Device { quota, batch: true, ..Device::new(token.hash()) };
    let name: DeviceName = "rust".parse()?;
    registrar.registry.devices.insert(name.clone(), device);
    registrar.store()?;
    assert!(Registry::load(&devices)?.devices.contains_key(&name));

    let mut config = Config::default();
    config.gateway.data_dir = folder.join("rust-gateway");
    config.gateway.devices_file = devices;
    config.gateway.node = url.to_owned();
    let free = "127.0.0.1:0".parse()?;
    (config.mqtt.listen, config.http.listen, config.coap.listen) = (free, free, free);
    config.check().map_err(|(key, actual, rule)| format!("{key} = {actual}: {rule}"))?;
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[8; 32])?);
    let gateway = Gateway::open(config, key.clone()).await?;
    assert!(gateway.addresses().mqtts.is_none() && gateway.addresses().http.port() != 0);
    gateway.shutdown().await;
    buy(url, folder, key).await
}

async fn buy(url: &str, folder: &Path, key: Arc<HostKey>) -> Result<(), Box<dyn Error>> {
    let node = NodeClient::new(url)?;
    let offers = node.offers(None, 1, Some("hall/price"), None).await?;
    // None is left a year after the sample was made.
    let Some(offer) = offers.items.first().map(|listed| listed.id) else { return Ok(()) };
    let poster = Arc::new(Poster::open(node.clone(), key.clone(), Attach::AtNode).await?);
    let genesis = node.genesis().await?;
    let ledger = Arc::new(HttpLedger::open(node, poster).await?.proving(genesis));
    let sale = Sale { title: "Prices".to_owned(), ..Sale::per_reading("rust/price", 2) };
    assert_eq!((sale.price, sale.stream.as_str()), (2, "rust/price"));
    let exposure = Exposure::AtMost(Amount(5));
    let budget = Budget { exposure, from: Some(0), readings: Some(1), ..Budget::of(10) };
    // This account owns nothing, so no channel opens: the error is the answer.
    let market = folder.join("rust-market");
    let opening = Buying::open(offer, budget, &market, key, ledger);
    let refused = match tokio::time::timeout(Duration::from_secs(30), opening).await? {
        Err(refused) => refused.to_string(),
        Ok(mut buying) => match buying.next().await.transpose()? {
            Some(Progress::Waiting(cause)) => cause,
            other => return Err(format!("bought without money: {other:?}").into()),
        },
    };
    assert!(!refused.is_empty());
    Ok(())
}
