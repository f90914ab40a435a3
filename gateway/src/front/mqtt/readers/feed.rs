//! Feed: follows the final readings that one credential opens, and routes them to its subscribers.
//!
//! Invariants: readings are routed in ledger order, and no subscriber delays another one. A feed
//! outlasts an unreachable node, and ends when the node's answer about the credential changes.

use std::{
    collections::BTreeSet,
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::{StreamExt as _, future::try_join_all};
use parking_lot::Mutex;
use tokio::{sync::watch, task::AbortHandle, time::timeout};
use weft_api::{
    Access, ClientError, EventFilter, EventKinds, NodeClient, NodeEvent, Reading, SignerCache,
    StreamOrigin, content::Decoded, machine_time,
};
use weft_core::{time::Time, tx::ContentType};
use weft_formats::signed::{MessageCopy, SeenReadings};
use weft_registry::parse_address;

use super::{
    flagged::FlaggedAccess,
    issuers::{Origin, OwnDevices, is_of_owner},
    message::{self, ReadingMessage, TopicForm},
    pending::PendingReadings,
    private::PrivateAccess,
    subscriber::Subscriber,
};
use crate::{
    front::mqtt::packets::DisconnectReason, live::journal_stream, local::LocalFollower,
    metrics::Metrics, shared::SharedCopies, tick::next_tick,
};

/// Time for which the node's answer about a credential is used, and timeout of the next request.
const ACCESS_PERIOD: Duration = Duration::from_secs(2);

/// Running feed, which stops when the handle is dropped.
pub(super) struct FeedHandle {
    pub(super) feed: Arc<Feed>,
    task: AbortHandle,
}

/// State that the task of a feed shares with the sessions.
pub(super) struct Feed {
    /// Client with the credential.
    pub(super) node: NodeClient,
    pub(super) own: Arc<OwnDevices>,
    pub(super) access: Access,
    /// Set if the credential opens private and shared streams.
    pub(super) private: Option<PrivateAccess>,
    copies: SharedCopies,
    pub(super) flagged: FlaggedAccess,
    /// Set when the feed ends.
    pub(super) closed: watch::Sender<Option<DisconnectReason>>,
    subscribers: Mutex<Vec<Weak<Subscriber>>>,
    /// Of the subscribers. A stored session has its own.
    seen: SeenReadings,
    metrics: Arc<Metrics>,
}

/// The readings that a feed gets without the node.
pub(super) struct LocalSources {
    pub(super) private: Option<PrivateAccess>,
    pub(super) followers: Vec<LocalFollower>,
    pub(super) copies: SharedCopies,
    pub(super) flagged: FlaggedAccess,
}

/// The subscribers of one stream, and the forms of their topics.
struct Audience {
    subscribers: Vec<Arc<Subscriber>>,
    wanted: BTreeSet<TopicForm>,
}

/// A stream under which readers get a reading of the ledger: its own, or `PARTNER/STREAM`.
pub(super) struct ReaderStream {
    pub(super) name: String,
    origin: StreamOrigin,
}

impl ReaderStream {
    /// Returns the messages of one reading, under the topics of these `forms`.
    pub(super) fn messages(
        &self,
        issuer: &str,
        row: Decoded,
        forms: &[TopicForm],
    ) -> Vec<ReadingMessage> {
        let mut messages = ReadingMessage::all_of(&self.name, issuer, row, forms);
        for message in &mut messages {
            message.origin = self.origin;
        }
        messages
    }
}

impl FeedHandle {
    /// Starts a feed of the readings that become final after `commit`.
    pub(super) fn start(
        node: NodeClient,
        own: Arc<OwnDevices>,
        access: Access,
        commit: u64,
        LocalSources { private, followers, copies, flagged }: LocalSources,
        metrics: Arc<Metrics>,
    ) -> Self {
        let closed = watch::Sender::new(None);
        let subscribers = Mutex::default();
        let feed = Arc::new(Feed {
            node,
            own,
            access,
            private,
            copies,
            flagged,
            closed,
            subscribers,
            seen: SeenReadings::default(),
            metrics,
        });
        Self { task: tokio::spawn(feed.clone().run(commit, followers)).abort_handle(), feed }
    }
}

impl Drop for FeedHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Feed {
    /// Whether a new reader with `access` can use this feed.
    pub(super) fn serves(&self, access: &Access) -> bool {
        self.closed.borrow().is_none() && self.access == *access
    }

    /// Adds a subscriber until it is dropped.
    pub(super) fn add(&self, subscriber: &Arc<Subscriber>) {
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|other| other.strong_count() > 0);
        subscribers.push(Arc::downgrade(subscriber));
    }

    /// Whether a record of the ledger is the batch of readings that the readers get themselves, or
    /// one of a journal, which no subscription means.
    pub(super) fn is_own_batch(&self, stream: &str, issuer: &str, content_type: u16) -> bool {
        journal_stream(stream).is_some()
            || self.private.as_ref().is_some_and(|it| it.is_own_batch(stream, issuer, content_type))
    }

    /// Returns the streams under which the credential opens a reading of the ledger. The node sends
    /// the reading if there is one, and does not say which.
    pub(super) fn streams_of(&self, origin: Origin<'_>, content_type: u16) -> Vec<ReaderStream> {
        let rights = &self.flagged.rights;
        let mut streams = Vec::new();
        if rights.opens(origin.stream, StreamOrigin::Own) {
            streams
                .push(ReaderStream { name: origin.stream.to_owned(), origin: StreamOrigin::Own });
        }
        for name in rights.shared_names(origin.stream) {
            if let Ok(issuer) = parse_address(origin.issuer)
                && self.copies.is_public_reading(&name, issuer, ContentType(content_type))
            {
                streams.push(ReaderStream { name, origin: StreamOrigin::Shared });
            }
        }
        streams
    }

    /// Returns those of the `wanted` forms of the topics of `stream` that have a reading of the
    /// ledger. None has it if the readers get the body with this `sequence` as a private message.
    pub(super) async fn forms_of(
        &self,
        stream: &ReaderStream,
        origin: Origin<'_>,
        sequence: u64,
        wanted: BTreeSet<TopicForm>,
        issuers: &mut SignerCache,
    ) -> Result<Vec<TopicForm>, ClientError> {
        let forms: Vec<TopicForm> = match stream.origin {
            StreamOrigin::Own => self.admitted(origin, wanted, issuers).await?,
            StreamOrigin::Shared => wanted.into_iter().filter(|it| it.owner.is_none()).collect(),
        };
        if !forms.is_empty()
            && let Some(private) = &self.private
            && private.is_disclosed(&stream.name, origin.issuer, sequence).await
        {
            return Ok(Vec::new());
        }
        Ok(forms)
    }

    /// The body with this `sequence`, if the readers can still get it as a private message.
    pub(super) fn ledger_copy(
        &self,
        stream: &str,
        issuer: &str,
        sequence: u64,
    ) -> Option<MessageCopy> {
        self.private.as_ref()?.ledger_copy(stream, issuer, sequence)
    }

    /// Whether the plain topic of a stream of the ledger belongs to a shared device. Any account
    /// can post under that name.
    pub(super) fn is_reserved(&self, stream: &str, form: &TopicForm) -> bool {
        form.owner.is_none() && self.copies.device_of(stream).is_some()
    }

    async fn run(self: Arc<Self>, commit: u64, followers: Vec<LocalFollower>) {
        let local = try_join_all(followers.into_iter().map(|it| self.follow_local(it)));
        let reason = tokio::select! {
            () = self.wait_for_revocation() => DisconnectReason::NotAuthorized,
            Err(reason) = self.follow(commit) => reason,
            Err(reason) = local => reason,
        };
        self.closed.send_replace(Some(reason));
    }

    /// Returns once the credential has expired, was removed, or opens other streams.
    async fn wait_for_revocation(&self) {
        while self.access.until.is_none_or(|until| machine_time().as_millis() < until) {
            next_tick(ACCESS_PERIOD).await;
            match timeout(ACCESS_PERIOD, self.node.access()).await {
                Ok(Ok(access)) if access != self.access => return,
                Ok(Err(error)) if is_unauthorized(&error) => return,
                // An unreachable node sends no readings either, and a site stops with its node.
                _ => {}
            }
        }
    }

    async fn follow(&self, commit: u64) -> Result<!, DisconnectReason> {
        let kinds = EventKinds { attached: true, committed: true, certified: false };
        let filter = EventFilter { kinds, ..EventFilter::default() };
        let mut events = pin!(self.node.events_after_commit(filter, commit));
        let mut pending = PendingReadings::default();
        let mut issuers = SignerCache::default();
        while let Some(event) = events.next().await {
            match event? {
                NodeEvent::Reading(reading) => {
                    self.metrics.readings_skipped("backlog", pending.insert(*reading));
                }
                NodeEvent::Committed(event) if event.outcome.is_settled() => {
                    let reading = pending.remove(&event.body);
                    if let Some(reading) = reading.filter(|_| event.outcome.is_applied()) {
                        self.route(&reading, event.time, &mut issuers).await?;
                    }
                }
                NodeEvent::Cut { reason, .. } => {
                    tracing::debug!(reason, "readers wait for the node")
                }
                NodeEvent::Committed(_) | NodeEvent::Certified(_) => {}
            }
        }
        Err(DisconnectReason::Unavailable)
    }

    async fn route(
        &self,
        reading: &Reading,
        committed_ms: u64,
        issuers: &mut SignerCache,
    ) -> Result<(), ClientError> {
        let origin =
            Origin { stream: &reading.content.stream, issuer: &reading.issuer, committed_ms };
        if self.is_own_batch(origin.stream, origin.issuer, reading.content.content_type) {
            return Ok(());
        }
        for stream in self.streams_of(origin, reading.content.content_type) {
            let Audience { subscribers, wanted } = self.audience(&stream.name);
            let forms = self.forms_of(&stream, origin, reading.sequence, wanted, issuers).await?;
            if forms.is_empty() {
                continue;
            }
            let rows = message::decode_rows(reading, Time::from_millis(committed_ms));
            let copy = self.ledger_copy(&stream.name, origin.issuer, reading.sequence);
            for row in rows.unwrap_or_default() {
                let convert = |row| stream.messages(origin.issuer, row, &forms);
                deliver(&subscribers, message::unseen(&self.seen, copy, row, convert));
            }
        }
        Ok(())
    }

    async fn follow_local(&self, mut follower: LocalFollower) -> Result<(), DisconnectReason> {
        let Some(private) = &self.private else { return Ok(()) };
        loop {
            let Some(reading) = follower.next().await? else { continue };
            let Audience { subscribers, wanted } = self.audience(reading.stream());
            let copy = follower.copy_of(&reading);
            deliver(&subscribers, private.messages(&reading, wanted, &self.seen, copy).await?);
        }
    }

    fn audience(&self, stream: &str) -> Audience {
        let topic = message::topic(stream);
        let mut wanted = BTreeSet::new();
        let mut subscribers: Vec<_> =
            self.subscribers.lock().iter().filter_map(Weak::upgrade).collect();
        subscribers.retain(|subscriber| {
            let forms = subscriber.forms(&topic);
            let is_interested = !forms.is_empty();
            wanted.extend(forms);
            is_interested
        });
        Audience { subscribers, wanted }
    }

    /// Returns those of the `wanted` forms of topics that have this reading.
    pub(super) async fn admitted(
        &self,
        origin: Origin<'_>,
        wanted: BTreeSet<TopicForm>,
        issuers: &mut SignerCache,
    ) -> Result<Vec<TopicForm>, ClientError> {
        let mut admitted = Vec::new();
        let mut is_skipped = false;
        for form in wanted {
            let is_admitted = match &form.owner {
                None if self.is_reserved(origin.stream, &form) => false,
                Some(owner) => is_of_owner(&self.node, issuers, owner, origin).await?,
                None => self.own.admits(&self.node, issuers, origin).await?,
            };
            is_skipped |= !is_admitted && form.owner.is_none();
            admitted.extend(is_admitted.then_some(form));
        }
        if is_skipped {
            self.metrics.readings_skipped("issuer", 1);
        }
        Ok(admitted)
    }
}

fn deliver(subscribers: &[Arc<Subscriber>], messages: Vec<ReadingMessage>) {
    for message in messages.into_iter().map(Arc::new) {
        let wants = |one: &&Arc<Subscriber>| one.options(&message).is_some();
        subscribers.iter().filter(wants).for_each(|one| one.enqueue(&message));
    }
}

impl From<ClientError> for DisconnectReason {
    fn from(error: ClientError) -> Self {
        if is_unauthorized(&error) {
            return Self::NotAuthorized;
        }
        tracing::warn!(%error, "cannot read from the node; readers are disconnected");
        Self::Unavailable
    }
}

fn is_unauthorized(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| matches!(problem.status, 401 | 403))
}
