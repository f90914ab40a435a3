//! Client protocols of the load generator: MQTT 3.1.1 with QoS 1, and JetStream publishing of NATS.
//!
//! Packets are encoded here, many per write, because a client library would need more CPU time than
//! the server that shares its cores.
//!
//! Invariant: only a positive acknowledgement counts. Any other response is an error.

use std::io::Write as _;

use super::name;

/// Length of a reading, in bytes.
pub(super) const READING_BYTES: usize = 32;

/// A reading is this text, the sum of [`NUMBER_BASE`] and its number, and a closing brace.
const READING_START: &str = r#"{"temp":21.5,"seq":"#;

/// Gives all numbers the same length.
const NUMBER_BASE: u64 = 100_000_000_000;

/// Protocol of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Mqtt,
    /// NATS with this number of JetStream streams.
    Nats(u32),
}

/// Response of a server.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Response<'a> {
    /// The login succeeded.
    Connected,
    /// PUBACK with its packet identifier.
    PubAck(u16),
    /// Reply of JetStream that is no error, as JSON.
    Reply(&'a [u8]),
    /// The server expects [`PONG`].
    Ping,
    /// Information without a meaning for the load.
    Other,
}

/// Answer to [`Response::Ping`].
pub(super) const PONG: &[u8] = b"PONG\r\n";

impl Protocol {
    /// Encodes the login of a device.
    pub(super) fn connect(self, device: u32, token: Option<&str>) -> Vec<u8> {
        let name = name(device);
        if self != Self::Mqtt {
            let options = r#"{"verbose":false,"headers":true,"no_responders":true}"#;
            return format!("CONNECT {options}\r\nSUB ack.{name} 1\r\nPING\r\n").into_bytes();
        }
        // Clean session, with user and password if there is a token; no keep-alive.
        let flags = if token.is_some() { 0xc2 } else { 0x02 };
        let mut body = [&field("MQTT")[..], &[4, flags, 0, 0], &field(&name)].concat();
        body.extend(token.into_iter().flat_map(|token| [field(&name), field(token)].concat()));
        [fixed_header(0x10, body.len()), body].concat()
    }

    /// Encodes the bytes that all messages of a device begin with.
    pub(super) fn message_head(self, device: u32) -> Vec<u8> {
        let name = name(device);
        match self {
            Self::Mqtt => mqtt_head(device, READING_BYTES),
            Self::Nats(streams) => {
                let stream = device % streams;
                format!("PUB up.{stream}.{name} ack.{name} {READING_BYTES}\r\n").into_bytes()
            }
        }
    }

    /// Appends message `number` to `out`.
    pub(super) fn publish(self, head: &[u8], number: u32, out: &mut Vec<u8>) {
        out.extend_from_slice(head);
        if self == Self::Mqtt {
            out.extend_from_slice(&packet_id(number).to_be_bytes());
        }
        // Writing to a vector cannot fail.
        let _ = write!(out, "{READING_START}{}}}", NUMBER_BASE + u64::from(number));
        if self != Self::Mqtt {
            out.extend_from_slice(b"\r\n");
        }
    }

    /// Parses the first response of `bytes`, and returns it with its length. `None` if the response
    /// is incomplete.
    pub(super) fn parse(self, bytes: &[u8]) -> Result<Option<(Response<'_>, usize)>, String> {
        if self != Self::Mqtt {
            return parse_nats(bytes);
        }
        match bytes.first_chunk() {
            None => Ok(None),
            Some([0x20, 2, _, 0]) => Ok(Some((Response::Connected, 4))),
            Some([0x40, 2, high, low]) => {
                Ok(Some((Response::PubAck(u16::from_be_bytes([*high, *low])), 4)))
            }
            Some(other) => Err(format!("unexpected MQTT packet {other:02x?}")),
        }
    }
}

/// Appends the MQTT message `number` of a device with its own `content` to `out`.
pub(super) fn publish_content(device: u32, number: u32, content: &str, out: &mut Vec<u8>) {
    out.extend(mqtt_head(device, content.len()));
    out.extend_from_slice(&packet_id(number).to_be_bytes());
    out.extend_from_slice(content.as_bytes());
}

/// The bytes of an MQTT message before its packet identifier.
fn mqtt_head(device: u32, content_bytes: usize) -> Vec<u8> {
    let topic = field(&format!("up/{}/n", name(device)));
    [fixed_header(0x32, topic.len() + 2 + content_bytes), topic].concat()
}

/// Packet identifier of message `number`: 1 to 65,535 in a cycle.
pub(super) fn packet_id(number: u32) -> u16 {
    u16::try_from(number % u32::from(u16::MAX) + 1).unwrap_or(u16::MAX)
}

/// Number of a reading; `None` for other content.
pub(super) fn reading_number(reading: &[u8]) -> Option<u32> {
    let digits = str::from_utf8(reading).ok()?.strip_prefix(READING_START)?.strip_suffix('}')?;
    digits.parse::<u64>().ok()?.checked_sub(NUMBER_BASE)?.try_into().ok()
}

fn parse_nats(bytes: &[u8]) -> Result<Option<(Response<'_>, usize)>, String> {
    let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
    let (line, rest) = bytes.split_at(end + 1);
    let text = String::from_utf8_lossy(line);
    let unexpected = || format!("unexpected NATS response {:?}", text.trim_end());
    let mut words = text.split_ascii_whitespace();
    let response = match words.next() {
        Some("INFO") => Response::Other,
        Some("PING") => Response::Ping,
        Some("PONG") => Response::Connected,
        Some("MSG") => {
            let length = words.next_back().and_then(|length| length.parse::<u16>().ok());
            let length = usize::from(length.ok_or_else(unexpected)?);
            let Some(reply) = rest.get(..length + 2).map(<[u8]>::trim_ascii_end) else {
                return Ok(None);
            };
            if reply.windows(8).any(|window| window == br#""error":"#) {
                return Err(format!("JetStream refused: {}", String::from_utf8_lossy(reply)));
            }
            return Ok(Some((Response::Reply(reply), line.len() + length + 2)));
        }
        _ => return Err(unexpected()),
    };
    Ok(Some((response, line.len())))
}

fn fixed_header(first: u8, mut length: usize) -> Vec<u8> {
    let mut header = vec![first];
    loop {
        let [low, ..] = (length % 128).to_le_bytes();
        length /= 128;
        header.push(if length > 0 { low | 128 } else { low });
        if length == 0 {
            return header;
        }
    }
}

fn field(text: &str) -> Vec<u8> {
    let length = u16::try_from(text.len()).unwrap_or(u16::MAX);
    [&length.to_be_bytes(), text.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use rumqttc::{Packet, QoS};

    use super::*;

    fn message(protocol: Protocol, number: u32) -> Vec<u8> {
        let mut out = Vec::new();
        protocol.publish(&protocol.message_head(7), number, &mut out);
        out
    }

    #[test]
    fn an_independent_codec_reads_the_mqtt_packets() {
        let read = |bytes: Vec<u8>| Packet::read(&mut BytesMut::from(&bytes[..]), 1_024).unwrap();
        let token = "t".repeat(200);
        let Packet::Connect(connect) = read(Protocol::Mqtt.connect(7, Some(&token))) else {
            panic!()
        };
        assert_eq!(connect.login.unwrap().password, token);
        let Packet::Publish(publish) = read(message(Protocol::Mqtt, 65_535)) else { panic!() };
        assert_eq!((publish.qos, publish.pkid), (QoS::AtLeastOnce, 1));
        assert_eq!(publish.topic, "up/bench-7/n");
        assert_eq!(publish.payload.len(), READING_BYTES);
        assert_eq!(reading_number(&publish.payload), Some(65_535));
    }

    #[test]
    fn a_nats_message_has_the_same_reading() {
        let expected =
            "PUB up.3.bench-7 ack.bench-7 32\r\n{\"temp\":21.5,\"seq\":100000000042}\r\n";
        assert_eq!(message(Protocol::Nats(4), 42), expected.as_bytes());
    }

    #[test]
    fn only_complete_positive_responses_count() {
        let (mqtt, nats) = (Protocol::Mqtt, Protocol::Nats(1));
        assert_eq!(mqtt.parse(&[0x40, 2, 1]), Ok(None));
        assert_eq!(mqtt.parse(&[0x40, 2, 1, 2, 0x40]), Ok(Some((Response::PubAck(258), 4))));
        assert!(mqtt.parse(&[0x20, 2, 0, 4]).is_err(), "a refused login");
        let reply = b"MSG a 1 9\r\n{\"seq\":1}\r\n";
        assert!((0..reply.len()).all(|end| nats.parse(&reply[..end]) == Ok(None)));
        assert_eq!(nats.parse(reply), Ok(Some((Response::Reply(b"{\"seq\":1}"), reply.len()))));
        assert!(nats.parse(b"MSG a 1 12\r\n{\"error\":{}}\r\n").is_err());
        assert!(nats.parse(b"HMSG a 1 16 16\r\n").is_err(), "no stream listens");
    }
}
