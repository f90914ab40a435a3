//! Retention: deletes the oldest chunks of a private stream, and notes what is left in the files.
//!
//! Invariant: a chunk expires whole, after all earlier chunks, and only if its batch is final and
//! each of its readings is older than the limit.

use weft_core::{codec::Encode as _, time::Time};

use super::{
    PrivateStore, PrivateStream, Records, erasures::remove_chunk, fleet::FIRST, gaps::remove_gap,
    parts::Part, single, split, split_array,
};
use crate::store::{StoreError, Table, WriteBatch};

const DELETED: u8 = b'd';

/// Reason for which readings were deleted. The files hold them until the next purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Deletion {
    /// An erasure.
    Erasure,
    /// A retention or an erasure.
    Expiry,
}

/// The deletion of the oldest chunks of a stream.
pub(super) struct ExpiredChunks {
    pub(super) writes: WriteBatch,
    pub(super) count: u64,
    /// Size of their readings.
    pub(super) bytes: u64,
    /// The sequence after these chunks.
    end: u64,
}

impl Deletion {
    fn key(self) -> [u8; 2] {
        [DELETED, self as u8]
    }

    pub(super) fn mark(self, writes: &mut WriteBatch) {
        writes.put(Table::Single, &self.key(), vec![1]);
    }
}

impl PrivateStore {
    /// Deletes the oldest chunks of a private stream, up to the first one that is pending or has a
    /// reading from `limit` on. Returns their number.
    pub async fn expire(&self, stream: &PrivateStream, limit: Time) -> Result<u64, StoreError> {
        let mut count = 0;
        loop {
            let _rewriting = self.rewriting.write().await;
            let own = stream.clone();
            let ExpiredChunks { writes, count: deleted, .. } =
                self.records.query(move |records| records.expire_page(&own, limit)).await?;
            if deleted == 0 {
                return Ok(count);
            }
            self.writer.write(writes).await?;
            count += deleted;
        }
    }

    /// Whether readings were deleted for this reason since [`Self::mark_purged`].
    pub async fn needs_purge(&self, reason: Deletion) -> Result<bool, StoreError> {
        let key = reason.key();
        Ok(self.records.query(move |records| records.0.read(Table::Single, &key)).await?.is_some())
    }

    /// Notes that the next deletion needs a purge, as an erasure does.
    #[doc(hidden)]
    pub async fn mark_erased(&self) -> Result<(), StoreError> {
        let mut writes = WriteBatch::default();
        Deletion::Erasure.mark(&mut writes);
        Deletion::Expiry.mark(&mut writes);
        self.writer.write(writes).await
    }

    /// Removes all deleted keys from the files ([`Store::purge`](crate::store::Store::purge)).
    pub async fn purge(&self) -> Result<bool, StoreError> {
        self.records.query(|records| records.0.purge()).await
    }

    /// Notes a complete purge. No sweep and no expiry may have run since the purge began.
    pub async fn mark_purged(&self, reason: Deletion) -> Result<(), StoreError> {
        let mut writes = WriteBatch::default();
        writes.remove(Table::Single, &reason.key());
        self.writer.write(writes).await
    }
}

impl Records {
    /// Returns the time after the newest reading that a retention has deleted.
    pub(super) fn expired_before(&self, stream: &[u8]) -> Result<Time, StoreError> {
        let what = "a retention";
        let value = self.0.read(Table::Single, &single(FIRST, stream))?;
        // The record of the fleet has no time.
        let Some(value) = value.filter(|value| value.len() > 8) else { return Ok(Time::ZERO) };
        Ok(split(split_array::<8>(&value, what)?.1, what)?.0)
    }

    /// Returns the deletion of one page of chunks with their index.
    pub(super) fn expire_page(
        &self,
        stream: &PrivateStream,
        limit: Time,
    ) -> Result<ExpiredChunks, StoreError> {
        let mut page = self.expired_chunks(stream, limit)?;
        if page.count > 0 {
            self.remove_segments(&stream.key(), &(0..page.end), &mut page.writes)?;
            self.remove_numbers(&stream.key(), page.end, &mut page.writes)?;
        }
        Ok(page)
    }

    /// A gap stays until a chunk after it expires.
    fn expired_chunks(
        &self,
        stream: &PrivateStream,
        limit: Time,
    ) -> Result<ExpiredChunks, StoreError> {
        let key = stream.key();
        let mut next = self.first(&key)?;
        let mut before = self.expired_before(&key)?;
        let mut writes = WriteBatch::default();
        let mut passed = WriteBatch::default();
        let mut count = 0;
        let mut bytes = 0;
        let mut end = next;
        while count == 0 {
            let parts = self.parts(stream, next..u64::MAX)?;
            if parts.is_empty() {
                break;
            }
            for part in parts {
                next = part.end();
                if !matches!(part, Part::Whole(_)) {
                    remove_gap(&key, next, &mut passed);
                }
                let newest = match &part {
                    Part::Whole(chunk) => Some(chunk.batch.last),
                    Part::Cut(chunk) => chunk.readings.iter().map(|(_, one)| one.time).max(),
                    Part::Hidden { .. } | Part::Lost { .. } => None,
                };
                let Some(newest) = newest else { continue };
                if newest >= limit {
                    return Ok(ExpiredChunks { writes, count, bytes, end });
                }
                before = before.max(Time::from_millis(newest.as_millis() + 1));
                writes.extend(std::mem::take(&mut passed));
                remove_chunk(&key, next - 1, &mut writes);
                let first = [next.to_le_bytes().to_vec(), before.to_bytes()].concat();
                writes.put(Table::Single, &single(FIRST, &key), first);
                Deletion::Expiry.mark(&mut writes);
                count += 1;
                bytes += part.bytes() as u64;
                end = next;
            }
        }
        Ok(ExpiredChunks { writes, count, bytes, end })
    }
}
