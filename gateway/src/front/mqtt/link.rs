//! Packet stream of one MQTT connection, for both protocol versions.

use std::time::Duration;

use bytes::BytesMut;
use futures_util::{SinkExt as _, StreamExt as _};
use rmqtt_codec::{MqttPacket, error::EncodeError, v3::Packet as PacketV3, v5::Packet as PacketV5};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _},
    time::{Instant, sleep_until, timeout},
};
use tokio_util::codec::Framed;

use super::{
    packets::{Connect, DisconnectReason, Inbound, Outbound, Publish},
    v3, v5,
    wire::{BUSY_BUFFER_BYTES, CodecError, ConnectionCodec, Frame, IDLE_BUFFER_BYTES},
};
use crate::decode::{FormatError, SizeLimit};

/// Timeout for writing a packet, after which the device is disconnected.
const WRITE_TIME: Duration = Duration::from_secs(10);

/// Minimum for the Maximum Packet Size of a client: CONNACK must fit.
const SENT_BYTES_MIN: u32 = 16;

/// Reason for the end of a connection, for the log.
pub(super) type CloseReason = &'static str;

/// Connection after its CONNECT.
pub(super) struct Link<Io> {
    io: Framed<Io, ConnectionCodec>,
    is_v5: bool,
    /// Whether the connection has ended at a message that is too long for its transport.
    pub(super) has_overrun: bool,
}

impl<Io: AsyncRead + AsyncWrite + Unpin> Link<Io> {
    /// Reads the CONNECT packet of either version.
    pub(super) async fn open(io: Io) -> Result<(Self, Connect), CloseReason> {
        let mut io = Framed::with_capacity(io, ConnectionCodec::default(), IDLE_BUFFER_BYTES);
        *io.write_buffer_mut() = BytesMut::new();
        io.set_backpressure_boundary(BUSY_BUFFER_BYTES);
        let (connect, is_v5) = match io.next().await {
            Some(Ok(Frame::Packet(MqttPacket::V3(PacketV3::Connect(first))))) => {
                (v3::connect(*first), false)
            }
            Some(Ok(Frame::Packet(MqttPacket::V5(PacketV5::Connect(first))))) => {
                let limit = first.max_packet_size.map_or(u32::MAX, Into::into);
                if limit < SENT_BYTES_MIN {
                    return Err("the Maximum Packet Size of the device is too small for CONNACK");
                }
                io.codec_mut().limit_sent(limit);
                // MQTT-4.12.0-1.
                if first.auth_method.is_some() {
                    Self { io, is_v5: true, has_overrun: false }
                        .send(Outbound::BadAuthenticationMethod)
                        .await?;
                    return Err("unsupported authentication method");
                }
                (v5::connect(*first), true)
            }
            Some(Err(error @ (CodecError::Version | CodecError::ClientId))) => {
                // CONNACK of MQTT 3.1.1, which bridges and clients of other versions understand.
                let code = if matches!(error, CodecError::Version) { 1 } else { 2 };
                let _ = timeout(WRITE_TIME, io.get_mut().write_all(&[0x20, 2, 0, code])).await;
                return Err("unsupported protocol level or invalid client identifier");
            }
            _ => return Err("the first packet is not CONNECT"),
        };
        Ok((Self { io, is_v5, has_overrun: false }, connect))
    }

    /// Returns the next packet. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Inbound, CloseReason> {
        match self.io.next().await {
            None => Err("closed by the device"),
            Some(Err(CodecError::Io)) => Err("connection lost"),
            Some(Err(CodecError::Overrun)) => {
                self.has_overrun = true;
                Err("message too long")
            }
            Some(Err(_)) => Ok(Inbound::Malformed),
            Some(Ok(Frame::Packet(MqttPacket::V3(packet)))) => Ok(v3::received(packet)),
            Some(Ok(Frame::Packet(MqttPacket::V5(packet)))) => Ok(v5::received(packet)),
            Some(Ok(Frame::Packet(MqttPacket::Version(_)))) => Ok(Inbound::Other),
            Some(Ok(Frame::TooLong(message))) => Ok(Inbound::Publish(Publish {
                topic: message.topic,
                payload: bytes::Bytes::new(),
                qos: message.qos,
                id: message.id,
                is_resent: false,
                is_retained: false,
                declared: Err(FormatError::TooLong {
                    actual: message.payload_bytes,
                    limit: SizeLimit::PRIVATE.payload,
                }),
            })),
        }
    }

    /// Writes a packet, after the buffered ones.
    pub(super) async fn send(&mut self, sent: Outbound) -> Result<(), CloseReason> {
        self.buffer(sent).await?;
        self.flush().await
    }

    /// Adds a packet to the next write. A full buffer is written first.
    pub(super) async fn buffer(&mut self, sent: Outbound) -> Result<(), CloseReason> {
        self.offer(sent).await.map(drop)
    }

    /// As [`Self::buffer`]. Returns `false` for a packet that is omitted, because it exceeds the
    /// client's limit (MQTT-3.1.2-25).
    pub(super) async fn offer(&mut self, sent: Outbound) -> Result<bool, CloseReason> {
        let packet = if self.is_v5 { Some(v5::sent(sent)) } else { v3::sent(sent) };
        let Some(packet) = packet else { return Ok(false) };
        write(self.io.feed(packet)).await
    }

    /// Writes the buffered packets.
    pub(super) async fn flush(&mut self) -> Result<(), CloseReason> {
        write(self.io.flush()).await.map(drop)
    }

    /// Tells the client why the gateway closes the connection.
    pub(super) async fn close<T>(&mut self, reason: DisconnectReason) -> Result<T, CloseReason> {
        self.send(Outbound::Disconnect(reason)).await?;
        Err("closed by the gateway")
    }

    /// Whether the CONNECT had the mark of a bridge.
    pub(super) fn is_bridge(&self) -> bool {
        self.io.codec().is_bridge
    }

    /// Whether no part of the next packet has been read.
    pub(super) fn is_drained(&self) -> bool {
        self.io.read_buffer().is_empty()
    }

    /// Whether refusals have reason codes: with MQTT 5 and QoS 1 or 2.
    pub(super) const fn is_v5(&self) -> bool {
        self.is_v5
    }
}

async fn write(
    written: impl Future<Output = Result<(), EncodeError>>,
) -> Result<bool, CloseReason> {
    match timeout(WRITE_TIME, written).await {
        Ok(Ok(())) => Ok(true),
        Ok(Err(EncodeError::OverMaxPacketSize { .. })) => Ok(false),
        Ok(Err(_)) => Err("connection lost"),
        Err(_) => Err("write timeout"),
    }
}

/// Waits for one and a half keep-alive periods after the last packet; forever for period 0.
pub(super) async fn keep_alive_expired(period_s: u16, last_received: Instant) {
    match period_s {
        0 => std::future::pending().await,
        _ => sleep_until(last_received + Duration::from_millis(u64::from(period_s) * 1_500)).await,
    }
}
