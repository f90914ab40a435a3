//! Conversion of MQTT 5 packets, with a reason code for each refusal.

use std::num::NonZeroU16;

use bytes::Bytes;
use rmqtt_codec::{
    MqttPacket,
    types::Publish as Message,
    v5::{
        Connect as ConnectPacket, ConnectAck, ConnectAckReason, Disconnect, DisconnectReasonCode,
        Packet, PublishAck, PublishAck2, PublishAck2Reason, PublishAckReason, PublishProperties,
        SubscribeAck, SubscribeAckReason, UnsubscribeAck, UnsubscribeAckReason,
    },
};

use super::{
    UNACKNOWLEDGED_MAX,
    packets::{
        ClientDisconnect, CommandPublish, Connect, DisconnectReason, FilterResult, Inbound,
        Outbound, Publish, PublishOptions, Subscription, at_most_once, command_packet,
        reading_packet,
    },
    readers::ReadingMessage,
};
use crate::{
    decode::Declared,
    upload::{ControlError, Refusal},
};

pub(super) fn connect(first: ConnectPacket) -> Connect {
    let will_delay_s = first.last_will.as_ref().and_then(|will| will.will_delay_interval_sec);
    let will = first.last_will.map(|will| Publish {
        topic: will.topic.to_string(),
        payload: will.message,
        qos: will.qos,
        id: None,
        is_resent: false,
        is_retained: will.retain,
        declared: Ok(will.content_type.as_deref().map_or(Declared::Nothing, Declared::media_type)),
    });
    Connect {
        client: first.client_id.to_string(),
        user: first.username.map(|user| user.to_string()).unwrap_or_default(),
        password: first.password.unwrap_or_default(),
        keep_alive: first.keep_alive,
        is_clean: first.clean_start,
        expiry_s: first.session_expiry_interval_secs,
        receive_max: first.receive_max.unwrap_or(NonZeroU16::MAX),
        will,
        will_delay_s: will_delay_s.unwrap_or(0),
    }
}

pub(super) fn received(packet: Packet) -> Inbound {
    match packet {
        Packet::Publish(message) => publish(*message).map_or(Inbound::Alias, Inbound::Publish),
        Packet::PublishAck(PublishAck { packet_id, .. }) => Inbound::Acknowledged(packet_id),
        Packet::PublishRelease(PublishAck2 { packet_id, .. }) => Inbound::Release(packet_id),
        Packet::Subscribe(subscribe) => {
            let subscriptions = subscribe.topic_filters.into_iter().map(|(filter, options)| {
                Subscription { filter: filter.to_string(), options, id: subscribe.id }
            });
            Inbound::Subscribe { id: subscribe.packet_id, subscriptions: subscriptions.collect() }
        }
        Packet::Unsubscribe(unsubscribe) => {
            let filters = unsubscribe.topic_filters.into_iter().map(|filter| filter.to_string());
            Inbound::Unsubscribe { id: unsubscribe.packet_id, filters: filters.collect() }
        }
        Packet::PingRequest => Inbound::Ping,
        Packet::Disconnect(disconnect) => {
            // MQTT-3.14.4-3: only the reason 0x00 discards the will.
            Inbound::Disconnect(ClientDisconnect {
                with_will: disconnect.reason_code != DisconnectReasonCode::NormalDisconnection,
                expiry_s: disconnect.session_expiry_interval_secs,
            })
        }
        _ => Inbound::Other,
    }
}

/// Returns `None` for a topic alias, which CONNACK forbids.
fn publish(message: Message) -> Option<Publish> {
    let properties = message.properties.unwrap_or_default();
    if properties.topic_alias.is_some() {
        return None;
    }
    Some(Publish {
        topic: message.topic.to_string(),
        payload: message.payload,
        qos: message.qos,
        id: message.packet_id,
        is_resent: message.dup,
        is_retained: message.retain,
        declared: Ok(properties
            .content_type
            .as_deref()
            .map_or(Declared::Nothing, Declared::media_type)),
    })
}

/// Converts a packet.
pub(super) fn sent(sent: Outbound) -> MqttPacket {
    let packet = match sent {
        Outbound::ConnectAccepted { assigned, is_present } => {
            Packet::ConnectAck(Box::new(ConnectAck {
                session_present: is_present,
                assigned_client_id: assigned.map(Into::into),
                ..connack(ConnectAckReason::Success)
            }))
        }
        Outbound::ReaderAccepted { assigned, is_present, expiry_s } => {
            Packet::ConnectAck(Box::new(ConnectAck {
                session_present: is_present,
                assigned_client_id: assigned.map(Into::into),
                session_expiry_interval_secs: Some(expiry_s),
                subscription_identifiers_available: true,
                ..connack(ConnectAckReason::Success)
            }))
        }
        Outbound::ConnectRefused(Refusal::Insecure) => {
            let reason_string = Some(Refusal::Insecure.to_string().into());
            let refused = ConnectAck { reason_string, ..connack(ConnectAckReason::NotAuthorized) };
            Packet::ConnectAck(Box::new(refused))
        }
        Outbound::ConnectRefused(refusal) => Packet::ConnectAck(Box::new(connack(match refusal {
            Refusal::Login => ConnectAckReason::BadUserNameOrPassword,
            _ => ConnectAckReason::ServerUnavailable,
        }))),
        Outbound::BadAuthenticationMethod => {
            Packet::ConnectAck(Box::new(connack(ConnectAckReason::BadAuthenticationMethod)))
        }
        Outbound::Acknowledged { id, is_exact, receipt } => {
            let receipt = receipt.map(|receipt| ("receipt".into(), receipt.to_string().into()));
            let properties = receipt.into_iter().collect();
            let ack = PublishAck { packet_id: id, properties, ..puback(id) };
            if is_exact { Packet::PublishReceived(ack) } else { Packet::PublishAck(ack) }
        }
        Outbound::Refused { id, is_exact, refusal } => {
            let reason_string = Some(refusal.to_string().into());
            let wait = refusal.retry_after().map(|wait| wait.as_secs().to_string().into());
            let properties = wait.map(|wait| ("retry-after".into(), wait)).into_iter().collect();
            let reason_code = reason(&refusal);
            let ack = PublishAck { reason_code, reason_string, properties, ..puback(id) };
            if is_exact { Packet::PublishReceived(ack) } else { Packet::PublishAck(ack) }
        }
        Outbound::ReadOnly { id, is_exact } => {
            let ack = PublishAck { reason_code: PublishAckReason::NotAuthorized, ..puback(id) };
            if is_exact { Packet::PublishReceived(ack) } else { Packet::PublishAck(ack) }
        }
        Outbound::Completed(packet_id) => Packet::PublishComplete(PublishAck2 {
            packet_id,
            reason_code: PublishAck2Reason::Success,
            properties: Vec::new(),
            reason_string: None,
        }),
        Outbound::Subscribed(packet_id, granted) => {
            let status = granted.into_iter().map(filter_reason).collect();
            let properties = Vec::new();
            let reason_string = None;
            Packet::SubscribeAck(SubscribeAck { packet_id, properties, reason_string, status })
        }
        Outbound::Unsubscribed(packet_id, count) => {
            let status = vec![UnsubscribeAckReason::Success; count];
            let properties = Vec::new();
            let reason_string = None;
            Packet::UnsubscribeAck(UnsubscribeAck { packet_id, properties, reason_string, status })
        }
        Outbound::Pong => Packet::PingResponse,
        Outbound::Publish { topic, payload } => receipt(&topic, payload),
        Outbound::Control { topic, payload } => {
            Packet::Publish(Box::new(at_most_once(&topic, payload, false)))
        }
        Outbound::Command(command) => expiring(command),
        Outbound::Reading(message, options) => reading(&message, options),
        Outbound::Disconnect(reason) => Packet::Disconnect(Disconnect::new(code(reason))),
    };
    MqttPacket::V5(packet)
}

fn expiring(command: CommandPublish) -> Packet {
    let message_expiry_interval = Some(command.expiry_s);
    let properties = Some(PublishProperties { message_expiry_interval, ..Default::default() });
    Packet::Publish(Box::new(Message { properties, ..command_packet(command) }))
}

fn receipt(topic: &str, payload: Bytes) -> Packet {
    let content_type = Some("application/json".into());
    let properties = Some(PublishProperties { content_type, ..PublishProperties::default() });
    Packet::Publish(Box::new(Message { properties, ..at_most_once(topic, payload, false) }))
}

fn reading(reading: &ReadingMessage, options: PublishOptions) -> Packet {
    let message = reading_packet(reading, &options);
    let pairs =
        reading.properties.iter().map(|(name, value)| ((*name).into(), value.as_str().into()));
    let properties = Some(PublishProperties {
        user_properties: pairs.collect(),
        subscription_ids: options.subscription_ids,
        ..PublishProperties::default()
    });
    Packet::Publish(Box::new(Message { properties, ..message }))
}

/// Maximum Packet Size is omitted, because a PUBLISH that is too long gets a reason code. Retain is
/// available: readings are stored in any case, and no device can subscribe to those of another one.
fn connack(reason_code: ConnectAckReason) -> ConnectAck {
    ConnectAck {
        reason_code,
        receive_max: NonZeroU16::new(UNACKNOWLEDGED_MAX).unwrap_or(NonZeroU16::MIN),
        topic_alias_max: 0,
        subscription_identifiers_available: false,
        shared_subscription_available: false,
        ..ConnectAck::default()
    }
}

fn puback(packet_id: NonZeroU16) -> PublishAck {
    let reason_code = PublishAckReason::Success;
    let reason_string = None;
    PublishAck { packet_id, reason_code, properties: Vec::new(), reason_string }
}

const fn filter_reason(result: FilterResult) -> SubscribeAckReason {
    match result {
        FilterResult::Granted => SubscribeAckReason::GrantedQos0,
        FilterResult::GrantedAtLeastOnce => SubscribeAckReason::GrantedQos1,
        FilterResult::NotAllowed => SubscribeAckReason::NotAuthorized,
        FilterResult::Invalid => SubscribeAckReason::TopicFilterInvalid,
        FilterResult::Shared => SubscribeAckReason::SharedSubscriptionNotSupported,
    }
}

const fn reason(refusal: &Refusal) -> PublishAckReason {
    match refusal {
        // 0x87
        Refusal::Login | Refusal::Insecure | Refusal::NotAllowed { .. } => {
            PublishAckReason::NotAuthorized
        }
        // 0x99
        Refusal::Format(_) => PublishAckReason::PayloadFormatInvalid,
        // 0x97
        Refusal::Quota { .. } | Refusal::Full { .. } | Refusal::DiskFull => {
            PublishAckReason::QuotaExceeded
        }
        Refusal::Control(ControlError::Full) => PublishAckReason::QuotaExceeded,
        // 0x83
        Refusal::Signed(_) | Refusal::Storage | Refusal::Unclaimed(_) | Refusal::Control(_) => {
            PublishAckReason::ImplementationSpecificError
        }
    }
}

const fn code(reason: DisconnectReason) -> DisconnectReasonCode {
    match reason {
        DisconnectReason::ShuttingDown => DisconnectReasonCode::ServerShuttingDown,
        DisconnectReason::TakenOver => DisconnectReasonCode::SessionTakenOver,
        DisconnectReason::NotAuthorized => DisconnectReasonCode::NotAuthorized,
        DisconnectReason::KeepAliveTimeout => DisconnectReasonCode::KeepAliveTimeout,
        DisconnectReason::ProtocolError => DisconnectReasonCode::ProtocolError,
        DisconnectReason::TopicAlias => DisconnectReasonCode::TopicAliasInvalid,
        DisconnectReason::Malformed => DisconnectReasonCode::MalformedPacket,
        DisconnectReason::Unavailable => DisconnectReasonCode::ServerBusy,
        DisconnectReason::TooSlow => DisconnectReasonCode::QuotaExceeded,
    }
}
