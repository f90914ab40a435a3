//! Private readings for one reader token of a site: the streams that it opens, and their messages.
//!
//! Invariant: only a reader token that the node has accepted gets this access, and only for the
//! patterns that the node has stated. The feed of the token ends when that answer changes.

use std::{
    collections::{BTreeSet, HashMap},
    slice,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use weft_client::host::{Access, ClientError, NodeClient, StreamPattern, content::Decoded};
use weft_core::{device::AccountRef, tx::ContentType};

use super::{
    ReadingMessage,
    message::{self, TopicForm},
    opened::OpenedStreams,
    subscriber::Subscriber,
};
use crate::{
    front::mqtt::packets::DisconnectReason,
    live::{LiveError, LiveFollower, LiveQuery, LiveReading, LiveReadings, LiveRow},
    lock::lock,
    upload::MessageId,
};

/// Time for which the published names of an owner are used, if they have a device and if not.
const FOUND_PERIOD: Duration = Duration::from_secs(60);
const MISSING_PERIOD: Duration = Duration::from_secs(2);

pub(super) struct PrivateAccess {
    live: LiveReadings,
    /// Client with the token.
    node: NodeClient,
    /// Address of the gateway's account.
    issuer: String,
    opened: OpenedStreams,
    owners: Mutex<HashMap<String, PublishedDevices>>,
}

/// The devices of one owner, by their published names.
struct PublishedDevices {
    read: Instant,
    devices: Vec<(String, AccountRef)>,
}

impl PrivateAccess {
    /// Whether the node has accepted `token` as a reader token. A grant token has another name.
    pub(super) fn is_for(token: &str, access: &Access) -> bool {
        access.all || token.split_once('.').map(|(name, _)| name) == access.name.as_deref()
    }

    pub(super) fn new(
        live: LiveReadings,
        node: NodeClient,
        issuer: String,
        opened: OpenedStreams,
    ) -> Self {
        Self { live, node, issuer, opened, owners: Mutex::default() }
    }

    /// Follows the streams that the token opens, and that `subscriber` has subscribed to, if given.
    pub(super) async fn follow(
        &self,
        after: Option<u64>,
        subscriber: Option<&Arc<Subscriber>>,
    ) -> Result<LiveFollower, LiveError> {
        let opened = self.opened.clone();
        let subscriber = subscriber.map(Arc::downgrade);
        let wants = move |stream: &str| {
            let is_subscribed = |it: Arc<Subscriber>| !it.forms(&message::topic(stream)).is_empty();
            opened.contains(stream)
                && subscriber.as_ref().is_none_or(|it| it.upgrade().is_some_and(is_subscribed))
        };
        self.live.follow(after, Arc::new(wants)).await
    }

    /// Whether a record of the ledger is the batch of readings that this reader gets itself.
    pub(super) fn is_own_batch(&self, stream: &str, issuer: &str, content_type: u16) -> bool {
        ContentType(content_type) == ContentType::SEALED_BATCH
            && issuer == self.issuer
            && self.live.claimed(stream).is_some()
    }

    /// Whether new readings of `stream` are private.
    pub(super) fn is_private(&self, stream: &str) -> bool {
        self.live.is_private(stream)
    }

    /// Returns the messages of a reading, under those of the `wanted` forms that mean its device.
    pub(super) async fn messages(
        &self,
        reading: &LiveReading,
        wanted: BTreeSet<TopicForm>,
    ) -> Result<Vec<ReadingMessage>, ClientError> {
        let stream = reading.stream.as_str();
        let mut forms = Vec::new();
        for form in wanted {
            if self.has_form(stream, &form).await? {
                forms.push(form);
            }
        }
        let rows = if forms.is_empty() { Vec::new() } else { reading.decode() };
        let convert = |decoded| self.messages_of(stream, decoded, reading.is_proved, &forms);
        let messages = rows.into_iter().flat_map(convert);
        let private_id = Some(MessageId(reading.message - 1));
        Ok(messages.map(|message| ReadingMessage { private_id, ..message }).collect())
    }

    /// Returns the private streams of `pattern` that have topics of this `form`.
    pub(super) async fn streams(
        &self,
        pattern: &StreamPattern,
        form: &TopicForm,
    ) -> Result<Vec<String>, DisconnectReason> {
        let mut streams = Vec::new();
        for stream in self.live.streams(pattern.prefix()).await? {
            if pattern.matches(&stream)
                && self.opened.contains(&stream)
                && self.has_form(&stream, form).await?
            {
                streams.push(stream);
            }
        }
        Ok(streams)
    }

    /// Returns the newest message of each topic of one of [`Self::streams`], the newest first.
    pub(super) async fn newest(
        &self,
        stream: &str,
        form: &TopicForm,
    ) -> Result<Vec<ReadingMessage>, LiveError> {
        let query = LiveQuery { last: Some(1), per_series: form.has_tags, ..LiveQuery::default() };
        let rows = skip_unreadable(stream, self.live.read(stream, query).await)?.rows;
        let forms = [form.clone()];
        let convert = |row: LiveRow| self.messages_of(stream, row.decoded, row.is_proved, &forms);
        Ok(rows.into_iter().rev().flat_map(convert).collect())
    }

    /// Returns the reading `part` of the message `number`, if that reading still exists.
    pub(super) async fn retained(
        &self,
        stream: &str,
        number: u64,
        part: u16,
        form: &TopicForm,
    ) -> Result<Option<ReadingMessage>, DisconnectReason> {
        if !self.opened.contains(stream) || !self.has_form(stream, form).await? {
            return Ok(None);
        }
        let Some(reading) = skip_unreadable(stream, self.live.message(stream, number).await)?
        else {
            return Ok(None);
        };
        let decoded = reading.decode().into_iter().find(|decoded| decoded.part == part);
        let forms = slice::from_ref(form);
        Ok(decoded.and_then(|it| self.messages_of(stream, it, reading.is_proved, forms).pop()))
    }

    fn messages_of(
        &self,
        stream: &str,
        decoded: Decoded,
        is_proved: bool,
        forms: &[TopicForm],
    ) -> Vec<ReadingMessage> {
        let mut messages = ReadingMessage::all_of(stream, &self.issuer, decoded, forms);
        for message in &mut messages {
            message.properties.push(("proved", is_proved.to_string()));
        }
        messages
    }

    /// Whether the owner of `form`, if it has one, has published the device of `stream`.
    async fn has_form(&self, stream: &str, form: &TopicForm) -> Result<bool, ClientError> {
        let Some(owner) = &form.owner else { return Ok(true) };
        let Some((claimed, (name, _))) = self.live.claimed(stream).zip(stream.split_once('/'))
        else {
            return Ok(false);
        };
        let device = (name.to_owned(), claimed.device);
        if let Some(known) = lock(&self.owners).get(owner) {
            let is_found = known.devices.contains(&device);
            if known.read.elapsed() < if is_found { FOUND_PERIOD } else { MISSING_PERIOD } {
                return Ok(is_found);
            }
        }
        let names = self.node.names_by(owner).await?;
        let devices = Vec::from_iter(names.into_iter().map(|it| (it.name, it.device)));
        let is_found = devices.contains(&device);
        let mut owners = lock(&self.owners);
        owners.retain(|_, known| known.read.elapsed() < FOUND_PERIOD);
        owners.insert(owner.clone(), PublishedDevices { read: Instant::now(), devices });
        Ok(is_found)
    }
}

/// One stream must not keep a reader from the retained values of all others.
fn skip_unreadable<T: Default>(stream: &str, read: Result<T, LiveError>) -> Result<T, LiveError> {
    match read {
        Err(error) if !error.is_temporary() => {
            tracing::warn!(stream, %error, "a reader gets no retained value");
            Ok(T::default())
        }
        read => read,
    }
}

impl From<LiveError> for DisconnectReason {
    fn from(error: LiveError) -> Self {
        if error == LiveError::Stopped {
            return Self::ShuttingDown;
        }
        tracing::warn!(%error, "readers are disconnected");
        Self::Unavailable
    }
}
