//! Kept poster: the key and the poster that one post of a client leaves to the next.
//!
//! Invariant: each call still opens and locks `KEYFILE.next`, and asks the node for the account.
//! So other programs and machines can use or replace the key between two calls.

use std::sync::Arc;

use weft_client::host::{Attach, Poster};
use weft_core::{address::Address, keys::Sign as _, units::Sequence};
use weft_durable::FileStamp;
use weft_keys::Key;

use super::Client;
use crate::{
    Error,
    account::{Account, named_or_default_key},
    key_source,
    session::key_check::require_in_force,
};

pub(super) struct KeptPoster {
    pub(super) poster: Poster,
    key: Arc<Key>,
    address: Address,
    /// Version of the key file; `None` for a key outside of a file.
    stamp: Option<FileStamp>,
}

impl KeptPoster {
    /// Locks the account of `client`. Returns `kept` if it is still valid, or else a new poster.
    pub(super) async fn lock(
        client: &Client,
        kept: Option<Self>,
    ) -> Result<(Account, Self), Error> {
        let path = named_or_default_key(client.key(), client.notes)?;
        let stamp = FileStamp::of(&path);
        let kept = kept.filter(|kept| kept.stamp == stamp);
        let key = match &kept {
            Some(kept) => Arc::clone(&kept.key),
            None => key_source::open(&path)?,
        };
        let mut account = Account::lock_opened(&path, Arc::clone(&key), client.notes).await?;
        let address = account.address();
        if let Some(kept) = kept.filter(|kept| kept.address == address)
            && kept.catch_up().await?
        {
            account.prepare(&kept.poster).await?;
            return Ok((account, kept));
        }
        let poster = account.poster(client.node.clone(), Attach::Here).await?;
        require_in_force(&client.node, &poster.address(), key.public_key().id()).await?;
        Ok((account, Self { poster, key, address, stamp }))
    }

    /// Skips the sequences of other machines. Returns whether the key still signs for the account.
    async fn catch_up(&self) -> Result<bool, Error> {
        let known = self.poster.node().account(&self.poster.address()).await?;
        let next = Sequence(known.next);
        self.poster.count_from(next).await;
        Ok(!next.registers() && known.ledger.key == self.key.public_key().id().to_string())
    }
}
