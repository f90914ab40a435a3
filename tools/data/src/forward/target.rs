//! Target of a connector: selects the protocol by URL, and repeats messages after an outage.

use std::time::Duration;

use weft_job::Remote;

use super::{
    address::{Protocol, TargetAddress},
    endpoint::{Endpoint, SendError, Totals, in_time},
    kafka::Kafka,
    message::Message,
    mqtt::Mqtt,
    nats::Nats,
    prometheus::{Losses, Prometheus},
    webhook::Webhook,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    remote::{CERTIFICATE, check_plain, variable},
    retry::Retry,
};

/// Time in which a broker must accept a connection, or acknowledge the messages in flight.
const BROKER_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Target<'a> {
    endpoint: Endpoint<'a>,
    pub(super) totals: Totals,
    /// Lost samples that Prometheus does not know of yet.
    losses: Losses,
    /// `None` after a failure.
    connection: Option<Connection>,
    output: Output,
}

enum Connection {
    Nats(Box<Nats>),
    Kafka(Kafka),
    Mqtt(Mqtt),
    Webhook(Box<Webhook>),
    Prometheus(Prometheus),
}

/// Parses the URL of a target, and applies the rule for TLS to each server.
pub(super) fn address(remote: &Remote) -> Result<TargetAddress, Failure> {
    let invalid = || Failure::usage("invalid URL of the target").next("see `weft forward --help`");
    let address = TargetAddress::parse(&remote.url).ok_or_else(invalid)?;
    if !address.is_tls {
        address.hosts().try_for_each(|(host, _)| check_plain(remote, host))?;
        if variable(remote, CERTIFICATE).is_some() {
            return Err(Failure::usage("a client certificate needs TLS")
                .next(format!("use a URL with TLS, or unset {CERTIFICATE}")));
        }
    }
    Ok(address)
}

impl<'a> Target<'a> {
    /// Connects once, so that a wrong address is reported at the start.
    pub(super) async fn open(endpoint: Endpoint<'a>, output: Output) -> Result<Self, Failure> {
        let (totals, losses) = Default::default();
        let mut target = Self { endpoint, totals, losses, connection: None, output };
        target.connection = Some(target.connect().await.map_err(|error| target.failure(error))?);
        Ok(target)
    }

    pub(super) fn name(&self) -> String {
        self.endpoint.address.name()
    }

    /// Returns when the target has acknowledged all messages.
    pub(super) async fn deliver(&mut self, messages: &[Message]) -> Result<(), Failure> {
        let mut retry = Retry::new(self.output);
        let mut rest = messages;
        let mut count = messages.len();
        while let Some((part @ [first, ..], later)) = rest.split_at_checked(count) {
            match self.send(part).await {
                Ok(()) => {
                    retry = Retry::new(self.output);
                    rest = later;
                }
                Err(SendError::RefusedUnnamed(_)) if count > 1 => count = 1,
                Err(SendError::RefusedUnnamed(cause)) => {
                    return Err(self.failure(SendError::refused(first, cause)));
                }
                Err(SendError::Mismatch(failure)) if self.totals.accepted > 0 => {
                    retry.wait(failure).await?
                }
                Err(error @ SendError::Transient(_)) => retry.wait(self.failure(error)).await?,
                Err(error) => return Err(self.failure(error)),
            }
        }
        Ok(())
    }

    /// Tells Prometheus of lost samples. The report has the present time, so it would make the
    /// samples of a backlog too old. After a failure, the next call reports them.
    pub(super) async fn report_losses(&mut self) {
        if let Some(Connection::Prometheus(prometheus)) = &self.connection {
            prometheus.report(&mut self.losses).await;
        }
    }

    async fn send(&mut self, messages: &[Message]) -> Result<(), SendError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let all = |()| Totals { accepted: messages.len(), ..Totals::default() };
        let sent = match &mut connection {
            Connection::Mqtt(mqtt) => in_time(BROKER_TIMEOUT, mqtt.send(messages)).await.map(all),
            // Each request has a timeout of its own.
            Connection::Nats(nats) => nats.send(messages).await.map(all),
            Connection::Kafka(kafka) => kafka.send(&self.endpoint, messages).await.map(all),
            Connection::Webhook(webhook) => webhook.send(messages).await.map(all),
            Connection::Prometheus(prometheus) => prometheus.send(messages, &mut self.losses).await,
        }?;
        self.totals.add(sent);
        self.connection = Some(connection);
        Ok(())
    }

    async fn connect(&self) -> Result<Connection, SendError> {
        let endpoint = &self.endpoint;
        let output = self.output;
        Ok(match endpoint.address.protocol {
            Protocol::Nats => {
                Connection::Nats(Box::new(in_time(BROKER_TIMEOUT, Nats::connect(endpoint)).await?))
            }
            Protocol::Kafka => Connection::Kafka(Kafka::connect(endpoint).await?),
            Protocol::Mqtt => {
                Connection::Mqtt(in_time(BROKER_TIMEOUT, Mqtt::connect(endpoint)).await?)
            }
            Protocol::Webhook => Connection::Webhook(Box::new(Webhook::new(endpoint, output)?)),
            Protocol::Prometheus => Connection::Prometheus(Prometheus::new(endpoint, output)?),
        })
    }

    fn failure(&self, error: SendError) -> Failure {
        match error {
            SendError::Transient(cause) | SendError::RefusedUnnamed(cause) => {
                Failure::new(Exit::Unreachable, format!("cannot send to {}: {cause}", self.name()))
                    .next("check that the target runs, its URL, and the variables WEFT_TARGET_*")
            }
            SendError::Refused { id, cause } => Failure::new(
                Exit::Refused,
                format!("{} refuses message {id}: {cause}", self.name()),
            )
            .next(format!("correct the target, or repeat the command with --skip {id}")),
            SendError::Mismatch(failure) | SendError::Fatal(failure) => failure,
        }
    }
}
