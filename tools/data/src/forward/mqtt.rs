//! MQTT 5: one topic per stream, with QoS 1. The user property `weft-id` has the id.

use std::sync::Arc;

use percent_encoding::{AsciiSet, CONTROLS};
use rumqttc::{
    AsyncClient, ConnectionError, DisconnectReasonCode, Event, MqttOptions, Packet, PubAckReason,
    Publish, PublishNoticeError, PublishOptions, PublishProperties, QoS, StateError,
    TlsConfiguration, Transport, mqttbytes::Error::InvalidConnectReturnCode,
};
use tokio::task::JoinSet;

use super::{
    IN_FLIGHT_MAX,
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::{
    failure::{Exit, Failure},
    remote::tls_config,
    store::random_name,
};

/// Characters with a meaning in topics.
const SPECIAL: &AsciiSet = &CONTROLS.add(b'+').add(b'#').add(b'%');

pub(super) struct Mqtt {
    publisher: Publisher,
    /// The task that drives the connection, also while no message waits. Returns the cause of the
    /// end of the connection.
    task: JoinSet<ConnectionError>,
}

struct Publisher {
    client: AsyncClient,
    prefix: String,
    network: String,
    /// Maximum packet size of the broker, in bytes.
    packet_max: Option<u32>,
}

impl Mqtt {
    pub(super) async fn connect(endpoint: &Endpoint<'_>) -> Result<Self, SendError> {
        endpoint.connect_any(async |host, port| Self::connect_to(endpoint, host, port).await).await
    }

    pub(super) async fn send(&mut self, messages: &[Message]) -> Result<(), SendError> {
        tokio::select! {
            Some(result) = self.publisher.publish(messages) => result,
            ended = self.task.join_next() => Err(match ended {
                Some(Ok(cause)) => classify_end(&cause),
                _ => SendError::transient("connection closed"),
            }),
        }
    }

    async fn connect_to(endpoint: &Endpoint<'_>, host: &str, port: u16) -> Result<Self, SendError> {
        let id: String = "weft".chars().chain(random_name().chars().take(16)).collect();
        let mut options = MqttOptions::new(id, (host, port));
        if let (Some(user), password) = endpoint.login() {
            options.set_credentials(user, password.unwrap_or_default());
        }
        if endpoint.address.is_tls {
            let config = TlsConfiguration::Rustls(Arc::new(tls_config(endpoint.remote)?));
            options.set_transport(Transport::tls_with_config(config));
        }
        let (client, mut connection) =
            AsyncClient::builder(options).capacity(IN_FLIGHT_MAX).build();
        let limits = match connection.poll().await.map_err(SendError::transient)? {
            Event::Incoming(Packet::ConnAck(ack)) => ack.properties,
            _ => None,
        };
        if limits.as_ref().is_some_and(|limits| limits.max_qos == Some(0)) {
            let cause = "the broker accepts only QoS 0, so it would acknowledge no message";
            return Err(Failure::new(Exit::Refused, cause)
                .next("allow QoS 1 at the broker")
                .into());
        }
        let packet_max = limits.and_then(|limits| limits.max_packet_size);
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                if let Err(error) = connection.poll().await {
                    return error;
                }
            }
        });
        let prefix = endpoint.topic();
        let network = endpoint.network.clone();
        Ok(Self { publisher: Publisher { client, prefix, network, packet_max }, task })
    }
}

impl Publisher {
    /// Waits for all acknowledgements. `None` if the connection has ended.
    async fn publish(&self, messages: &[Message]) -> Option<Result<(), SendError>> {
        let mut notices = Vec::with_capacity(messages.len());
        for message in messages {
            let topic = self.topic(message);
            let properties = properties(message, &self.network);
            if let Err(error) = self.check_size(message, &topic, &properties) {
                return Some(Err(error));
            }
            let options = PublishOptions::at_least_once().properties(properties);
            let json = message.json.clone();
            notices.push(self.client.publish_tracked(topic, json, options).await.ok()?);
        }
        for (message, notice) in messages.iter().zip(notices) {
            match notice.wait_completion_async().await {
                Ok(()) => {}
                Err(PublishNoticeError::Recv) => return None,
                Err(error) => return Some(Err(classify(message, &error))),
            }
        }
        Some(Ok(()))
    }

    fn topic(&self, message: &Message) -> String {
        Vec::from_iter([self.prefix.clone()].into_iter().chain(message.levels(SPECIAL))).join("/")
    }

    /// For a packet above the limit, the library ends the connection and does not name the packet.
    fn check_size(
        &self,
        message: &Message,
        topic: &str,
        properties: &PublishProperties,
    ) -> Result<(), SendError> {
        let Some(limit) = self.packet_max else { return Ok(()) };
        let json = message.json.clone();
        let properties = Some(properties.clone());
        let size =
            Publish { pkid: 1, ..Publish::new(topic, QoS::AtLeastOnce, json, properties) }.size();
        if size > limit as usize {
            let cause = format!("the packet has {size} bytes, and the broker accepts {limit}");
            return Err(SendError::refused(message, cause));
        }
        Ok(())
    }
}

fn properties(message: &Message, network: &str) -> PublishProperties {
    PublishProperties {
        user_properties: vec![
            ("weft-id".to_owned(), message.id.clone()),
            ("weft-network".to_owned(), network.to_owned()),
        ],
        content_type: Some("application/json".to_owned()),
        ..PublishProperties::default()
    }
}

fn classify(message: &Message, error: &PublishNoticeError) -> SendError {
    use PubAckReason::{NotAuthorized, PayloadFormatInvalid, TopicNameInvalid};
    match error {
        PublishNoticeError::V5PubAck(
            reason @ (NotAuthorized | TopicNameInvalid | PayloadFormatInvalid),
        ) => SendError::refused(message, format!("{reason:?}")),
        _ => SendError::transient(error),
    }
}

/// Classifies the cause of the end of a connection.
fn classify_end(cause: &ConnectionError) -> SendError {
    use DisconnectReasonCode::{PacketTooLarge, PayloadFormatInvalid, TopicNameInvalid};
    let reason =
        match cause {
            // Mosquitto puts this code into a PUBACK, where the standard does not allow it.
            ConnectionError::MqttState(StateError::Deserialization(InvalidConnectReturnCode(
                code,
            ))) if *code == PacketTooLarge as u8 => PacketTooLarge,
            ConnectionError::MqttState(StateError::ServerDisconnect { reason_code, .. }) => {
                *reason_code
            }
            _ => return SendError::transient(cause),
        };
    match reason {
        PacketTooLarge | PayloadFormatInvalid | TopicNameInvalid => {
            SendError::RefusedUnnamed(format!("{reason:?}"))
        }
        _ => SendError::transient(cause),
    }
}
