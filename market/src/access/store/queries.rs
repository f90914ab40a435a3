//! Queries in the store: the secrets of query tokens, and receipts that cover many queries.
//!
//! A dashboard repeats its query every few seconds, and each answer has new chunks. So the receipt
//! of a query has no last chunk, and covers the queries of its reader for a period.
//!
//! Invariant: a receipt covers further queries only once it is on disk.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::try_join_all;
use weft_core::{address::Address, codec::Encode as _, device::AccountRef, time::Time};

use super::{PrivateStore, Records, single, split_array};
use crate::{
    access::{Receipt, permit::Permit, random},
    store::{Store, StoreError, Table, WriteBatch},
};

const SECRET: u8 = b'k';

/// Maximum number of remembered receipts. A query writes a forgotten one again.
const RECENT_MAX: usize = 65_536;

/// Time and first chunk of the newest receipt of a query, by stream, reader and Grant.
#[derive(Default)]
pub(super) struct RecentReceipts(BTreeMap<Vec<u8>, (Time, u64)>);

impl PrivateStore {
    /// Ends all query tokens of a store that no gateway uses. Blocks.
    #[doc(hidden)]
    pub fn end_query_tokens(store: Arc<dyn Store>) -> Result<(), StoreError> {
        let records = Records(store);
        let mut writes = WriteBatch::default();
        for (key, _) in records.all(SECRET)? {
            writes.remove(Table::Single, &single(SECRET, &key));
        }
        records.0.write(&writes)
    }

    /// Returns the secret of the tokens of `account` for `device`, if there are any.
    pub(in crate::access) async fn token_secret(
        &self,
        account: Address,
        device: AccountRef,
    ) -> Result<Option<[u8; 32]>, StoreError> {
        let key = secret_key(account, device);
        let found = self.records.query(move |records| records.0.read(Table::Single, &key)).await?;
        found.map(|value| Ok(split_array(&value, "the secret of a token")?.0)).transpose()
    }

    /// Returns the secret for a new token. A secret that `replaces` the old one ends its tokens.
    pub(in crate::access) async fn issuing_secret(
        &self,
        account: Address,
        device: AccountRef,
        replaces: bool,
    ) -> Result<[u8; 32], StoreError> {
        let _issuing = self.issuing.lock().await;
        if !replaces && let Some(secret) = self.token_secret(account, device).await? {
            return Ok(secret);
        }
        let secret = random::<32>();
        let mut writes = WriteBatch::default();
        writes.put(Table::Single, &secret_key(account, device), secret.to_vec());
        self.writer.write(writes).await.map(|()| secret)
    }

    /// Returns after a receipt on disk covers each stream from the given chunk on.
    pub(in crate::access) async fn cover_queries(
        &self,
        mut releases: Vec<(Permit, u64)>,
    ) -> Result<(), StoreError> {
        // Held during the sync, so that the panels of one dashboard share a receipt.
        let mut recent = self.recent_receipts.lock().await;
        releases.retain(|(permit, first)| !recent.covers(permit, *first));
        let append = |(permit, first): &(Permit, u64)| {
            self.append_receipt(permit.clone(), *first, Receipt::OPEN_END)
        };
        let appends = Vec::from_iter(releases.iter().map(append));
        try_join_all(appends).await?;
        for (permit, first) in &releases {
            recent.insert(permit, *first);
        }
        Ok(())
    }
}

impl RecentReceipts {
    fn covers(&self, permit: &Permit, first: u64) -> bool {
        self.0.get(&reader_key(permit)).is_some_and(|(time, from)| {
            *from <= first && permit.time().since(*time) < Receipt::QUERY_PERIOD
        })
    }

    fn insert(&mut self, permit: &Permit, first: u64) {
        if self.0.len() >= RECENT_MAX {
            self.0.clear();
        }
        self.0.insert(reader_key(permit), (permit.time(), first));
    }
}

fn reader_key(permit: &Permit) -> Vec<u8> {
    let (reader, grant) = permit.reader();
    let grant = grant.map(|grant| grant.to_bytes()).unwrap_or_default();
    [permit.stream().key(), reader.to_bytes(), grant].concat()
}

fn secret_key(account: Address, device: AccountRef) -> Vec<u8> {
    single(SECRET, &[device.to_bytes(), account.to_bytes()].concat())
}
