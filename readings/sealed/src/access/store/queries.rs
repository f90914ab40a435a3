//! Queries in the store: the secrets of query tokens, and receipts that cover many queries.
//!
//! A dashboard repeats its query every few seconds, and each answer has new chunks. So the receipt
//! of a query has no last chunk, and covers the queries of its reader for a period. The receipt of
//! a copy names chunks in advance.
//!
//! Invariant: a receipt covers further queries only once it is on disk.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use bytes::Bytes;
use futures_util::future::try_join_all;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    device::AccountRef,
    time::Time,
};

use super::{PackedStore, PrivateStore, Records, single, split_array};
use crate::{
    access::{Receipt, TokenGroup, permit::Permit, random},
    store::{Store, StoreError, Table, WriteBatch},
};

const SECRET: u8 = b'k';

/// Maximum number of remembered receipts. A query writes a forgotten one again.
const RECENT_MAX: usize = 65_536;

/// Number of the later chunks that the receipt of a copy also covers. Each receipt costs the owner
/// a signed root. With a period, those roots would cost more than the readings of a slow sensor.
const COPY_CHUNKS_AHEAD: u64 = 255;

/// The newest receipts that cover later reads, by stream, reader and Grant.
#[derive(Default)]
pub(super) struct RecentReceipts {
    /// Time and first chunk.
    queries: BTreeMap<Vec<u8>, (Time, u64)>,
    copies: BTreeMap<Vec<u8>, RangeInclusive<u64>>,
}

impl PrivateStore {
    /// Ends all query tokens of a store that no gateway uses. Blocks.
    pub fn end_query_tokens(store: Arc<dyn Store>) -> Result<(), StoreError> {
        let records = Records(Arc::new(PackedStore::new(store)));
        let mut writes = WriteBatch::default();
        for (key, _) in records.all(SECRET)? {
            writes.remove(Table::Single, &single(SECRET, &key));
        }
        records.0.write(&writes)
    }

    /// The groups of query tokens that `account` has.
    pub async fn token_groups(&self, account: Address) -> Result<Vec<TokenGroup>, StoreError> {
        let secrets = self.records.query(|records| records.all(SECRET)).await?;
        let groups = secrets.iter().filter_map(|(key, _)| TokenGroup::of_key(key));
        Ok(groups.filter(|group| group.account == account).collect())
    }

    /// Ends the query tokens of a group.
    pub async fn end_tokens(&self, group: &TokenGroup) -> Result<(), StoreError> {
        let _issuing = self.issuing.lock().await;
        let mut writes = WriteBatch::default();
        writes.remove(Table::Single, &group.key());
        self.writer.write(writes).await
    }

    /// Returns each group of the tokens of `account` for `device`, with its secret.
    pub(in crate::access) async fn token_secrets(
        &self,
        account: Address,
        device: AccountRef,
    ) -> Result<Vec<(TokenGroup, [u8; 32])>, StoreError> {
        let prefix = TokenGroup { account, device, login: String::new() }.key();
        let found = self.records.query(move |records| records.below(&prefix)).await?;
        let decode = |(login, value): (Vec<u8>, Bytes)| {
            let login = String::from_utf8_lossy(&login).into_owned();
            let secret = split_array(&value, "the secret of a token")?.0;
            Ok((TokenGroup { account, device, login }, secret))
        };
        found.into_iter().map(decode).collect()
    }

    /// Returns the secret for a new token. One that `replaces` ends all tokens of the account for
    /// that device.
    pub(in crate::access) async fn issuing_secret(
        &self,
        group: &TokenGroup,
        replaces: bool,
    ) -> Result<[u8; 32], StoreError> {
        let _issuing = self.issuing.lock().await;
        let mut writes = WriteBatch::default();
        for (earlier, secret) in self.token_secrets(group.account, group.device).await? {
            if !replaces && earlier == *group {
                return Ok(secret);
            }
            if replaces && earlier != *group {
                writes.remove(Table::Single, &earlier.key());
            }
        }
        let secret = random::<32>();
        writes.put(Table::Single, &group.key(), secret.to_vec());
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
            remember(&mut recent.queries, permit, (permit.time(), *first));
        }
        Ok(())
    }

    /// Returns after a receipt on disk covers the chunks `first` to `last` for a copy.
    pub(super) async fn cover_copy(
        &self,
        permit: Permit,
        first: u64,
        last: u64,
    ) -> Result<(), StoreError> {
        let known = self.recent_receipts.lock().await.copies.get(&reader_key(&permit)).cloned();
        if known.is_some_and(|chunks| chunks.contains(&first) && chunks.contains(&last)) {
            return Ok(());
        }
        let end = last + COPY_CHUNKS_AHEAD;
        self.append_receipt(permit.clone(), first, end).await?;
        remember(&mut self.recent_receipts.lock().await.copies, &permit, first..=end);
        Ok(())
    }
}

impl RecentReceipts {
    fn covers(&self, permit: &Permit, first: u64) -> bool {
        self.queries.get(&reader_key(permit)).is_some_and(|(time, from)| {
            *from <= first && permit.time().since(*time) < Receipt::QUERY_PERIOD
        })
    }
}

fn remember<T>(recent: &mut BTreeMap<Vec<u8>, T>, permit: &Permit, receipt: T) {
    if recent.len() >= RECENT_MAX {
        recent.clear();
    }
    recent.insert(reader_key(permit), receipt);
}

fn reader_key(permit: &Permit) -> Vec<u8> {
    let (reader, grant) = permit.reader();
    let grant = grant.map(|grant| grant.to_bytes()).unwrap_or_default();
    [permit.stream().key(), reader.to_bytes(), grant].concat()
}

impl TokenGroup {
    fn key(&self) -> Vec<u8> {
        let Self { account, device, login } = self;
        single(
            SECRET,
            &[device.to_bytes(), account.to_bytes(), login.clone().into_bytes()].concat(),
        )
    }

    fn of_key(key: &[u8]) -> Option<Self> {
        let (device, rest) = key.split_first_chunk::<36>()?;
        let (account, login) = rest.split_first_chunk::<32>()?;
        Some(Self {
            account: Address::from_bytes(account).ok()?,
            device: AccountRef::from_bytes(device).ok()?,
            login: String::from_utf8(login.to_vec()).ok()?,
        })
    }
}
