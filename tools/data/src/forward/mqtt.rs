//! MQTT 5: one topic per stream, with QoS 1. The user property `weft-id` has the id.

use std::sync::Arc;

use percent_encoding::{AsciiSet, CONTROLS};
use rumqttc::{
    AsyncClient, ConnectionError, Event, MqttOptions, Packet, PubAckReason, Publish,
    PublishNoticeError, PublishOptions, PublishProperties, QoS, TlsConfiguration, Transport,
};
use tokio::task::JoinSet;

use super::{
    IN_FLIGHT_MAX,
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::{remote::tls_config, store::random_name};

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
    /// Maximum packet size of the broker, in bytes.
    packet_max: Option<u32>,
}

impl Mqtt {
    pub(super) async fn connect(endpoint: &Endpoint<'_>) -> Result<Self, SendError> {
        let port = endpoint.url.port().unwrap_or(if endpoint.is_tls { 8883 } else { 1883 });
        let id: String = "weft".chars().chain(random_name().chars().take(16)).collect();
        let mut options = MqttOptions::new(id, (endpoint.host(), port));
        if let (Some(user), password) = endpoint.login() {
            options.set_credentials(user, password.unwrap_or_default());
        }
        if endpoint.is_tls {
            let config = TlsConfiguration::Rustls(Arc::new(tls_config(endpoint.remote)?));
            options.set_transport(Transport::tls_with_config(config));
        }
        let (client, mut connection) =
            AsyncClient::builder(options).capacity(IN_FLIGHT_MAX).build();
        let packet_max = match connection.poll().await.map_err(SendError::transient)? {
            Event::Incoming(Packet::ConnAck(ack)) => {
                ack.properties.and_then(|it| it.max_packet_size)
            }
            _ => None,
        };
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                if let Err(error) = connection.poll().await {
                    return error;
                }
            }
        });
        Ok(Self { publisher: Publisher { client, prefix: endpoint.topic(), packet_max }, task })
    }

    pub(super) async fn send(&mut self, messages: &[Message]) -> Result<(), SendError> {
        tokio::select! {
            Some(result) = self.publisher.publish(messages) => result,
            ended = self.task.join_next() => Err(match ended {
                Some(Ok(cause)) => SendError::transient(cause),
                _ => SendError::transient("connection closed"),
            }),
        }
    }
}

impl Publisher {
    /// Waits for all acknowledgements. `None` if the connection has ended.
    async fn publish(&self, messages: &[Message]) -> Option<Result<(), SendError>> {
        let mut notices = Vec::with_capacity(messages.len());
        for message in messages {
            let (topic, properties) = (self.topic(message), properties(message));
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
        let (json, properties) = (message.json.clone(), Some(properties.clone()));
        let size =
            Publish { pkid: 1, ..Publish::new(topic, QoS::AtLeastOnce, json, properties) }.size();
        if size > limit as usize {
            let cause = format!("the packet has {size} bytes, and the broker accepts {limit}");
            return Err(SendError::refused(message, cause));
        }
        Ok(())
    }
}

fn properties(message: &Message) -> PublishProperties {
    PublishProperties {
        user_properties: vec![("weft-id".to_owned(), message.id.clone())],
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
