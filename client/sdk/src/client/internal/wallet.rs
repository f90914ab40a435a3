//! Internal operations of an account: balance, payments, key, statements, and proofs.

use std::{collections::VecDeque, path::Path, time::Duration};

use serde::Serialize;
use weft_api::{
    self as host, Attach,
    locks::AccountLocks,
    machine_time,
    statement::{Statement, StatementEntry, StatementQuery},
};
use weft_core::{
    codec::Encode as _,
    digest::{KeyId, TxId},
    keys::Sign as _,
    time::Span,
};
use weft_keys::Location;
use weft_readings::trusted;
use weft_text::ids::ShortId;

use super::Internal;
use crate::{
    Applied, Error, Transfer,
    account::{Account, address_of, report_open},
    devices::resolver,
    ids::IdKind,
    query::proof,
    session::{
        change, expiry,
        journal::Journal,
        key_check::{OwnAccount, is_in_force, require_in_force},
        last_commit, unanswered,
    },
};

/// Periods before now in which the newest entries are searched first, in hours.
const RECENT_HOURS: [u64; 3] = [1, 24, 32 * 24];

/// A refusal for the key uses no sequence, so the body takes effect if that key returns.
const RETURNING_KEY: &str = "warning: if this key was in force before, anybody can submit its \
                             refused transactions again, and readings can count twice; a key from \
                             `weft key new` avoids that";

/// A key that is in force.
pub struct Rotation {
    pub address: String,
    pub key: KeyId,
    /// `None` if only the ledger shows the change, as after an earlier call.
    pub applied: Option<Applied>,
}

/// An account as of the last commit.
#[derive(Serialize)]
pub struct Balance {
    #[serde(flatten)]
    pub account: host::Account,
    pub locked: AccountLocks,
}

impl Internal<'_> {
    /// The balance and the locks of [`Self::selected_account`].
    pub async fn balance(&self, named: Option<&str>) -> Result<Balance, Error> {
        let node = &self.client.node;
        let account = node.account(&self.selected_account(named).await?).await?;
        if named.is_none() {
            self.report_open().await?;
        }
        let locked = node.locks(&account.address).await?;
        Ok(Balance { account, locked })
    }

    /// Notes each body that earlier calls with the key have left open.
    pub async fn report_open(&self) -> Result<(), Error> {
        report_open(self.client.key(), &self.client.node, self.client.notes).await
    }

    /// As [`Client::send`](crate::Client::send), but returns once a node has stored the payment.
    pub async fn submit_payment(&self, transfer: &Transfer) -> Result<Applied, Error> {
        self.client.pay(transfer, false).await
    }

    /// Replaces the key of the account by that in `file`. The file that links the new key to the
    /// account is on disk before the transaction is sent, so no active key is unusable.
    pub async fn rotate(&self, file: &Path) -> Result<Rotation, Error> {
        if self.client.key().is_some_and(|key| Location::of(key) == Location::Site) {
            return Err(Error::usage("the site keeps this key, and could not sign with a new one")
                .next("run `weft renew BACKUP` on the site's machine"));
        }
        let node = &self.client.node;
        let notes = self.client.notes;
        let _turn = self.client.posts.lock().await;
        let mut account = Account::lock(self.client.key(), notes).await?;
        let mut next = account.successor(file, notes)?;
        let kind = node.kind().await?;
        let key = next.key().public_key().id();
        let rotation = Rotation { address: next.address().text(kind), key, applied: None };
        // An earlier call may have rotated without learning its result. The old key would then fail
        // the check below.
        if is_in_force(&next, node, kind).await? {
            next.keep_address(file, kind)?;
            return Ok(rotation);
        }
        let current = account.key().public_key().id();
        require_in_force(node, &rotation.address, current).await?;
        // After an earlier try, the rotation can still be on its way.
        let is_repeated = next.key().signs_for() == next.address();
        if !is_repeated && let Some(own) = OwnAccount::find(&next, node, kind).await? {
            return Err(own.refusal());
        }
        if is_repeated {
            notes.note(RETURNING_KEY);
        }
        let beacon = last_commit(node).await;
        let expires = expiry(node).await;
        let poster = account.poster(node.clone(), Attach::Here).await?;
        if poster.next_sequence().await.registers() {
            let cause = "the account has no transactions yet; the first one must be signed with \
                         its first key";
            return Err(Error::usage(cause)
                .next("run `weft post` or `weft send` with the current key first"));
        }
        next.keep_address(file, kind)?;
        // Before the rotation, so that the new key is never in force without the ids that are paid.
        Journal::of(account.stem(), &poster).copy_to(&Journal::of(next.stem(), &poster))?;
        unanswered::copy_files(account.stem(), next.stem())?;
        let sealed = poster.seal_draft(|builder, sequence| {
            let draft = builder.rotation(sequence, next.key())?;
            Ok(draft.time(machine_time()).beacon(beacon).expires(expires))
        });
        let sealed = sealed.await?;
        // Commands with the new key continue with this sequence number at any node.
        next.remember(&poster).await?;
        match change::apply(&mut account, &poster, sealed.into()).await {
            Ok(applied) => Ok(Rotation { applied: Some(applied), ..rotation }),
            Err(_) if is_in_force(&next, node, kind).await.unwrap_or(false) => Ok(rotation),
            Err(error) => Err(explain(error)),
        }
    }

    /// Passes each entry of `query` to `visit`. Returns the rest of the whole statement.
    pub async fn scan_statement<E: From<Error>>(
        &self,
        address: &str,
        mut query: StatementQuery,
        mut visit: impl FnMut(StatementEntry) -> Result<(), E>,
    ) -> Result<Statement, E> {
        let mut whole: Option<Statement> = None;
        let customer = self.node_of_customer().await?;
        let node = customer.as_ref().map_or(&self.client.node, |(node, _)| node);
        loop {
            let mut page = node.statement(address, &query).await.map_err(Error::from)?;
            page.entries.drain(..).try_for_each(&mut visit)?;
            let closing = page.closing;
            query.after = page.next.take();
            let whole = whole.get_or_insert(page);
            whole.closing = closing;
            if query.after.is_none() {
                return Ok(whole.clone());
            }
        }
    }

    /// The newest `count` entries that `selects` accepts, oldest first.
    pub async fn newest_entries(
        &self,
        address: &str,
        count: usize,
        selects: impl Fn(&StatementEntry) -> bool,
    ) -> Result<VecDeque<StatementEntry>, Error> {
        let recent =
            RECENT_HOURS.map(|hours| Some(machine_time().before(Span::from_secs(hours * 3_600))));
        let mut found = VecDeque::new();
        for since in recent.into_iter().chain([None]) {
            let mut query = StatementQuery::default();
            query.since = since;
            found.clear();
            let keep = |entry| {
                found.extend(Some(entry).filter(&selects));
                found.drain(..found.len().saturating_sub(count));
                Ok::<_, Error>(())
            };
            if self.scan_statement(address, query, keep).await?.pruned_before.is_some()
                || found.len() == count
            {
                break;
            }
        }
        Ok(found)
    }

    /// The address of an address, a label or a device.
    pub async fn account(&self, text: &str) -> Result<String, Error> {
        resolver::account(&self.client.node, text, self.client.key()).await
    }

    /// The address of `named`, or else of the key's account. Creates no key.
    pub async fn selected_account(&self, named: Option<&str>) -> Result<String, Error> {
        match named {
            Some(name) => self.account(name).await,
            None => Ok(address_of(self.client.key())?.text(self.client.node.kind().await?)),
        }
    }

    /// Completes the id of a transaction.
    pub async fn transaction_id(&self, id: &ShortId) -> Result<TxId, Error> {
        IdKind::Transaction.resolve(id, &self.client.node).await
    }

    /// The epoch of the committee in `file`, or else of the trusted one; 0 for the genesis.
    pub async fn trusted_epoch(&self, file: Option<&Path>) -> Result<u32, Error> {
        let trust = trusted::select(&self.client.node, file).await?;
        Ok(trust.map_or(0, |trust| trust.config.number))
    }

    /// The encoded proof of a transaction, for a verifier that trusts the committee of `epoch`.
    pub async fn proof(
        &self,
        id: &ShortId,
        epoch: u32,
        patience: Duration,
    ) -> Result<Vec<u8>, Error> {
        let id = self.transaction_id(id).await?;
        let customer = self.node_of_customer().await?;
        let node = customer.as_ref().map_or(&self.client.node, |(node, _)| node);
        Ok(proof::fetch(node, id, epoch, patience).await?.to_bytes())
    }
}

/// Adds that a repeat is safe, since a rotation without an answer can still take effect.
fn explain(error: Error) -> Error {
    let repeat = "keep both keys, and repeat this command";
    let next = error.next_step().map_or(repeat.to_owned(), |step| format!("{repeat}; {step}"));
    error.next(next)
}
