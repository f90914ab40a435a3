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
//! The public readings of a shared device come from the node, and get the name of their partner.
//!
//! The ledger and the private streams are the queue of a stored session, so the gateway stores no
//! message for a reader.

mod feed;
mod flagged;
mod follower;
mod issuers;
mod message;
mod pending;
mod private;
mod retained;
mod send_window;
pub(super) mod session;
mod stored_session;
mod subscriber;

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, Semaphore, SemaphorePermit};
use weft_api::{self as host, Access, ClientError, NodeClient, ReadRights};
use weft_durable::OpenFiles;

pub(super) use self::message::ReadingMessage;
use self::{
    feed::{FeedHandle, LocalSources},
    flagged::FlaggedAccess,
    private::PrivateAccess,
    subscriber::Subscriber,
};
pub(crate) use self::{flagged::RetainPolicy, issuers::OwnDevices};
use super::packets::{Connect, DisconnectReason};
use crate::{
    config::AnonymousReaders,
    hosted::DeviceRights,
    live::LiveReadings,
    local::LocalReadings,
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
    shared: SharedCopies,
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
            shared: SharedCopies::default(),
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

    pub(crate) fn with_shared(self, shared: SharedCopies) -> Self {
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
            let mut clients = self.clients.lock();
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
        let rights = self.rights_of(&credential, &access);
        let mut private = None;
        let mut followers = Vec::new();
        if let Some(local) = self.local_readings(&credential, &access, &rights) {
            let issuer = self.own.issuer(&node).await.map_err(|error| refusal(&error))?;
            let opened = private.insert(PrivateAccess::new(local, node.clone(), issuer));
            followers = opened.follow(None).await.map_err(|_| UNAVAILABLE)?;
        }
        let mut feeds = self.feeds.lock();
        feeds.retain(|_, feed| feed.strong_count() > 0);
        let running = feeds.get(&credential).and_then(Weak::upgrade);
        if let Some(handle) = running.filter(|handle| handle.feed.serves(&access)) {
            return Ok((handle, slot));
        }
        if feeds.len() >= OpenFiles::of_process().outgoing(FEEDS_MAX) {
            return Err(UNAVAILABLE);
        }
        let own = self.own.clone();
        let flagged = FlaggedAccess { policy: self.retain.clone(), rights };
        let sources = LocalSources { private, followers, copies: self.shared.clone(), flagged };
        let handle = FeedHandle::start(node, own, access, commit, sources, self.metrics.clone());
        let handle = Arc::new(handle);
        feeds.insert(credential, Arc::downgrade(&handle));
        Ok((handle, slot))
    }

    /// The streams of which the node opens each reading to a credential.
    fn rights_of(&self, credential: &Credential, access: &Access) -> ReadRights {
        if matches!(credential, Credential::Token(token) if is_grant_token(token, access)) {
            return ReadRights::default();
        }
        let narrowed = access.name.clone().zip(self.rights.clone());
        ReadRights::of_token(access.read.clone(), move |stream| {
            narrowed.as_ref().is_none_or(|(token, rights)| rights.token_opens(token, stream))
        })
    }

    /// `None` unless a site has accepted the credential as a reader token.
    fn local_readings(
        &self,
        credential: &Credential,
        access: &Access,
        rights: &ReadRights,
    ) -> Option<LocalReadings> {
        match credential {
            Credential::Token(token) if !is_grant_token(token, access) => {
                Some(LocalReadings::new(self.live.clone()?, self.shared.clone(), rights.clone()))
            }
            _ => None,
        }
    }
}

/// A grant token opens only a part of the readings of its streams. The node gives it another name.
fn is_grant_token(token: &str, access: &Access) -> bool {
    !access.all && token.split_once('.').map(|(name, _)| name) != access.name.as_deref()
}

fn refusal(error: &ClientError) -> Refusal {
    tracing::debug!(%error, "reader refused");
    if error.is_transient() { UNAVAILABLE } else { Refusal::Login }
}
