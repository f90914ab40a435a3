//! Signed requests: checks signature and challenge, and serves the query.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use weft_client::host::commands::{Challenge, CommandLogPage, CommandQuery, SignedCommandRequest};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    keys::HostVerifier,
};
use weft_sealed::access::{ReceiptLog, Response};

use super::{CommandRefusal, Commands, Sender, dispatch::decode};
use crate::device::parse_address;

impl Commands {
    pub(crate) fn challenge(&self) -> Challenge {
        self.challenges.issue()
    }

    /// Returns the answer to a signed request. That to a command is a report, also after a refusal.
    pub(crate) async fn handle_request(
        self: &Arc<Self>,
        bytes: &[u8],
        is_confidential: bool,
    ) -> Result<Value, CommandRefusal> {
        let invalid = |cause: String| CommandRefusal::Invalid(format!("invalid request: {cause}"));
        let signed =
            SignedCommandRequest::from_bytes(bytes).map_err(|it| invalid(it.to_string()))?;
        let (request, key) = signed.open(&HostVerifier).map_err(invalid)?;
        let stamp = self.challenges.redeem(&request.challenge).ok_or(CommandRefusal::Challenge)?;
        let sender =
            Sender { account: Address::of(request.account), key, grant: None, is_hosted: false };
        Ok(match request.query {
            CommandQuery::Send(command) => {
                json!(self.accept_at(sender, command, stamp).await.report.await)
            }
            CommandQuery::List { device } => {
                json!(self.decide_fresh(&sender, || self.list(&sender, &device)).await?)
            }
            CommandQuery::Log { device, from } => {
                json!(self.log_page(&sender, &device, from).await?)
            }
            CommandQuery::Token { .. } if !is_confidential => return Err(CommandRefusal::Insecure),
            CommandQuery::Token { grant } => {
                json!(self.issue_token(Sender { grant: Some(grant), ..sender }).await?)
            }
            _ => return Err(invalid("the query is unknown".to_owned())),
        })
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
        let log = ReceiptLog { device: address?, owner: sender.account };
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
