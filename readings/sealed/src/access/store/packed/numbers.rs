//! Number lists: the records `q` of consecutive chunks in one record, as steps between numbers.
//!
//! ```text
//! for each chunk: step of the sequence | count | steps of the messages | step to the key
//! ```
//!
//! A stream has one open list under the number [`OPEN`]. A full list moves to the number of its
//! last entry.
//!
//! Invariant: an entry is in the first list whose number is not below its own.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::Range,
};

use bytes::Bytes;
use weft_core::codec::{Decode as _, DecodeError, Encode as _, Reader, Varint};

use super::{StreamKey, split_numbered};
use crate::{
    access::store::{
        chunks::{encode_pending, parse_pending},
        index::NUMBERS,
        numbered, single,
    },
    store::{Store, StoreError, Table, WriteBatch},
};

const LIST: u8 = b'Q';

/// Number of the list that takes the newest entries.
const OPEN: u64 = u64::MAX;

/// Number of sequences and messages at which a list is full.
const FULL: usize = 192;

/// Number of lists per read.
const LISTS_AT_ONCE: usize = 4;

/// The sequence and the messages of each chunk, by the number in its key.
type List = BTreeMap<u64, (u64, Vec<u64>)>;

/// The stream and the number of a record `q`, or of a list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageKey {
    stream: StreamKey,
    number: u64,
}

/// The lists that one batch changes.
pub(super) struct ChangedLists<'a> {
    disk: &'a dyn Store,
    lists: BTreeMap<MessageKey, List>,
}

impl MessageKey {
    pub(super) fn of(table: Table, key: &[u8]) -> Option<Self> {
        if table != Table::Single {
            return None;
        }
        let (stream, number) = split_numbered(key.strip_prefix(&[NUMBERS])?)?;
        Some(Self { stream, number })
    }

    fn key(self, kind: u8) -> Vec<u8> {
        numbered(&single(kind, &self.stream), self.number)
    }

    const fn at(self, number: u64) -> Self {
        Self { number, ..self }
    }

    /// At most `limit` full lists from this number on.
    fn full_lists(self, disk: &dyn Store, limit: usize) -> Result<Vec<(u64, Bytes)>, StoreError> {
        let end = self.at(OPEN).key(LIST);
        let found = disk.list_between(Table::Single, &self.key(LIST), &end, limit)?.into_iter();
        let number = |key: Vec<u8>| key.last_chunk().copied().map_or(OPEN, u64::from_be_bytes);
        Ok(found.map(|(key, value)| (number(key), value)).collect())
    }

    /// The list with this number; empty without a record.
    fn read_list(self, disk: &dyn Store) -> Result<List, StoreError> {
        parse(&disk.read(Table::Single, &self.key(LIST))?.unwrap_or_default())
    }
}

impl<'a> ChangedLists<'a> {
    pub(super) const fn new(disk: &'a dyn Store) -> Self {
        Self { disk, lists: BTreeMap::new() }
    }

    /// Sets or removes a record `q`. Adds the removal of its plain form to `writes`.
    pub(super) fn set(
        &mut self,
        id: MessageKey,
        value: Option<&Bytes>,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        if self.disk.read(Table::Single, &id.key(NUMBERS))?.is_some() {
            writes.remove(Table::Single, &id.key(NUMBERS));
        }
        let home = id.at(id.full_lists(self.disk, 1)?.pop().map_or(OPEN, |(number, _)| number));
        let list = match self.lists.entry(home) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(home.read_list(self.disk)?),
        };
        match value {
            Some(value) => list.insert(id.number, parse_pending(value)?),
            None => list.remove(&id.number),
        };
        Ok(())
    }

    /// Adds the lists to `writes`, and divides the full ones.
    pub(super) fn finish(self, writes: &mut WriteBatch) {
        for (home, entries) in self.lists {
            writes.remove(Table::Single, &home.key(LIST));
            let mut list = List::new();
            let mut size = 0;
            for (number, (sequence, messages)) in entries {
                size += 1 + messages.len();
                list.insert(number, (sequence, messages));
                if size >= FULL {
                    writes.put(Table::Single, &home.at(number).key(LIST), encode(&list));
                    list.clear();
                    size = 0;
                }
            }
            if !list.is_empty() {
                writes.put(Table::Single, &home.key(LIST), encode(&list));
            }
        }
    }
}

/// Returns the first `limit` records `q` that lists have among `keys`, which are of one stream.
pub(super) fn list(
    disk: &dyn Store,
    keys: Range<&[u8]>,
    limit: usize,
) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
    // A further page begins with a byte after the last key.
    let start = keys.start.first_chunk::<{ 1 + size_of::<StreamKey>() + size_of::<u64>() }>();
    let Some(start) = start.and_then(|key| MessageKey::of(Table::Single, key)) else {
        return Ok(Vec::new());
    };
    let wanted = |mut list: List| {
        list.retain(|number, _| keys.contains(&start.at(*number).key(NUMBERS).as_slice()));
        list
    };
    // The open list first: if it moves meanwhile, its entries are found twice instead of never.
    let open = wanted(start.at(OPEN).read_list(disk)?);
    let mut found = List::new();
    let mut next = start;
    while found.len() < limit && next.key(NUMBERS).as_slice() < keys.end {
        let lists = next.full_lists(disk, LISTS_AT_ONCE)?;
        for (number, value) in &lists {
            found.extend(wanted(parse(value)?));
            next.number = number + 1;
        }
        if lists.len() < LISTS_AT_ONCE {
            break;
        }
    }
    found.extend(open);
    let record = |(number, (sequence, messages)): (u64, (u64, Vec<u64>))| {
        (start.at(number).key(NUMBERS), encode_pending(sequence, &messages).into())
    };
    Ok(found.into_iter().take(limit).map(record).collect())
}

fn encode(list: &List) -> Vec<u8> {
    let mut out = Vec::new();
    let mut last_sequence = 0;
    let mut last_message = 0;
    for (number, (sequence, messages)) in list {
        Varint::step(last_sequence, *sequence).encode(&mut out);
        last_sequence = *sequence;
        Varint(messages.len() as u64).encode(&mut out);
        for message in messages.iter().chain([number]) {
            Varint::step(last_message, *message).encode(&mut out);
            last_message = *message;
        }
    }
    out
}

fn parse(bytes: &[u8]) -> Result<List, StoreError> {
    decode(Reader::new(bytes)).map_err(|_| StoreError::Damaged { what: "message numbers" })
}

fn decode(mut reader: Reader<'_>) -> Result<List, DecodeError> {
    let mut list = List::new();
    let mut sequence = 0;
    let mut message = 0;
    while reader.remaining() > 0 {
        sequence = Varint::decode(&mut reader)?.after(sequence);
        let mut messages = Vec::new();
        for _ in 0..Varint::decode(&mut reader)?.0 {
            message = Varint::decode(&mut reader)?.after(message);
            messages.push(message);
        }
        message = Varint::decode(&mut reader)?.after(message);
        list.insert(message, (sequence, messages));
    }
    Ok(list)
}
