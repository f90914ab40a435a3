//! Kafka: the stream is the key, and selects the partition. The header `weft-id` has the id.
//!
//! Left out on purpose: TLS, which the library offers only with `ring`, and therefore passwords.

use std::time::Duration;

use futures_util::future::try_join_all;
use rskafka::{
    BackoffConfig,
    chrono::DateTime,
    client::{
        ClientBuilder,
        error::{Error, ProtocolError},
        partition::{Compression, PartitionClient, UnknownTopicHandling},
    },
    record::Record,
};

use super::{
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::failure::{Exit, Failure};

/// Size of the messages of one request, in bytes. Brokers accept 1 MB by default.
const REQUEST_BYTES: usize = 512 << 10;

/// Time for which the library repeats a request.
const RETRY_TIME: Duration = Duration::from_secs(5);

pub(super) struct Kafka {
    partitions: Vec<PartitionClient>,
}

impl Kafka {
    pub(super) async fn connect(endpoint: &Endpoint<'_>) -> Result<Self, SendError> {
        if endpoint.login().0.is_some() {
            let cause = "the connector for Kafka has no TLS and no login";
            return Err(Failure::usage(cause).next("use a listener without authentication").into());
        }
        let address = format!("{}:{}", endpoint.host(), endpoint.url.port().unwrap_or(9092));
        let backoff = BackoffConfig { deadline: Some(RETRY_TIME), ..BackoffConfig::default() };
        let builder = ClientBuilder::new(vec![address]).client_id("weft").backoff_config(backoff);
        let (client, name) =
            (builder.build().await.map_err(SendError::transient)?, endpoint.topic());
        let topics = client.list_topics().await.map_err(SendError::transient)?;
        let topic = topics.into_iter().find(|it| it.name == name && !it.partitions.is_empty());
        let topic = topic.ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("the broker has no topic {name}"))
                .next(format!("run `kafka-topics.sh --create --topic {name}`"))
        })?;
        let partitions = topic.partitions.iter();
        let open = |number: &i32| {
            client.partition_client(name.clone(), *number, UnknownTopicHandling::Error)
        };
        Ok(Self {
            partitions: try_join_all(partitions.map(open)).await.map_err(SendError::transient)?,
        })
    }

    pub(super) async fn send(&self, messages: &[Message]) -> Result<(), SendError> {
        let count = self.partitions.len();
        let send = |(number, partition)| {
            let own = messages.iter().filter(move |message| message.shard(count) == number);
            produce(partition, own.collect())
        };
        try_join_all(self.partitions.iter().enumerate().map(send)).await.map(drop)
    }
}

/// Sends requests one after another. After a refusal, single messages identify the refused one.
async fn produce(partition: &PartitionClient, messages: Vec<&Message>) -> Result<(), SendError> {
    let (mut rest, mut limit) = (messages.as_slice(), REQUEST_BYTES);
    while let Some(first) = rest.first() {
        let mut bytes = 0;
        let fits = |message: &&&Message| {
            bytes += message.json.len();
            bytes <= limit
        };
        let (request, later) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        let records = request.iter().map(|message| record(message)).collect();
        match partition.produce(records, Compression::NoCompression).await {
            Ok(_) => rest = later,
            Err(error) if !is_refusal(&error) => return Err(SendError::transient(error)),
            Err(error) if request.len() == 1 => return Err(SendError::refused(first, error)),
            Err(_) => limit = 0,
        }
    }
    Ok(())
}

/// The time of the commit is the timestamp, because brokers delete by timestamp.
fn record(message: &Message) -> Record {
    Record {
        key: Some(message.stream.clone().into_bytes()),
        value: Some(message.json.clone().into_bytes()),
        headers: [("weft-id".to_owned(), message.id.clone().into_bytes())].into(),
        timestamp: DateTime::from_timestamp_millis(message.committed.cast_signed())
            .unwrap_or_default(),
    }
}

const fn is_refusal(error: &Error) -> bool {
    use ProtocolError::{
        InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge,
        TopicAuthorizationFailed,
    };
    let Error::ServerError { protocol_error: cause, .. } = error else { return false };
    matches!(
        cause,
        MessageTooLarge
            | RecordListTooLarge
            | InvalidRecord
            | InvalidTimestamp
            | TopicAuthorizationFailed
    )
}
