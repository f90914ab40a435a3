//! Erasures in the store: the spans of each device, and the sweep that deletes their readings.
//!
//! A swept chunk becomes a gap. Its other readings move to a **remnant** under a new key, because
//! only the deletion of the old key makes the old ciphertext unreadable.
//!
//! Invariant: an erasure is never removed. A chunk, its gap, its remnant, its segment and the
//! position of the sweep change in one batch, so a crash only repeats a page.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Mutex, MutexGuard, PoisonError},
};

use tokio::sync::OnceCell;
use weft_core::{
    address::Address, codec::Encode as _, device::AccountRef, digest::BodyId,
    market::batch::SealedBatch, time::Time,
};

use super::{
    Deletion, PrivateStore, PrivateStream, Records,
    gaps::Gap,
    numbered,
    parts::{Part, damaged},
    single, split, split_array,
};
use crate::{
    access::{CutChunk, Erasure, ReleasedChunk, blinding::seal_blinded},
    store::{StoreError, Table, WriteBatch},
};

pub(super) const ERASURES: u8 = b'x';
pub(super) const SWEPT: u8 = b'w';
const REMNANT: u8 = b'c';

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

impl ErasedDevices {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Address>> {
        self.devices.lock().unwrap_or_else(PoisonError::into_inner)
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
            Gap { sequences: sequence..part.end(), is_erased: true }.put(&key, &mut writes);
            if let Part::Cut(chunk) = left {
                put_remnant(&key, chunk, &mut writes)?;
            }
            Deletion::Erasure.mark(&mut writes);
            Deletion::Expiry.mark(&mut writes);
            changed += 1;
        }
        let position = [swept, erasures].map(u64::to_le_bytes).concat();
        writes.put(Table::Single, &single(SWEPT, &key), position);
        Ok(Some((writes, changed)))
    }

    /// Opens the remnant of a swept chunk; `None` if no reading remains.
    pub(super) fn remnant(
        &self,
        stream: &[u8],
        sequence: u64,
    ) -> Result<Option<CutChunk>, StoreError> {
        let what = "a remnant";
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
        Ok(Some(CutChunk { body, batch, readings: items.zip(readings).collect(), signatures }))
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
    let CutChunk { body, batch, readings, signatures } = chunk;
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
