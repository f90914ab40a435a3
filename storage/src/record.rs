//! Database records: encoding of keys and values, each key with a tag byte.
//!
//! ```text
//! l  position                      -> TxId | attachment 104 | BodyId | bytes 4 | flags 1 | sum 32
//! t  TxId                          -> position
//! b  BodyId                        -> position 8 | body | seal  by body: its first attachment
//! h  BodyId   position             -> TxId                   further attachments of a body
//! s  StreamId position             ->                        the first attachment of each body,
//!                                                            once for each of its streams
//! i  Address  sequence  position   -> BodyId                 the first attachment, by issuer
//! k  KeyId                         -> scheme 1 | public key
//! a                                -> count 2 | addresses    the address book
//! f                                -> totals 40 | totals 40  of pruned and of all transactions
//! r  table 1  key                  -> record                 records of consensus and the ledger
//! c  table 1  key  number 4        -> piece                  the rest of a checkpoint, from 1 on
//! ```
//!
//! Integers are big-endian in keys, so that ranges ascend, and little-endian in values, like in all
//! other encodings. `sum` belongs to the [`Totals`] of the log up to and including this entry. The
//! last entry of the log therefore determines its totals, and no batch needs a separate record for
//! them. Flags, from the lowest bit: the entry arrived with its body; this node acknowledged it.
//!
//! Finding a transaction reads only `t` and `l`. The keys of `t` are random, so an LSM tree
//! rewrites them repeatedly; the value is therefore the position alone. `l` is written in order.
//!
//! Invariant: only `a`, `f`, `r`, `c` and `b` are ever written twice, and only `b` tells the first
//! attachment of a body. If pruning removes that attachment and another stays, `b` is rewritten
//! with the position of the other, whose `h` is replaced by `s` and `i`. Two bodies of one issuer
//! with one sequence both stay, since the position is part of the key.

mod body;

use std::{collections::BTreeSet, ops::RangeInclusive};

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{BodyId, DIGEST_BYTES, KeyId, StreamId, TxId},
    machine::{LogEntry, Table},
    tx::{Attachment, Body},
    units::{Position, Sequence},
};

pub(crate) use self::body::{body_position, compressed, is_compressible, placed, sealed_bytes};
use crate::Totals;

/// The key of the address book.
pub(crate) const ADDRESSES: [u8; 1] = *b"a";
/// The key of the log's extent.
pub(crate) const EXTENT: [u8; 1] = *b"f";
/// Key prefix of all transactions.
pub(crate) const TRANSACTIONS: [u8; 1] = *b"t";
/// Key prefix of all further attachments.
pub(crate) const ATTACHMENTS: [u8; 1] = *b"h";
/// Key prefix of all readings.
pub(crate) const READINGS: [u8; 1] = *b"s";
/// Key prefix of all bodies by issuer.
pub(crate) const ISSUED: [u8; 1] = *b"i";

/// Capacity that suffices for each key, in bytes.
const KEY_BYTES: usize = 80;
/// Length of the value of a log entry, in bytes.
const LOG_VALUE_BYTES: usize = 205;

/// A log entry with fields that only the store needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogRecord {
    pub(crate) entry: LogEntry,
    /// Whether the body arrived with this entry. The body may be listed at another entry since.
    pub(crate) first_of_body: bool,
    /// Totals of the log up to and including this entry.
    pub(crate) totals: Totals,
}

impl LogRecord {
    pub(crate) fn value(&self) -> Vec<u8> {
        let LogEntry { position: _, id, attachment, body, bytes, is_own } = &self.entry;
        let mut out = Vec::with_capacity(LOG_VALUE_BYTES);
        id.encode(&mut out);
        attachment.encode(&mut out);
        body.encode(&mut out);
        out.extend_from_slice(&bytes.to_le_bytes());
        out.push(u8::from(self.first_of_body) | u8::from(*is_own) << 1);
        self.totals.encode_sum(&mut out);
        out
    }

    pub(crate) fn parse(key: &[u8], value: &[u8]) -> Result<Self, DecodeError> {
        let position = last_position(key)?;
        let mut reader = Reader::new(value);
        let id = TxId::decode(&mut reader)?;
        let attachment = Attachment::decode(&mut reader)?;
        let body = BodyId::decode(&mut reader)?;
        let bytes = reader.u32()?;
        let [first_of_body, is_own] = flags(&mut reader)?;
        let record = Self {
            entry: LogEntry { position, id, attachment, body, bytes, is_own },
            first_of_body,
            totals: Totals::decode_sum(position.0.saturating_add(1), &mut reader)?,
        };
        reader.finish()?;
        Ok(record)
    }
}

/// Reads two flags, the first one in the lowest bit.
fn flags(reader: &mut Reader<'_>) -> Result<[bool; 2], DecodeError> {
    match reader.u8()? {
        bits @ 0..=3 => Ok([bits & 1 != 0, bits & 2 != 0]),
        tag => Err(DecodeError::UnknownTag { field: "flags", actual: tag.into() }),
    }
}

pub(crate) fn log(position: Position) -> Vec<u8> {
    key(b"l", &[&position.0.to_be_bytes()])
}

pub(crate) fn transaction(id: &TxId) -> Vec<u8> {
    key(b"t", &[id.as_bytes()])
}

pub(crate) fn body(id: &BodyId) -> Vec<u8> {
    key(b"b", &[id.as_bytes()])
}

pub(crate) fn further_attachment(body: &BodyId, position: Position) -> Vec<u8> {
    key(b"h", &[body.as_bytes(), &position.0.to_be_bytes()])
}

pub(crate) fn reading(stream: &StreamId, position: Position) -> Vec<u8> {
    key(b"s", &[stream.as_bytes(), &position.0.to_be_bytes()])
}

pub(crate) fn issued(issuer: &Address, sequence: Sequence, position: Position) -> Vec<u8> {
    let sequence = sequence.0.to_be_bytes();
    let position = position.0.to_be_bytes();
    key(b"i", &[issuer.first_key().as_bytes(), &sequence, &position])
}

/// The streams of the readings of `body`.
pub(crate) fn streams(body: &Body) -> BTreeSet<StreamId> {
    body.readings().map(|reading| reading.data.stream.id()).collect()
}

/// The index keys of `body`, whose first attachment is at `position`: one for each of its streams,
/// and one by issuer.
pub(crate) fn listed(body: &Body, position: Position) -> (Vec<Vec<u8>>, Vec<u8>) {
    let readings = streams(body).iter().map(|stream| reading(stream, position)).collect();
    (readings, issued(&body.issuer, body.sequence, position))
}

/// The ids among which the bundle of a member with this id is.
pub(crate) fn bundle_ids(member: [u8; DIGEST_BYTES]) -> RangeInclusive<[u8; DIGEST_BYTES]> {
    let filled = |byte| {
        let mut id = member;
        id.iter_mut().skip(TxId::BUNDLE_PREFIX_BYTES).for_each(|last| *last = byte);
        id
    };
    filled(0)..=filled(u8::MAX)
}

/// Key prefix of all bodies of an issuer.
pub(crate) fn issued_by(issuer: &Address) -> Vec<u8> {
    key(b"i", &[issuer.first_key().as_bytes()])
}

/// Reads sequence and position from a key of [`issued`].
pub(crate) fn issued_place(key: &[u8]) -> Result<(Sequence, Position), DecodeError> {
    let mut reader = Reader::new(key);
    reader.array::<33>()?;
    let mut number = || reader.array().map(u64::from_be_bytes);
    Ok((Sequence(number()?), Position(number()?)))
}

pub(crate) fn public_key(id: &KeyId) -> Vec<u8> {
    key(b"k", &[id.as_bytes()])
}

/// The key of a protocol record.
pub(crate) fn of_table(table: Table, key_in_table: &[u8]) -> Vec<u8> {
    key(b"r", &[&[table as u8], key_in_table])
}

/// The key of a piece of the record with the key `whole` of [`of_table`]. Piece 0 has that key.
pub(crate) fn piece(whole: &[u8], number: u32) -> Vec<u8> {
    match whole.split_first() {
        Some((_tag, rest)) if number > 0 => key(b"c", &[rest, &number.to_be_bytes()]),
        _ => whole.to_vec(),
    }
}

/// Key prefixes of the first and of the further pieces in a table.
pub(crate) const fn piece_prefixes(table: Table) -> [[u8; 2]; 2] {
    [[b'r', table as u8], [b'c', table as u8]]
}

/// The first key after all records of a table.
pub(crate) fn behind_table(table: Table) -> Vec<u8> {
    key(b"r", &[&[table as u8 + 1]])
}

/// Reads the key within its table from a key of [`of_table`].
pub(crate) fn key_in_table(key: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut reader = Reader::new(key);
    reader.array::<2>()?;
    Ok(reader.rest().to_vec())
}

/// Reads the position at the end of a key.
pub(crate) fn last_position(key: &[u8]) -> Result<Position, DecodeError> {
    let (_, position) = key.split_last_chunk().ok_or(DecodeError::CutShort {
        field: "position",
        expected: 8,
        actual: key.len(),
    })?;
    Ok(Position(u64::from_be_bytes(*position)))
}

fn key(tag: &[u8; 1], fields: &[&[u8]]) -> Vec<u8> {
    let mut key = Vec::with_capacity(KEY_BYTES);
    key.extend_from_slice(tag);
    fields.iter().for_each(|field| key.extend_from_slice(field));
    key
}

/// Golden bytes of the records on disk: any change needs a new format.
#[cfg(test)]
mod tests {
    use weft_core::{
        tx::CommitRef,
        units::{CommitIndex, Round},
    };

    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn id(byte: u8) -> String {
        format!("{byte:02x}").repeat(32)
    }

    const POSITION: Position = Position(0x0102_0304_0506_0708);

    #[test]
    fn keys_are_frozen() {
        let (tx, body_id, stream) = (TxId([1; 32]), BodyId([2; 32]), StreamId([3; 32]));
        let address = Address::of(KeyId([4; 32]));
        let sequence = Sequence(0x1112_1314_1516_1718);
        let keys = [
            (ADDRESSES.to_vec(), "61".to_owned()),
            (EXTENT.to_vec(), "66".to_owned()),
            (log(POSITION), "6c0102030405060708".to_owned()),
            (transaction(&tx), format!("74{}", id(1))),
            (body(&body_id), format!("62{}", id(2))),
            (further_attachment(&body_id, POSITION), format!("68{}0102030405060708", id(2))),
            (reading(&stream, POSITION), format!("73{}0102030405060708", id(3))),
            (
                issued(&address, sequence, POSITION),
                format!("69{}11121314151617180102030405060708", id(4)),
            ),
            (public_key(&KeyId([5; 32])), format!("6b{}", id(5))),
        ];
        for (key, expected) in keys {
            assert_eq!(hex(&key), expected);
        }
    }

    #[test]
    fn a_log_record_is_frozen() {
        let anchor = CommitRef { index: CommitIndex(1), round: Round(2), tag: [9; 16] };
        let sum: Vec<u8> = (0..32).collect();
        let record = LogRecord {
            entry: LogEntry {
                position: POSITION,
                id: TxId([1; 32]),
                attachment: Attachment {
                    parents: [TxId([5; 32]), TxId([6; 32])],
                    anchor,
                    nonce: 0x0a0b,
                },
                body: BodyId([2; 32]),
                bytes: 0x0c0d,
                is_own: true,
            },
            first_of_body: true,
            totals: Totals::decode_sum(POSITION.0 + 1, &mut Reader::new(&sum)).unwrap(),
        };
        let expected = [
            id(1),
            id(5) + &id(6),
            format!("01000000000000000200000000000000{}", "09".repeat(16)),
            "0b0a000000000000".to_owned(),
            id(2),
            "0d0c0000".to_owned(),
            "03".to_owned(),
            hex(&sum),
        ];
        let value = record.value();
        assert_eq!(hex(&value), expected.concat());
        assert_eq!(value.len(), 205);
        assert_eq!(LogRecord::parse(&log(POSITION), &value).unwrap(), record);

        let mut wrong = value.clone();
        wrong[172] = 4;
        assert!(LogRecord::parse(&log(POSITION), &wrong).is_err(), "there are two flags");
        assert!(LogRecord::parse(&log(POSITION), &value[..204]).is_err());
        assert!(LogRecord::parse(&log(POSITION), &[value.as_slice(), &[0]].concat()).is_err());
        assert!(LogRecord::parse(b"l", &value).is_err());
    }

    #[test]
    fn positions_and_sequences_are_read_back() {
        let key = issued(&Address::of(KeyId([4; 32])), Sequence(77), POSITION);
        assert_eq!(issued_place(&key), Ok((Sequence(77), POSITION)));
        assert_eq!(last_position(&key), Ok(POSITION));
        assert!(issued_place(&key[..40]).is_err());
        assert!(last_position(&key[..7]).is_err());
        assert_eq!(POSITION.to_bytes(), [8, 7, 6, 5, 4, 3, 2, 1], "the value of a transaction");
    }
}
