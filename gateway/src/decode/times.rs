//! Times inside of a payload: finds and replaces those of a wrong clock, in SenML and in points.
//!
//! Nodes replace such times when they decode a public reading. The readers of a sealed reading
//! have no commit to compare with, so the gateway replaces them before it seals the reading.
//!
//! Invariant: values, and the times that nodes would keep, stay as they are.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use weft_core::{
    market::batch::{READING_BYTES_MAX, Reading},
    time::Time,
    tx::ContentType,
};
use weft_formats::{
    check::{ContentError, check_content, check_time},
    line_protocol::{self, Point},
    senml::Pack,
};

/// Maximum length after the replacement, in bytes. It leaves room for the head of a fleet reading.
/// A longer reading keeps its bytes, under a type that has no times.
const REPLACED_BYTES_MAX: usize = READING_BYTES_MAX - 1_024;

/// Whether a payload that came at `arrival` states a time that nodes would replace.
pub(crate) fn has_wrong_time(content_type: ContentType, bytes: &[u8], arrival: Time) -> bool {
    // Without a clock, each time would be in the future.
    if arrival == Time::ZERO {
        return false;
    }
    match content_type {
        ContentType::TEXT => points(bytes).iter().any(|point| is_wrong(point, arrival)),
        ContentType::JSON if !bytes.starts_with(b"[{") => false,
        ContentType::JSON | ContentType::SENML_CBOR => {
            matches!(check_content(content_type, bytes, arrival), Err(ContentError::SenmlTime(_)))
        }
        _ => false,
    }
}

/// Gives each value with a wrong time that of its arrival.
pub(crate) fn replace_wrong_times(reading: &mut Reading, arrival: Time) {
    if !has_wrong_time(reading.content_type, &reading.bytes, arrival) {
        return;
    }
    if reading.content_type == ContentType::TEXT {
        let lines = points(&reading.bytes).into_iter().map(|mut point| {
            // A point without a time has that of its message.
            if is_wrong(&point, arrival) {
                point.time_ns = None;
            }
            point.to_line()
        });
        let text = Vec::from_iter(lines).join("\n");
        if text.len() <= REPLACED_BYTES_MAX.max(reading.bytes.len()) {
            reading.bytes = text.into_bytes();
        } else {
            reading.content_type = ContentType::RAW;
        }
    } else if let Some(pack) = redated_pack(reading, arrival) {
        reading.content_type = ContentType::SENML_CBOR;
        reading.bytes = pack;
    } else {
        // Readers find no times in these types, and still see all that was sent.
        let is_json = reading.content_type == ContentType::JSON;
        reading.content_type = if is_json { ContentType::TEXT } else { ContentType::CBOR };
    }
}

fn points(bytes: &[u8]) -> Vec<Point<'_>> {
    str::from_utf8(bytes).ok().and_then(line_protocol::detect).unwrap_or_default()
}

fn is_wrong(point: &Point<'_>, arrival: Time) -> bool {
    point.time().is_some_and(|time| check_time(time, arrival).is_err())
}

/// Removes the wrong times, and resolves the pack again. `None` if it would be too long.
fn redated_pack(reading: &Reading, arrival: Time) -> Option<Vec<u8>> {
    let mut records = Vec::new();
    for row in weft_formats::decode("", reading.content_type, &reading.bytes, arrival.as_millis()) {
        // Raw values keep each digit.
        let mut resolved: Vec<BTreeMap<String, Box<RawValue>>> =
            serde_json::from_str(&row.text?).ok()?;
        if check_time(Time::from_millis(row.time), arrival).is_err() {
            for record in &mut resolved {
                record.remove("t");
            }
        }
        records.append(&mut resolved);
    }
    let pack = Pack::from_json(&serde_json::to_string(&records).ok()?, arrival).ok()?;
    Some(pack.to_cbor()).filter(|bytes| bytes.len() <= REPLACED_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use weft_core::tx::{Data, StreamName};
    use weft_formats::{CommitClock, Decoded};

    use super::*;

    const NOW_S: u64 = 1_760_000_000;
    const NOW: Time = Time::from_millis(NOW_S * 1_000 + 250);

    /// Time and text of each value of the field `v`, sorted.
    fn values(rows: &[Decoded]) -> Vec<(u64, String)> {
        let mut values = Vec::new();
        for row in rows {
            let own = row.values.iter().filter(|value| value.name == "v");
            values.extend(own.map(|value| (row.time, value.to_string())));
        }
        values.sort();
        values
    }

    proptest! {
        #[test]
        fn a_sealed_reading_gets_the_times_that_nodes_give_a_public_one(
            seconds in vec(
                prop_oneof![
                    NOW_S - 9..NOW_S + 9_000,
                    NOW_S + 3_598..NOW_S + 3_603,
                    3 << 27..1_u64 << 32,
                ],
                1..6,
            ),
        ) {
            let numbered = || seconds.iter().enumerate();
            let record = |(n, time)| format!(r#"{{"n":"v","u":"K","v":{n}.125,"t":{time}}}"#);
            let json = format!("[{}]", Vec::from_iter(numbered().map(record)).join(","));
            let lines = numbered().map(|(n, time)| format!("m,a=b v={n}.125 {time}\n"));
            for (content_type, bytes) in [
                (ContentType::SENML_CBOR, Pack::from_json(&json, NOW).unwrap().to_cbor()),
                (ContentType::JSON, json.into_bytes()),
                (ContentType::TEXT, String::from_iter(lines).into_bytes()),
            ] {
                let stream = StreamName::parse("a/m").unwrap();
                let data = Data { stream, content_type, bytes: bytes.clone().into() };
                let clock = CommitClock { committed: NOW, confirmed: &|| Some(NOW) };
                let public = values(&weft_formats::decode_final(&data, NOW, clock).unwrap());
                let mut reading = Reading { time: NOW, content_type, bytes };
                replace_wrong_times(&mut reading, NOW);
                let Reading { content_type, bytes, .. } = &reading;
                let sealed = weft_formats::decode("a/m", *content_type, bytes, NOW.as_millis());
                prop_assert_eq!(public.len(), seconds.len());
                prop_assert_eq!(values(&sealed), public);
            }
        }
    }
}
