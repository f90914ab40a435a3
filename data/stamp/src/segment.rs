//! Segment: a file of stamps, which only grows. Each record has the changes since the one before.
//!
//! ```text
//! file     "weft.sts" | version 1 | records
//! record   length 4 | time 8 | as of 8 | optional new signer | head | tail
//!          | number 4, ids of the removed counts | number 4, changed counts | checksum 8
//! count    id 32 | digest 32 | leaves 8 | time of the last leaf 8 | optional end
//! ```
//!
//! Invariant: a segment needs no other one. Reading stops at the first damaged record.

use weft_core::{
    codec::{Decode as _, DecodeError, Encode as _, Reader, encode_blob, encode_option},
    digest::{BodyId, Hasher},
};
use weft_report::stamp_list::{Signer, Stamp, TOKEN_BYTES_MAX};

use crate::{Batch, Token, batch::CountState};

const HEADER: &[u8; 9] = b"weft.sts\x01";

/// The state at the end of a file. The default is that of a file that does not exist yet.
#[derive(Clone, Debug, Default)]
pub struct Segment {
    last: Option<StoredStamp>,
}

/// A token with its batch.
#[derive(Clone, Debug)]
pub struct StoredStamp {
    /// The time of the authority.
    pub time: u64,
    pub batch: Batch,
    pub signer: Signer,
    head: Vec<u8>,
    tail: Vec<u8>,
}

impl Segment {
    /// Passes each stamp of `file` to `visit`. Returns the state for appending, or `None` if the
    /// file has a damaged record, a cut end or another format.
    pub fn read(file: &[u8], mut visit: impl FnMut(&StoredStamp)) -> Option<Self> {
        let mut reader = Reader::new(file.strip_prefix(HEADER)?);
        let mut last = None;
        while reader.remaining() > 0 {
            let record = reader.blob("record", usize::MAX).ok()?;
            if reader.array().ok()? != checksum(record) {
                return None;
            }
            let stamp = StoredStamp::decode(Reader::new(record), last).ok()?;
            visit(&stamp);
            last = Some(stamp);
        }
        // Only a file without a record gets a header when it is appended to.
        last.is_some().then_some(Self { last })
    }

    /// The bytes that add `stamp` to the file.
    pub fn record(&self, stamp: &StoredStamp) -> Vec<u8> {
        let record = stamp.encode(self.last.as_ref());
        let mut bytes = if self.last.is_none() { HEADER.to_vec() } else { Vec::new() };
        encode_blob(&record, &mut bytes);
        bytes.extend(checksum(&record));
        bytes
    }
}

impl StoredStamp {
    pub fn new(batch: Batch, token: &Token<'_>) -> Self {
        let (head, certificates, tail) = token.split();
        Self {
            time: token.time(),
            batch,
            signer: Signer { name: token.signer().to_owned(), certificates: certificates.to_vec() },
            head: head.to_vec(),
            tail: tail.to_vec(),
        }
    }

    /// The token, as the authority has sent it.
    pub fn token(&self) -> Vec<u8> {
        [self.head.as_slice(), &self.signer.certificates, &self.tail].concat()
    }

    /// The stamp of one count, if the batch has that count.
    pub fn of_count(&self, count: &BodyId) -> Option<Stamp> {
        let stamp = self.batch.stamp_of(count)?;
        Some(Stamp { time: self.time, head: self.head.clone(), tail: self.tail.clone(), ..stamp })
    }

    fn encode(&self, previous: Option<&Self>) -> Vec<u8> {
        let mut record = Vec::new();
        let out = &mut record;
        self.time.to_le_bytes().encode(out);
        self.batch.as_of.to_le_bytes().encode(out);
        let is_known = previous.is_some_and(|previous| previous.signer == self.signer);
        encode_option((!is_known).then_some(&self.signer), out);
        encode_blob(&self.head, out);
        encode_blob(&self.tail, out);

        let empty = Batch::default();
        let before = &previous.map_or(&empty, |previous| &previous.batch).counts;
        let now = &self.batch.counts;
        let removed = Vec::from_iter(before.keys().filter(|id| !now.contains_key(id)));
        encode_number(removed.len(), out);
        removed.iter().for_each(|id| id.encode(out));
        let changed = Vec::from_iter(now.iter().filter(|(id, it)| before.get(id) != Some(it)));
        encode_number(changed.len(), out);
        for (id, state) in changed {
            id.encode(out);
            state.digest.encode(out);
            state.leaves.to_le_bytes().encode(out);
            state.committed.to_le_bytes().encode(out);
            encode_option(state.end.as_ref(), out);
        }
        record
    }

    fn decode(mut reader: Reader<'_>, previous: Option<Self>) -> Result<Self, DecodeError> {
        let (batch, known) = previous.map(|it| (it.batch, it.signer)).unzip();
        let mut batch = batch.unwrap_or_default();
        let time = reader.u64()?;
        batch.as_of = reader.u64()?;
        let rule = "the first record has a signer";
        let signer = reader.option("signer")?.or(known);
        let signer = signer.ok_or(DecodeError::NotCanonical { field: "record", rule })?;
        let head = reader.blob("token", TOKEN_BYTES_MAX)?.to_vec();
        let tail = reader.blob("token", TOKEN_BYTES_MAX)?.to_vec();
        for _ in 0..reader.u32()? {
            batch.counts.remove(&BodyId::decode(&mut reader)?);
        }
        for _ in 0..reader.u32()? {
            let id = BodyId::decode(&mut reader)?;
            let state = CountState {
                digest: reader.array()?,
                leaves: reader.u64()?,
                committed: reader.u64()?,
                end: reader.option("end")?,
            };
            batch.counts.insert(id, state);
        }
        reader.finish()?;
        Ok(Self { time, batch, signer, head, tail })
    }
}

fn encode_number(number: usize, out: &mut Vec<u8>) {
    u32::try_from(number).expect("a ledger has fewer counts").to_le_bytes().encode(out);
}

fn checksum(record: &[u8]) -> [u8; 8] {
    *Hasher::personal(b"weft.sts").chain(record).finish().first_chunk().expect("a longer digest")
}
