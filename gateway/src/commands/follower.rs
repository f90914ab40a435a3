//! Ledger follower of commands: keeps the [`Rights`] current, in memory and on disk.
//!
//! Events report changes of devices and Grants. A new key of an account has no event, so each key
//! is read once a minute, and before a command while the node answers.
//!
//! Invariant: the state has the time of a commit from before its reads, and never returns to an
//! earlier one. So a node that answers, but is cut off from the network, renews nothing.

mod reads;

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
    time::Duration,
};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, Semaphore, watch},
    task::spawn_blocking,
    time::{Instant, sleep_until, timeout},
};
use weft_api::{ClientError, NodeClient, devices::DeviceEvent};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::KeyId,
    time::{Span, Time},
};
use weft_registry::parse_address;

use self::reads::Outdated;
use super::{CommandRefusal, Sender, rights::Rights};
use crate::{
    clock::Clock,
    device::{CommandSets, DeviceDirectory},
    follow::{Interruption, LedgerFollower, follow_until},
    queue::{CurrentStore, StoreError},
};

/// Interval of reads without an event. They renew the age of the state.
const PERIOD: Duration = Duration::from_secs(10);

/// Pause after a failed request. Also the polling interval if the node refuses its events.
const PAUSE: Duration = Duration::from_secs(1);

/// Minimum distance between reads that refused senders cause.
const ASKED_PAUSE: Duration = Duration::from_millis(250);

/// Longest wait of a command for the node. After it, commands do not wait until the node answers.
const NODE_TIME: Duration = Duration::from_secs(1);

/// Age from which a key is read again before a command.
const KEY_AGE_MAX: Duration = Duration::from_millis(100);

/// Number of key reads that senders can have in flight. The node must stay free for revocations.
const KEY_READS_MAX: usize = 8;

/// Distance between stored times of an unchanged state. It limits the wear of flash memory.
const STORED_AGE_MAX: Span = Span::from_secs(30);

/// The last state that the gateway has read.
#[derive(Clone, Default)]
pub(super) struct State {
    pub(super) rights: Rights,
    /// Time of a commit that the rights include.
    pub(super) committed: Time,
    /// Start of the last complete read of this run.
    read: Option<Instant>,
    keys_read: BTreeMap<Address, Instant>,
    devices_read: BTreeMap<Address, Instant>,
    /// Whether the node has failed to answer since that read.
    is_offline: bool,
}

pub(super) struct Follower {
    node: NodeClient,
    devices: Arc<DeviceDirectory>,
    current: Arc<CurrentStore>,
    clock: Clock,
    state: watch::Sender<Arc<State>>,
    /// The state on disk.
    stored: Mutex<Arc<State>>,
    /// A lower bound of the ledger time at an instant, for a machine whose clock was not set.
    floor: Mutex<(Time, Instant)>,
    /// Notified by a sender that waits for a new read.
    asked: Notify,
    key_reads: Semaphore,
}

/// The task that renews the state of a [`Follower`].
struct RightsRenewal<'a> {
    follower: &'a Follower,
    files: watch::Receiver<CommandSets>,
    last_read: Instant,
    /// The accounts of events, and their newest commit, until a read includes that commit.
    named: BTreeSet<Address>,
    awaited: Option<u64>,
}

#[derive(Debug, thiserror::Error)]
enum FollowError {
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error("the node is behind the state that the gateway has")]
    Behind,
    #[error("the node returned no key of an account")]
    NoKey,
}

impl Follower {
    pub(super) fn open(
        node: NodeClient,
        devices: Arc<DeviceDirectory>,
        current: Arc<CurrentStore>,
        clock: Clock,
    ) -> Result<Self, StoreError> {
        let store = current.store()?;
        let (floor, bytes) = store.command_rights()?;
        let mut committed = floor;
        // A restored copy lacks the later revocations, so its rights count as too old.
        if !bytes.is_empty() && store.is_unchecked_copy()? {
            committed = Time::default();
            store.set_command_rights(committed, None)?;
        }
        let rights = Rights::from_bytes(&bytes).map_err(|it| StoreError::Record(it.to_string()))?;
        let state = Arc::new(State { rights, committed, ..State::default() });
        Ok(Self {
            node,
            devices,
            current,
            clock,
            stored: state.clone().into(),
            state: watch::Sender::new(state),
            floor: (floor, Instant::now()).into(),
            asked: Notify::new(),
            key_reads: Semaphore::new(KEY_READS_MAX),
        })
    }

    pub(super) fn state(&self) -> Arc<State> {
        self.state.borrow().clone()
    }

    /// Notifies of each new state.
    pub(super) fn changes(&self) -> watch::Receiver<Arc<State>> {
        self.state.subscribe()
    }

    /// Returns the later of the clock, and of the newest commit plus the time since its arrival.
    pub(super) fn now(&self) -> Time {
        let committed = self.state.borrow().committed;
        let mut floor = self.floor.lock();
        let elapsed = u64::try_from(floor.1.elapsed().as_millis()).unwrap_or(u64::MAX);
        let bound = floor.0 + Span::from_millis(elapsed);
        if committed > bound {
            *floor = (committed, Instant::now());
        }
        self.clock.date(self.clock.now()).max(bound).max(committed)
    }

    /// While the node answers: waits for the first read of this run, and renews the sender's key.
    pub(super) async fn prepare(&self, sender: &Sender) {
        if self.state().read.is_none() {
            return self.read_again().await;
        }
        let account = self.state().rights.account_of(sender);
        let _turn = self.key_reads.acquire().await;
        let state = self.state();
        let is_old = |read: &Instant| read.elapsed() > KEY_AGE_MAX;
        if state.is_offline || !state.keys_read.get(&account).is_some_and(is_old) {
            return;
        }
        let start = Instant::now();
        // A node that lags could still show a replaced key.
        let read = async { self.newest_commit().await.and(self.read_key(account).await) };
        let Ok(Ok(key)) = timeout(NODE_TIME, read).await else { return self.set_offline() };
        self.state.send_modify(|state| {
            let state = Arc::make_mut(state);
            if let Some(read) = state.keys_read.get_mut(&account).filter(|read| **read < start) {
                *read = start;
                state.rights.keys.insert(account, key);
            }
        });
    }

    /// Reads the key of an account that the rights do not have. Anybody can cause this read.
    pub(super) async fn current_key(&self, account: Address) -> Result<KeyId, CommandRefusal> {
        let _turn = self.key_reads.try_acquire().map_err(|_| CommandRefusal::Limit)?;
        let read = timeout(NODE_TIME, self.read_key(account)).await;
        read.ok().and_then(Result::ok).ok_or(CommandRefusal::Stale)
    }

    /// While the node answers: waits for a read that begins after this call.
    pub(super) async fn read_again(&self) {
        let start = Some(Instant::now());
        let mut states = self.state.subscribe();
        if self.devices.commands().is_empty() {
            return;
        }
        self.asked.notify_one();
        let read = states.wait_for(|state| state.is_offline || state.read >= start).map(drop);
        if timeout(NODE_TIME + ASKED_PAUSE, read).await.is_err() {
            self.set_offline();
        }
    }

    fn set_offline(&self) {
        if !self.state().is_offline {
            self.state.send_modify(|state| Arc::make_mut(state).is_offline = true);
        }
    }

    /// Follows the ledger while any device has commands.
    pub(super) async fn run(&self) -> ! {
        let mut renewal = RightsRenewal {
            follower: self,
            files: self.devices.command_changes(),
            last_read: Instant::now(),
            named: BTreeSet::new(),
            awaited: None,
        };
        // No change of a file stops the loop: after a cancelled write, `stored` would be wrong.
        follow_until(&mut renewal, &self.node, pending()).await
    }

    /// Whether `event` can change the rights. Adds its device to `named` if the rights have it.
    fn is_relevant(&self, event: &DeviceEvent, named: &mut BTreeSet<Address>) -> bool {
        let Rights { devices, grants, keys } = &self.state().rights;
        let is_known =
            |address: &Address| devices.contains_key(address) || keys.contains_key(address);
        let known = |text: &str| parse_address(text).ok().filter(is_known);
        let device = event.content.payload.device.as_deref().and_then(known);
        named.extend(device);
        device.or_else(|| known(&event.issuer)).is_some()
            || event.content.payload.grants.iter().any(|id| grants.contains_key(id))
    }

    /// Publishes and stores a new state. Returns the index of a commit that the state includes.
    async fn refresh(&self, outdated: &Outdated) -> Result<u64, FollowError> {
        let (commit, state) = self.read_state(outdated).await?;
        let state = Arc::new(state);
        self.state.send_replace(state.clone());
        let stored = self.stored.lock().clone();
        let is_changed = stored.rights != state.rights;
        if is_changed || state.committed.since(stored.committed) >= STORED_AGE_MAX {
            let current = self.current.clone();
            let time = state.committed;
            let bytes = is_changed.then(|| state.rights.to_bytes());
            let written = spawn_blocking(move || current.store()?.set_command_rights(time, bytes));
            match written.await.unwrap_or(Err(StoreError::Stopped)) {
                Ok(()) => *self.stored.lock() = state,
                Err(error) => tracing::warn!(%error, "cannot store the rights for commands"),
            }
        }
        Ok(commit)
    }
}

impl LedgerFollower<DeviceEvent> for RightsRenewal<'_> {
    type Error = FollowError;

    async fn read_all(&mut self) -> Result<Option<u64>, FollowError> {
        // The wait cannot fail, because the directory has the sender.
        let _ = self.files.wait_for(|all| !all.is_empty()).await;
        let commit = self.follower.refresh(&Outdated::All).await?;
        self.handle_read(commit);
        Ok(Some(commit))
    }

    async fn update(&mut self, events: Vec<DeviceEvent>) -> Result<(), FollowError> {
        let mut is_due = events.is_empty();
        for event in events {
            if self.follower.is_relevant(&event, &mut self.named) {
                is_due = true;
                self.awaited = Some(event.commit);
            }
        }
        if is_due {
            let commit = self.follower.refresh(&Outdated::Accounts(self.named.clone())).await?;
            self.handle_read(commit);
        }
        Ok(())
    }

    async fn wait_until_due(&mut self) {
        let asked = &self.follower.asked;
        let period = if self.awaited.is_some() { ASKED_PAUSE } else { PERIOD };
        tokio::select! {
            _ = self.files.changed() => {}
            () = sleep_until(self.last_read + ASKED_PAUSE).then(|()| asked.notified()) => {}
            () = sleep_until(self.last_read + period) => {}
        }
    }

    fn handle_interruption(&mut self, cause: Interruption<FollowError>) -> Duration {
        // A node that only refuses its events is polled, so the state stays current.
        if let Interruption::Follower(error) = cause {
            if !self.follower.state().is_offline {
                tracing::warn!(%error, "commands follow the last known state of the ledger");
            }
            self.follower.set_offline();
        }
        PAUSE
    }
}

impl RightsRenewal<'_> {
    fn handle_read(&mut self, commit: u64) {
        // The reads can go to another node than the events.
        if Some(commit) >= self.awaited {
            self.named.clear();
            self.awaited = None;
        }
        self.last_read = Instant::now();
    }
}
