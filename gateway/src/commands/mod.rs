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
mod code;
mod dispatch;
mod follower;
pub(crate) mod hosted;
mod limits;
mod order;
mod outbox;
mod refusal;
mod rights;
mod token;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::{Mutex as AsyncMutex, OnceCell, watch};
use tokio::time::timeout;
use weft_api::NodeClient;
use weft_api::commands::{
    Challenge, CommandLogPage, CommandQuery, CommandReport, CommandSummary, CommandToken,
    SignedCommandRequest,
};
use weft_core::address::Address;
use weft_core::codec::{Decode as _, Encode as _};
use weft_core::keys::HostVerifier;
use weft_sealed::access::{PrivateStore, ReceiptLog, Response};
use weft_tls::wait_until_set;

use self::admission::OpenIds;
use self::challenges::Challenges;
use self::follower::Follower;
use self::limits::Limits;
use self::outbox::Outbox;
use crate::clock::Clock;
use crate::device::DeviceDirectory;
use crate::hosted::{EndedGrants, Host};
use crate::metrics::Metrics;
use crate::private::ChunkStore;
use crate::queue::{CurrentStore, StoreError};
use crate::tick::next_tick;
use dispatch::decode;
use weft_registry::parse_address;

pub(crate) use self::{
    admission::Ticket,
    code::CommandCode,
    outbox::{Delivery, Listener},
    refusal::CommandRefusal,
    rights::Sender,
    token::TOKEN_PREFIX,
};

/// Interval at which the numbers of refused commands are stored.
const UPKEEP_PERIOD: Duration = Duration::from_secs(5);

/// Longest wait of a command for the restore check, and of a shutdown for the last results.
const WAIT_TIME: Duration = Duration::from_secs(2);

/// The answer to a signed request, by its query.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum CommandAnswer {
    Report(CommandReport),
    List(Vec<CommandSummary>),
    Log(CommandLogPage),
    Token(CommandToken),
}

/// The commands of all devices of a gateway.
pub(crate) struct Commands {
    account: Address,
    devices: Arc<DeviceDirectory>,
    chunks: Arc<ChunkStore>,
    current: Arc<CurrentStore>,
    metrics: Arc<Metrics>,
    follower: Follower,
    ended: EndedGrants,
    is_at_site: bool,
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
            is_at_site: false,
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

    pub(crate) fn hosted_by(self, host: &Host) -> Self {
        Self { ended: host.ended_grants(), is_at_site: host.rules.is_some(), ..self }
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

    pub(crate) fn challenge(&self) -> Challenge {
        self.challenges.issue()
    }

    /// Returns the answer to a signed request. That to a command is a report, also after a refusal.
    pub(crate) async fn handle_request(
        self: &Arc<Self>,
        bytes: &[u8],
        is_confidential: bool,
    ) -> Result<CommandAnswer, CommandRefusal> {
        let invalid = |cause: String| CommandRefusal::Invalid(format!("invalid request: {cause}"));
        let signed =
            SignedCommandRequest::from_bytes(bytes).map_err(|it| invalid(it.to_string()))?;
        let (request, key) = signed.open(&HostVerifier).map_err(invalid)?;
        let stamp = self.challenges.redeem(&request.challenge).ok_or(CommandRefusal::Challenge)?;
        let sender =
            Sender { account: Address::of(request.account), key, grant: None, is_hosted: false };
        Ok(match request.query {
            CommandQuery::Send(command) => {
                CommandAnswer::Report(self.accept_at(sender, command, stamp).await.report.await)
            }
            CommandQuery::List { device } => {
                match self.decide_fresh(&sender, || self.list(&sender, &device)).await {
                    Ok(commands) => CommandAnswer::List(commands),
                    Err(refusal) => return Err(self.conceal(&sender, refusal).await),
                }
            }
            CommandQuery::Log { device, from } => {
                CommandAnswer::Log(self.log_page(&sender, &device, from).await?)
            }
            CommandQuery::Token { .. } if !is_confidential => return Err(CommandRefusal::Insecure),
            CommandQuery::Token { grant } => CommandAnswer::Token(
                self.issue_token(Sender { grant: Some(grant), ..sender }).await?,
            ),
            _ => return Err(invalid("the query is unknown".to_owned())),
        })
    }

    async fn keep_up(&self) -> ! {
        loop {
            next_tick(UPKEEP_PERIOD).await;
            self.limits.remove_idle();
            self.store_refused().await;
        }
    }

    fn count_refused(&self, log: ReceiptLog) {
        *self.refused.lock().entry((log.device, log.owner)).or_default() += 1;
    }

    async fn store_refused(&self) {
        let _counting = self.counting.lock().await;
        let counts = std::mem::take(&mut *self.refused.lock());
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

    /// Reads the log of the requesting account, so an earlier owner still gets its own commands.
    async fn log_page(
        &self,
        sender: &Sender,
        device: &str,
        from: u64,
    ) -> Result<CommandLogPage, CommandRefusal> {
        let address =
            parse_address(device).or_else(|_| self.target(device).map(|it| it.device.address));
        let address = match address {
            Ok(address) => address,
            // A stranger gets the answer for a device of others, of which it has no log.
            Err(_) if self.refuse_stranger(sender).await.is_err() => sender.account,
            Err(refusal) => return Err(refusal),
        };
        let log = ReceiptLog { device: address, owner: sender.account };
        self.follower.prepare(sender).await;
        let is_owner = self.target(device).is_ok_and(|target| self.log_of(&target) == Some(log));
        if !is_owner && !self.chunks.exists() {
            return Err(CommandRefusal::NotOwner);
        }
        let known = self.follower.state().rights.keys.get(&sender.account).copied();
        let key = match known {
            Some(key) => key,
            None => self.follower.current_key(sender.account).await?,
        };
        if key != sender.key {
            return Err(CommandRefusal::WrongKey);
        }
        if is_owner {
            self.store_refused().await;
        }
        let read = self.store().await?.command_page(log, from).await;
        let read = read.map_err(|error| self.storage_refusal(&error))?;
        if read.end == 0 && !is_owner {
            return Err(CommandRefusal::NotOwner);
        }
        let mut page = CommandLogPage::default();
        let entries = read.commands.iter().filter_map(|one| Some((one.number, decode(one)?)));
        page.commands = entries.map(|(number, (entry, it))| (number, entry, it.result)).collect();
        page.gateway = self.account.first_key().to_string();
        page.receipts = HEXLOWER.encode(&Response::Receipts(read.receipts).to_bytes());
        page.next = read.next;
        page.end = read.end;
        page.refused = read.refused;
        Ok(page)
    }
}
