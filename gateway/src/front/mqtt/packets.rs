//! Version-independent MQTT packets. [`super::v3`] and [`super::v5`] convert them.

use std::{
    num::{NonZeroU16, NonZeroU32},
    sync::Arc,
};

use bytes::Bytes;
use rmqtt_codec::{
    types::{Publish as Message, QoS},
    v5::SubscriptionOptions,
};

use super::{readers::ReadingMessage, topics};
use crate::{
    decode::{Declared, FormatError},
    upload::{MessageId, Refusal},
};

/// First packet of a connection.
#[derive(Debug)]
pub(super) struct Connect {
    pub(super) client: String,
    pub(super) user: String,
    pub(super) password: Bytes,
    /// Keep-alive period in seconds; 0 = none.
    pub(super) keep_alive: u16,
    /// Whether an earlier session of the client is discarded.
    pub(super) is_clean: bool,
    /// Lifetime of the session without a connection, in seconds; [`u32::MAX`]: unlimited.
    pub(super) expiry_s: u32,
    /// Maximum unacknowledged messages to the client.
    pub(super) receive_max: NonZeroU16,
    pub(super) will: Option<Publish>,
    /// Time without a connection after which the will is due, in seconds.
    pub(super) will_delay_s: u32,
}

/// Message of a device.
#[derive(Debug)]
pub(super) struct Publish {
    pub(super) topic: String,
    pub(super) payload: Bytes,
    pub(super) qos: QoS,
    /// Packet identifier, with QoS 1 and 2.
    pub(super) id: Option<NonZeroU16>,
    pub(super) is_resent: bool,
    pub(super) is_retained: bool,
    /// Declared payload type, or the reason why the message is refused without decoding it.
    pub(super) declared: Result<Declared, FormatError>,
}

/// Topic filter of a SUBSCRIBE. Version 3.1.1 has the default options.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscription {
    pub(super) filter: String,
    pub(super) options: SubscriptionOptions,
    /// Subscription Identifier, which matching messages repeat.
    pub(super) id: Option<NonZeroU32>,
}

/// Response to one filter of a SUBSCRIBE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FilterResult {
    /// Granted with QoS 0.
    Granted,
    /// Granted with QoS 1.
    GrantedAtLeastOnce,
    NotAllowed,
    Invalid,
    Shared,
}

impl FilterResult {
    pub(super) fn new(filter: &str, is_granted: bool) -> Self {
        match is_granted {
            true => Self::Granted,
            false if !topics::is_filter(filter) => Self::Invalid,
            false if filter.starts_with("$share/") => Self::Shared,
            false => Self::NotAllowed,
        }
    }
}

/// Fields of a PUBLISH that depend on the subscriptions of its receiver.
#[derive(Debug, Default)]
pub(super) struct PublishOptions {
    pub(super) retain: bool,
    pub(super) subscription_ids: Vec<NonZeroU32>,
    /// Whether a subscription has asked for QoS 1 or 2.
    pub(super) wants_acknowledgement: bool,
    /// Packet identifier of a message with QoS 1.
    pub(super) id: Option<NonZeroU16>,
    pub(super) is_resent: bool,
}

/// PUBLISH of a command, which is never retained and never resent.
#[derive(Debug)]
pub(super) struct CommandPublish {
    pub(super) topic: String,
    pub(super) payload: Bytes,
    /// Packet identifier, with QoS 1.
    pub(super) id: Option<NonZeroU16>,
    /// Time for which a bridge may pass the command on, in seconds.
    pub(super) expiry_s: NonZeroU32,
}

/// Packet from a client.
#[derive(Debug)]
pub(super) enum Inbound {
    Publish(Publish),
    /// PUBACK for a reading or a command.
    Acknowledged(NonZeroU16),
    /// PUBREL, the third step of QoS 2.
    Release(NonZeroU16),
    Subscribe {
        id: NonZeroU16,
        subscriptions: Vec<Subscription>,
    },
    Unsubscribe {
        id: NonZeroU16,
        filters: Vec<String>,
    },
    Ping,
    Disconnect(ClientDisconnect),
    /// PUBLISH with a topic alias, which CONNACK forbids.
    Alias,
    /// Invalid bytes.
    Malformed,
    /// Response to a packet that the gateway does not send.
    Other,
}

/// DISCONNECT of a device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ClientDisconnect {
    /// Whether the will is published anyway.
    pub(super) with_will: bool,
    /// New lifetime of the session, if it changes.
    pub(super) expiry_s: Option<u32>,
}

/// Reason for closing a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DisconnectReason {
    /// The gateway shuts down.
    ShuttingDown,
    /// The same client connected again.
    TakenOver,
    /// The device was disabled, the token is no longer valid, or a reader published a reading.
    NotAuthorized,
    /// No packet arrived within one and a half keep-alive periods.
    KeepAliveTimeout,
    /// The packet is not allowed in this state.
    ProtocolError,
    /// The packet contains a topic alias.
    TopicAlias,
    /// The bytes are not a valid packet.
    Malformed,
    /// The disk failed, or the node cannot serve a reader. The client may connect again.
    Unavailable,
    /// The queue of a reader is full.
    TooSlow,
}

/// Packet to a client.
#[derive(Debug)]
pub(super) enum Outbound {
    ConnectAccepted {
        /// Identifier that the gateway assigned, if the client had none.
        assigned: Option<String>,
        /// Whether an earlier session is resumed.
        is_present: bool,
    },
    /// CONNACK of a reader.
    ReaderAccepted {
        assigned: Option<String>,
        is_present: bool,
        /// Granted lifetime of the session, in seconds.
        expiry_s: u32,
    },
    ConnectRefused(Refusal),
    /// CONNACK for a client that requests enhanced authentication.
    BadAuthenticationMethod,
    /// PUBACK, or PUBREC if `is_exact`.
    Acknowledged {
        id: NonZeroU16,
        is_exact: bool,
        /// `None` for a control message.
        receipt: Option<MessageId>,
    },
    /// Negative acknowledgement. Version 3.1.1 has no reason codes, so it sends a normal
    /// acknowledgement, which ends the retransmission (MQTT-3.3.5-2).
    Refused {
        id: NonZeroU16,
        is_exact: bool,
        refusal: Refusal,
    },
    /// Negative acknowledgement of a message of a reader.
    ReadOnly {
        id: NonZeroU16,
        is_exact: bool,
    },
    Completed(NonZeroU16),
    /// Result for each filter.
    Subscribed(NonZeroU16, Vec<FilterResult>),
    Unsubscribed(NonZeroU16, usize),
    Pong,
    Publish {
        topic: String,
        payload: Bytes,
    },
    /// PUBLISH of a control message, which is not JSON.
    Control {
        topic: String,
        payload: Bytes,
    },
    Command(CommandPublish),
    Reading(Arc<ReadingMessage>, PublishOptions),
    Disconnect(DisconnectReason),
}

/// Creates a PUBLISH with QoS 0 and without properties.
pub(super) fn at_most_once(topic: &str, payload: Bytes, retain: bool) -> Message {
    let qos = QoS::AtMostOnce;
    let topic = topic.into();
    Message { dup: false, retain, qos, topic, packet_id: None, payload, properties: None }
}

/// Creates the PUBLISH of a command, without properties.
pub(super) fn command_packet(CommandPublish { topic, payload, id, .. }: CommandPublish) -> Message {
    let qos = if id.is_some() { QoS::AtLeastOnce } else { QoS::AtMostOnce };
    Message { qos, packet_id: id, ..at_most_once(&topic, payload, false) }
}

/// Creates the PUBLISH of a reading, without properties.
pub(super) fn reading_packet(reading: &ReadingMessage, options: &PublishOptions) -> Message {
    let qos = if options.id.is_some() { QoS::AtLeastOnce } else { QoS::AtMostOnce };
    let message = at_most_once(&reading.topic, reading.payload.clone(), options.retain);
    Message { qos, packet_id: options.id, dup: options.is_resent, ..message }
}
