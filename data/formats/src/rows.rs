//! Rows: splits the content of a body into parts that have one time each.
//!
//! The time index of a node stores the keys of these rows. A change of the rules in this module, in
//! `clock`, `senml` or `line_protocol` needs a new version of [`Rules`] and of that index.

use weft_core::{codec::Decode as _, market::batch::Chunk, time::Time, tx::ContentType};

use crate::{
    Rules,
    c_string::is_printable,
    line_protocol::{self, Point},
    senml::{Pack, Resolved, has_known_fields_only},
};

/// Time and position of a row in its body. `item` and `part` are unique together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowKey {
    /// Time of the reading.
    pub time: Time,
    /// Number of the reading in its batch; 0 without a batch.
    pub item: u16,
    /// Number of the first value in its SenML pack or line protocol; 0 for other formats.
    pub part: u16,
}

/// A reading, a point, or the records of a SenML pack that have the same time.
pub(crate) struct Row<'a> {
    pub(crate) key: RowKey,
    pub(crate) content_type: ContentType,
    pub(crate) content: RowContent<'a>,
}

pub(crate) enum RowContent<'a> {
    Bytes(&'a [u8]),
    Records(&'a [Resolved]),
    Point(&'a Point<'a>),
}

/// Converts each row of a content, in the order of `item` and `part`. `correct` maps device times.
pub(crate) fn split<T>(
    rules: Rules,
    content_type: ContentType,
    bytes: &[u8],
    time: Time,
    correct: impl Fn(Time) -> Time,
    convert: impl Fn(Row<'_>) -> T,
) -> Vec<T> {
    let mut rows = Vec::new();
    let mut add_reading = |item, content_type, bytes: &[u8], time| {
        let key = RowKey { time, item, part: 0 };
        split_item(rules, key, content_type, bytes, &correct, |row| rows.push(convert(row)));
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

/// Passes each row of one reading to `add`. `key` has its number, and the time of the device.
pub(crate) fn split_item(
    rules: Rules,
    mut key: RowKey,
    content_type: ContentType,
    bytes: &[u8],
    correct: impl Fn(Time) -> Time,
    mut add: impl FnMut(Row<'_>),
) {
    let arrival = correct(key.time);
    let bytes = if rules == Rules::V1 { bytes } else { trim_nul(content_type, bytes) };
    let mut add_row = |time: Option<Time>, values: usize, content: RowContent<'_>| {
        key.time = time.map_or(arrival, &correct);
        add(Row { key, content_type, content });
        key.part = key.part.saturating_add(values.try_into().unwrap_or(u16::MAX));
    };
    if let Some(pack) = parse_pack(content_type, bytes, arrival) {
        for records in pack.records.chunk_by(|one, next| one.time() == next.time()) {
            let values = records.iter().map(count_values).sum();
            add_row(records.first().map(Resolved::time), values, RowContent::Records(records));
        }
    } else if let Some(points) = parse_points(rules, content_type, bytes) {
        for point in &points {
            let values = 1 + point.tags.len() + point.fields.len();
            add_row(point.time(), values, RowContent::Point(point));
        }
    } else {
        add_row(None, 1, RowContent::Bytes(bytes));
    }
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

fn parse_points(rules: Rules, content_type: ContentType, bytes: &[u8]) -> Option<Vec<Point<'_>>> {
    if rules == Rules::V1 || content_type != ContentType::TEXT {
        return None;
    }
    line_protocol::detect(str::from_utf8(bytes).ok()?)
}

pub(crate) fn trim_nul(content_type: ContentType, bytes: &[u8]) -> &[u8] {
    let is_text =
        matches!(content_type, ContentType::TEXT | ContentType::JSON | ContentType::SENML_JSON);
    bytes
        .strip_suffix(&[0])
        .filter(|text| is_text && str::from_utf8(text).is_ok_and(is_printable))
        .unwrap_or(bytes)
}

fn count_values(record: &Resolved) -> usize {
    usize::from(record.value.is_some()) + usize::from(record.sum.is_some())
}
