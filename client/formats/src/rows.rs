//! Rows: splits the content of a body into parts that have one time each.
//!
//! The time index of a node stores the keys of these rows. A change of the rules in this module, in
//! `clock` or in `senml` needs a new version of that index.

use weft_core::{codec::Decode as _, market::batch::Chunk, time::Time, tx::ContentType};

use crate::senml::{Pack, Resolved, has_known_fields_only};

/// Time and position of a row in its body. `item` and `part` are unique together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowKey {
    /// Time of the reading.
    pub time: Time,
    /// Number of the reading in its batch; 0 without a batch.
    pub item: u16,
    /// Number of the first value in its SenML pack; 0 for other formats.
    pub part: u16,
}

/// A reading, or the records of a SenML pack that have the same time.
pub(crate) struct Row<'a> {
    pub(crate) key: RowKey,
    pub(crate) content_type: ContentType,
    pub(crate) content: RowContent<'a>,
}

pub(crate) enum RowContent<'a> {
    Bytes(&'a [u8]),
    Records(&'a [Resolved]),
}

/// Converts each row of a content, in the order of `item` and `part`. `correct` maps device times.
pub(crate) fn split<T>(
    content_type: ContentType,
    bytes: &[u8],
    time: Time,
    correct: impl Fn(Time) -> Time,
    convert: impl Fn(Row<'_>) -> T,
) -> Vec<T> {
    let mut rows = Vec::new();
    let mut add_reading = |item, content_type, bytes: &[u8], time| {
        let mut key = RowKey { time: correct(time), item, part: 0 };
        let Some(pack) = parse_pack(content_type, bytes, key.time) else {
            return rows.push(convert(Row {
                key,
                content_type,
                content: RowContent::Bytes(bytes),
            }));
        };
        for records in pack.records.chunk_by(|one, next| one.time() == next.time()) {
            key.time = records.first().map_or(key.time, |record| correct(record.time()));
            rows.push(convert(Row { key, content_type, content: RowContent::Records(records) }));
            key.part += records.iter().map(count_values).sum::<u16>();
        }
    };
    match (content_type == ContentType::BATCH).then(|| Chunk::from_bytes(bytes)) {
        Some(Ok(batch)) => {
            for (item, reading) in (0..).zip(batch.readings()) {
                add_reading(item, reading.content_type, &reading.bytes, reading.time);
            }
        }
        Some(Err(_)) | None => add_reading(0, content_type, bytes, time),
    }
    rows
}

/// Plain JSON counts as SenML only if no member would be lost.
pub(crate) fn parse_pack(content_type: ContentType, bytes: &[u8], now: Time) -> Option<Pack> {
    let text = || str::from_utf8(bytes).ok();
    match content_type {
        ContentType::SENML_CBOR => Pack::from_cbor(bytes, now).ok(),
        ContentType::SENML_JSON => Pack::from_json(text()?, now).ok(),
        ContentType::JSON if has_known_fields_only(text()?) => Pack::from_json(text()?, now).ok(),
        _ => None,
    }
}

fn count_values(record: &Resolved) -> u16 {
    u16::from(record.value.is_some()) + u16::from(record.sum.is_some())
}
