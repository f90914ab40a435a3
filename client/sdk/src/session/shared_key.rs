//! Shared key: a command that runs for long locks its key only while it signs one body.
//!
//! Invariant: the next sequence is read after the lock is taken, and stored before its release.
//! Each body other than a batch is a [`Change`]; the seller's store keeps the batches.

use std::{collections::VecDeque, path::Path, sync::Arc};

use futures_util::future::BoxFuture;
use parking_lot::MutexGuard;
use tokio::{sync::Mutex, time::sleep};
use weft_api::{Attach, NodeClient, Poster};
use weft_core::{
    digest::BodyId,
    tx::{Payload, SealedBody},
    units::{Amount, Sequence},
};
use weft_sealed::ledger_error::{FailedBody, LedgerError, LedgerFuture};
use weft_site_api::changes::{Order, Signed};
use weft_trade::{
    MarketAccount,
    buy::StreamPurchase,
    ledger::{HttpLedger, INVALID_CALL, LOCAL_FAILURE, SealGuard},
};

use super::{
    change::{Change, signed_before},
    funds::Funds,
    once::resumable,
    unanswered::{self, Stake},
};
use crate::{
    ChangeResult, Error, ErrorKind, Notes,
    account::{Account, lock::LOCK_PAUSE},
};

/// Tries after which a note explains the wait.
const QUIET_TRIES: u64 = 500;

/// Changes in flight. Beyond, the ledger interface follows the oldest one without the journal.
const CHANGES_MAX: usize = 1_024;

type SharedChange = Arc<Mutex<Change>>;

/// The account of a market command, which checks the funds and locks the key for each signature.
pub(crate) struct SharedKey {
    state: Mutex<KeyState>,
    changes: parking_lot::Mutex<VecDeque<(BodyId, SharedChange)>>,
    poster: Arc<Poster>,
    funds: Funds,
    notes: Notes,
}

struct KeyState {
    account: Account,
    /// Whether the lock is released between signatures.
    is_shared: bool,
}

impl SharedKey {
    /// Locks `key`, or else the default key file, and connects its account to `node`.
    pub(crate) async fn open(
        key: Option<&Path>,
        node: &NodeClient,
        notes: Notes,
    ) -> Result<(Arc<Self>, MarketAccount), Error> {
        let mut account = Account::lock(key, notes).await?;
        let poster = Arc::new(account.poster(node.clone(), Attach::Here).await?);
        let key = account.signer();
        let key_stem = account.stem().to_owned();
        let is_of_site = account.is_of_site();
        let shared = Arc::new(Self {
            funds: Funds::new(node, account.address(), notes),
            state: Mutex::new(KeyState { account, is_shared: false }),
            changes: parking_lot::Mutex::default(),
            poster: poster.clone(),
            notes,
        });
        let lock: Arc<dyn SealGuard> = shared.clone();
        let ledger = Arc::new(HttpLedger::open(node.clone(), poster).await?.guarded(lock.clone()));
        Ok((shared, MarketAccount { key, lock, ledger, key_stem, is_of_site }))
    }

    /// Continues an unanswered call with these `terms`. The key must not be shared yet.
    pub(crate) async fn resume(&self, terms: &str) -> Result<(), Error> {
        let state = self.state.lock().await;
        unanswered::resume(&state.account, &self.poster, terms, Stake::Money).await
    }

    async fn lock(&self, account: &mut Account) -> Result<(), Error> {
        let mut tries = 0;
        while !account.try_lock(&self.poster).await? {
            tries += 1;
            if tries == QUIET_TRIES {
                self.notes.note("waiting for another command that uses this key");
            }
            sleep(LOCK_PAUSE).await;
        }
        Ok(())
    }

    /// Lets the site sign, or else awaits `seal`.
    async fn sign(
        &self,
        account: &Account,
        payload: &Payload,
        seal: LedgerFuture<'_, SealedBody>,
    ) -> Result<Signed, LedgerError> {
        if let Some(signed) =
            signed_before(account, &self.poster, payload).map_err(|it| local(&it))?
        {
            return Ok(signed);
        }
        let expires = matches!(payload, Payload::ChannelTopUp(more) if more.amount > Amount::ZERO);
        let order = Order { lasting: !expires, ..Order::new(payload.clone()) };
        if let Some(signed) = account.order(&self.poster, order).await.map_err(|it| local(&it))? {
            // A seller reads from its poster how far it has signed.
            self.poster.count_from(Sequence(signed.sealed.body.sequence.0 + 1)).await;
            return Ok(signed);
        }
        // Without an answer, the ledger refuses a sequence that another signer has used.
        if account.is_of_site()
            && let Ok(known) = self.poster.node().account(&self.poster.address()).await
        {
            self.poster.count_from(Sequence(known.next)).await;
        }
        Ok(seal.await?.into())
    }

    async fn seal(
        &self,
        account: &mut Account,
        payload: &Payload,
        seal: LedgerFuture<'_, SealedBody>,
    ) -> Result<SealedBody, LedgerError> {
        let signed = self.sign(account, payload, seal).await?;
        let sealed = signed.sealed.clone();
        if payload.reading().is_some() || payload.bundle().is_some() {
            account.remember(&self.poster).await.map_err(|it| refusal(&it))?;
            return Ok(sealed);
        }
        let change = Change::store(account, &self.poster, signed).await;
        let change = change.map_err(|error| local(&error))?;
        let mut changes = self.changes();
        changes.truncate(CHANGES_MAX - 1);
        changes.push_front((change.body(), Arc::new(Mutex::new(change))));
        Ok(sealed)
    }

    fn changes(&self) -> MutexGuard<'_, VecDeque<(BodyId, SharedChange)>> {
        self.changes.lock()
    }

    fn find(&self, body: BodyId) -> Option<SharedChange> {
        self.changes().iter().find(|(id, _)| *id == body).map(|(_, change)| change.clone())
    }

    /// Converts the error of a change. Sellers and buyers wait on for a late body, unless the
    /// caller has set a timeout.
    fn convert(&self, body: BodyId, error: &Error) -> LedgerError {
        let code = error.code().unwrap_or("client");
        let cause = error.cause().to_owned();
        let failed = match error.body().zip(error.result()) {
            Some((body, ChangeResult::Open)) => Some(FailedBody::Open(body)),
            Some((body, ChangeResult::Refused)) => Some(FailedBody::Refused(body)),
            _ => None,
        };
        if code == "late" && self.poster.node().outcome_timeout().is_none() {
            return LedgerError::Passing { cause, retry_after: None, body: failed };
        }
        self.changes().retain(|(id, _)| *id != body);
        LedgerError::Refused { code: code.to_owned(), cause, body: failed }
    }
}

/// Converts a failure on this machine, before which nothing was sent.
fn local(error: &Error) -> LedgerError {
    if error.kind() == ErrorKind::Unreachable {
        return LedgerError::passing(error.cause());
    }
    let code = if error.kind() == ErrorKind::Usage { INVALID_CALL } else { LOCAL_FAILURE };
    LedgerError::refused(code, error.to_string())
}

/// The codes are those from which the market commands derive the next step.
fn refusal(error: &Error) -> LedgerError {
    let cause = error.cause().to_owned();
    match error.kind() {
        ErrorKind::Unreachable => LedgerError::passing(cause),
        // Only the check of the funds knows where this account can get money.
        ErrorKind::Refused => {
            let advice = error.next_step().map(|next| format!("; {next}"));
            let cause = cause + &advice.unwrap_or_default();
            LedgerError::refused("insufficient", cause)
        }
        _ => LedgerError::refused("client", cause),
    }
}

impl SealGuard for SharedKey {
    fn guard<'a>(
        &'a self,
        payload: &'a Payload,
        seal: LedgerFuture<'a, SealedBody>,
    ) -> LedgerFuture<'a, SealedBody> {
        Box::pin(async move {
            self.funds.check(payload).await.map_err(|it| refusal(&it))?;
            let KeyState { account, is_shared } = &mut *self.state.lock().await;
            if *is_shared {
                self.lock(account).await.map_err(|it| refusal(&it))?;
            }
            let sealed = self.seal(account, payload, seal).await;
            if *is_shared {
                account.unlock().map_err(|it| refusal(&it))?;
            }
            sealed
        })
    }

    fn send(&self, body: BodyId) -> Option<LedgerFuture<'_, ()>> {
        let change = self.find(body)?;
        Some(Box::pin(async move {
            let sent = change.lock().await.send(&self.poster).await;
            sent.map_err(|error| self.convert(body, &error))
        }))
    }

    fn finish(&self, body: BodyId) -> Option<LedgerFuture<'_, u64>> {
        let change = self.find(body)?;
        Some(Box::pin(async move {
            let applied = change.lock().await.settle(&self.poster).await;
            let applied = applied.map_err(|error| self.convert(body, &error))?;
            self.changes().retain(|(id, _)| *id != body);
            Ok(applied.commit)
        }))
    }

    /// A registration must be final before this call, because it stores no sequence.
    fn share(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let mut state = self.state.lock().await;
            state.is_shared = true;
            state.account.remember(&self.poster).await?;
            state.account.unlock()
        })
    }

    fn track_opening<'a>(
        &self,
        opening: BoxFuture<'a, Result<StreamPurchase, Error>>,
    ) -> BoxFuture<'a, Result<StreamPurchase, Error>> {
        Box::pin(resumable(opening))
    }
}
