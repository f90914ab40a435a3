//! Records for restores: the next chunk of each stream, and the detection of a copied queue.
//!
//! ```text
//! c | stream name -> next chunk 8 | device 36, or nothing for any device
//! ```
//!
//! Invariant: a queue that is known to be a copy gives no message a number that its original can
//! have given. Such numbers follow from the clock, because the ledger has no message numbers.

use std::{fs, io, path::Path};

use weft_api::machine_time;
use weft_core::{
    codec::{Decode as _, Encode as _},
    device::AccountRef,
    time::Time,
    tx::StreamName,
};
use weft_sealed::access::PrivateStream;

use super::{
    Store, StoreError, WriteBatch,
    store::{counter, key},
};

const CHUNKS: u8 = b'c';
/// First chunk of a stream without a record.
const FIRST_CHUNK: &[u8] = b"mfirst_chunk";
/// Identity of the directory at the last start.
const IDENTITY: &[u8] = b"midentity";
/// Lowest number of a new message.
const ID_FLOOR: &[u8] = b"mid_floor";
/// One above the last message of the original, until the copy was compared with the ledger.
const COPIED_END: &[u8] = b"mcopied_end";

/// Message numbers per millisecond of the clock. No gateway stores as many messages.
const IDS_PER_MS: u64 = 1_024;

/// Lowest sequence of the next chunk of a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextChunk {
    pub(crate) sequence: u64,
    /// `None` for a stream that only the ledger has shown.
    pub(crate) device: Option<AccountRef>,
}

impl Store {
    /// Notes whether the files in `dir` are a copy of those of the last start.
    pub(super) fn detect_copy(&self, dir: &Path) -> Result<(), StoreError> {
        let known = self.records.get(IDENTITY)?;
        let found = identity(&dir.join("version"))?;
        if known.as_deref() == Some(found.as_slice()) {
            return Ok(());
        }
        let mut writes = self.write_batch();
        let end = self.next_id()?;
        writes.insert(IDENTITY, found);
        // Chunks of an earlier queue refer to the numbers of its messages.
        if known.is_some() || (end == 0 && dir.join("private").exists()) {
            writes.insert(COPIED_END, end.to_le_bytes());
            writes.skip_messages(Time::ZERO);
        }
        writes.commit(None)
    }

    /// Returns the lowest number of a new message.
    pub(super) fn id_floor(&self) -> Result<u64, StoreError> {
        counter(&self.records, ID_FLOOR)
    }

    /// Whether the queue is a copy that was not compared with the ledger yet.
    pub(crate) fn is_unchecked_copy(&self) -> Result<bool, StoreError> {
        Ok(self.records.contains_key(COPIED_END)?)
    }

    /// Returns the number above each message that another copy of the queue can have posted.
    pub(crate) fn copied_end(&self) -> Result<u64, StoreError> {
        match self.is_unchecked_copy()? {
            true => counter(&self.records, COPIED_END),
            false => Ok(self.first_new_id),
        }
    }

    /// Returns the lowest sequence of the next chunk of `stream`.
    pub(crate) fn next_chunk(&self, stream: &PrivateStream) -> Result<u64, StoreError> {
        let found = self.records.get(key(CHUNKS, stream.name.as_str().as_bytes()))?;
        let found = found.as_deref().map(NextChunk::parse).transpose()?;
        match found.filter(|next| next.device.is_none_or(|device| device == stream.device)) {
            Some(next) => Ok(next.sequence),
            None => self.first_chunk(),
        }
    }

    /// Returns the first chunk of a stream that the queue does not know.
    pub(crate) fn first_chunk(&self) -> Result<u64, StoreError> {
        counter(&self.records, FIRST_CHUNK)
    }

    /// Returns all streams that had a chunk.
    pub(crate) fn next_chunks(&self) -> Result<Vec<(StreamName, NextChunk)>, StoreError> {
        let parse = |item: fjall::Guard| {
            let (key, value) = item.into_inner()?;
            let name =
                key.get(1..).and_then(|name| StreamName::parse(str::from_utf8(name).ok()?).ok());
            Ok((name.ok_or_else(damaged)?, NextChunk::parse(&value)?))
        };
        self.database.prefix([CHUNKS]).map(parse).collect()
    }
}

impl WriteBatch<'_> {
    pub(crate) fn set_next_chunk(&mut self, name: &StreamName, next: NextChunk) {
        let mut value = next.sequence.to_le_bytes().to_vec();
        next.device.iter().for_each(|device| device.encode(&mut value));
        self.insert(key(CHUNKS, name.as_str().as_bytes()), value);
    }

    pub(crate) fn set_first_chunk(&mut self, sequence: u64) {
        self.insert(FIRST_CHUNK, sequence.to_le_bytes());
    }

    /// Continues the message numbers above those of any earlier run. `network` is the time of the
    /// network, or zero if that is unknown.
    pub(crate) fn skip_messages(&mut self, network: Time) {
        let floor = machine_time().max(network).as_millis().saturating_mul(IDS_PER_MS);
        self.insert(ID_FLOOR, floor.to_le_bytes());
    }

    /// Notes that the queue was compared with the ledger.
    pub(crate) fn mark_checked(&mut self) {
        self.remove(COPIED_END);
    }
}

impl NextChunk {
    fn parse(bytes: &[u8]) -> Result<Self, StoreError> {
        let (sequence, device) = bytes.split_first_chunk().ok_or_else(damaged)?;
        let device = (!device.is_empty()).then(|| AccountRef::from_bytes(device));
        let device = device.transpose().map_err(|_| damaged())?;
        Ok(Self { sequence: u64::from_le_bytes(*sequence), device })
    }
}

fn damaged() -> StoreError {
    StoreError::Record("the next chunk of a stream".to_owned())
}

/// Returns bytes that differ between a file and its copy. A snapshot of a disk keeps them.
fn identity(file: &Path) -> io::Result<Vec<u8>> {
    let found = fs::metadata(file)?;
    cfg_select! {
        unix => {
            use std::os::unix::fs::MetadataExt as _;
            let numbers = [found.ino().cast_signed(), found.ctime(), found.ctime_nsec()];
            Ok(numbers.map(i64::to_le_bytes).concat())
        }
        _ => Ok(format!("{:?}", found.created().ok()).into_bytes()),
    }
}
