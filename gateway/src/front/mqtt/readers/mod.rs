//! Readers: MQTT clients that subscribe to the final readings of the ledger at `weft/STREAM`.
//!
//! ```text
//! node -> feed (one per token) -> subscriber (filters, bounded queue) -> session -> client
//! node -> follower (one per stored session) -> send window ----------> session -> client
//! ```
//!
//! Invariant: each request to the node has the token of the reader, so the node decides what a
//! reader receives. Retained messages from the queue obey the patterns that the node states.
//!
//! At a site, feed and follower also pass on the private and shared readings that the token opens.
//!
//! The ledger and the private streams are the queue of a stored session, so the gateway stores no
//! message for a reader.

mod feed;
mod flagged;
mod follower;
mod issuers;
mod message;
mod opened;
mod pending;
mod private;
mod retained;
mod send_window;
pub(super) mod session;
mod shared;
mod stored_session;
mod subscriber;

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, Semaphore, SemaphorePermit};
use weft_client::host::{self, Access, ClientError, NodeClient};
use weft_durable::OpenFiles;

pub(super) use self::message::ReadingMessage;
use self::{
    feed::{FeedHandle, LocalSources},
    flagged::FlaggedAccess,
    opened::OpenedStreams,
    private::PrivateAccess,
    shared::SharedAccess,
    subscriber::Subscriber,
};
pub(crate) use self::{flagged::RetainPolicy, issuers::OwnDevices};
use super::packets::{Connect, DisconnectReason};
use crate::{
    config::AnonymousReaders,
    hosted::DeviceRights,
    live::{LiveFollower, LiveReadings},
    lock::lock,
    metrics::Metrics,
    queue::ReaderKey,
    shared::SharedCopies,
    upload::{Refusal, delivery_key},
};

/// Maximum connected readers, with those that log in. Further ones are refused.
const READERS_MAX: usize = 256;

/// Maximum tokens in use; further ones are refused. Each occupies an event stream of the node.
const FEEDS_MAX: usize = 64;

/// Maximum connected readers with a stored session. Each occupies an event stream of the node.
const FOLLOWERS_MAX: usize = 64;

/// Maximum length of a reader token, in bytes. A longer password is not sent to the node.
const TOKEN_BYTES_MAX: usize = 256;

/// Refusal of a reader that may succeed later.
const UNAVAILABLE: Refusal = Refusal::Full { retry_after: Duration::from_secs(1) };

/// Login of a reader. Not `Debug`, so that no log contains a token.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum Credential {
    Anonymous,
    Token(String),
}

impl Credential {
    /// Returns the key of the session of `client`. Another credential cannot reach that session.
    fn key(&self, client: &str) -> ReaderKey {
        let token = match self {
            Self::Anonymous => "",
            Self::Token(token) => token,
        };
        let login = delivery_key(&[b"reader", token.as_bytes()]);
        ReaderKey { login, client: delivery_key(&[client.as_bytes()]) }
    }
}

/// Newest connection of a client, and the lock that one of its connections holds at a time.
type ClientEntry = (Weak<Subscriber>, Arc<AsyncMutex<()>>);

/// Admits readers and shares the feeds between them.
pub(crate) struct Readers {
    node: NodeClient,
    own: Arc<OwnDevices>,
    /// Set if reader tokens open private streams.
    live: Option<LiveReadings>,
    shared: Option<SharedCopies>,
    rights: Option<Arc<dyn DeviceRights>>,
    retain: RetainPolicy,
    anonymous: AnonymousReaders,
    metrics: Arc<Metrics>,
    slots: Semaphore,
    follower_slots: Semaphore,
    clients: Mutex<HashMap<ReaderKey, ClientEntry>>,
    feeds: Mutex<HashMap<Credential, Weak<FeedHandle>>>,
}

impl Readers {
    pub(crate) fn new(
        node: &NodeClient,
        own: OwnDevices,
        live: Option<LiveReadings>,
        retain: RetainPolicy,
        anonymous: AnonymousReaders,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            node: node.clone(),
            own: Arc::new(own),
            live,
            shared: None,
            rights: None,
            retain,
            anonymous,
            metrics,
            slots: Semaphore::new(OpenFiles::of_process().outgoing(READERS_MAX)),
            follower_slots: Semaphore::new(OpenFiles::of_process().outgoing(FOLLOWERS_MAX)),
            clients: Mutex::default(),
            feeds: Mutex::default(),
        }
    }

    pub(crate) fn with_rights(self, rights: Option<Arc<dyn DeviceRights>>) -> Self {
        Self { rights, ..self }
    }

    pub(crate) fn with_shared(self, shared: Option<SharedCopies>) -> Self {
        Self { shared, ..self }
    }

    /// Returns the credential of a reader; `None` if the client must log in as a device. A reader
    /// token contains a dot and a device token does not, so no device token reaches the node.
    pub(super) fn credential(&self, connect: &Connect, is_local: bool) -> Option<Credential> {
        if connect.user.is_empty() && connect.password.is_empty() {
            return self.anonymous.admits(is_local).then_some(Credential::Anonymous);
        }
        let token = str::from_utf8(&connect.password).ok()?;
        let is_token = token.contains('.') && token.len() <= TOKEN_BYTES_MAX;
        is_token.then(|| Credential::Token(token.to_owned()))
    }

    /// Ends an older connection of the same client (MQTT-3.1.4-3), and waits until that connection
    /// has stored its session.
    async fn take_over(&self, key: ReaderKey, subscriber: &Arc<Subscriber>) -> OwnedMutexGuard<()> {
        let turn = {
            let mut clients = lock(&self.clients);
            clients.retain(|_, (_, turn)| Arc::strong_count(turn) > 1);
            let (newest, turn) = clients.entry(key).or_default();
            if let Some(older) = newest.upgrade() {
                older.closed.send_replace(Some(DisconnectReason::TakenOver));
            }
            *newest = Arc::downgrade(subscriber);
            turn.clone()
        };
        turn.lock_owned().await
    }

    /// Asks the node about a credential. Returns the feed and the slot of the reader.
    async fn log_in(
        &self,
        credential: Credential,
    ) -> Result<(Arc<FeedHandle>, SemaphorePermit<'_>), Refusal> {
        let slot = self.slots.try_acquire().map_err(|_| UNAVAILABLE)?;
        let (node, expected) = match &credential {
            Credential::Anonymous => (self.node.clone(), host::Readers::Open),
            // An open node verifies no token, and a wrong password must not succeed.
            Credential::Token(token) => {
                (self.node.clone().with_token(token), host::Readers::Tokens)
            }
        };
        let access = node.access().await.map_err(|error| refusal(&error))?;
        if access.readers != expected {
            return Err(Refusal::Login);
        }
        let commit = node.status().await.map_err(|error| refusal(&error))?.finality.committed;
        let private = self.open_private(&credential, &node, &access).await?;
        let mut feeds = lock(&self.feeds);
        feeds.retain(|_, feed| feed.strong_count() > 0);
        let running = feeds.get(&credential).and_then(Weak::upgrade);
        if let Some(handle) = running.filter(|handle| handle.feed.serves(&access)) {
            return Ok((handle, slot));
        }
        if feeds.len() >= OpenFiles::of_process().outgoing(FEEDS_MAX) {
            return Err(UNAVAILABLE);
        }
        let own = self.own.clone();
        let opened = match &credential {
            // A grant token opens only a part of the readings of its streams.
            Credential::Token(token) if !PrivateAccess::is_for(token, &access) => {
                OpenedStreams::default()
            }
            _ => OpenedStreams::new(&access, self.rights.clone()),
        };
        let flagged = FlaggedAccess { policy: self.retain.clone(), opened };
        let token = private.is_some().then_some(&access);
        let shared = self.shared.clone().map(|copies| SharedAccess::new(copies, token));
        let sources = LocalSources { private, shared, flagged };
        let handle = FeedHandle::start(node, own, access, commit, sources, self.metrics.clone());
        let handle = Arc::new(handle);
        feeds.insert(credential, Arc::downgrade(&handle));
        Ok((handle, slot))
    }

    /// Returns the access of a reader token to private streams, and their readings from now on.
    async fn open_private(
        &self,
        credential: &Credential,
        node: &NodeClient,
        access: &Access,
    ) -> Result<Option<(PrivateAccess, LiveFollower)>, Refusal> {
        let Some(live) = &self.live else { return Ok(None) };
        let Credential::Token(token) = credential else { return Ok(None) };
        if !PrivateAccess::is_for(token, access) {
            return Ok(None);
        }
        let issuer = self.own.issuer(node).await.map_err(|error| refusal(&error))?;
        let opened = OpenedStreams::new(access, self.rights.clone());
        let private = PrivateAccess::new(live.clone(), node.clone(), issuer, opened);
        let follower = private.follow(None, None).await.map_err(|_| UNAVAILABLE)?;
        Ok(Some((private, follower)))
    }
}

fn refusal(error: &ClientError) -> Refusal {
    tracing::debug!(%error, "reader refused");
    if error.is_transient() { UNAVAILABLE } else { Refusal::Login }
}
