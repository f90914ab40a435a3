//! Hosted gateway: the interface for a site, which runs a gateway and its node in one process.

pub(crate) mod access;
pub(crate) mod plain;
mod rows;

use std::{
    collections::BTreeMap,
    error::Error,
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::Router;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, Semaphore},
    task::spawn_blocking,
    time::sleep,
};
use weft_api::NodeClient;
use weft_core::{
    address::Address,
    device::{AccountRef, Grant, Scope},
    digest::{BodyId, NodeId},
    tx::StreamName,
};
use weft_registry::{Claims, DeviceName, Registry, RetainMode};
use weft_sealed::{access::PrivateStore, store::FjallStore};

pub use weft_sealed::access::TokenRules;

use self::access::HostRules;
pub use self::access::{
    AccessHandle, AccessRules, AnonymousRequest, ReaderRequest, TokenGroup, device_routes,
    has_gateway_token, is_device_query, presented_token,
};
pub use self::plain::PlainPorts;
pub use self::rows::{FieldQuery, FieldVisitor, HostedRows, NewestQuery, NewestRow};
pub use crate::commands::hosted::{CommandHandle, HostedSender, LoggedAccess};
pub use crate::ingest::history::{
    HISTORY_CHUNK_BYTES, HISTORY_CHUNK_READINGS, HISTORY_READING_BYTES, HistoryError,
    HistoryHandle, HistoryStream, HistoryWriter,
};
pub use crate::tick::next_tick;
use crate::{
    clock::Clock,
    device::{DeviceProblem, DeviceProblems},
    private::{ChunkStore, DeletionRules, chunk_stream, purge_erased},
    queue::{Backlog, Content, CurrentStore, Entry, Store, StoreError, is_public_reading},
    upload::MessageId,
};

/// Interval at which a flush looks for the end of its messages.
const FLUSH_POLL: Duration = Duration::from_millis(50);

/// Longest wait of a flush for a body that a sensor has signed. Such a body waits for no batch, but
/// the gateway can hold it for as long as its device is disabled.
const SIGNED_TIME: Duration = Duration::from_secs(3);

/// The additions of a site. The default is a plain gateway.
#[derive(Default)]
pub struct Host {
    /// Reader token for all content of the node. Readers over MQTT never get its rights.
    pub node_token: Option<String>,
    /// Whether a reader token of the node also opens the private streams that it matches.
    pub opens_private: bool,
    /// The readings of partners, for the reader tokens that name them.
    pub shared: crate::shared::SharedCopies,
    /// The retained MQTT messages of a device without that setting.
    pub retain: RetainMode,
    /// Starts the counts of new streams.
    pub counter: Option<Arc<dyn StreamCounter>>,
    /// Whether the owner has ended a Grant, which the ledger may still have.
    pub is_grant_ended: Option<Arc<GrantTest>>,
    /// Keeps earlier rights from new devices.
    pub rights: Option<Arc<dyn DeviceRights>>,
    /// The accounts whose Grants count only for a [`HostedReader`] or a [`HostedSender`].
    pub hosted_accounts: Vec<Address>,
    /// Whether the node is a copy that can lack bodies of the gateway. Nothing is sent meanwhile.
    pub is_node_behind: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// Whether the disk lacks the room for new public readings.
    pub refuses_public: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// The latest time that has certainly passed; zero while the clock is in doubt.
    pub certain_time: Option<Arc<CertainTime>>,
    /// Whether a time service vouches for the system clock.
    pub is_synchronised: Option<fn() -> bool>,
    /// The present addresses of other gateways, which precede those of trace sources.
    pub find_endpoint: Option<Arc<EndpointLookup>>,
    /// Whether a place in the ledger that was stored at this time is still valid.
    pub rewind_since: Option<Arc<RewindTest>>,
    /// Whether the points of a device without that setting merge.
    pub merges_points: bool,
    /// Whether the quota of a private device only warns while the disk has room.
    pub has_soft_quota: bool,
    /// Takes the place of the files in the section `tls`.
    pub certificate: Option<weft_tls::ServedCertificate>,
    /// Decides about MQTT, CoAP and the readers of private streams.
    pub rules: Option<Arc<dyn AccessRules>>,
    /// Limits the addresses from which a token counts without TLS.
    pub plain_ports: Option<Arc<dyn PlainPorts>>,
    /// Wraps the HTTP routes of the gateway.
    pub front: Option<Box<Front>>,
}

/// The record of a site that says which rights cover which devices.
pub trait DeviceRights: TokenRules {
    /// Sees each version of the registry before it applies. After an error, it does not apply.
    fn note_entries(&self, registry: &Registry) -> io::Result<()>;

    /// As [`Self::note_entries`], for the claims.
    fn note_claims(&self, claims: &Claims) -> io::Result<()>;

    /// Announces that the owner enables a device. A removed one then returns with its rights.
    fn note_enabling(&self, name: &DeviceName) -> io::Result<()>;

    /// Whether the reader token with this name may read a stream that its scope has.
    fn token_opens(&self, token: &str, stream: &str) -> bool;

    /// Whether a Grant that the ledger accepts for `device` also counts at the site.
    fn grant_covers(&self, grant: &Grant, device: Address) -> bool;
}

/// Returns `HOST:PORT` of the reader endpoint with an id.
pub type EndpointLookup = dyn Fn(NodeId) -> Option<String> + Send + Sync;

/// The effect of a change to another history on a stored place in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewind {
    /// The place is valid.
    None,
    /// The node still fetches the other history.
    Unknown,
    /// The commits from this one on are others now.
    To(u64),
}

/// Returns the [`Rewind`] for a place that was stored at the given time.
pub type RewindTest = dyn Fn(weft_core::time::Time) -> Rewind + Send + Sync;

/// See [`Host::certain_time`].
pub type CertainTime = dyn Fn() -> weft_core::time::Time + Send + Sync;

/// Returns the routes that the HTTP ports serve, given those of the gateway.
pub type Front = dyn Fn(Router) -> Router + Send + Sync;

impl Host {
    /// The client for the gateway's own requests.
    pub(crate) fn node_client(&self, node: &NodeClient) -> NodeClient {
        match &self.node_token {
            Some(token) => node.clone().with_token(token),
            None => node.clone(),
        }
    }

    pub(crate) fn rules(&self) -> HostRules {
        HostRules(self.rules.clone())
    }

    pub(crate) fn ended_grants(&self) -> EndedGrants {
        EndedGrants {
            is_ended: self.is_grant_ended.clone(),
            rights: self.rights.clone(),
            hosted_accounts: self.hosted_accounts.clone(),
        }
    }
}

/// The Grants that the gateway refuses ahead of the ledger. The default has none.
#[derive(Clone, Default)]
pub(crate) struct EndedGrants {
    is_ended: Option<Arc<GrantTest>>,
    pub(crate) rights: Option<Arc<dyn DeviceRights>>,
    /// Their Grants have ended for each request that does not come from the host.
    hosted_accounts: Vec<Address>,
}

/// A condition on the id of a Grant.
pub type GrantTest = dyn Fn(&BodyId) -> bool + Send + Sync;

impl EndedGrants {
    /// Whether `grant` has ended, or the Grant from which it derives.
    pub(crate) fn contains(&self, grant: &Grant) -> bool {
        let Some(is_ended) = &self.is_ended else { return false };
        is_ended(&grant.id) || grant.rights.parent.is_some_and(|parent| is_ended(&parent))
    }

    /// Whether `grant` has ended, or does not count for `device`.
    pub(crate) fn refuses(&self, grant: &Grant, device: Address) -> bool {
        self.contains(grant)
            || self.rights.as_ref().is_some_and(|rights| !rights.grant_covers(grant, device))
    }

    pub(crate) fn is_hosted(&self, account: &Address) -> bool {
        self.hosted_accounts.contains(account)
    }
}

/// Extension of a request for `/v1/series` that replaces its query token. The host has
/// authenticated the reader. The gateway still checks the Grant, and writes access receipts.
#[derive(Clone, Debug)]
pub struct HostedReader {
    /// The receiver of the Grant, with its first key.
    pub account: Address,
    /// The device whose readings are read.
    pub device: AccountRef,
    /// The only Grant that counts.
    pub grant: BodyId,
    /// The streams that the Grant covers.
    pub streams: Scope,
}

/// Counts the streams of a gateway from their first reading on.
pub trait StreamCounter: Send + Sync {
    /// Returns when each stream has a final count, or stays without one. The gateway calls this
    /// before each submission of readings that it has signed.
    fn prepare<'a>(&'a self, streams: &'a [StreamName]) -> BoxFuture<'a, ()>;
}

/// The messages that a gateway has acknowledged, and that are not final.
#[derive(Clone)]
pub struct QueueHandle {
    pub(crate) current: Arc<CurrentStore>,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) wakeup: Arc<Notify>,
    pub(crate) chunks: Arc<ChunkStore>,
    problems: Arc<DeviceProblems>,
    clock: Clock,
    scans: Arc<Semaphore>,
}

/// Lets a stream wait for the proof interval despite one follower, until the drop.
pub struct IdleFollower {
    queue: QueueHandle,
    stream: StreamName,
}

impl Drop for IdleFollower {
    fn drop(&mut self) {
        self.queue.chunks.unbought.lock().remove(&self.stream);
        self.queue.backlog.lock().release_stream(&self.stream);
        self.queue.wakeup.notify_one();
    }
}

impl QueueHandle {
    pub(crate) fn new(
        current: &Arc<CurrentStore>,
        backlog: &Arc<Mutex<Backlog>>,
        wakeup: &Arc<Notify>,
        chunks: &Arc<ChunkStore>,
        problems: &Arc<DeviceProblems>,
        clock: &Clock,
    ) -> Self {
        Self {
            current: current.clone(),
            backlog: backlog.clone(),
            wakeup: wakeup.clone(),
            chunks: chunks.clone(),
            problems: problems.clone(),
            clock: clock.clone(),
            scans: Arc::new(Semaphore::new(1)),
        }
    }

    /// States that one follower of `stream` is a seller without a buyer.
    pub fn idle_follower(&self, stream: &StreamName) -> IdleFollower {
        self.chunks.unbought.lock().insert(stream.clone());
        IdleFollower { queue: self.clone(), stream: stream.clone() }
    }

    /// Number of the messages that are in no signed body yet, without the entries of the journal.
    pub fn waiting(&self) -> usize {
        let backlog = self.backlog.lock();
        backlog.stats().count.saturating_sub(backlog.journal_count())
    }

    /// The time that a reading gets now, which is the network's if the system clock is wrong.
    /// `None` if neither is known.
    pub fn now(&self) -> Option<weft_core::time::Time> {
        let dated = self.clock.date(self.clock.now());
        (dated != weft_core::time::Time::ZERO).then_some(dated)
    }

    /// Whether [`Self::now`] is a time in doubt. Readings stay unsealed meanwhile.
    pub fn is_time_in_doubt(&self) -> bool {
        !self.clock.is_measured() && self.clock.is_in_doubt()
    }

    /// The sum of the steps and corrections of [`Self::now`] since the start, in milliseconds.
    pub fn clock_shift_ms(&self) -> i64 {
        self.clock.followed_ms().saturating_add(self.clock.offset_ms())
    }

    /// The number of the first message since the queue was opened; 0 while it is closed.
    pub fn first_new_message(&self) -> u64 {
        self.current.store().map_or(0, |store| store.first_new_id)
    }

    /// Returns why the queue refuses messages, if it does.
    pub fn problem(&self) -> Option<String> {
        self.current.problem(&self.backlog)
    }

    /// Returns the cause if the port for readers cannot be opened.
    pub fn readers_problem(&self) -> Option<String> {
        self.chunks.readers_problem.lock().clone()
    }

    /// Returns why readings of single devices were lately refused, or got another time.
    pub fn device_problems(&self) -> Vec<DeviceProblem> {
        self.problems.list()
    }

    /// Returns once no read can begin that has a reading of the present erasures.
    pub async fn apply_erasures(&self) -> Result<(), String> {
        if self.chunks.exists() { self.chunks.apply_rules().await } else { Ok(()) }
    }

    /// Returns once the files of the gateway have no reading that is erased now. Can take minutes.
    pub async fn purge_erased(&self) -> Result<(), String> {
        if !self.chunks.exists() {
            return Ok(());
        }
        self.chunks.apply_rules().await?;
        self.chunks.delete_due().await?;
        let _deleting = self.chunks.deleting.lock().await;
        let store = self.chunks.open().await.map_err(|error| self.chunks.report(&error))?;
        let queue = self.current.store().map_err(|error| error.to_string())?;
        purge_erased(store, queue).await.map_err(|error| error.to_string())
    }

    /// Ends the proof interval, and returns when the private readings of this moment are final.
    /// The call lasts as long as the ledger stands still.
    pub async fn flush(&self) -> Result<(), String> {
        let end = self.current.store().and_then(|store| store.next_id());
        let end = end.map_err(|error| error.to_string())?;
        loop {
            // In each round, because the writer schedules a message after it has stored it.
            self.backlog.lock().end_proof_interval(end);
            self.wakeup.notify_one();
            if !self.scan(move |current| has_private_below(current, end)).await? {
                return Ok(());
            }
            sleep(FLUSH_POLL).await;
        }
    }

    /// As [`Self::flush`], for the public readings of one device, or of all.
    pub async fn flush_public(&self, device: Option<DeviceName>) -> Result<(), String> {
        let end = self.current.store().and_then(|store| store.next_id());
        let end = end.map_err(|error| error.to_string())?;
        let start = Instant::now();
        loop {
            let awaits_signed = start.elapsed() < SIGNED_TIME;
            let is_awaited = move |entry: &Entry| {
                let is_signed = matches!(entry.content, Content::Sealed(_));
                entry.id.0 < end
                    && (awaits_signed || !is_signed)
                    && is_public_reading(&entry.content)
            };
            let device = device.clone();
            let look = move |current: &CurrentStore| newest(current, device.as_ref(), is_awaited);
            let waiting = self.scan(look).await?;
            if waiting.is_empty() {
                return Ok(());
            }
            waiting.iter().for_each(|(device, id)| self.backlog.lock().hurry(device, *id));
            self.wakeup.notify_one();
            sleep(FLUSH_POLL).await;
        }
    }

    /// Runs one scan of the queue at a time. A scan outlasts a caller that gives up, so repeated
    /// flushes would otherwise take the threads that the writes of the queue need.
    async fn scan<T: Send + 'static>(
        &self,
        look: impl FnOnce(&CurrentStore) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, String> {
        let turn = self.scans.clone().acquire_owned().await;
        let current = self.current.clone();
        let looked = spawn_blocking(move || {
            let _turn = turn;
            look(&current)
        });
        looked.await.unwrap_or(Err(StoreError::Stopped)).map_err(|error| error.to_string())
    }
}

/// The newest selected message of `device`, or of each device.
fn newest(
    current: &CurrentStore,
    device: Option<&DeviceName>,
    is_selected: impl Fn(&Entry) -> bool,
) -> Result<BTreeMap<DeviceName, MessageId>, StoreError> {
    let store = current.store()?;
    let of_all = device.is_none().then(|| store.messages()).into_iter().flatten();
    let of_named = device.into_iter().flat_map(|device| store.messages_of(device));
    let mut newest = BTreeMap::new();
    for entry in of_all.chain(of_named) {
        let entry = entry?;
        if is_selected(&entry) {
            newest.insert(entry.device, entry.id);
        }
    }
    Ok(newest)
}

fn has_private_below(current: &CurrentStore, end: u64) -> Result<bool, StoreError> {
    for entry in current.store()?.messages() {
        let entry = entry?;
        if entry.id.0 < end && chunk_stream(&entry).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Ends all command tokens and query tokens of the stopped gateway with this data directory.
pub fn end_tokens(data_dir: &Path) -> Result<(), Box<dyn Error>> {
    if data_dir.exists() {
        let mut secret = [0; 32];
        aws_lc_rs::rand::fill(&mut secret).map_err(|_| "the system has no random source")?;
        Store::open(data_dir)?.set_token_secret(secret)?;
    }
    let private = data_dir.join("private");
    if private.exists() {
        PrivateStore::end_query_tokens(Arc::new(FjallStore::open_without_bill(&private)?))?;
    }
    Ok(())
}

/// As [`QueueHandle::purge_erased`], for the stopped gateway with these files.
pub async fn purge_stopped(
    data_dir: &Path,
    registry: &Path,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let private = data_dir.join("private");
    if !private.exists() {
        return Ok(());
    }
    let queue = Arc::new(Store::open(data_dir)?);
    let store = PrivateStore::open(Arc::new(FjallStore::open_without_bill(&private)?));
    DeletionRules::open(registry)?.apply(&store).await?;
    purge_erased(&store, queue).await
}
