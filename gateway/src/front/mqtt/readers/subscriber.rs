//! Subscriber: the topic filters and the bounded message queue of one reader.
//!
//! Invariant: a full queue disconnects its reader. Dropping messages would leave the reader with an
//! old value, while a new subscription begins with the last values.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use rmqtt_codec::types::QoS;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use super::{
    ReadingMessage,
    message::{PREFIX, TopicForm, topic_below, without_tags},
};
use crate::{
    front::mqtt::{
        packets::{DisconnectReason, PublishOptions, Subscription},
        topics,
    },
    metrics::Metrics,
};

/// Maximum size of the queue of a reader, in bytes. Readers of one feed share the messages.
const QUEUE_BYTES_MAX: usize = 8 << 20;

/// Size of a message without its payload, in bytes.
const MESSAGE_BYTES: usize = 384;

/// Maximum filters per reader; further ones are refused. Home Assistant has one per sensor.
const FILTERS_MAX: usize = 1_024;

/// Maximum length of a filter, in bytes: more than the longest topic.
const FILTER_BYTES_MAX: usize = 256;

/// Queued message, with its share of the queue's size.
pub(super) type QueuedMessage = (Arc<ReadingMessage>, OwnedSemaphorePermit);

/// State that the session of a reader shares with its feed.
pub(super) struct Subscriber {
    /// Client identifier.
    client: String,
    /// Set when the session must end.
    pub(super) closed: watch::Sender<Option<DisconnectReason>>,
    subscriptions: Mutex<BTreeMap<String, Subscription>>,
    queue: mpsc::Sender<QueuedMessage>,
    free_bytes: Arc<Semaphore>,
    metrics: Arc<Metrics>,
}

impl Subscriber {
    /// Creates a subscriber without filters, and the receiver of its queue.
    pub(super) fn new(
        client: String,
        metrics: Arc<Metrics>,
    ) -> (Arc<Self>, mpsc::Receiver<QueuedMessage>) {
        let (queue, receiver) = mpsc::channel(QUEUE_BYTES_MAX / MESSAGE_BYTES);
        let closed = watch::Sender::new(None);
        let subscriptions = Mutex::default();
        let free_bytes = Arc::new(Semaphore::new(QUEUE_BYTES_MAX));
        metrics.reader_connected(1);
        (Arc::new(Self { client, closed, subscriptions, queue, free_bytes, metrics }), receiver)
    }

    /// Adds or replaces a subscription. Returns whether it is new; `None` above the limits.
    pub(super) fn subscribe(&self, subscription: &Subscription) -> Option<bool> {
        let mut all = self.subscriptions.lock();
        let filter = &subscription.filter;
        let has_room = all.len() < FILTERS_MAX || all.contains_key(filter);
        (has_room && filter.len() <= FILTER_BYTES_MAX)
            .then(|| all.insert(filter.clone(), subscription.clone()).is_none())
    }

    pub(super) fn unsubscribe(&self, filter: &str) {
        self.subscriptions.lock().remove(filter);
    }

    pub(super) fn subscriptions(&self) -> Vec<Subscription> {
        self.subscriptions.lock().values().cloned().collect()
    }

    /// Combines the options of all subscriptions that select `message`; `None` if there is none.
    pub(super) fn options(&self, message: &ReadingMessage) -> Option<PublishOptions> {
        let ReadingMessage { topic, stream, origin, .. } = message;
        let mut combined = None::<PublishOptions>;
        for subscription in self.subscriptions.lock().values() {
            let filter = &subscription.filter;
            if origin.is_selectable_by(filter.strip_prefix(PREFIX).unwrap_or_default(), stream)
                && topics::matches(filter, topic)
                && TopicForm::of(filter) == TopicForm::of(topic)
            {
                let combined = combined.get_or_insert_default();
                combined.retain |= subscription.options.retain_as_published;
                combined.subscription_ids.extend(subscription.id);
                combined.wants_acknowledgement |= subscription.options.qos != QoS::AtMostOnce;
            }
        }
        combined
    }

    /// Returns the forms in which this reader has subscribed to the stream of `topic`.
    pub(super) fn forms(&self, topic: &str) -> BTreeSet<TopicForm> {
        let form = |filter: &String| {
            let form = TopicForm::of(filter);
            let streams = without_tags(filter);
            let below = form.owner.as_ref().map(|owner| topic_below(owner, topic));
            topics::matches(streams, below.as_deref().unwrap_or(topic)).then_some(form)
        };
        self.subscriptions.lock().keys().filter_map(form).collect()
    }

    /// Queues a message without waiting.
    pub(super) fn enqueue(&self, message: &Arc<ReadingMessage>) {
        let bytes = u32::try_from(MESSAGE_BYTES + message.payload.len()).unwrap_or(u32::MAX);
        if let Ok(share) = self.free_bytes.clone().try_acquire_many_owned(bytes) {
            // The channel has room for all shares, so an error means that the session has ended.
            let _ = self.queue.try_send((message.clone(), share));
        } else if self.closed.send_replace(Some(DisconnectReason::TooSlow)).is_none() {
            self.metrics.slow_reader();
            tracing::warn!(client = self.client, "reader disconnected: its queue is full");
        }
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.metrics.reader_connected(-1);
    }
}

#[cfg(test)]
mod tests {
    use weft_api::content::Decoded;

    use super::*;

    #[test]
    fn a_full_queue_disconnects_only_its_reader() {
        let (slow, slow_queue) = Subscriber::new("slow".to_owned(), Arc::default());
        let (fast, mut fast_queue) = Subscriber::new("fast".to_owned(), Arc::default());
        let decoded = Decoded { text: Some("x".repeat(QUEUE_BYTES_MAX / 8)), ..Decoded::default() };
        let message = Arc::new(ReadingMessage::new("s", "issuer", decoded));
        for _ in 0..20 {
            slow.enqueue(&message);
            fast.enqueue(&message);
            assert!(fast_queue.try_recv().is_ok());
        }
        assert_eq!(slow_queue.len(), 7);
        assert_eq!(*slow.closed.borrow(), Some(DisconnectReason::TooSlow));
        assert_eq!(*fast.closed.borrow(), None);
    }

    #[test]
    fn filters_are_limited_in_count_and_length() {
        let (subscriber, _queue) = Subscriber::new("a".to_owned(), Arc::default());
        let add =
            |filter| subscriber.subscribe(&Subscription { filter, ..Subscription::default() });
        assert_eq!(add("x".repeat(FILTER_BYTES_MAX + 1)), None);
        assert!((0..FILTERS_MAX).all(|number| add(number.to_string()) == Some(true)));
        assert_eq!((add("0".to_owned()), add("new".to_owned())), (Some(false), None));
        subscriber.unsubscribe("0");
        assert!(subscriber.subscriptions().iter().all(|it| it.filter != "0"));
        assert_eq!(add("new".to_owned()), Some(true));
    }
}
