//! Internal operations of an account: payments, key, statements, and proofs.

use std::{path::Path, time::Duration};

use weft_api::{
    Attach, machine_time,
    statement::{Statement, StatementEntry, StatementQuery},
};
use weft_core::{codec::Encode as _, digest::KeyId, keys::Sign as _};
use weft_keys::Location;
use weft_readings::trusted;
use weft_text::ids::ShortId;

use super::Internal;
use crate::{
    Applied, Error, Transfer,
    account::{Account, address_of},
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

impl Internal<'_> {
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
        let id = IdKind::Transaction.resolve(id, &self.client.node).await?;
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
