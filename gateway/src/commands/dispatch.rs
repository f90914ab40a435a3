//! Dispatch: takes an admitted command from its receipt to its stored result.
//!
//! Invariant: a sender that leaves ends no command whose receipt is being written.

use std::{pin::pin, sync::Arc, time::Duration};

use aws_lc_rs::rand;
use futures_util::FutureExt as _;
use tokio::{
    sync::{OwnedMutexGuard, OwnedSemaphorePermit, oneshot, watch},
    time::{Instant, sleep_until, timeout},
};
use weft_api::commands::{Command, CommandEntry, CommandReport, CommandResult};
use weft_core::device::Actions;
use weft_sealed::access::{PrivateStore, Receipt, StoredCommand};
use weft_tls::wait_until_set;

use super::{
    CommandCode, CommandRefusal, Commands, Sender,
    order::Order,
    outbox::{Outgoing, Progress},
};

/// Longest wait for an answer. A later message at its topic belongs to something else.
const ANSWER_TIME: Duration = Duration::from_secs(30);

/// An allowed command with its id and its place, before its receipt.
pub(super) struct Admitted {
    pub(super) sender: Sender,
    pub(super) command: Command,
    pub(super) order: Order,
    pub(super) id: String,
    /// The key under which a repeat finds the command.
    pub(super) key: [u8; 32],
    pub(super) deadline: Instant,
    pub(super) _turn: OwnedMutexGuard<()>,
    pub(super) _place: OwnedSemaphorePermit,
}

impl Commands {
    /// Returns once the command waits for its device, or has failed.
    pub(super) async fn start(
        self: &Arc<Self>,
        admitted: Admitted,
    ) -> oneshot::Receiver<CommandReport> {
        let (queued, is_queued) = oneshot::channel();
        let (done, result) = oneshot::channel();
        tokio::spawn(self.clone().dispatch(admitted, queued, done));
        // The task only drops the sender.
        let _ = is_queued.await;
        result
    }

    async fn dispatch(
        self: Arc<Self>,
        admitted: Admitted,
        queued: oneshot::Sender<()>,
        done: oneshot::Sender<CommandReport>,
    ) {
        let mut stop = self.stop.subscribe();
        let log = admitted.order.permit.log;
        let (store, number, entry) = match self.record(&admitted).await {
            Ok(recorded) => recorded,
            // An error means that the sender has left.
            Err(refusal) => return drop(done.send(refusal.into())),
        };
        let Admitted { sender, command, order, deadline, .. } = &admitted;
        let outgoing = Arc::new(Outgoing {
            sender: *sender,
            command: command.clone(),
            log,
            message: order.message.clone(),
            deadline: *deadline,
            progress: watch::Sender::new(Progress::Waiting),
        });
        self.outbox.push(&outgoing);
        drop(queued);
        tokio::select! {
            () = self.await_end(&outgoing) => {}
            () = sleep_until(*deadline) => {}
            () = wait_until_set(&mut stop) => {}
        }
        let mut report = self.outbox.finish(&outgoing);
        report.receipt = Some(number);
        self.metrics.command(report.result);
        let result = serde_json::to_vec(&report).unwrap_or_default();
        let _ = done.send(report);
        if let Err(error) = store.finish_command((log, number), &entry, &result).await {
            self.storage_refusal(&error);
        }
    }

    /// Writes the receipt. Returns its store and its number, and the bytes of the command.
    async fn record(
        &self,
        admitted: &Admitted,
    ) -> Result<(&PrivateStore, u64, Vec<u8>), CommandRefusal> {
        let Admitted { sender, order: Order { permit, value, message }, id, key, .. } = admitted;
        let mut entry = CommandEntry::default();
        entry.id.clone_from(id);
        entry.name.clone_from(&message.name);
        entry.value.clone_from(value);
        entry.key = sender.key.to_string();
        let mut salt = [0; 16];
        rand::fill(&mut salt).map_err(|_| CommandRefusal::Storage)?;
        let receipt = Receipt {
            number: 0,
            time: permit.time,
            grant: permit.grant,
            reader: permit.account,
            device: permit.log.device,
            stream: entry.digest(),
            first: 0,
            last: 0,
            action: Actions::COMMAND,
            purpose: permit.purpose,
            salt,
        };
        let store = self.store().await?;
        let bytes = serde_json::to_vec(&entry).unwrap_or_default();
        let number = store.append_command((permit.log, receipt), *key, bytes.clone()).await;
        Ok((store, number.map_err(|error| self.storage_refusal(&error))?, bytes))
    }

    /// Waits for the last progress. A command that is no longer allowed does not leave, and gets no
    /// answer.
    async fn await_end(&self, outgoing: &Outgoing) {
        let mut progress = outgoing.progress.subscribe();
        let is_last = |progress: &Progress| progress.is_last(&outgoing.message);
        let mut arrived = pin!(async move {
            let _ = progress.wait_for(|it| is_last(it) || it.has_arrived()).await;
            progress
        });
        let mut progress = tokio::select! {
            progress = &mut arrived => progress,
            refusal = self.await_refusal(outgoing) => {
                outgoing.refuse(refusal);
                return drop(arrived.await);
            }
        };
        tokio::select! {
            _ = timeout(ANSWER_TIME, progress.wait_for(is_last).map(drop)) => {}
            _ = self.await_refusal(outgoing) => {}
        }
    }

    async fn await_refusal(&self, outgoing: &Outgoing) -> CommandRefusal {
        let mut states = self.follower.changes();
        let mut files = self.devices.command_changes();
        loop {
            if let Err(refusal) = self.check_again(outgoing) {
                return refusal;
            }
            tokio::select! {
                _ = states.changed() => {}
                _ = files.changed() => {}
            }
        }
    }

    pub(super) fn check_again(&self, outgoing: &Outgoing) -> Result<(), CommandRefusal> {
        let order = self.order(&outgoing.sender, &outgoing.command)?;
        let is_same = (order.permit.log, &order.message) == (outgoing.log, &outgoing.message);
        if is_same { Ok(()) } else { Err(CommandRefusal::Redefined) }
    }
}

/// Returns the entry and the result of a stored command. `None` for a damaged record.
pub(super) fn decode(stored: &StoredCommand) -> Option<(CommandEntry, CommandReport)> {
    let mut report = serde_json::from_slice(&stored.result).unwrap_or_else(|_| interrupted());
    report.receipt = Some(stored.number);
    Some((serde_json::from_slice(&stored.command).ok()?, report))
}

pub(super) fn interrupted() -> CommandReport {
    let cause = "the gateway stopped while the command was open, and does not send it again";
    CommandReport::failure(CommandResult::Open, CommandCode::Interrupted, cause)
        .with_next("check the device")
}
