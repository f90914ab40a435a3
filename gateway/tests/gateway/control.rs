//! Control messages without a node: pairing requests, and the relay between devices.

use coap_lite::ResponseType;
use rumqttc::v5::mqttbytes::v5::PubAckReason;
use weft_api::{Authorities, ClientError, GatewayClient};
use weft_core::{
    codec::Encode as _, keys::HostVerifier, time::Time, tx::DeviceClaim, units::Sequence,
};
use weft_device::pairing::{
    ClaimRequest, PAIRING_TIME, PairingResponder, PairingTopic, PresenceProof, decode_answer,
};
use weft_gateway::{Clock, Gateway};
use weft_registry::OperatorToken;
use weft_testing::WAIT;

use crate::{
    fleet::{address, address_text, key, write_claims},
    links::{CoapLink, MqttLink},
    support::{TestNetwork, unreachable_node},
};

pub(crate) fn client(gateway: &Gateway, token: &str) -> GatewayClient {
    let url = gateway.addresses().http.to_string();
    GatewayClient::new(&url, Authorities::default()).unwrap().with_token(token)
}

fn operator(network: &TestNetwork, gateway: &Gateway) -> GatewayClient {
    client(gateway, &OperatorToken::beside(&network.path("devices.toml")).load_or_create().unwrap())
}

fn code<T: std::fmt::Debug>(result: Result<T, ClientError>) -> String {
    result.unwrap_err().problem().unwrap().code.clone()
}

pub(crate) fn peer(number: u8) -> String {
    format!("peer/{}", address_text(number))
}

fn from(number: u8, frame: &[u8]) -> Vec<u8> {
    [&address(number).to_bytes(), frame].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_signs_one_request_per_press_of_its_button() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let (operator, mut link) =
        (operator(&network, &gateway), MqttLink::open(&gateway, "a", &token, "#").await);
    let (mut device, start) = (PairingResponder::new(address(20), None), Time::from_millis(7));
    let (genesis, sequence) = (network.genesis.id(), Sequence(3));
    let mut claim = async |device: &mut PairingResponder, owner, now| {
        let request = ClaimRequest { genesis, owner: address(owner), sequence }.to_bytes();
        let (answer, ()) = tokio::join!(operator.ask("a", PairingTopic::Claim, &request), async {
            let request = link.receive("claim").await;
            let answer = device.handle_request(PairingTopic::Claim, &request, &key(20), now);
            assert_eq!(link.send("claim", &answer.unwrap()).await, PubAckReason::Success);
        });
        decode_answer::<DeviceClaim>(&answer.unwrap()).unwrap()
    };
    assert_eq!(claim(&mut device, 1, start).await, None, "before the button");
    device.start_pairing(start);
    assert!(device.handle_request(PairingTopic::Claim, b"short", &key(20), start).is_err());
    let expected = DeviceClaim::new(&genesis, &address(1), sequence, address(20), &key(20)).ok();
    assert_eq!(claim(&mut device, 1, start).await, expected);
    assert_eq!(claim(&mut device, 1, start).await, expected, "a repeat");
    assert_eq!(claim(&mut device, 2, start).await, None, "another owner");
    assert_eq!(claim(&mut device, 1, start + PAIRING_TIME).await, None, "after the pairing mode");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_operator_asks_and_only_the_asked_device_answers() {
    let network = TestNetwork::new();
    let (token, other) = (network.device("a"), network.device("b"));
    let gateway = network.gateway(&unreachable_node()).await;
    let (topic, nonce) = (PairingTopic::Presence, [9; 32]);
    assert_eq!(code(client(&gateway, "").ask("a", topic, &nonce).await), "login", "no file");
    let operator = operator(&network, &gateway);
    assert_eq!(code(client(&gateway, &token).ask("a", topic, &nonce).await), "login");
    assert_eq!(code(operator.ask("c", topic, &nonce).await), "no_device");

    let mut link = CoapLink::open(&gateway, "a", &token).await;
    let (answer, ()) = tokio::join!(operator.ask("a", topic, &nonce), async {
        let mut request = None;
        WAIT.until_async(async || {
            request = link.receive("presence").await;
            request.is_some()
        })
        .await;
        assert_eq!(code(operator.ask("a", topic, &nonce).await), "mailbox_full");
        assert_eq!(code(client(&gateway, &other).answer("a", topic, &[0]).await), "login");
        assert_eq!(code(client(&gateway, &other).answer("b", topic, &[0]).await), "no_request");
        let mut device = PairingResponder::new(address(20), None);
        device.start_pairing(Time::ZERO);
        let answer = device.handle_request(topic, &request.unwrap(), &key(20), Time::ZERO);
        assert_eq!(link.send("presence", &answer.unwrap()).await, ResponseType::Changed);
    });
    let proof: PresenceProof = decode_answer(&answer.unwrap()).unwrap().unwrap();
    assert_eq!(proof.verify(&nonce, &HostVerifier), Ok(()));
    assert!(proof.verify(&[8; 32], &HostVerifier).is_err(), "a recorded proof");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_of_32_kib_cross_between_mqtt_and_coap_once_with_their_sender() {
    let network = TestNetwork::new();
    let tokens = ["a", "b"].map(|name| network.device(name));
    write_claims(&network, &[("a", 20), ("b", 21)]);
    let gateway = network.gateway(&unreachable_node()).await;
    let frame = Vec::from_iter((0..=250).cycle().take(32 * 1_024));
    let mut coap = CoapLink::open(&gateway, "b", &tokens[1]).await;
    assert_eq!(coap.send(&peer(20), &frame).await, ResponseType::Changed);
    let mut mqtt = MqttLink::open(&gateway, "a", &tokens[0], "peer").await;
    assert_eq!(mqtt.receive("peer").await, from(21, &frame), "sent before the subscription");
    let mut monitor = MqttLink::open(&gateway, "a", &tokens[0], "#").await;
    assert_eq!(coap.send(&peer(20), b"next").await, ResponseType::Changed);
    for link in [&mut mqtt, &mut monitor] {
        assert_eq!(link.receive("peer").await, from(21, b"next"));
    }

    for frame in [&frame[..], b"last"] {
        assert_eq!(mqtt.send(&peer(21), frame).await, PubAckReason::Success);
    }
    for expected in [Some(from(20, &frame)), Some(from(20, b"last")), None] {
        assert_eq!(coap.receive("peer").await, expected);
    }
    for length in [frame.len() + 1, 100_000] {
        let long = vec![1; length];
        assert_eq!(coap.send(&peer(20), &long).await, ResponseType::RequestEntityTooLarge);
        assert_eq!(mqtt.send(&peer(21), &long).await, PubAckReason::ImplementationSpecificError);
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mailboxes_have_limits_and_serve_only_enabled_devices_with_an_address() {
    let (network, clock) = (TestNetwork::new(), Clock::default());
    let names = ["a", "b", "c", "receiver", "unclaimed"];
    let tokens = names.map(|name| network.device(name));
    network.device_with("off", |device| device.enabled = false);
    write_claims(&network, &[("a", 20), ("b", 21), ("c", 22), ("receiver", 23), ("off", 24)]);
    let gateway = network.gateway_at(network.config(&unreachable_node()), &clock).await;
    let open = async |at: usize| CoapLink::open(&gateway, names[at], &tokens[at]).await;
    let (mut late, mut receiver) = (open(2).await, open(3).await);
    for target in [peer(24), peer(25), "peer/nonsense".into(), "peer".into(), "other".into()] {
        assert_eq!(late.send(&target, b"1").await, ResponseType::NotFound, "{target}");
    }
    assert_eq!(open(4).await.send(&peer(23), b"1").await, ResponseType::Forbidden);
    let mut stranger = CoapLink::open(&gateway, "a", "wrong").await;
    assert_eq!(stranger.send(&peer(23), b"1").await, ResponseType::Unauthorized);

    for mut sender in [open(0).await, open(1).await] {
        for _ in 0..8 {
            assert_eq!(sender.send(&peer(23), b"1").await, ResponseType::Changed);
        }
        assert_eq!(sender.send(&peer(22), b"1").await, ResponseType::TooManyRequests);
    }
    assert_eq!(late.send(&peer(23), b"2").await, ResponseType::TooManyRequests);
    clock.advance(60_000);
    assert_eq!(late.send(&peer(23), b"2").await, ResponseType::Changed);
    assert_eq!(receiver.receive("peer").await, Some(from(22, b"2")), "the others have expired");
    gateway.shutdown().await;
}
