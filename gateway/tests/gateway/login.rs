//! Handshakes: the login at a gateway, and two devices through the relay without a node.

use coap_lite::ResponseType;
use rumqttc::{Packet, v5::mqttbytes::v5::PubAckReason};
use weft_api::{GatewayLogin, LoginError};
use weft_core::{
    address::Address,
    codec::Encode as _,
    device::DisableReason,
    epoch::Trust,
    keys::HostVerifier,
    time::Span,
    tx::{DeviceOperation, KeyRotate},
};
use weft_device::peer::{
    Credentials, Identity, Initiator, PeerError, Refusal, Responder, Target, Verifier,
};
use weft_gateway::{Clock, Config, Gateway};
use weft_node::config::Readers;
use weft_testing::WAIT;

use crate::{
    control::{client, peer},
    fleet::{Fleet, OWNER, address, address_text, key, write_claims},
    links::{CoapLink, MqttLink},
    mqtt::{end, next, v4_client},
    support::{post, post_final, unreachable_node},
};

/// Number of the key of the gateway.
const GATEWAY: u8 = 9;

fn config(fleet: &Fleet, node: &str, owner: u8) -> Config {
    let mut config = fleet.network.config(node);
    config.devices.owners = vec![address_text(owner).try_into().unwrap()];
    config
}

/// Logs in as the account `device` with the key `signer`.
async fn log_in(
    (fleet, gateway): (&Fleet, &Gateway),
    device: u8,
    signer: u8,
) -> Result<GatewayLogin, LoginError> {
    let pinned = (Trust::from(&fleet.network.genesis), address(GATEWAY));
    client(gateway, "").login(pinned, (address(device), &key(signer)), &[device; 32]).await
}

fn refusal(result: Result<GatewayLogin, LoginError>) -> Refusal {
    match result.err().unwrap() {
        LoginError::Handshake(PeerError::Refused(refusal)) => refusal,
        other => panic!("{other}"),
    }
}

async fn status(gateway: &Gateway, login: &GatewayLogin) -> u16 {
    post(gateway, &format!("/up/{}/t", login.name), &login.token, &[], "1").await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_of_a_login_lasts_one_day_and_survives_a_restart() {
    let (fleet, clock) = (Fleet::start(Readers::Open, &[20, 21]).await, Clock::default());
    write_claims(&fleet.network, &[("hall", 21)]);
    let gateway = fleet.network.gateway_with(config(&fleet, fleet.api.url(), OWNER)).await;
    let at = (&fleet, &gateway);
    assert_eq!(refusal(log_in(at, 20, 21).await), Refusal::WrongKey);
    assert_eq!(refusal(log_in(at, 22, 22).await), Refusal::Declined, "not claimed");
    let (first, named) = (log_in(at, 20, 20).await.unwrap(), log_in(at, 21, 21).await.unwrap());
    let login = log_in(at, 20, 20).await.unwrap();
    assert_eq!((&*login.name, &*named.name), (&address_text(20)[..26], "hall"));
    assert_eq!(login.validity, Span::from_secs(24 * 3_600));
    assert_eq!(status(&gateway, &first).await, 401, "replaced by the second login");
    post_final(&gateway, &format!("{}/t", login.name), &login.token, b"1").await;
    gateway.shutdown().await;

    let gateway =
        fleet.network.gateway_at(config(&fleet, &unreachable_node(), OWNER), &clock).await;
    let error = log_in((&fleet, &gateway), 20, 20).await.err().unwrap();
    assert!(error.to_string().contains("no node answers"), "{error}");
    let mut link = CoapLink::open(&gateway, &login.name, &login.token).await;
    assert_eq!(link.send(&peer(20), b"1").await, ResponseType::Changed, "a login has an address");
    let (_client, mut events) = v4_client(&gateway, &login.name, &login.token);
    next(&mut events, |packet| matches!(packet, Packet::ConnAck(_)).then_some(())).await;
    clock.advance(24 * 3_600_000);
    assert_eq!(status(&gateway, &login).await, 401);
    end(&mut events).await;
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_ends_for_good_with_a_disable_a_new_key_or_another_owner_list() {
    let fleet = Fleet::start(Readers::Open, &[20]).await;
    let open =
        async |owner| fleet.network.gateway_with(config(&fleet, fleet.api.url(), owner)).await;
    let gateway = open(OWNER).await;
    let first = log_in((&fleet, &gateway), 20, 20).await.unwrap();
    let (_client, mut events) = v4_client(&gateway, &first.name, &first.token);
    next(&mut events, |packet| matches!(packet, Packet::ConnAck(_)).then_some(())).await;
    fleet.update(20, DeviceOperation::Disable(DisableReason::Maintenance)).await;
    end(&mut events).await;
    assert_eq!(refusal(log_in((&fleet, &gateway), 20, 20).await), Refusal::Disabled);
    fleet.update(20, DeviceOperation::Enable).await;
    assert_eq!(status(&gateway, &first).await, 401);
    let second = log_in((&fleet, &gateway), 20, 20).await.unwrap();
    gateway.shutdown().await;

    let (network, sequence) = (fleet.owner.network(), fleet.owner.next_sequence().await);
    let new_key = KeyRotate::new(network, &fleet.owner.issuer(), sequence, &key(30)).unwrap();
    fleet.update(20, DeviceOperation::SetKey(new_key)).await;
    let gateway = open(OWNER).await;
    WAIT.until_async(async || status(&gateway, &second).await == 401).await;
    let third = log_in((&fleet, &gateway), 20, 30).await.unwrap();
    assert_eq!(status(&gateway, &third).await, 201);
    gateway.shutdown().await;

    let gateway = open(2).await;
    assert_eq!(status(&gateway, &third).await, 401);
    assert_eq!(refusal(log_in((&fleet, &gateway), 20, 30).await), Refusal::Declined);
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

enum Link {
    Mqtt(Box<MqttLink>),
    Coap(CoapLink),
}

/// Sends `frame` from the first to the second device, and returns the frame that arrives.
async fn relay(
    (sender, from): &mut (Link, u8),
    (receiver, to): &mut (Link, u8),
    frame: &[u8],
) -> Vec<u8> {
    match sender {
        Link::Mqtt(link) => assert_eq!(link.send(&peer(*to), frame).await, PubAckReason::Success),
        Link::Coap(link) => assert_eq!(link.send(&peer(*to), frame).await, ResponseType::Changed),
    }
    let message = match receiver {
        Link::Mqtt(link) => link.receive("peer").await,
        Link::Coap(link) => link.receive("peer").await.unwrap(),
    };
    message.strip_prefix(&address(*from).to_bytes()[..]).unwrap().to_vec()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_devices_authenticate_each_other_through_both_relays_without_a_node() {
    let Fleet { network, node, api, .. } = Fleet::start(Readers::Open, &[20, 21]).await;
    let mut credentials = [Credentials::default(), Credentials::default()];
    for (number, credentials) in (20..).zip(&mut credentials) {
        WAIT.until_async(async || {
            credentials.device = api.device_proof(&address_text(number)).await.ok();
            credentials.device.is_some()
        })
        .await;
    }
    let mut trust = Trust::from(&network.genesis);
    api.advance_trust(&mut trust).await.unwrap();
    node.shutdown().await;

    let tokens = ["a", "b"].map(|name| network.device(name));
    write_claims(&network, &[("a", 20), ("b", 21)]);
    let gateway = network.gateway(&unreachable_node()).await;
    let (keys, now): (_, Span) = ([key(20), key(21)], Span::from_millis(0));
    let addresses: [Address; 2] = [address(20), address(21)];
    let [own_a, own_b] = [0, 1].map(|at| Identity {
        address: addresses[at],
        key: &keys[at],
        credentials: &credentials[at],
    });
    for is_mqtt in [false, true] {
        let open = async |name, token| match is_mqtt {
            true => Link::Mqtt(Box::new(MqttLink::open(&gateway, name, token, "peer").await)),
            false => Link::Coap(CoapLink::open(&gateway, name, token).await),
        };
        let a = &mut (open("a", &tokens[0]).await, 20);
        let b = &mut (open("b", &tokens[1]).await, 21);
        let [mut at_a, mut at_b] =
            [(); 2].map(|()| Verifier::new(trust.clone(), &HostVerifier, now));
        let target = Target::Device(addresses[1]);
        let (mut initiator, hello) = Initiator::new(target, None, &at_a, &[], &[1; 32]);
        let hello = relay(a, b, &hello).await;
        let (mut responder, answer) = Responder::new(&hello, own_b, &at_b, &[], &[2; 32]).unwrap();
        let answer = relay(b, a, &answer).await;
        let finish = initiator.handle_answer(&answer, own_a, &mut at_a, now).unwrap();
        let applicant = responder.handle_finish(&relay(a, b, &finish).await, now).unwrap();
        let (mut session_b, result) = applicant.verify(own_b, &mut at_b, now).unwrap().accept();
        let mut session_a = initiator.handle_result(&relay(b, a, &result).await).unwrap();
        assert_eq!([session_b.peer(), session_a.peer()], addresses);
        let data = relay(a, b, &session_a.seal(b"open", now).unwrap()).await;
        assert_eq!(session_b.open(&data, now).unwrap(), b"open");
    }
    gateway.shutdown().await;
}
