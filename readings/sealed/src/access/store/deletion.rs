//! Deletion of chunks: by the erasures or the retention of a device, or by age for the fleet.
//!
//! A swept chunk becomes a gap. Its other readings move to a **remnant** under a new key, because
//! only the deletion of the old key makes the old ciphertext unreadable.
//!
//! Invariants:
//! - An erasure is never removed. A chunk, its gap, its remnant, its segment and the position of
//!   the sweep change in one batch, so a crash only repeats a page.
//! - A chunk expires whole, after all earlier chunks, and only if its batch is final. A retention
//!   also requires that each of its readings is older than the limit.

use std::{collections::BTreeSet, ops::Range};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::OnceCell;
use weft_core::{
    address::Address,
    codec::Encode as _,
    device::AccountRef,
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    time::Time,
};

use super::{
    PAGE, PendingChunk, PrivateStore, PrivateStream, Records,
    chunks::{Gap, remove_gap},
    numbered,
    reads::{Part, damaged},
    single, split, split_array,
};
use crate::{
    access::{CutChunk, Erasure, ReleasedChunk, blinding::seal_blinded},
    store::{Store as _, StoreError, Table, WriteBatch},
};

pub(super) const ERASURES: u8 = b'x';
pub(super) const SWEPT: u8 = b'w';
const REMNANT: u8 = b'c';
const DELETED: u8 = b'd';
const SEALED_AT: u8 = b't';
pub(super) const FIRST: u8 = b'f';
const READ: u8 = b'e';

/// The devices that can have an erasure. Each live reading is compared with the erasures, and a
/// read of the store needs another thread.
///
/// A device joins before its erasure is written, and never leaves. So neither a cancelled write
/// nor a concurrent load hides an erasure.
#[derive(Default)]
pub(super) struct ErasedDevices {
    loaded: OnceCell<()>,
    devices: Mutex<BTreeSet<Address>>,
}

/// Reason for which readings were deleted. The files hold them until the next purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

impl ErasedDevices {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Address>> {
        self.devices.lock()
    }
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
    /// Adds erasures of a device, which hold for each read that begins afterwards, also for chunks
    /// that are sealed later. Returns whether one is new. [`Self::sweep`] deletes the readings.
    pub async fn add_erasures(
        &self,
        device: AccountRef,
        erasures: &[Erasure],
    ) -> Result<bool, StoreError> {
        // The lock waits for running reads, which have not seen these erasures.
        let _rewriting = self.rewriting.write().await;
        let mut all = self.records.query(move |records| records.erasures(device)).await?;
        let count = all.len();
        for erasure in erasures {
            if !all.iter().any(|old| old.covers(erasure)) {
                all.push(erasure.clone());
            }
        }
        if all.len() == count {
            return Ok(false);
        }
        self.erased_devices.lock().insert(device.address);
        let mut writes = WriteBatch::default();
        let mut value = Vec::new();
        all.iter().for_each(|erasure| erasure.encode(&mut value));
        writes.put(Table::Single, &single(ERASURES, &device.to_bytes()), value);
        self.writer.write(writes).await.map(|()| true)
    }

    /// Returns the devices that have an erasure.
    pub async fn devices_with_erasures(&self) -> Result<Vec<AccountRef>, StoreError> {
        let found = self.records.query(|records| records.all(ERASURES)).await?;
        found.iter().map(|(key, _)| Ok(split(key, "an erasure")?.0)).collect()
    }

    /// Whether one of `streams` can have an erasure. Only the first call reads the store.
    pub(super) async fn can_have_erasures(
        &self,
        streams: &[PrivateStream],
    ) -> Result<bool, StoreError> {
        let erased = &self.erased_devices;
        let load = async || {
            let stored = self.devices_with_erasures().await?;
            erased.lock().extend(stored.iter().map(|device| device.address));
            Ok::<_, StoreError>(())
        };
        erased.loaded.get_or_try_init(load).await?;
        let devices = erased.lock();
        Ok(streams.iter().any(|stream| devices.contains(&stream.device.address)))
    }

    /// Deletes the erased readings from the final chunks of a stream, up to the first pending one.
    /// Returns the number of changed chunks.
    pub async fn sweep(&self, stream: &PrivateStream) -> Result<u64, StoreError> {
        let mut count = 0;
        // Chunks that are sealed meanwhile wait for the next call, so this one ends.
        let end = self.length(stream).await?;
        loop {
            let _rewriting = self.rewriting.write().await;
            let own = stream.clone();
            let page = self.records.query(move |records| records.sweep_page(&own, end)).await?;
            let Some((writes, changed)) = page else { return Ok(count) };
            self.writer.write(writes).await?;
            count += changed;
        }
    }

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

    /// [Seals](Self::seal) the next fleet chunk, whose age counts from `now`. The times of the
    /// readings cannot give the age: a device can deliver old readings.
    pub async fn seal_fleet(
        &self,
        readings: Vec<(u64, Reading)>,
        now: Time,
    ) -> Result<PendingChunk, StoreError> {
        self.seal_with(&PrivateStream::fleet(), readings, |sequence| sealed_at(sequence, now)).await
    }

    /// Deletes the fleet chunks that were sealed before `limit`. Returns their number.
    pub async fn prune_fleet(&self, limit: Time) -> Result<u64, StoreError> {
        let stream = PrivateStream::fleet();
        let mut count = 0;
        loop {
            let key = stream.key();
            let expired = self.records.query(move |records| records.expired(&key, limit)).await?;
            if expired.is_empty() {
                return Ok(count);
            }
            let key = stream.key();
            let mut writes = put_number(&single(FIRST, &key), expired.end);
            for sequence in expired.clone() {
                remove_chunk(&key, sequence, &mut writes);
                writes.remove(Table::Single, &numbered(&[SEALED_AT], sequence));
            }
            // A reader takes half of a remnant for damage.
            let _rewriting = self.rewriting.write().await;
            self.writer.write(writes).await?;
            count += expired.end - expired.start;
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
    fn erasures(&self, device: AccountRef) -> Result<Vec<Erasure>, StoreError> {
        let value = self.0.read(Table::Single, &single(ERASURES, &device.to_bytes()))?;
        let mut all = Vec::new();
        let mut rest = value.as_deref().unwrap_or_default();
        while !rest.is_empty() {
            let (erasure, after) = split(rest, "an erasure")?;
            all.push(erasure);
            rest = after;
        }
        Ok(all)
    }

    /// Returns the span of each erasure of `stream`, and the sequence up to which all were swept.
    pub(super) fn erasures_of(
        &self,
        stream: &PrivateStream,
    ) -> Result<(Vec<Range<Time>>, u64), StoreError> {
        let all = self.erasures(stream.device)?;
        let id = stream.name.id();
        let spans = Vec::from_iter(all.iter().filter_map(|erasure| erasure.span_in(id)));
        let found = self.0.read(Table::Single, &single(SWEPT, &stream.key()))?;
        let Some(value) = found else { return Ok((spans, 0)) };
        let (swept, rest) = split_array(&value, "a sweep")?;
        // A new erasure can touch each chunk, so it starts the sweep again.
        let is_current = u64::from_le_bytes(split_array(rest, "a sweep")?.0) == spans.len() as u64;
        Ok((spans, if is_current { u64::from_le_bytes(swept) } else { 0 }))
    }

    /// Returns the writes for the next page below `end`, and the number of chunks that they change.
    fn sweep_page(
        &self,
        stream: &PrivateStream,
        end: u64,
    ) -> Result<Option<(WriteBatch, u64)>, StoreError> {
        let erasures = self.erasures_of(stream)?.0.len() as u64;
        if erasures == 0 {
            return Ok(None);
        }
        let key = stream.key();
        let filter = self.filter(stream, Time::ZERO)?;
        let parts = self.parts(stream, filter.swept..end)?;
        let Some(swept) = parts.last().map(Part::end) else { return Ok(None) };
        let mut writes = WriteBatch::default();
        let mut changed = 0;
        for part in &parts {
            let Some(left) = filter.cut(part)? else { continue };
            let sequence = part.end() - 1;
            remove_chunk(&key, sequence, &mut writes);
            self.remove_segments(&key, &(sequence..part.end()), &mut writes)?;
            // An erasure must not hide the loss of the other readings.
            Gap { sequences: sequence..part.end(), is_erased: !part.is_rescued() }
                .put(&key, &mut writes);
            if let Part::Cut(chunk) = left {
                put_remnant(&key, chunk, &mut writes)?;
            }
            // In the batch of the deletion, so that no crash leaves old keys without a purge.
            Deletion::Erasure.mark(&mut writes);
            Deletion::Expiry.mark(&mut writes);
            changed += 1;
        }
        let position = [swept, erasures].map(u64::to_le_bytes).concat();
        writes.put(Table::Single, &single(SWEPT, &key), position);
        Ok(Some((writes, changed)))
    }

    /// Opens the remnant of a gap; `None` if no reading remains.
    pub(super) fn remnant(&self, stream: &[u8], gap: &Gap) -> Result<Option<CutChunk>, StoreError> {
        let what = "a remnant";
        let sequence = gap.sequences.start;
        let found = self.0.read(Table::Single, &numbered(&single(REMNANT, stream), sequence))?;
        let Some(head) = found else { return Ok(None) };
        let (body, rest): (BodyId, _) = split(&head, what)?;
        let (batch, rest) = split(rest, what)?;
        let (key, rest) = split_array(rest, what)?;
        let own: SealedBatch = split(rest, what)?.0;
        let value = self.0.read(Table::Ciphertext, &numbered(stream, sequence))?;
        let items_end = 2 * usize::from(own.count - 1);
        let value = value.filter(|value| value.len() > items_end);
        let mut items = value.ok_or(StoreError::Damaged { what })?;
        let sealed =
            ReleasedChunk { body, batch: own, key, ciphertext: items.split_off(items_end) };
        let items = items.as_chunks().0.iter().copied().map(u16::from_le_bytes);
        let (readings, signatures) = sealed.open_signed().map_err(damaged)?;
        let readings = items.zip(readings).collect();
        Ok(Some(CutChunk { body, batch, readings, signatures, is_rescued: !gap.is_erased }))
    }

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

    pub(super) fn first(&self, stream: &[u8]) -> Result<u64, StoreError> {
        self.counter(&single(FIRST, stream))
    }

    fn sealed_at(&self, sequence: u64) -> Result<Option<Time>, StoreError> {
        let ms = self.counter(&numbered(&[SEALED_AT], sequence))?;
        Ok((ms > 0).then_some(Time::from_millis(ms)))
    }

    fn has_remnant(&self, stream: &[u8], sequence: u64) -> Result<bool, StoreError> {
        Ok(self.0.read(Table::Single, &numbered(&single(REMNANT, stream), sequence))?.is_some())
    }

    /// Returns the oldest final chunks and remnants, at most [`PAGE`], that were sealed before
    /// `limit`.
    fn expired(&self, stream: &[u8], limit: Time) -> Result<Range<u64>, StoreError> {
        let mut first = self.first(stream)?;
        while let Some(gap) = self.gap_around(stream, first)?
            && !self.has_remnant(stream, first)?
        {
            first = gap.sequences.end;
        }
        let mut end = first;
        while end - first < PAGE as u64
            && self.sealed_at(end)?.is_some_and(|sealed| sealed < limit)
            && (self.is_final(stream, end)? || self.has_remnant(stream, end)?)
        {
            end += 1;
        }
        Ok(first..end)
    }
}

/// Adds the removal of the chunk or the remnant with this sequence to `writes`.
pub(super) fn remove_chunk(stream: &[u8], sequence: u64, writes: &mut WriteBatch) {
    writes.remove(Table::Chunk, &numbered(stream, sequence));
    writes.remove(Table::Ciphertext, &numbered(stream, sequence));
    writes.remove(Table::Single, &numbered(&single(REMNANT, stream), sequence));
}

/// The record with the key is short, so the database keeps it out of its blob files, which a purge
/// does not rewrite.
pub(super) fn put_remnant(
    stream: &[u8],
    chunk: CutChunk,
    writes: &mut WriteBatch,
) -> Result<(), StoreError> {
    let CutChunk { body, batch, readings, signatures, .. } = chunk;
    let (items, readings): (Vec<u16>, _) = readings.into_iter().unzip();
    // Fewer readings than in a chunk fit, but a copy gets those that another gateway states.
    let sealed = seal_blinded(batch.chunk, readings, &signatures);
    let (sealed, key) = sealed.map_err(|_| StoreError::Damaged { what: "a cut chunk" })?;
    let head = [body.to_bytes(), batch.to_bytes(), key.to_vec(), sealed.batch.to_bytes()];
    writes.put(Table::Single, &numbered(&single(REMNANT, stream), batch.chunk), head.concat());
    let value = items.into_iter().flat_map(u16::to_le_bytes).chain(sealed.ciphertext);
    writes.put(Table::Ciphertext, &numbered(stream, batch.chunk), Vec::from_iter(value));
    Ok(())
}

/// Returns the write that lets the age of a fleet chunk count from `now`.
pub(super) fn sealed_at(sequence: u64, now: Time) -> WriteBatch {
    put_number(&numbered(&[SEALED_AT], sequence), now.as_millis())
}

fn put_number(key: &[u8], number: u64) -> WriteBatch {
    let mut writes = WriteBatch::default();
    writes.put(Table::Single, key, number.to_le_bytes().to_vec());
    writes
}
