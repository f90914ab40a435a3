//! Kafka: the stream is the key, and selects the partition. The header `weft-id` has the id.
//!
//! Invariant: a message that its partition has acknowledged is not sent again when another fails.
//!
//! Left out on purpose: retries. After an error the connector connects again, and so finds the new
//! leaders.

mod connection;
mod leader;
mod sasl;

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use kafka_protocol::{
    ResponseError,
    messages::{
        BrokerId, MetadataRequest, MetadataResponse, TopicName,
        metadata_request::MetadataRequestTopic,
    },
};

use self::leader::Leader;
use super::{
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::failure::{Exit, Failure};

/// Time after which partitions and connections are renewed. Brokers close idle connections after
/// 10 minutes.
const METADATA_AGE_MAX: Duration = Duration::from_secs(300);

pub(super) struct Kafka {
    /// Number and leader of each partition, ascending.
    partitions: Vec<(i32, BrokerId)>,
    leaders: BTreeMap<BrokerId, Leader>,
    connected: Instant,
}

impl Kafka {
    pub(super) async fn connect(endpoint: &Endpoint<'_>) -> Result<Self, SendError> {
        let name = TopicName(endpoint.topic().into());
        let request = MetadataRequest::default()
            .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(name.clone()))]))
            .with_allow_auto_topic_creation(false);
        let describe = async |host: &str, port| {
            sasl::connect(endpoint, host, port).await?.request(&request, 4..=8).await
        };
        let metadata = endpoint.connect_any(describe).await?;
        let leaders = metadata.brokers.iter().filter_map(|broker| {
            Some((broker.node_id, Leader::new(&broker.host, broker.port.try_into().ok()?)))
        });
        let partitions = partitions(&metadata, &name)?;
        Ok(Self { partitions, leaders: leaders.collect(), connected: Instant::now() })
    }

    pub(super) async fn send(
        &mut self,
        endpoint: &Endpoint<'_>,
        messages: &[Message],
    ) -> Result<(), SendError> {
        if self.connected.elapsed() > METADATA_AGE_MAX {
            *self = Self::connect(endpoint).await?;
        }
        let mut routed = BTreeMap::<_, Vec<_>>::new();
        for message in messages.iter().filter(|message| !message.is_acknowledged.get()) {
            let index = endpoint.partitioner.select(&message.stream, self.partitions.len());
            let found = self.partitions.get(index).filter(|(_, id)| self.leaders.contains_key(id));
            let no_leader = || SendError::Transient(format!("partition {index} has no leader"));
            let (partition, leader) = *found.ok_or_else(no_leader)?;
            routed.entry(leader).or_default().push((partition, message));
        }
        let leaders = self.leaders.iter_mut();
        let sends = leaders.filter_map(|(id, leader)| Some(leader.send(endpoint, routed.get(id)?)));
        // The failure of one leader must not cancel a request whose records another one stores.
        join_all(sends).await.into_iter().collect()
    }
}

fn partitions(metadata: &MetadataResponse, name: &str) -> Result<Vec<(i32, BrokerId)>, SendError> {
    let missing = || {
        Failure::new(Exit::NotFound, format!("the broker has no topic {name}"))
            .next(format!("run `kafka-topics.sh --create --topic {name}`"))
    };
    let topic = metadata.topics.first().ok_or_else(missing)?;
    match ResponseError::try_from_code(topic.error_code) {
        None if !topic.partitions.is_empty() => {}
        None
        | Some(ResponseError::UnknownTopicOrPartition | ResponseError::InvalidTopicException) => {
            return Err(missing().into());
        }
        Some(error) => return Err(leader::topic_error(error, name)),
    }
    let mut found =
        Vec::from_iter(topic.partitions.iter().map(|it| (it.partition_index, it.leader_id)));
    found.sort_unstable();
    Ok(found)
}
