//! Target of a connector: selects the protocol by URL, and repeats messages after an outage.

use std::time::Duration;

use tokio::time::timeout;
use url::Url;
use weft_job::Remote;

use super::{
    endpoint::{Endpoint, SendError},
    kafka::Kafka,
    message::Message,
    mqtt::Mqtt,
    nats::Nats,
    prometheus::Prometheus,
    webhook::Webhook,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    remote::check_plain,
    retry::Retry,
};

/// Time in which a broker must accept a connection, or acknowledge the messages in flight.
const BROKER_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Target<'a> {
    endpoint: Endpoint<'a>,
    protocol: Protocol,
    /// `None` after a failure.
    connection: Option<Connection>,
    output: Output,
}

#[derive(Clone, Copy)]
enum Protocol {
    Nats,
    Kafka,
    Mqtt,
    Webhook,
    Prometheus,
}

enum Connection {
    Nats(Box<Nats>),
    Kafka(Kafka),
    Mqtt(Mqtt),
    Webhook(Box<Webhook>),
    Prometheus(Prometheus),
}

impl<'a> Target<'a> {
    /// Connects once, so that a wrong address is reported at the start.
    pub(super) async fn open(remote: &'a Remote, output: Output) -> Result<Self, Failure> {
        let invalid =
            || Failure::usage("invalid URL of the target").next("see `weft forward --help`");
        let url = Url::parse(&remote.url).ok().filter(Url::has_host).ok_or_else(invalid)?;
        let (protocol, is_tls) = match url.scheme() {
            scheme @ ("nats" | "nats+tls") => (Protocol::Nats, scheme != "nats"),
            "kafka" => (Protocol::Kafka, false),
            scheme @ ("mqtt" | "mqtts") => (Protocol::Mqtt, scheme != "mqtt"),
            scheme @ ("http" | "https") => (Protocol::Webhook, scheme != "http"),
            "prometheus+http" => (Protocol::Prometheus, false),
            "prometheus+https" => (Protocol::Prometheus, true),
            _ => return Err(invalid()),
        };
        if !is_tls {
            check_plain(remote, &url)?;
        }
        let endpoint = Endpoint { remote, url, is_tls };
        let mut target = Self { endpoint, protocol, connection: None, output };
        target.connection = Some(target.connect().await.map_err(|error| target.failure(error))?);
        Ok(target)
    }

    /// The URL without credentials. The path of a webhook can be a secret.
    pub(super) fn name(&self) -> String {
        let url = &self.endpoint.url;
        let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
        let path = if matches!(self.protocol, Protocol::Webhook) { "" } else { url.path() };
        format!("{}://{}{port}{path}", url.scheme(), url.host_str().unwrap_or_default())
    }

    /// Returns when the target has acknowledged all messages.
    pub(super) async fn deliver(&mut self, messages: &[Message]) -> Result<(), Failure> {
        let mut retry = Retry::new(self.output);
        loop {
            match self.send(messages).await {
                Ok(()) => return Ok(()),
                Err(error @ SendError::Transient(_)) => retry.wait(self.failure(error)).await?,
                Err(error) => return Err(self.failure(error)),
            }
        }
    }

    async fn send(&mut self, messages: &[Message]) -> Result<(), SendError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        match &mut connection {
            Connection::Nats(nats) => in_time(nats.send(messages)).await,
            Connection::Kafka(kafka) => in_time(kafka.send(messages)).await,
            Connection::Mqtt(mqtt) => in_time(mqtt.send(messages)).await,
            // Each request has a timeout and is repeated alone.
            Connection::Webhook(webhook) => webhook.send(messages).await,
            Connection::Prometheus(prometheus) => prometheus.send(messages).await,
        }?;
        self.connection = Some(connection);
        Ok(())
    }

    async fn connect(&self) -> Result<Connection, SendError> {
        let (endpoint, output) = (&self.endpoint, self.output);
        Ok(match self.protocol {
            Protocol::Nats => Connection::Nats(Box::new(in_time(Nats::connect(endpoint)).await?)),
            Protocol::Kafka => Connection::Kafka(in_time(Kafka::connect(endpoint)).await?),
            Protocol::Mqtt => Connection::Mqtt(in_time(Mqtt::connect(endpoint)).await?),
            Protocol::Webhook => Connection::Webhook(Box::new(Webhook::new(endpoint, output)?)),
            Protocol::Prometheus => Connection::Prometheus(Prometheus::new(endpoint, output)?),
        })
    }

    fn failure(&self, error: SendError) -> Failure {
        match error {
            SendError::Transient(cause) => {
                Failure::new(Exit::Unreachable, format!("cannot send to {}: {cause}", self.name()))
                    .next("check that the target runs, its URL, and WEFT_TARGET_PASSWORD")
            }
            SendError::Refused { id, cause } => Failure::new(
                Exit::Refused,
                format!("{} refuses message {id}: {cause}", self.name()),
            )
            .next(format!("correct the target, or repeat the command with --skip {id}")),
            SendError::Fatal(failure) => failure,
        }
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, SendError>>) -> Result<T, SendError> {
    timeout(BROKER_TIMEOUT, work).await.map_err(|_| SendError::transient("timeout"))?
}
