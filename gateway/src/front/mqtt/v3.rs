//! Conversion of MQTT 3.1.1 (and 3.1) packets.

use std::num::NonZeroU16;

use rmqtt_codec::{
    MqttPacket,
    types::{Publish as Message, QoS},
    v3::{Connect as ConnectPacket, ConnectAck, ConnectAckReason, Packet, SubscribeReturnCode},
    v5::SubscriptionOptions,
};

use super::packets::{
    ClientDisconnect, Connect, FilterResult, Inbound, Outbound, Publish, Subscription,
    at_most_once, command_packet, reading_packet,
};
use crate::{decode::Declared, upload::Refusal};

pub(super) fn connect(first: ConnectPacket) -> Connect {
    let will = first.last_will.map(|will| Publish {
        topic: will.topic.to_string(),
        payload: will.message,
        qos: will.qos,
        id: None,
        is_resent: false,
        is_retained: will.retain,
        declared: Ok(Declared::Nothing),
    });
    Connect {
        client: first.client_id.to_string(),
        user: first.username.map(|user| user.to_string()).unwrap_or_default(),
        password: first.password.unwrap_or_default(),
        keep_alive: first.keep_alive,
        is_clean: first.clean_session,
        expiry_s: if first.clean_session { 0 } else { u32::MAX },
        receive_max: NonZeroU16::MAX,
        will,
        will_delay_s: 0,
    }
}

pub(super) fn received(packet: Packet) -> Inbound {
    match packet {
        Packet::Publish(message) => Inbound::Publish(publish(*message)),
        Packet::PublishAck { packet_id } => Inbound::Acknowledged(packet_id),
        Packet::PublishRelease { packet_id } => Inbound::Release(packet_id),
        Packet::Subscribe { packet_id, topic_filters } => {
            let subscriptions = topic_filters.into_iter().map(|(filter, qos)| {
                let options = SubscriptionOptions { qos, ..SubscriptionOptions::default() };
                Subscription { filter: filter.to_string(), options, id: None }
            });
            Inbound::Subscribe { id: packet_id, subscriptions: subscriptions.collect() }
        }
        Packet::Unsubscribe { packet_id, topic_filters } => {
            let filters = topic_filters.into_iter().map(|filter| filter.to_string());
            Inbound::Unsubscribe { id: packet_id, filters: filters.collect() }
        }
        Packet::PingRequest => Inbound::Ping,
        Packet::Disconnect => Inbound::Disconnect(ClientDisconnect::default()),
        _ => Inbound::Other,
    }
}

fn publish(message: Message) -> Publish {
    Publish {
        topic: message.topic.to_string(),
        payload: message.payload,
        qos: message.qos,
        id: message.packet_id,
        is_resent: message.dup,
        is_retained: message.retain,
        declared: Ok(Declared::Nothing),
    }
}

/// Converts a packet; `None` if this version has none, since a server disconnects without a packet.
pub(super) fn sent(sent: Outbound) -> Option<MqttPacket> {
    let connack = |return_code, session_present| {
        Packet::ConnectAck(ConnectAck { return_code, session_present })
    };
    let packet = match sent {
        Outbound::ConnectAccepted { is_present, .. }
        | Outbound::ReaderAccepted { is_present, .. } => {
            connack(ConnectAckReason::ConnectionAccepted, is_present)
        }
        Outbound::ConnectRefused(Refusal::Login) | Outbound::BadAuthenticationMethod => {
            connack(ConnectAckReason::BadUserNameOrPassword, false)
        }
        Outbound::ConnectRefused(Refusal::Insecure) => {
            connack(ConnectAckReason::NotAuthorized, false)
        }
        Outbound::ConnectRefused(_) => connack(ConnectAckReason::ServiceUnavailable, false),
        Outbound::Acknowledged { id: packet_id, is_exact, .. }
        | Outbound::ReadOnly { id: packet_id, is_exact }
        | Outbound::Refused { id: packet_id, is_exact, .. } => match is_exact {
            false => Packet::PublishAck { packet_id },
            true => Packet::PublishReceived { packet_id },
        },
        Outbound::Completed(packet_id) => Packet::PublishComplete { packet_id },
        Outbound::Subscribed(packet_id, granted) => {
            let code = |result| match result {
                FilterResult::Granted => SubscribeReturnCode::Success(QoS::AtMostOnce),
                FilterResult::GrantedAtLeastOnce => SubscribeReturnCode::Success(QoS::AtLeastOnce),
                _ => SubscribeReturnCode::Failure,
            };
            Packet::SubscribeAck { packet_id, status: granted.into_iter().map(code).collect() }
        }
        Outbound::Unsubscribed(packet_id, _) => Packet::UnsubscribeAck { packet_id },
        Outbound::Pong => Packet::PingResponse,
        Outbound::Publish { topic, payload } | Outbound::Control { topic, payload } => {
            Packet::Publish(Box::new(at_most_once(&topic, payload, false)))
        }
        Outbound::Command(command) => Packet::Publish(Box::new(command_packet(command))),
        Outbound::Reading(reading, options) => {
            Packet::Publish(Box::new(reading_packet(&reading, &options)))
        }
        Outbound::Disconnect(_) => return None,
    };
    Some(MqttPacket::V3(packet))
}
