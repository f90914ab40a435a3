//! Hosted commands: the commands of a site's guests, and the access log for its owner.
//!
//! Invariant: the host only authenticates. The rights decide each command, as with a command token.

use std::sync::{Arc, Weak};

use weft_api::commands::{Command, CommandEntry, CommandReport, CommandResult};
use weft_core::{address::Address, digest::BodyId};
use weft_sealed::access::{Receipt, ReceiptLog};

use super::{Commands, Sender, dispatch::decode};

/// Access to the commands of a gateway that keeps no store open. An error is its cause as text.
#[derive(Clone)]
pub struct CommandHandle(pub(crate) Weak<Commands>);

/// A sender that the host has authenticated.
#[derive(Clone, Copy, Debug)]
pub struct HostedSender {
    /// The receiver of the Grant, with its first key.
    pub account: Address,
    /// The only Grant that counts.
    pub grant: BodyId,
}

/// A read or a command in the log of a device.
pub struct LoggedAccess {
    /// The access receipt.
    pub receipt: Receipt,
    /// `None` for a read.
    pub command: Option<(CommandEntry, CommandResult)>,
}

impl CommandHandle {
    /// The names of the commands of `device` that `sender` may send now.
    pub async fn allowed(&self, sender: HostedSender, device: &str) -> Vec<String> {
        let Ok(commands) = self.running() else { return Vec::new() };
        let sender = sender.into();
        let listed = commands.decide_fresh(&sender, || commands.list(&sender, device)).await;
        listed.into_iter().flatten().map(|command| command.name).collect()
    }

    /// Sends a command. A refusal is a report too.
    pub async fn send(
        &self,
        sender: HostedSender,
        command: Command,
    ) -> Result<CommandReport, String> {
        // Reads the ledger again if the gateway does not know a new Grant yet.
        self.allowed(sender, &command.device).await;
        let ticket = self.running()?.accept(sender.into(), command).await;
        Ok(ticket.report.await)
    }

    /// The newest `count` entries in the log of `device` under `owner`, the oldest first.
    pub async fn newest_accesses(
        &self,
        device: Address,
        owner: Address,
        count: u64,
    ) -> Result<Vec<LoggedAccess>, String> {
        let commands = self.running()?;
        let mut accesses = Vec::new();
        if !commands.chunks.exists() {
            return Ok(accesses);
        }
        let store = commands.store().await.map_err(|refusal| refusal.detail())?;
        let log = ReceiptLog { device, owner };
        let end = store.command_page(log, u64::MAX).await.map_err(|error| error.to_string())?.end;
        let mut from = end.saturating_sub(count);
        while from < end {
            let page = store.command_page(log, from).await.map_err(|error| error.to_string())?;
            for (receipt, _) in page.receipts.receipts {
                let stored = page.commands.iter().find(|it| it.number == receipt.number);
                let command = stored.and_then(decode).map(|(entry, report)| (entry, report.result));
                accesses.push(LoggedAccess { receipt, command });
            }
            from = page.next.max(from + 1);
        }
        Ok(accesses)
    }

    fn running(&self) -> Result<Arc<Commands>, String> {
        self.0.upgrade().ok_or_else(|| "the gateway has stopped; retry after its start".to_owned())
    }
}

impl From<HostedSender> for Sender {
    fn from(HostedSender { account, grant }: HostedSender) -> Self {
        Self { account, key: account.first_key(), grant: Some(grant), is_hosted: true }
    }
}
