//! Flagged messages: the devices that retain only messages with RETAIN, and those messages.
//!
//! The queue notes RETAIN for each device. So a change of the setting takes effect at once, and
//! brings back no outdated message.

use std::sync::{Arc, Weak};

use tokio::task::spawn_blocking;
use weft_api::{ClientError, ReadRights, SignerCache, StreamOrigin, StreamPattern, machine_time};
use weft_registry::RetainMode;

use super::{ReadingMessage, feed::Feed, issuers::Origin, message::TopicForm};
use crate::{
    device::DeviceDirectory,
    front::mqtt::packets::DisconnectReason,
    queue::{CurrentStore, RetainedRow, RetainedStream, Store, StoreError},
};

/// The settings of the devices, and the queue with their flags.
#[derive(Clone)]
pub(crate) struct RetainPolicy {
    devices: Arc<DeviceDirectory>,
    /// The mode of a device without the setting.
    default: RetainMode,
    queue: Weak<CurrentStore>,
}

/// The access of one credential to flagged messages.
pub(super) struct FlaggedAccess {
    pub(super) policy: RetainPolicy,
    /// The streams of which the node opens each reading to the credential.
    pub(super) rights: ReadRights,
}

impl RetainPolicy {
    pub(crate) fn new(
        devices: Arc<DeviceDirectory>,
        default: RetainMode,
        queue: &Arc<CurrentStore>,
    ) -> Self {
        Self { devices, default, queue: Arc::downgrade(queue) }
    }

    /// Whether `stream` belongs to a device of this gateway that retains only flagged messages.
    pub(super) fn follows_flags(&self, stream: &str) -> bool {
        let Some(name) = stream.split_once('/').and_then(|(name, _)| name.parse().ok()) else {
            return false;
        };
        let mode = self.devices.input(&name).and_then(|input| input.retain);
        mode.unwrap_or(self.default) == RetainMode::Flagged
            && (self.devices.device(&name).is_some() || self.devices.address_of(&name).is_some())
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, DisconnectReason> {
        let queue = self.queue.upgrade().ok_or(DisconnectReason::ShuttingDown)?;
        let result = spawn_blocking(move || read(&*queue.store()?)).await;
        result.map_err(|_| DisconnectReason::ShuttingDown)?.map_err(|error| {
            tracing::warn!(%error, "cannot read retained messages; a reader is disconnected");
            DisconnectReason::Unavailable
        })
    }
}

impl FlaggedAccess {
    /// Returns the next stream of `pattern` that has retained messages for this credential.
    pub(super) async fn next_stream(
        &self,
        pattern: StreamPattern,
        after: Option<String>,
    ) -> Result<Option<RetainedStream>, DisconnectReason> {
        let policy = self.policy.clone();
        let rights = self.rights.clone();
        let read = move |store: &Store| {
            store.next_retained(pattern.prefix(), after.as_deref(), |stream| {
                pattern.matches(stream)
                    && rights.opens(stream, StreamOrigin::Own)
                    && policy.follows_flags(stream)
            })
        };
        self.policy.read(read).await
    }
}

/// Whether `message` counts as retained only if it had RETAIN.
pub(super) async fn needs_flag(feed: &Feed, message: &ReadingMessage) -> Result<bool, ClientError> {
    if !feed.flagged.policy.follows_flags(&message.stream) {
        return Ok(false);
    }
    // Another owner can have a device with the same name, at another gateway.
    let has_owner = TopicForm::of(&message.topic).owner.is_some();
    Ok(!has_owner || message.issuer == feed.own.issuer(&feed.node).await?)
}

/// Returns the flag of a live message under Retain As Published.
pub(super) async fn is_retained(
    feed: &Feed,
    message: Arc<ReadingMessage>,
) -> Result<bool, DisconnectReason> {
    if message.origin == StreamOrigin::Shared {
        return Ok(false);
    }
    if !needs_flag(feed, &message).await? {
        return Ok(true);
    }
    let read = move |store: &Store| match message.private_id {
        Some(id) => store.is_flagged(id),
        None => store.is_reading_flagged(&message.stream, message.time, &message.payload),
    };
    feed.flagged.policy.read(read).await
}

/// Returns the retained messages of a stream under the topics of one form.
pub(super) async fn messages(
    feed: &Feed,
    RetainedStream { name, mut rows }: RetainedStream,
    form: &TopicForm,
) -> Result<Vec<ReadingMessage>, DisconnectReason> {
    if !form.has_tags {
        rows = Vec::from_iter(rows.pop());
    }
    let issuer = feed.own.issuer(&feed.node).await?;
    let committed_ms = machine_time().as_millis();
    let origin = Origin { stream: &name, issuer: &issuer, committed_ms };
    let mut issuers = SignerCache::default();
    let mut messages = Vec::new();
    for RetainedRow { message, part, public } in rows {
        if let Some(decoded) = public {
            let forms = feed.admitted(origin, [form.clone()].into(), &mut issuers).await?;
            messages.extend(ReadingMessage::all_of(&name, &issuer, decoded, &forms));
        } else if let Some(private) = &feed.private {
            messages.extend(private.retained(&name, message, part, form).await?);
        }
    }
    Ok(messages)
}
