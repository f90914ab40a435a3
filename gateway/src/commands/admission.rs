//! Admission: decides whether a request is a new command, a repeat, or refused.
//!
//! Invariant: one request at a time holds an id. A repeat waits for that request, and then finds
//! its result in the log.

use std::{
    collections::HashMap,
    future::ready,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use weft_api::commands::{Command, CommandEntry, CommandReport, CommandResult, GENERATED_ID};
use weft_core::address::Address;
use weft_sealed::access::StoredCommand;

use super::{
    CommandCode, CommandRefusal, Commands, Sender,
    challenges::Stamp,
    dispatch::{Admitted, decode, interrupted},
    order::{Order, Target},
};
use crate::upload::delivery_key;

/// Locks of the ids that requests hold, by the repeat key.
#[derive(Default)]
pub(super) struct OpenIds(Mutex<HashMap<[u8; 32], Weak<AsyncMutex<()>>>>);

/// A request that the gateway has taken, or refused.
pub(crate) struct Ticket {
    pub(crate) is_refused: bool,
    pub(crate) report: BoxFuture<'static, CommandReport>,
}

/// A request that needs the lock of its id.
struct Arrival {
    sender: Sender,
    command: Command,
    stamp: Stamp,
    target: Target,
    order: Result<Order, CommandRefusal>,
    key: [u8; 32],
}

impl OpenIds {
    fn lock_of(&self, key: [u8; 32]) -> Arc<AsyncMutex<()>> {
        let mut open = self.0.lock();
        if open.len() == open.capacity() {
            open.retain(|_, turn| turn.strong_count() > 0);
        }
        let turn = open.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        open.insert(key, Arc::downgrade(&turn));
        turn
    }
}

impl Ticket {
    /// Returns the ticket of a request that sends nothing.
    pub(crate) fn ended(report: CommandReport) -> Self {
        Self { is_refused: report.result == CommandResult::Refused, report: ready(report).boxed() }
    }

    fn waiting(report: impl Future<Output = CommandReport> + Send + 'static) -> Self {
        Self { is_refused: false, report: report.boxed() }
    }
}

impl Commands {
    /// Accepts the command of a token. Returns once the command waits for its device, so commands
    /// keep the order of these calls. Only the ticket waits for a device.
    pub(crate) async fn accept(self: &Arc<Self>, sender: Sender, command: Command) -> Ticket {
        self.accept_at(sender, command, self.challenges.stamp()).await
    }

    pub(super) async fn accept_at(
        self: &Arc<Self>,
        sender: Sender,
        command: Command,
        mut stamp: Stamp,
    ) -> Ticket {
        stamp.id = command.id.clone().unwrap_or(stamp.id);
        let checked = command.check().map_err(CommandRefusal::Invalid);
        let target = match checked.and_then(|()| self.target(&command.device)) {
            Ok(target) => target,
            Err(refusal) => {
                let refusal = self.conceal(&sender, refusal).await;
                return self.end(&command.device, stamp.id, refusal.into());
            }
        };
        let order = match self.first_order(&sender, &command).await {
            Ok(order) => Ok(order),
            Err(refusal) => Err(self.conceal(&sender, refusal).await),
        };
        // A sender whose Grant has ended still learns the result of its command.
        let account = order.as_ref().map_or(sender.account, |order| order.permit.account);
        let key = repeat_key(target.device.address, account, &stamp.id);
        let arrival = Arrival { sender, command, stamp, target, order, key };
        let turn = self.open_ids.lock_of(key);
        let commands = self.clone();
        match turn.clone().try_lock_owned() {
            Ok(turn) => self.take_turn(arrival, turn).await,
            Err(_) => Ticket::waiting(async move {
                commands.take_turn(arrival, turn.lock_owned().await).await.report.await
            }),
        }
    }

    async fn take_turn(self: &Arc<Self>, arrival: Arrival, turn: OwnedMutexGuard<()>) -> Ticket {
        let device = arrival.command.device.clone();
        let id = arrival.stamp.id.clone();
        match self.admit(arrival, turn).await {
            Ok(admitted) => {
                let result = self.start(admitted).await;
                Ticket::waiting(result.map(|it| with_id(it.unwrap_or_else(|_| interrupted()), id)))
            }
            Err(report) => self.end(&device, id, *report),
        }
    }

    /// Ends a request that sends nothing, and counts a refusal.
    fn end(&self, device: &str, id: String, report: CommandReport) -> Ticket {
        if report.result == CommandResult::Refused && !report.repeat {
            self.metrics.command(report.result);
            if let Some(log) = self.target(device).ok().and_then(|target| self.log_of(&target)) {
                self.count_refused(log);
            }
        }
        Ticket::ended(with_id(report, id))
    }

    /// The error is the result of a request that sends nothing.
    async fn admit(
        &self,
        arrival: Arrival,
        _turn: OwnedMutexGuard<()>,
    ) -> Result<Admitted, Box<CommandReport>> {
        if let Some(log) = self.log_of(&arrival.target).filter(|_| arrival.command.id.is_some()) {
            let found = self.store().await?.find_command(log, arrival.key).await;
            let stored = found.map_err(|error| self.storage_refusal(&error))?;
            if let Some(report) = stored.and_then(|stored| arrival.repeat(&stored)) {
                return Err(Box::new(report));
            }
        }
        let Arrival { sender, command, stamp: Stamp { issued, id }, order, key, .. } = arrival;
        let order = order?;
        let expiry = Duration::from_millis(command.expiry().as_millis());
        if expiry.is_zero() || (command.id.is_some() && id.starts_with(GENERATED_ID)) {
            let cause = "the gateway does not know this id: the command never reached it, or the \
                         gateway was restored from a copy";
            let report = CommandReport::failure(CommandResult::Open, CommandCode::UnknownId, cause);
            return Err(Box::new(report.with_next("check the device, and use a new id")));
        }
        let _place = self.limits.admit(order.permit.limit).ok_or(CommandRefusal::Limit)?;
        Ok(Admitted { sender, command, order, id, key, deadline: issued + expiry, _turn, _place })
    }
}

impl Arrival {
    /// Returns the answer to a repeat; `None` if the sender is refused, and did not send `stored`.
    fn repeat(&self, stored: &StoredCommand) -> Option<CommandReport> {
        let (entry, mut report) =
            decode(stored).unwrap_or_else(|| (CommandEntry::default(), interrupted()));
        if self.order.is_err() && entry.key != self.sender.key.to_string() {
            return None;
        }
        if entry.name != self.command.name || entry.value != self.target.canonical(&self.command) {
            return Some(CommandRefusal::IdReused.into());
        }
        report.repeat = true;
        Some(report)
    }
}

fn with_id(mut report: CommandReport, id: String) -> CommandReport {
    report.id = id;
    report
}

fn repeat_key(device: Address, account: Address, id: &str) -> [u8; 32] {
    delivery_key(&[&device.first_key().0, &account.first_key().0, id.as_bytes()])
}
