//! Shared key: a command that runs for long locks its key only while it signs one body.
//!
//! Invariant: the next sequence is read after the lock is taken, and stored before its release.

use std::sync::Arc;

use tokio::{sync::Mutex, time::sleep};
use weft_client::host::{Poster, market::SealGuard};
use weft_core::tx::{Payload, SealedBody};
use weft_market::drive::{LedgerError, LedgerFuture};

use super::funds::Funds;
use crate::{
    Error, ErrorKind, Notes,
    account::{Account, lock::LOCK_PAUSE},
};

/// Tries after which a note explains the wait.
const QUIET_TRIES: u64 = 500;

/// The account of a market command, which checks the funds and locks the key for each signature.
pub struct SharedKey {
    state: Mutex<KeyState>,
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
    /// The key stays locked until [`Self::share`].
    pub fn new(account: Account, poster: Arc<Poster>, funds: Funds, notes: Notes) -> Self {
        Self { state: Mutex::new(KeyState { account, is_shared: false }), poster, funds, notes }
    }

    /// Lets other commands use the key. A registration must be final before: it stores no sequence.
    pub async fn share(&self) -> Result<(), Error> {
        let mut state = self.state.lock().await;
        state.is_shared = true;
        state.account.remember(&self.poster).await?;
        state.account.unlock()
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
}

impl SealGuard for SharedKey {
    fn guard<'a>(
        &'a self,
        payload: &'a Payload,
        seal: LedgerFuture<'a, SealedBody>,
    ) -> LedgerFuture<'a, SealedBody> {
        Box::pin(async move {
            self.funds.check(payload).await?;
            let KeyState { account, is_shared } = &mut *self.state.lock().await;
            if *is_shared {
                self.lock(account).await?;
            }
            let sealed = seal.await;
            let stored = account.remember(&self.poster).await;
            if *is_shared {
                account.unlock()?;
            }
            stored?;
            sealed
        })
    }
}

impl From<Error> for LedgerError {
    /// The codes are those from which the market commands derive the next step.
    fn from(failure: Error) -> Self {
        let cause = failure.cause().to_owned();
        match failure.kind() {
            ErrorKind::Unreachable => Self::Passing { cause, retry_after: None },
            ErrorKind::Refused => Self::Refused { code: "insufficient".to_owned(), cause },
            _ => Self::Refused { code: "client".to_owned(), cause },
        }
    }
}
