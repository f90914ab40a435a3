//! Missing public keys: the node fetches a key from its peers, or takes it from a client.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_core::{
    address::Address,
    digest::KeyId,
    keys::PublicKey,
    machine::{Archive, Input},
};

use super::Api;
use crate::api::http::problem::{ApiResult, Problem};

/// Longest wait for a key from peers: three attempts, and less than clients retry `unknown_key`.
const FETCH_WAIT: Duration = Duration::from_secs(2);

/// Interval of reads while a request waits for a key.
const POLL: Duration = Duration::from_millis(20);

impl Api {
    /// Number of keys that the ledger needs and this node lacks.
    pub(crate) fn missing_keys(&self) -> u64 {
        self.submitter.status.borrow().missing_keys
    }

    /// Asks the peers for a key that the ledger needs and this node lacks, and waits briefly.
    pub(crate) async fn fetch_key(&self, id: KeyId) -> ApiResult<()> {
        if self.missing_keys() > 0
            && !self.status.borrow().peers.is_empty()
            && self.read(move |store| Archive::new(store).lacks_key(&id)).await?
        {
            self.await_key(Input::key_needed(id), id, FETCH_WAIT).await?;
        }
        Ok(())
    }

    /// Stores a key if the ledger refers to it for `account`. Returns whether the node has the key.
    pub(crate) async fn accept_key(&self, account: Address, key: PublicKey) -> ApiResult<bool> {
        let id = key.id();
        if self.has_key(id).await? {
            return Ok(true);
        }
        self.whole_ledger()?;
        if !self.read(move |store| Archive::new(store).refers_to_key(&account, &id)).await? {
            return Ok(false);
        }
        let patience = self.submitter.patience;
        let is_stored = self.await_key(Input::key_supplied(key), id, patience).await?;
        if is_stored { Ok(true) } else { Err(Problem::busy("the key was not stored in time")) }
    }

    /// Passes `input` to the machine. Returns whether the store has key `id` within `patience`.
    async fn await_key(&self, input: Input, id: KeyId, patience: Duration) -> ApiResult<bool> {
        let queue = self.queue.clone();
        let until = Instant::now() + patience;
        let bytes = weft_core::ingest::input_bytes(&input);
        // On a blocking thread, because a full queue makes the caller wait.
        self.read(move |_| queue.put([(input, bytes)])).await?.map_err(|_| Problem::stopping())?;
        while Instant::now() < until {
            sleep(POLL).await;
            if self.has_key(id).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn has_key(&self, id: KeyId) -> ApiResult<bool> {
        self.read(move |store| store.key(&id).is_some()).await
    }
}
