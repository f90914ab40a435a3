//! Private devices: no path and no mistake in a file publishes a reading.

use std::{fs, sync::Arc};

use rumqttc::{Packet, QoS};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::yield_now,
    time::timeout,
};
use weft_api::machine_time;
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode as _, Encode as _},
    device::AccountRef,
    digest::KeyId,
    keys::{HostKey, Scheme, Sign as _},
    market::batch::{Reading, SealedBatch},
    tx::{ContentType, NetworkId, StreamName},
    units::Sequence,
};
use weft_device::Builder;
use weft_registry::{PrivateDevices, Token};
use weft_sealed::access::{PrivateStore, PrivateStream};
use weft_sealed::store::{FjallStore, StoreError};

use crate::{
    mqtt::{next, v4_client},
    support::{
        DEADLINE, TestNetwork, final_receipt, post, post_final, readings, texts, unreachable_node,
    },
};

const SECRET: &[u8] = b"secret 21.4";
pub(crate) const DEVICE: Address = Address::of(KeyId([1; 32]));

/// Adds the private and claimed device `hall`, and returns its token.
pub(crate) fn private_device(network: &TestNetwork) -> String {
    let token = Token::generate().unwrap();
    network.device_with("hall", |device| device.token = PrivateDevices::token_hash(&token));
    let mut private = PrivateDevices::generate().unwrap();
    private.listen.set_port(0);
    private.devices.insert("hall".parse().unwrap());
    fs::write(network.path("private.toml"), toml::to_string(&private).unwrap()).unwrap();
    let address = DEVICE.text(NetworkKind::Test);
    let claims = format!("[devices.hall]\naddress = '{address}'\ngeneration = 1\n");
    fs::write(network.path("claimed.toml"), claims).unwrap();
    token.as_str().to_owned()
}

fn is_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|window| window == SECRET)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_file_publishes_neither_queued_nor_new_readings() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = network.gateway(&unreachable_node()).await;
    assert_eq!(post(&gateway, "/up/hall/temp", &token, &[], SECRET).await.0, 201);
    gateway.shutdown().await;

    network.forget("private.toml");
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    assert_eq!(post(&gateway, "/up/hall/temp", &token, &[], SECRET).await.0, 401);
    let posted = &readings(&client, "hall/temp", 1).await[0];
    assert_eq!(ContentType(posted.content.content_type), ContentType::SEALED_BATCH);
    assert!(!is_secret(&client.transaction_bytes(posted.id).await.unwrap()));
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_began_with_the_private_token_publishes_nothing() {
    let network = TestNetwork::new();
    let old = private_device(&network);
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let address = gateway.addresses().http;
    let mut open = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "POST /up/hall/temp HTTP/1.1\r\nhost: gateway\r\nauthorization: Bearer {old}\r\n\
         expect: 100-continue\r\ncontent-length: {}\r\n\r\n",
        SECRET.len()
    );
    open.write_all(head.as_bytes()).await.unwrap();
    // The gateway asks for the body after it has accepted the token.
    let mut interim = [0; 25];
    open.read_exact(&mut interim).await.unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");

    let new = Token::generate().unwrap();
    let operator = fs::read_to_string(network.path("operator.token")).unwrap();
    let request = weft_testing::http_client().patch(format!("http://{address}/admin/devices/hall"));
    let change = serde_json::json!({ "private": false, "token": new }).to_string();
    let changed = request.bearer_auth(operator.trim()).body(change).send().await.unwrap();
    assert_eq!(changed.status(), 204);
    open.write_all(SECRET).await.unwrap();
    let mut status = [0; 12];
    open.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 401");
    post_final(&gateway, "hall/temp", new.as_str(), b"3").await;
    assert_eq!(texts(&readings(&client, "hall/temp", 1).await), ["3"]);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_get_no_private_reading() {
    let network = TestNetwork::new();
    let (token, public) = (private_device(&network), network.device("yard"));
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    let (client, mut events) = v4_client(&gateway, "", "");
    client.subscribe("weft/+/temp", QoS::AtLeastOnce).await.unwrap();
    next(&mut events, |packet| matches!(packet, Packet::SubAck(_)).then_some(())).await;
    post_final(&gateway, "hall/temp", &token, SECRET).await;
    post_final(&gateway, "yard/temp", &public, b"3").await;
    let until_public = |packet| {
        let Packet::Publish(message) = packet else { return None };
        assert!(!is_secret(&message.payload));
        (message.topic == "weft/yard/temp").then_some(())
    };
    next(&mut events, until_public).await;
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registration_with_a_reading_and_readings_without_an_owner_are_refused() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = network.gateway(&unreachable_node()).await;
    let key = HostKey::from_seed(Scheme::MlDsa44, &[3; 32]).unwrap();
    let builder = Builder::new(NetworkId(*b"weft"), Address::of(key.public_key().id()));
    let draft = builder.reading(Sequence(0), "hall/temp", ContentType::TEXT, SECRET).unwrap();
    let signed = draft.seal(&key).unwrap().to_bytes();
    let kind = [("content-type", "application/vnd.weft.body")];
    let (status, answer) = post(&gateway, "/up/hall/temp", &token, &kind, signed).await;
    assert!(status == 400 && answer.to_string().contains("empty reading"), "{answer}");

    fs::write(network.path("claimed.toml"), "").unwrap();
    let (status, answer) = post(&gateway, "/up/hall/temp", &token, &[], SECRET).await;
    assert!(status == 503 && answer.to_string().contains("weft device claim"), "{answer}");
    gateway.shutdown().await;
}

/// The gateway crashed after the sync of a chunk, and before the sync of its body.
#[tokio::test(flavor = "multi_thread")]
async fn a_chunk_from_before_a_crash_is_posted_in_place_of_a_new_one() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = network.gateway(&unreachable_node()).await;
    let mut queued = Vec::new();
    for _ in 0..3 {
        let (_, answer) = post(&gateway, "/up/hall/temp", &token, &[], SECRET).await;
        let id = u64::from_str_radix(answer["messages"][0].as_str().unwrap(), 16).unwrap();
        let (time, content_type) = (machine_time(), ContentType::TEXT);
        queued.push((id, Reading { time, content_type, bytes: SECRET.to_vec() }));
    }
    gateway.shutdown().await;
    let store = PrivateStore::open(Arc::new(closed_store(&network).await));
    let device = AccountRef { address: DEVICE, generation: 1 };
    let stream = PrivateStream { device, name: StreamName::parse("hall/temp").unwrap() };
    let chunk = store.seal(&stream, queued[..2].to_vec()).await.unwrap();
    drop(store);
    drop(closed_store(&network).await);

    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let posted = readings(&client, "hall/temp", 2).await;
    let batch = |at: usize| SealedBatch::from_bytes(&posted[at].content.bytes().unwrap()).unwrap();
    assert_eq!(batch(0), chunk.batch);
    // One reading, and the blinding.
    assert_eq!((batch(1).chunk, batch(1).count), (1, 2));
    let last = format!("/receipts/hall/{:016x}", queued[2].0);
    assert_eq!(final_receipt(&gateway, &last, &token).await["body"], posted[1].body.to_string());
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_unlocks_the_private_store_although_a_handle_remains() {
    let network = TestNetwork::new();
    private_device(&network);
    for is_read in [false, true] {
        let gateway = crate::live::site(&network, None).await;
        let queue = gateway.queue();
        // Without a read, the shutdown meets a store that is still being opened.
        if is_read {
            gateway.live().streams("").await.unwrap();
        }
        gateway.shutdown().await;
        drop(FjallStore::open_without_bill(&network.path("gateway/private")).unwrap());
        assert!(queue.purge_erased().await.is_err());
    }
}

/// Opens the private store, once the tasks of a [`PrivateStore`] that the test dropped have ended.
pub(crate) async fn closed_store(network: &TestNetwork) -> FjallStore {
    let open = async {
        loop {
            match FjallStore::open_without_bill(&network.path("gateway/private")) {
                Err(StoreError::Locked { .. }) => yield_now().await,
                opened => return opened.unwrap(),
            }
        }
    };
    timeout(DEADLINE, open).await.unwrap()
}
