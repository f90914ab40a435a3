//! Private and shared readings for one reader token of a site, as messages of MQTT.
//!
//! Invariant: only a reader token that the node has accepted gets this access, and only for the
//! patterns that the node has stated. The feed of the token ends when that answer changes.
//!
//! No shared message is retained, because a copy does not know which ones had the flag RETAIN.

use std::{
    collections::{BTreeSet, HashMap},
    slice,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use weft_api::{ClientError, NodeClient, StreamOrigin, StreamPattern, content::Decoded};
use weft_core::{device::AccountRef, tx::ContentType};
use weft_formats::signed::{MessageCopy, SeenReadings};

use super::{
    ReadingMessage,
    message::{self, TopicForm},
    subscriber::Subscriber,
};
use crate::{
    front::mqtt::packets::DisconnectReason,
    live::{LiveError, LiveQuery, LiveRow},
    local::{LocalFollower, LocalMessage, LocalReadings},
    queue::ReaderProgress,
    upload::MessageId,
};

/// Time for which the published names of an owner are used, if they have a device and if not.
const FOUND_PERIOD: Duration = Duration::from_secs(60);
const MISSING_PERIOD: Duration = Duration::from_secs(2);

pub(super) struct PrivateAccess {
    local: LocalReadings,
    /// Client with the token.
    node: NodeClient,
    /// Address of the gateway's account.
    issuer: String,
    owners: Mutex<HashMap<String, PublishedDevices>>,
}

/// The devices of one owner, by their published names.
struct PublishedDevices {
    read: Instant,
    devices: Vec<(String, AccountRef)>,
}

impl PrivateAccess {
    pub(super) fn new(local: LocalReadings, node: NodeClient, issuer: String) -> Self {
        Self { local, node, issuer, owners: Mutex::default() }
    }

    /// Follows the streams of a stored session from its progress, or else all streams from now on.
    pub(super) async fn follow(
        &self,
        session: Option<(&Arc<Subscriber>, &ReaderProgress)>,
    ) -> Result<Vec<LocalFollower>, LiveError> {
        let (subscriber, progress) = session.unzip();
        let subscriber = subscriber.map(Arc::downgrade);
        let wants = move |stream: &str| {
            let is_subscribed = |it: Arc<Subscriber>| !it.forms(&message::topic(stream)).is_empty();
            subscriber.as_ref().is_none_or(|it| it.upgrade().is_some_and(is_subscribed))
        };
        let own = progress.and_then(|progress| progress.live);
        let shared = progress.and_then(|progress| progress.shared);
        Ok(vec![
            self.local.follow(StreamOrigin::Own, own, wants.clone()).await?,
            self.local.follow(StreamOrigin::Shared, shared, wants).await?,
        ])
    }

    /// Whether a record of the ledger is the batch of readings that this reader gets itself.
    pub(super) fn is_own_batch(&self, stream: &str, issuer: &str, content_type: u16) -> bool {
        ContentType(content_type) == ContentType::SEALED_BATCH
            && issuer == self.issuer
            && self.local.own.claimed(stream).is_some()
    }

    /// Whether a message of the ledger is one that this reader gets as a private one.
    pub(super) async fn is_disclosed(&self, stream: &str, issuer: &str, sequence: u64) -> bool {
        self.local.is_disclosed(stream, issuer, sequence).await
    }

    /// As [`LocalReadings::ledger_copy`].
    pub(super) fn ledger_copy(
        &self,
        stream: &str,
        issuer: &str,
        sequence: u64,
    ) -> Option<MessageCopy> {
        self.local.ledger_copy(stream, issuer, sequence)
    }

    /// Whether new readings of `stream` are private.
    pub(super) fn is_private(&self, stream: &str) -> bool {
        self.local.own.is_private(stream)
    }

    /// Returns the messages of a reading, under those of the `wanted` forms that mean its device.
    /// The caller must deliver them, because they count as `seen`.
    pub(super) async fn messages(
        &self,
        reading: &LocalMessage,
        wanted: BTreeSet<TopicForm>,
        seen: &SeenReadings,
        copy: Option<MessageCopy>,
    ) -> Result<Vec<ReadingMessage>, ClientError> {
        let stream = reading.stream();
        let (issuer, private_id) = match reading {
            LocalMessage::Own(own) => (&self.issuer, Some(MessageId(own.message - 1))),
            LocalMessage::Shared(shared) => (&shared.device.issuer, None),
        };
        let mut forms = Vec::new();
        for form in wanted {
            if self.has_form(stream, &form).await? {
                forms.push(form);
            }
        }
        let rows = if forms.is_empty() { Vec::new() } else { reading.decode() };
        let convert = |row| messages_of(stream, issuer, row, reading.is_proved(), &forms);
        let messages = rows.into_iter().flat_map(|row| message::unseen(seen, copy, row, convert));
        let origin = reading.origin();
        Ok(messages.map(|message| ReadingMessage { private_id, origin, ..message }).collect())
    }

    /// Returns the private streams of `pattern` that have topics of this `form`.
    pub(super) async fn streams(
        &self,
        pattern: &StreamPattern,
        form: &TopicForm,
    ) -> Result<Vec<String>, DisconnectReason> {
        let mut streams = Vec::new();
        for stream in self.local.own_streams(pattern).await? {
            if self.has_form(stream.name(), form).await? {
                streams.push(stream.name().to_owned());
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
        let Some(opened) = self.local.own_stream(stream) else { return Ok(Vec::new()) };
        let query = LiveQuery { last: Some(1), per_series: form.has_tags, ..LiveQuery::default() };
        let rows = skip_unreadable(stream, self.local.read(&opened, query).await)?.rows;
        let forms = [form.clone()];
        let convert =
            |row: LiveRow| messages_of(stream, &self.issuer, row.decoded, row.is_proved, &forms);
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
        if self.local.own_stream(stream).is_none() || !self.has_form(stream, form).await? {
            return Ok(None);
        }
        let Some(reading) = skip_unreadable(stream, self.local.own.message(stream, number).await)?
        else {
            return Ok(None);
        };
        let decoded = reading.decode().into_iter().find(|decoded| decoded.part == part);
        let forms = slice::from_ref(form);
        Ok(decoded
            .and_then(|it| messages_of(stream, &self.issuer, it, reading.is_proved, forms).pop()))
    }

    /// Whether the owner of `form`, if it has one, has published the device of `stream`.
    async fn has_form(&self, stream: &str, form: &TopicForm) -> Result<bool, ClientError> {
        let Some(owner) = &form.owner else { return Ok(true) };
        let Some((claimed, (name, _))) = self.local.own.claimed(stream).zip(stream.split_once('/'))
        else {
            return Ok(false);
        };
        let device = (name.to_owned(), claimed.device);
        if let Some(known) = self.owners.lock().get(owner) {
            let is_found = known.devices.contains(&device);
            if known.read.elapsed() < if is_found { FOUND_PERIOD } else { MISSING_PERIOD } {
                return Ok(is_found);
            }
        }
        let names = self.node.names_by(owner).await?;
        let devices = Vec::from_iter(names.into_iter().map(|it| (it.name, it.device)));
        let is_found = devices.contains(&device);
        let mut owners = self.owners.lock();
        owners.retain(|_, known| known.read.elapsed() < FOUND_PERIOD);
        owners.insert(owner.clone(), PublishedDevices { read: Instant::now(), devices });
        Ok(is_found)
    }
}

fn messages_of(
    stream: &str,
    issuer: &str,
    decoded: Decoded,
    is_proved: bool,
    forms: &[TopicForm],
) -> Vec<ReadingMessage> {
    let mut messages = ReadingMessage::all_of(stream, issuer, decoded, forms);
    for message in &mut messages {
        message.properties.push(("proved", is_proved.to_string()));
    }
    messages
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
