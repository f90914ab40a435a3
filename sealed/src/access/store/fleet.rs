//! Fleet chunks in the store: deletion by age, and the oldest chunk that no reader has.
//!
//! Invariant: chunks are deleted oldest first, and only after their batch is final.

use weft_core::{market::batch::Reading, time::Time};

use super::{PAGE, PendingChunk, PrivateStore, PrivateStream, Records, numbered, single};
use crate::store::{StoreError, Table, WriteBatch};

const SEALED_AT: u8 = b't';
pub(super) const FIRST: u8 = b'f';
const READ: u8 = b'e';

impl PrivateStore {
    /// [Seals](Self::seal) the next fleet chunk, whose age counts from `now`. The times of the
    /// readings cannot give the age: a device can deliver old readings.
    pub async fn seal_fleet(
        &self,
        readings: Vec<(u64, Reading)>,
        now: Time,
    ) -> Result<PendingChunk, StoreError> {
        let sealed_at = |sequence| put_number(&numbered(&[SEALED_AT], sequence), now.as_millis());
        self.seal_with(&PrivateStream::fleet(), readings, sealed_at).await
    }

    /// Deletes the fleet chunks that were sealed before `limit`. Returns their number.
    pub async fn prune_fleet(&self, limit: Time) -> Result<u64, StoreError> {
        let stream = PrivateStream::fleet();
        let mut count = 0;
        loop {
            let key = stream.key();
            let first = self.next_kept(&stream, 0).await?;
            let end =
                self.records.query(move |records| records.expired(&key, first, limit)).await?;
            if end == first {
                return Ok(count);
            }
            let key = stream.key();
            let mut writes = put_number(&single(FIRST, &key), end);
            for sequence in first..end {
                writes.remove(Table::Chunk, &numbered(&key, sequence));
                writes.remove(Table::Ciphertext, &numbered(&key, sequence));
                writes.remove(Table::Single, &numbered(&[SEALED_AT], sequence));
            }
            self.writer.write(writes).await?;
            count += end - first;
        }
    }

    /// Returns the time at which the oldest stored fleet chunk was sealed that no reader has
    /// received whole.
    pub async fn oldest_unread(&self) -> Result<Option<Time>, StoreError> {
        let stream = PrivateStream::fleet();
        let key = single(READ, &stream.key());
        let read = self.records.query(move |records| records.counter(&key)).await?;
        let unread = self.next_kept(&stream, read).await?;
        self.records.query(move |records| records.sealed_at(unread)).await
    }

    /// Returns the sequence of the oldest stored chunk of a stream.
    pub(super) async fn first(&self, stream: &PrivateStream) -> Result<u64, StoreError> {
        let key = stream.key();
        self.records.query(move |records| records.first(&key)).await
    }

    /// Notes that a reader gets the fleet chunks up to `last`. A race can only lower the mark.
    pub(super) async fn mark_read(&self, last: u64) -> Result<(), StoreError> {
        let key = single(READ, &PrivateStream::fleet().key());
        let writes = put_number(&key, last + 1);
        if self.records.query(move |records| records.counter(&key)).await? > last {
            return Ok(());
        }
        self.writer.write(writes).await
    }
}

impl Records {
    pub(super) fn first(&self, stream: &[u8]) -> Result<u64, StoreError> {
        self.counter(&single(FIRST, stream))
    }

    fn sealed_at(&self, sequence: u64) -> Result<Option<Time>, StoreError> {
        let ms = self.counter(&numbered(&[SEALED_AT], sequence))?;
        Ok((ms > 0).then_some(Time::from_millis(ms)))
    }

    /// Returns the sequence after at most [`PAGE`] final chunks that were sealed before `limit`.
    fn expired(&self, stream: &[u8], first: u64, limit: Time) -> Result<u64, StoreError> {
        let mut end = first;
        while end - first < PAGE as u64
            && self.sealed_at(end)?.is_some_and(|sealed| sealed < limit)
            && self.is_final(stream, end)?
        {
            end += 1;
        }
        Ok(end)
    }
}

fn put_number(key: &[u8], number: u64) -> WriteBatch {
    let mut writes = WriteBatch::default();
    writes.put(Table::Single, key, number.to_le_bytes().to_vec());
    writes
}
