//! Each protocol, in each state of the gateway, with each size of message.
//!
//! An acknowledged message is stored, or its owner learns why not. A message that can be stored
//! later is never answered like one that cannot.

use std::fs;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use weft_gateway::{Gateway, live::LiveQuery};

use crate::{
    coap::post_code,
    live::site,
    private::private_device,
    support::{DEADLINE, TestNetwork, post},
    transports::{read, text},
    wire::{accepted, dial, link, packet, publish},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Front {
    Mqtt3,
    Mqtt5,
    Http,
    Influx1,
    Influx2,
    Coap,
}

const FRONTS: [Front; 6] =
    [Front::Mqtt3, Front::Mqtt5, Front::Http, Front::Influx1, Front::Influx2, Front::Coap];

/// The meaning of an answer for a usual client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Acknowledged,
    Retry,
    Refused,
}

impl Front {
    async fn send(self, gateway: &Gateway, device: &str, token: &str, line: &str) -> Answer {
        let path = match self {
            Self::Mqtt3 | Self::Mqtt5 => return self.publish(gateway, device, token, line).await,
            Self::Coap => {
                let address = gateway.addresses().coap;
                return match post_code(address, device, token, line.as_bytes()).await {
                    (2, _) => Answer::Acknowledged,
                    (4, 29) | (5, _) => Answer::Retry,
                    _ => Answer::Refused,
                };
            }
            Self::Http => &format!("/up/{device}/t"),
            Self::Influx1 => "/write",
            Self::Influx2 => "/api/v2/write",
        };
        match post(gateway, path, token, &[], line).await.0 {
            200..300 => Answer::Acknowledged,
            429 if self != Self::Influx1 => Answer::Retry,
            500.. => Answer::Retry,
            _ => Answer::Refused,
        }
    }

    async fn publish(self, gateway: &Gateway, device: &str, token: &str, line: &str) -> Answer {
        let topic = format!("up/{device}/t");
        let (mut link, message) = if self == Self::Mqtt3 {
            (link(gateway, device, token).await, publish(&topic, 1, line.as_bytes()))
        } else {
            let head = [text("MQTT"), vec![5, 0xc2, 0, 60, 0], text("c")].concat();
            let mut link = dial(gateway).await;
            let connect = packet(0x10, &[head, text(device), text(token)].concat());
            link.write_all(&connect).await.unwrap();
            let [_, length] = read(&mut link).await;
            link.read_exact(&mut vec![0; length.into()]).await.unwrap();
            (link, packet(0x32, &[&text(&topic)[..], &[0, 1, 0], line.as_bytes()].concat()))
        };
        link.write_all(&message).await.unwrap();
        // The gateway answers the message before it closes.
        link.write_all(&[0xe0, 0]).await.unwrap();
        let mut answer = Vec::new();
        let _closed = timeout(DEADLINE, link.read_to_end(&mut answer)).await.unwrap();
        let reason = match answer.as_slice() {
            [0x40, 2, _, _] => 0,
            [0x40, 0..=127, _, _, reason, ..] | [0x40, 128..=255, _, _, _, reason, ..] => *reason,
            _ => return Answer::Retry,
        };
        match reason {
            0 => Answer::Acknowledged,
            0x97 => Answer::Retry,
            _ => Answer::Refused,
        }
    }
}

/// Returns a point of `bytes` bytes.
fn line(bytes: usize) -> String {
    format!("t v=1,w=\"{}\"", "w".repeat(bytes - 10))
}

fn problem(gateway: &Gateway, device: &str, subject: &str) -> Option<String> {
    let mut problems = gateway.queue().device_problems().into_iter();
    problems.find(|it| it.device == device && it.subject == subject).map(|it| it.text)
}

/// Sends a message, and returns the answer and whether the message was stored.
async fn outcome(
    front: Front,
    gateway: &Gateway,
    (device, token): (&str, &str),
    bytes: usize,
) -> (Answer, bool) {
    let before = accepted(gateway).await;
    let answer = front.send(gateway, device, token, &line(bytes)).await;
    (answer, accepted(gateway).await != before)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_is_stored_or_kept_by_its_sender_in_each_state_of_claims_and_quota() {
    let network = TestNetwork::new();
    let private = private_device(&network);
    let public = network.device("yard");
    network.change(|it| {
        it.registry.devices.values_mut().for_each(|device| device.quota.messages_per_day = 0);
    });
    let gateway = site(&network, None).await;
    let claims = fs::read_to_string(network.path("claimed.toml")).unwrap();
    let stored = (Answer::Acknowledged, true);
    let kept = (Answer::Retry, false);
    for (content, device, expected, subject) in [
        (claims.as_str(), ("hall", private.as_str()), stored, "volume"),
        (&claims, ("yard", &public), kept, "quota"),
        (&format!("{claims}a note\n"), ("hall", &private), stored, "volume"),
        (&claims[..claims.len() / 2], ("hall", &private), stored, "volume"),
        ("", ("hall", &private), kept, "owner"),
        (&claims, ("hall", &private), stored, "volume"),
    ] {
        fs::write(network.path("claimed.toml"), content).unwrap();
        for front in FRONTS {
            let found = outcome(front, &gateway, device, 20).await;
            assert_eq!(found, expected, "{front:?} of {} with {content:?}", device.0);
        }
        assert!(problem(&gateway, device.0, subject).is_some(), "{subject}");
    }
    assert_eq!(problem(&gateway, "hall", "owner"), None);
    assert_eq!(problem(&gateway, "hall", "quota"), None);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_message_is_stored_whole_or_its_owner_learns_the_cause() {
    for front in FRONTS {
        let network = TestNetwork::new();
        let private = private_device(&network);
        let public = network.device("yard");
        let gateway = site(&network, None).await;
        // One datagram takes less than the limit.
        let longest = if front == Front::Coap { 60_000 } else { 65_536 };
        for (device, bytes, limit) in [
            (("hall", private.as_str()), longest, None),
            (("yard", public.as_str()), 16_384, None),
            (("yard", &public), 16_385, Some("16 KiB")),
            (("hall", &private), 65_537, Some("64 KiB")),
            (("hall", &private), 70_000, Some("64 KiB")),
        ] {
            if front == Front::Coap && bytes > longest {
                continue;
            }
            let found = outcome(front, &gateway, device, bytes).await;
            let warning = problem(&gateway, device.0, "format");
            let Some(limit) = limit else {
                assert_eq!((found, warning), ((Answer::Acknowledged, true), None), "{front:?}");
                continue;
            };
            // A repeat would fail again, and block the device.
            let answer = if front == Front::Mqtt3 { Answer::Acknowledged } else { Answer::Refused };
            assert_eq!(found, (answer, false), "{front:?} with {bytes} bytes");
            let warning = warning.unwrap();
            assert!(warning.contains(limit) && warning.contains("to \"t\""), "{warning}");
        }
        let rows = gateway.live().read("hall/t", LiveQuery::default()).await.unwrap().rows;
        assert!(rows[0].decoded.text == Some(line(longest)), "{front:?}");
        gateway.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_message_of_mqtt_3_is_reported_unless_it_is_no_reading() {
    let network = TestNetwork::new();
    let token = network.device("a");
    fs::write(network.path("inputs.toml"), "devices.a.ignore = ['photo']").unwrap();
    let gateway = site(&network, None).await;
    let mut device = link(&gateway, "a", &token).await;
    for (topic, bytes, is_reported) in [
        ("$SYS/broker/connection/pi.weft/state", 1, false),
        ("up/a/photo", 200_000, false),
        (&format!("up/b/{token}"), 1, true),
    ] {
        device.write_all(&publish(topic, 1, &vec![b'1'; bytes])).await.unwrap();
        assert_eq!(read(&mut device).await, [0x40, 2, 0, 1]);
        assert_eq!(problem(&gateway, "a", "format").is_some(), is_reported, "{topic}");
    }
    let warning = problem(&gateway, "a", "format").unwrap();
    assert!(warning.contains("another device") && !warning.contains(&token), "{warning}");
    gateway.shutdown().await;
}
