//! MQTT framing: extends `rmqtt-codec` by cases that the codec refuses.
//!
//! - A PUBLISH above [`PACKET_BYTES_MAX`] is skipped without buffering it, and reported without
//!   its payload. So only this message is refused, and later ones arrive.
//! - MQTT 5 assigns an identifier to each client without one, also with Clean Start 0
//!   (MQTT-3.1.3-6). The codec refuses such a CONNECT.
//! - An unknown protocol level and an invalid client identifier are separate errors, because
//!   MQTT 3.1.1 has responses for them (MQTT-3.1.2-2, MQTT-3.1.3-8).
//! - The bridge of a broker can set the highest bit of the levels 3 and 4.

use std::{io, mem, num::NonZeroU16};

use bytes::{Buf as _, BytesMut};
use rmqtt_codec::{
    MqttCodec, MqttPacket,
    error::{DecodeError, EncodeError},
    types::QoS,
    v3::Codec as CodecV3,
    v5::Codec as CodecV5,
};
use tokio_util::codec::{Decoder, Encoder};

/// Maximum length of a buffered packet, in bytes: the longest private reading with its topic and
/// properties.
const PACKET_BYTES_MAX: u32 = 66 * 1024;
const _: () = assert!(PACKET_BYTES_MAX as usize > crate::decode::SizeLimit::PRIVATE.payload);
const _: () = assert!(PACKET_BYTES_MAX as usize > crate::upload::CONTROL_BYTES_MAX);

/// Maximum length of CONNECT, in bytes: a will with the maximum payload of a public reading.
const CONNECT_BYTES_MAX: usize = 18 * 1024;

/// First byte of CONNECT.
const CONNECT: u8 = 0x10;

/// Packet type of PUBLISH, in the upper half of the first byte.
const PUBLISH: u8 = 3;

/// The bit of the protocol level that marks a bridge.
const BRIDGE: u8 = 0x80;

/// Clean Start flag of CONNECT in MQTT 5.
const CLEAN_START: u8 = 0x02;

/// Maximum length of a fixed header, in bytes.
const HEADER_BYTES_MAX: usize = 5;

/// Size of the read buffer between packets, in bytes. Most readings fit.
pub(super) const IDLE_BUFFER_BYTES: usize = 512;

/// Size of a read or a write on a connection that has more data, in bytes.
pub(super) const BUSY_BUFFER_BYTES: usize = 8 << 10;

/// Decoded packet.
#[derive(Debug)]
pub(super) enum Frame {
    Packet(MqttPacket),
    TooLong(LongPublish),
}

/// PUBLISH above the limit, without its payload.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LongPublish {
    pub(super) topic: String,
    pub(super) qos: QoS,
    pub(super) id: Option<NonZeroU16>,
    /// Length of properties and payload, in bytes.
    pub(super) payload_bytes: usize,
}

/// Decoding error, after which the connection is closed.
#[derive(Debug)]
pub(super) enum CodecError {
    /// The connection was lost.
    Io,
    /// A message of the transport is too long to be read or skipped.
    Overrun,
    /// CONNECT with an unsupported protocol level.
    Version,
    /// CONNECT of MQTT 3.1.1 without a client identifier and with Clean Session 0.
    ClientId,
    Malformed,
}

impl From<io::Error> for CodecError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::FileTooLarge { Self::Overrun } else { Self::Io }
    }
}

impl From<DecodeError> for CodecError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::InvalidClientId => Self::ClientId,
            _ => Self::Malformed,
        }
    }
}

/// Position of the decoder in the byte stream.
#[derive(Debug, Default)]
enum Position {
    /// Before a packet.
    #[default]
    Boundary,
    /// Within a packet that the codec decodes.
    Packet,
    /// Within a PUBLISH above the limit, with the number of remaining bytes.
    Long(usize, LongPublish),
}

/// Codec of one connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionCodec {
    /// Set once CONNECT has stated the protocol version.
    codec: Option<MqttCodec>,
    position: Position,
    /// Whether the CONNECT had the mark of a bridge.
    pub(super) is_bridge: bool,
}

impl ConnectionCodec {
    /// Limits the length of sent packets to `bytes` (MQTT-3.1.2-24).
    pub(super) fn limit_sent(&mut self, bytes: u32) {
        if let Some(MqttCodec::V5(codec)) = &mut self.codec {
            codec.set_max_outbound_size(bytes);
        }
    }
}

impl Decoder for ConnectionCodec {
    type Item = Frame;
    type Error = CodecError;

    fn decode(&mut self, bytes: &mut BytesMut) -> Result<Option<Frame>, CodecError> {
        let frame = self.decode_frame(bytes)?;
        if frame.is_none() {
            let is_idle = bytes.is_empty() && matches!(self.position, Position::Boundary);
            let size = if is_idle { IDLE_BUFFER_BYTES } else { BUSY_BUFFER_BYTES };
            bytes.reserve(size.saturating_sub(bytes.len()));
        }
        Ok(frame)
    }
}

impl ConnectionCodec {
    fn decode_frame(&mut self, bytes: &mut BytesMut) -> Result<Option<Frame>, CodecError> {
        if self.codec.is_none() {
            self.is_bridge |= take_bridge_mark(bytes).is_some();
            self.codec = codec(bytes)?;
        }
        let Some(codec) = &mut self.codec else { return Ok(None) };
        if matches!(self.position, Position::Boundary) {
            let Some(position) = position(bytes) else { return Ok(None) };
            self.position = position;
        }
        let frame = match &mut self.position {
            Position::Long(left, message) => {
                let skipped = bytes.len().min(*left);
                bytes.advance(skipped);
                *left -= skipped;
                let message = (*left == 0).then(|| mem::take(message));
                message.map(Frame::TooLong)
            }
            _ => codec.decode(bytes)?.map(|(packet, _)| Frame::Packet(packet)),
        };
        if frame.is_some() {
            self.position = Position::Boundary;
        }
        Ok(frame)
    }
}

impl Encoder<MqttPacket> for ConnectionCodec {
    type Error = EncodeError;

    fn encode(&mut self, packet: MqttPacket, bytes: &mut BytesMut) -> Result<(), EncodeError> {
        match &mut self.codec {
            Some(codec) => codec.encode(packet, bytes),
            None => Err(EncodeError::UnsupportedVersion),
        }
    }
}

impl Default for LongPublish {
    fn default() -> Self {
        Self { topic: String::new(), qos: QoS::AtMostOnce, id: None, payload_bytes: 0 }
    }
}

/// Parses the fixed header: first byte, header length and remaining length. `None` if the header is
/// incomplete, or its length field exceeds four bytes.
fn header(bytes: &[u8]) -> Option<(u8, usize, usize)> {
    let (first, rest) = bytes.split_first()?;
    let (length, taken) = variable_length(rest)?;
    Some((*first, 1 + taken, length))
}

/// Parses a variable byte integer (MQTT 5.0 section 1.5.5). Returns its value and its length.
fn variable_length(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut value = 0;
    for (at, byte) in bytes.iter().take(HEADER_BYTES_MAX - 1).enumerate() {
        value |= usize::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Some((value, at + 1));
        }
    }
    None
}

/// Splits off a field that is preceded by its length in two bytes.
fn field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(*length).into())
}

/// Removes the mark of a bridge from the CONNECT at the beginning of `bytes`; `None` without one.
fn take_bridge_mark(bytes: &mut [u8]) -> Option<()> {
    let (_, head, _) = header(bytes)?;
    let (name, _) = field(bytes.get(head..)?)?;
    let level_at = head + 2 + name.len();
    let level = bytes.get_mut(level_at)?;
    if !matches!(*level ^ BRIDGE, 3 | 4) {
        return None;
    }
    *level ^= BRIDGE;
    Some(())
}

/// Selects the codec for the CONNECT at the beginning of `bytes`; `None` until the packet is
/// complete.
fn codec(bytes: &mut [u8]) -> Result<Option<MqttCodec>, CodecError> {
    let Some((first, head, length)) = header(bytes) else {
        return if bytes.len() < HEADER_BYTES_MAX { Ok(None) } else { Err(CodecError::Malformed) };
    };
    if first != CONNECT || length > CONNECT_BYTES_MAX {
        return Err(CodecError::Malformed);
    }
    let Some(connect) = bytes.get_mut(head..head + length) else { return Ok(None) };
    let (name, rest) = field(connect).ok_or(CodecError::Malformed)?;
    let level = *rest.first().ok_or(CodecError::Malformed)?;
    let flags_at = 2 + name.len() + 1;
    match (name, level) {
        (b"MQTT" | b"MQIsdp", 3 | 4) => Ok(Some(MqttCodec::V3(CodecV3::new(PACKET_BYTES_MAX)))),
        (b"MQTT", 5) => {
            if has_no_client_id(connect, flags_at)
                && let Some(flags) = connect.get_mut(flags_at)
            {
                *flags |= CLEAN_START;
            }
            Ok(Some(MqttCodec::V5(CodecV5::new(PACKET_BYTES_MAX, 0))))
        }
        (b"MQTT" | b"MQIsdp", _) => Err(CodecError::Version),
        _ => Err(CodecError::Malformed),
    }
}

/// Whether a CONNECT of MQTT 5 with its flags at `flags_at` has an empty client identifier, which
/// follows flags, keep-alive time and properties.
fn has_no_client_id(connect: &[u8], flags_at: usize) -> bool {
    let found = connect.get(flags_at + 3..).and_then(|properties| {
        let (length, taken) = variable_length(properties)?;
        let (client, _) = field(properties.get(taken + length..)?)?;
        Some(client.is_empty())
    });
    found.unwrap_or(false)
}

/// Returns the kind of the packet at the beginning of `bytes`; `None` until it is known. The codec
/// also receives malformed packets, and refuses them.
fn position(bytes: &mut BytesMut) -> Option<Position> {
    let Some((first, head, length)) = header(bytes) else {
        return (bytes.len() >= HEADER_BYTES_MAX).then_some(Position::Packet);
    };
    if first >> 4 != PUBLISH || length <= PACKET_BYTES_MAX as usize {
        return Some(Position::Packet);
    }
    let Ok(qos) = QoS::try_from(first >> 1 & 3) else { return Some(Position::Packet) };
    let (topic, rest) = field(bytes.get(head..)?)?;
    let id_bytes = if qos == QoS::AtMostOnce { 0 } else { 2 };
    let id = rest.get(..id_bytes)?.try_into().ok().map(u16::from_be_bytes);
    let Ok(topic) = str::from_utf8(topic).map(str::to_owned) else { return Some(Position::Packet) };
    let taken = 2 + topic.len() + id_bytes;
    if topic.is_empty() || id == Some(0) || taken > length {
        return Some(Position::Packet);
    }
    let payload_bytes = length - taken;
    let message = LongPublish { topic, qos, id: id.and_then(NonZeroU16::new), payload_bytes };
    bytes.advance(head + taken);
    Some(Position::Long(payload_bytes, message))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;
    use rmqtt_codec::{v3, v5};

    use super::*;

    /// Encodes a packet with a remaining length below 2^21.
    fn packet(first: u8, body: &[u8]) -> Vec<u8> {
        let length = u32::try_from(body.len()).unwrap();
        let digits = [length & 0x7f | 0x80, length >> 7 & 0x7f | 0x80, length >> 14 & 0x7f];
        let digits = digits.map(|digit| u8::try_from(digit).unwrap());
        [&[first], &digits[..], body].concat()
    }

    fn text(text: &str) -> Vec<u8> {
        [&u16::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat()
    }

    /// Encodes a CONNECT; `properties` include their length.
    fn connect(name: &str, level: u8, flags: u8, properties: &[u8], client: &str) -> Vec<u8> {
        let head = [text(name), vec![level, flags, 0, 60], properties.to_vec()].concat();
        packet(CONNECT, &[head, text(client)].concat())
    }

    fn first(bytes: &[u8]) -> Result<Option<Frame>, CodecError> {
        ConnectionCodec::default().decode(&mut BytesMut::from(bytes))
    }

    #[test]
    fn connect_is_decoded_in_all_versions_and_unknown_levels_are_reported() {
        for (name, level) in [("MQIsdp", 3), ("MQTT", 4), ("MQIsdp", 0x83), ("MQTT", 0x84)] {
            let read = first(&connect(name, level, CLEAN_START, &[], "c")).unwrap();
            assert_matches!(read, Some(Frame::Packet(MqttPacket::V3(_))), "{name}: {read:?}");
        }
        for level in [0, 6, 0x85] {
            let read = first(&connect("MQTT", level, CLEAN_START, &[], "c"));
            assert_matches!(read, Err(CodecError::Version), "{level}: {read:?}");
        }
        for other in [&b"GET / HTTP/1.1\r\n"[..], &connect("AMQP", 4, 0, &[], "c")] {
            assert_matches!(first(other), Err(CodecError::Malformed));
        }
    }

    #[test]
    fn a_missing_client_id_starts_a_clean_v5_session_and_is_refused_in_v3() {
        // Session Expiry Interval 60 s.
        for properties in [&[0][..], &[5, 0x11, 0, 0, 0, 60]] {
            let read = first(&connect("MQTT", 5, 0, properties, "")).unwrap();
            let Some(Frame::Packet(MqttPacket::V5(v5::Packet::Connect(connect)))) = read else {
                panic!("{read:?}")
            };
            assert!(connect.clean_start && connect.client_id.is_empty());
        }
        let read = first(&connect("MQTT", 4, 0, &[], ""));
        assert_matches!(read, Err(CodecError::ClientId));
        assert!(first(&connect("MQTT", 4, CLEAN_START, &[], "")).is_ok());
    }

    /// Topics, with the length of a payload above the limit, or `None` for a short message.
    fn messages() -> impl Strategy<Value = Vec<(String, Option<usize>, bool)>> {
        let length = proptest::option::of(PACKET_BYTES_MAX as usize..90_000);
        proptest::collection::vec(("[a-z/]{1,30}", length, any::<bool>()), 1..6)
    }

    proptest! {
        #[test]
        fn long_messages_are_skipped_independently_of_chunk_boundaries(
            messages in messages(),
            cuts in proptest::collection::vec(1_usize..9_000, 1..8),
        ) {
            let mut bytes = connect("MQTT", 4, CLEAN_START, &[], "c");
            for (topic, long, has_id) in &messages {
                let id: &[u8] = if *has_id { &[0, 7] } else { &[] };
                let payload = vec![b'x'; long.unwrap_or(3)];
                let body = [&text(topic), id, &payload].concat();
                bytes.extend(packet(0x30 | u8::from(*has_id) << 1, &body));
            }
            let (mut codec, mut buffer) = (ConnectionCodec::default(), BytesMut::new());
            let mut found = Vec::new();
            let mut rest = &bytes[..];
            for cut in cuts.iter().cycle() {
                let (part, behind) = rest.split_at((*cut).min(rest.len()));
                buffer.extend_from_slice(part);
                while let Some(frame) = codec.decode(&mut buffer).unwrap() {
                    match frame {
                        Frame::TooLong(LongPublish { topic, id, payload_bytes, .. }) => {
                            found.push((topic, Some(payload_bytes), id.is_some()));
                        }
                        Frame::Packet(MqttPacket::V3(v3::Packet::Publish(short))) => {
                            found.push((short.topic.to_string(), None, short.packet_id.is_some()));
                        }
                        Frame::Packet(_) => {}
                    }
                }
                prop_assert!(buffer.len() <= 2 * PACKET_BYTES_MAX as usize);
                rest = behind;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(found, messages);
        }
    }
}
