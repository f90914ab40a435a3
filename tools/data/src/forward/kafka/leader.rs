//! Partition leader: receives the records of its partitions, one request after another.
//!
//! Invariant: a throttled response acknowledges its records. The pause delays the next request.

use std::{collections::BTreeMap, time::Duration};

use kafka_protocol::{
    ResponseError,
    messages::{
        ProduceRequest, TopicName,
        produce_request::{PartitionProduceData, TopicProduceData},
    },
    records::{self, Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType},
};
use tokio::time::{Instant, sleep_until};

use super::{connection::BrokerConnection, sasl};
use crate::{
    failure::{Exit, Failure},
    forward::{
        endpoint::{Endpoint, SendError},
        message::Message,
    },
    retry::OUTAGE_MAX,
};

/// Size of the keys and values of one request, in bytes. Brokers accept 1 MB by default.
const REQUEST_BYTES: usize = 512 << 10;

/// Value of `acks` for all in-sync replicas, and the time that the leader waits for them.
const ACKS_ALL: i16 = -1;
const REPLICATION_TIMEOUT_MS: i32 = 30_000;

/// Message with the number of its partition.
type Routed<'a> = (i32, &'a Message);

pub(super) struct Leader {
    host: String,
    port: u16,
    /// Opened by the first request, so that an unavailable broker without records is no fault.
    connection: Option<BrokerConnection>,
    throttled_until: Instant,
}

impl Leader {
    pub(super) fn new(host: &str, port: u16) -> Self {
        Self { host: host.to_owned(), port, connection: None, throttled_until: Instant::now() }
    }

    /// After the refusal of a batch, single messages identify the refused one.
    pub(super) async fn send(
        &mut self,
        endpoint: &Endpoint<'_>,
        mut rest: &[Routed<'_>],
    ) -> Result<(), SendError> {
        while !rest.is_empty() {
            let mut bytes = 0;
            let fitting = rest.iter().take_while(|(_, message)| {
                bytes += message.stream.len() + message.json.len();
                bytes <= REQUEST_BYTES
            });
            let (request, later) = rest.split_at(fitting.count().max(1));
            let refused = self.produce(endpoint, request).await?;
            for single in request.iter().filter(|(partition, _)| refused.contains_key(partition)) {
                if let Some((_, error)) = self.produce(endpoint, &[*single]).await?.pop_first() {
                    return Err(SendError::refused(single.1, error));
                }
            }
            rest = later;
        }
        Ok(())
    }

    /// Marks the acknowledged messages, and returns the partitions that refuse their records.
    async fn produce(
        &mut self,
        endpoint: &Endpoint<'_>,
        messages: &[Routed<'_>],
    ) -> Result<BTreeMap<i32, ResponseError>, SendError> {
        use ResponseError::{InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
        sleep_until(self.throttled_until).await;
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => none.insert(sasl::connect(endpoint, &self.host, self.port).await?),
        };
        let request = request(endpoint, messages)?;
        let response = connection.request(&request, 3..=8).await?;
        let pause = Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
        self.throttled_until = Instant::now() + pause.min(OUTAGE_MAX);
        let results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let codes = BTreeMap::from_iter(results.map(|result| (result.index, result.error_code)));
        for (_, message) in messages.iter().filter(|(index, _)| codes.get(index) == Some(&0)) {
            message.is_acknowledged.set(true);
        }
        let mut refused = BTreeMap::new();
        for sent in request.topic_data.iter().flat_map(|topic| &topic.partition_data) {
            let incomplete = || SendError::transient("the response lacks a partition");
            match ResponseError::try_from_code(*codes.get(&sent.index).ok_or_else(incomplete)?) {
                None => {}
                Some(
                    error @ (MessageTooLarge | RecordListTooLarge | InvalidRecord
                    | InvalidTimestamp),
                ) => {
                    refused.insert(sent.index, error);
                }
                Some(error) => return Err(topic_error(error, &endpoint.topic())),
            }
        }
        Ok(refused)
    }
}

/// Classifies an error that concerns no single message.
pub(super) fn topic_error(error: ResponseError, topic: &str) -> SendError {
    if error != ResponseError::TopicAuthorizationFailed {
        return SendError::transient(error);
    }
    Failure::new(Exit::Refused, format!("the broker denies access to the topic {topic}"))
        .next("allow the user to write to the topic, with `kafka-acls.sh --add --producer`")
        .into()
}

fn request(endpoint: &Endpoint<'_>, messages: &[Routed<'_>]) -> Result<ProduceRequest, Failure> {
    let mut batches = BTreeMap::<_, Vec<_>>::new();
    for (partition, message) in messages {
        batches.entry(*partition).or_default().push(*message);
    }
    let mut topic = TopicProduceData::default().with_name(TopicName(endpoint.topic().into()));
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    for (partition, batch) in batches {
        let records = (0..).zip(batch).map(|(index, it)| record(index, it, &endpoint.network));
        let records = Vec::from_iter(records);
        let mut bytes = Vec::new();
        RecordBatchEncoder::encode(&mut bytes, &records, &options).map_err(Failure::failed)?;
        let data = PartitionProduceData::default().with_index(partition);
        topic.partition_data.push(data.with_records(Some(bytes.into())));
    }
    let request = ProduceRequest::default().with_topic_data(vec![topic]);
    Ok(request.with_acks(ACKS_ALL).with_timeout_ms(REPLICATION_TIMEOUT_MS))
}

fn record(index: i32, message: &Message, network: &str) -> Record {
    let bytes = |text: &str| Some(text.to_owned().into());
    let headers = [("weft-id", message.id.as_str()), ("weft-network", network)];
    Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
        producer_id: records::NO_PRODUCER_ID,
        producer_epoch: records::NO_PRODUCER_EPOCH,
        offset: index.into(),
        // Brokers accept one batch per partition. The encoder splits unless sequences ascend.
        sequence: records::NO_SEQUENCE + index,
        timestamp_type: TimestampType::Creation,
        // The time of the commit, because brokers delete by timestamp.
        timestamp: message.committed.cast_signed(),
        key: bytes(&message.stream),
        value: bytes(&message.json),
        headers: headers.map(|(name, value)| (name.into(), bytes(value))).into(),
    }
}
