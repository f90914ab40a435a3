//! Commands: passes defined commands from owners and holders of Grants to devices.
//!
//! ```text
//! signed request, token -> admission -> dispatch (receipt, one sync) -> outbox -> MQTT, HTTP, CoAP
//!                              ^                                          |
//!   node -> follower -> rights (also on disk)  <------ second check ------+
//! ```
//!
//! **Invariant: a command leaves at most once, after its receipt is on disk, and before its
//! expiry.** Waiting commands exist only in memory, so no restart or restore can send one.
//! docs/spec/commands.md has the rules.

mod admission;
mod challenges;
mod dispatch;
mod follower;
pub(crate) mod hosted;
mod limits;
mod order;
mod outbox;
mod refusal;
mod requests;
mod rights;
mod token;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::{
    sync::{Mutex as AsyncMutex, OnceCell, watch},
    time::timeout,
};
use weft_client::host::NodeClient;
use weft_core::address::Address;
use weft_sealed::access::{PrivateStore, ReceiptLog};
use weft_tls::wait_until_set;

use self::{
    admission::OpenIds, challenges::Challenges, follower::Follower, limits::Limits, outbox::Outbox,
};
pub(crate) use self::{
    admission::Ticket,
    outbox::{Delivery, Listener},
    refusal::CommandRefusal,
    rights::Sender,
    token::TOKEN_PREFIX,
};
use crate::{
    clock::Clock,
    device::DeviceDirectory,
    hosted::EndedGrants,
    lock::lock,
    metrics::Metrics,
    private::ChunkStore,
    queue::{CurrentStore, StoreError},
    tick::next_tick,
};

/// Interval at which the numbers of refused commands are stored.
const UPKEEP_PERIOD: Duration = Duration::from_secs(5);

/// Longest wait of a command for the restore check, and of a shutdown for the last results.
const WAIT_TIME: Duration = Duration::from_secs(2);

/// The commands of all devices of a gateway.
pub(crate) struct Commands {
    account: Address,
    devices: Arc<DeviceDirectory>,
    chunks: Arc<ChunkStore>,
    current: Arc<CurrentStore>,
    metrics: Arc<Metrics>,
    follower: Follower,
    ended: EndedGrants,
    challenges: Challenges,
    token_secret: OnceCell<[u8; 32]>,
    limits: Limits,
    open_ids: OpenIds,
    outbox: Outbox,
    /// Refused commands that are not stored yet, by device and owner.
    refused: Mutex<BTreeMap<(Address, Address), u64>>,
    /// Held while those numbers are stored.
    counting: AsyncMutex<()>,
    /// Set at the shutdown. Each open command holds a receiver.
    stop: watch::Sender<bool>,
}

impl Commands {
    /// Creates the service with the stored state of the ledger.
    pub(crate) fn open(
        account: Address,
        node: NodeClient,
        devices: Arc<DeviceDirectory>,
        chunks: Arc<ChunkStore>,
        current: Arc<CurrentStore>,
        metrics: Arc<Metrics>,
        clock: Clock,
    ) -> Result<Self, StoreError> {
        let token_secret = OnceCell::new_with(current.store()?.token_secret()?);
        Ok(Self {
            account,
            follower: Follower::open(node, devices.clone(), current.clone(), clock)?,
            devices,
            chunks,
            current,
            metrics,
            ended: EndedGrants::default(),
            challenges: Challenges::new(),
            token_secret,
            limits: Limits::default(),
            open_ids: OpenIds::default(),
            outbox: Outbox::default(),
            refused: Mutex::default(),
            counting: AsyncMutex::default(),
            stop: watch::Sender::default(),
        })
    }

    pub(crate) fn with_ended_grants(self, ended: EndedGrants) -> Self {
        Self { ended, ..self }
    }

    /// Follows the ledger until `stop` is set, and then ends the open commands.
    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            never = self.follower.run() => match never {},
            never = self.keep_up() => match never {},
            () = wait_until_set(&mut stop) => {}
        }
        self.stop.send_replace(true);
        // A command without a stored result counts as open.
        let _ = timeout(WAIT_TIME, self.stop.closed()).await;
        self.store_refused().await;
    }

    async fn keep_up(&self) -> Infallible {
        loop {
            next_tick(UPKEEP_PERIOD).await;
            self.limits.remove_idle();
            self.store_refused().await;
        }
    }

    fn count_refused(&self, log: ReceiptLog) {
        *lock(&self.refused).entry((log.device, log.owner)).or_default() += 1;
    }

    async fn store_refused(&self) {
        let _counting = self.counting.lock().await;
        let counts = std::mem::take(&mut *lock(&self.refused));
        for ((device, owner), count) in counts {
            let log = ReceiptLog { device, owner };
            let stored = async { self.chunks.open().await?.count_refused(log, count).await };
            if let Err(error) = stored.await {
                tracing::warn!(cause = self.chunks.report(&error), "cannot count refused commands");
            }
        }
    }

    /// Returns the store of the receipts. A restored copy first needs its check against the ledger:
    /// it lacks revocations, and a receipt could get the number of a lost one.
    async fn store(&self) -> Result<&PrivateStore, CommandRefusal> {
        let is_copy = || self.current.store().and_then(|store| store.is_unchecked_copy());
        if !self.chunks.is_checked() && is_copy().unwrap_or(true) {
            let checked = timeout(WAIT_TIME, self.chunks.wait_until_checked()).await;
            checked.map_err(|_| CommandRefusal::Restored)?;
        }
        self.chunks.open().await.map_err(|error| self.storage_refusal(&error))
    }

    fn storage_refusal(&self, error: &weft_sealed::store::StoreError) -> CommandRefusal {
        tracing::error!(cause = self.chunks.report(error), "cannot use the log of commands");
        CommandRefusal::Storage
    }
}
