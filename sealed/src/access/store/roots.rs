//! Roots of receipt logs: created, stored, posted, and returned with the paths of their receipts.
//!
//! Invariant: a root is on disk before it is posted, and is posted before the next one is created.
//! So a crash leads to no second root over the same receipts.

use std::{collections::BTreeMap, ops::Range};

use weft_core::{
    codec::Encode as _,
    commit::merkle::{self, Path},
};

use super::{PrivateStore, Records, numbered, receipts::LOG, single, split, split_array};
use crate::{
    access::{Receipt, ReceiptLog, ReceiptPage, ReceiptRoot, receipt::ROOT_RECEIPTS_MAX},
    store::{StoreError, Table, WriteBatch},
};

const ROOT: u8 = b'o';
const HEAD: u8 = b'h';

/// Extent of a log at one moment.
#[derive(Clone, Copy, Debug)]
pub(in crate::access) struct LogExtent {
    /// Number of receipts that have a root.
    covered: u64,
    /// Number of receipts.
    pub(in crate::access) length: u64,
}

impl PrivateStore {
    /// Creates roots over all new receipts, and passes each root to `post`, in order.
    /// `post` returns whether the root will reach the ledger; otherwise the next call passes the
    /// root again. A crash can also repeat a root. Calls must not overlap.
    pub async fn post_roots<F: Future<Output = bool>>(
        &self,
        post: impl Fn(ReceiptRoot) -> F,
    ) -> Result<(), StoreError> {
        for (log, length) in self.records.query(|records| records.all(LOG)).await? {
            let log: [u8; 32] = split_array(&log, "a receipt log")?.0;
            let length = u64::from_le_bytes(split_array(&length, "a receipt log")?.0);
            let next_root = move |records: &Records| records.next_root(&log, length);
            while let Some((root, writes)) = self.records.query(next_root).await? {
                self.writer.write(writes).await?;
                if !post(root).await {
                    return Ok(());
                }
                let mut writes = WriteBatch::default();
                put_head(&log, &root, true, &mut writes);
                self.writer.write(writes).await?;
            }
        }
        Ok(())
    }

    /// Continues the logs after `roots`, which the ledger has in this order and a restored store
    /// may lack. The receipts under a root that the store cannot rebuild count as lost. Idempotent.
    /// The call must not overlap with [`Self::post_roots`].
    pub async fn adopt_roots(&self, roots: Vec<ReceiptRoot>) -> Result<(), StoreError> {
        let _numbering = self.numbering.lock().await;
        let writes = self.records.query(move |records| records.adopt(&roots)).await?;
        self.writer.write(writes).await
    }

    pub(in crate::access) async fn extent(&self, log: ReceiptLog) -> Result<LogExtent, StoreError> {
        let read = move |records: &Records| {
            let covered = records.newest_root(&log.id())?.map_or(0, |(root, _)| root.end());
            Ok(LogExtent { covered, length: records.log_length(&log.id())? })
        };
        self.records.query(read).await
    }

    /// Returns the page that begins at the number `from`, and the number after the page.
    pub(in crate::access) async fn page(
        &self,
        log: ReceiptLog,
        extent: LogExtent,
        from: u64,
    ) -> Result<(ReceiptPage, u64), StoreError> {
        self.records.query(move |records| records.page(&log.id(), extent, from)).await
    }
}

impl Records {
    /// Reads the newest root of a log, and whether that root was posted.
    fn newest_root(&self, log: &[u8]) -> Result<Option<(ReceiptRoot, bool)>, StoreError> {
        let Some(value) = self.0.read(Table::Single, &single(HEAD, log))? else { return Ok(None) };
        split(&value, "a root").map(|(root, rest)| Some((root, rest == [1])))
    }

    /// Returns the next root to post for a log of `length` receipts, with the writes that store it.
    fn next_root(
        &self,
        log: &[u8; 32],
        length: u64,
    ) -> Result<Option<(ReceiptRoot, WriteBatch)>, StoreError> {
        let mut writes = WriteBatch::default();
        let (first, previous) = match self.newest_root(log)? {
            Some((root, false)) => return Ok(Some((root, writes))),
            Some((root, true)) => (root.end(), root.root),
            None => (0, *log),
        };
        let count = u32::try_from(length.saturating_sub(first)).unwrap_or(u32::MAX);
        let count = count.min(ROOT_RECEIPTS_MAX);
        if count == 0 {
            return Ok(None);
        }
        let digests = self.digests(log, first..first + u64::from(count))?;
        let root = ReceiptRoot { first, count, root: merkle::root(&digests), previous };
        let value = [root.to_bytes(), digests.concat()].concat();
        writes.put(Table::Single, &numbered(&single(ROOT, log), first), value);
        put_head(log, &root, false, &mut writes);
        Ok(Some((root, writes)))
    }

    fn digests(&self, log: &[u8], numbers: Range<u64>) -> Result<Vec<[u8; 32]>, StoreError> {
        let digest = |receipt: &Option<Receipt>| receipt.as_ref().map_or([0; 32], Receipt::digest);
        Ok(self.receipts(log, numbers)?.iter().map(digest).collect())
    }

    /// Returns the writes that append to each log the `roots` that follow its newest root.
    fn adopt(&self, roots: &[ReceiptRoot]) -> Result<WriteBatch, StoreError> {
        let mut logs = BTreeMap::new();
        let mut writes = WriteBatch::default();
        for (log, head) in self.all(HEAD)? {
            logs.insert(split::<ReceiptRoot>(&head, "a root")?.0.root, log);
        }
        for root in roots {
            // The first root of a log names that log.
            let is_new = root.first == 0 && self.newest_root(&root.previous)?.is_none();
            let log = logs.remove(&root.previous).or(is_new.then(|| root.previous.to_vec()));
            let Some(log) = log else { continue };
            let mut digests = self.digests(&log, root.first..root.end())?;
            if merkle::root(&digests) != root.root {
                digests.clear();
            }
            let value = [root.to_bytes(), digests.concat()].concat();
            writes.put(Table::Single, &numbered(&single(ROOT, &log), root.first), value);
            put_head(&log, root, true, &mut writes);
            let length = self.log_length(&log)?.max(root.end());
            writes.put(Table::Single, &single(LOG, &log), length.to_le_bytes().to_vec());
            logs.insert(root.root, log);
        }
        Ok(writes)
    }

    fn page(
        &self,
        log: &[u8],
        extent: LogExtent,
        from: u64,
    ) -> Result<(ReceiptPage, u64), StoreError> {
        let record = self.first_from(&single(ROOT, log), from)?;
        let found = record.as_deref().map(|value| split::<ReceiptRoot>(value, "a root"));
        let found = found.transpose()?.filter(|(root, _)| root.first < extent.covered);
        let (root, digests, end) = match found {
            // Without all digests under an adopted root, no receipt has a path.
            Some((root, [])) if root.first == from => {
                return Ok((ReceiptPage { root: Some(root), receipts: Vec::new() }, root.end()));
            }
            Some((root, digests)) if root.first == from => (Some(root), digests, root.end()),
            later => {
                let end = later.map_or(extent.length, |(root, _)| root.first);
                (None, &[][..], end.min(from + u64::from(ROOT_RECEIPTS_MAX)))
            }
        };
        let with_path = |(index, receipt): (usize, Option<Receipt>)| {
            Some((receipt?, Path::to(digests.as_chunks::<32>().0, index).unwrap_or_default()))
        };
        let receipts = self.receipts(log, from..end)?.into_iter().enumerate().filter_map(with_path);
        Ok((ReceiptPage { root, receipts: receipts.collect() }, end))
    }
}

fn put_head(log: &[u8], root: &ReceiptRoot, is_posted: bool, writes: &mut WriteBatch) {
    let value = [root.to_bytes(), vec![is_posted.into()]].concat();
    writes.put(Table::Single, &single(HEAD, log), value);
}
