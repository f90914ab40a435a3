//! Lists of records: splits a buffer that a device sends at once, so that each record has its time.
//!
//! Invariant: a record keeps its bytes, and a list loses none of its elements.

use serde_json::{Deserializer, value::RawValue};
use weft_core::{time::Time, tx::ContentType};
use weft_formats::{senml::Pack, without_final_nul};

use crate::decode::Declared;

/// Returns the records of a JSON array or of JSON Lines, if they have the time field of the device.
pub(super) fn split<'a>(
    payload: &'a [u8],
    declared: Declared,
    field: &str,
    now: Time,
) -> Option<Vec<&'a str>> {
    let can_be_json = matches!(
        declared,
        Declared::Nothing | Declared::Type(ContentType::JSON | ContentType::TEXT)
    );
    if !can_be_json {
        return None;
    }
    let text = str::from_utf8(without_final_nul(payload)).ok()?;
    let text = text.trim_start_matches('\u{feff}').trim_ascii();
    let values: Vec<&RawValue> = if text.starts_with('[') {
        // SenML has these names for its own times.
        if matches!(field, "t" | "bt") && Pack::from_json(text, now).is_ok() {
            return None;
        }
        serde_json::from_str(text).ok()?
    } else if text.starts_with('{') && text.contains('\n') {
        let lines = Deserializer::from_str(text).into_iter().collect::<Result<Vec<_>, _>>();
        lines.ok().filter(|lines| lines.len() > 1)?
    } else {
        return None;
    };
    let records = Vec::from_iter(values.into_iter().map(RawValue::get));
    let has_time = |record: &&str| {
        let rows = weft_formats::decode("", ContentType::JSON, record.as_bytes(), now.as_millis());
        rows.iter().any(|row| row.find(field).is_some())
    };
    let are_objects = records.iter().all(|record| record.starts_with('{'));
    (are_objects && records.iter().any(has_time)).then_some(records)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    const NOW: Time = Time::from_millis(1_760_000_000_000);

    #[test]
    fn other_payloads_stay_whole() {
        for (field, payload) in [
            ("ts", "{\n\"ts\": 1\n}"),
            ("ts", r#"[{"v":1},{"v":2}]"#),
            ("ts", r#"[{"ts":1},2]"#),
            ("ts", "{\"ts\":1}\n{\"ts\":"),
            ("0.ts", r#"[{"ts":1},{"rssi":2}]"#),
            ("t", r#"[{"n":"a","v":1,"t":1760000000}]"#),
        ] {
            assert_eq!(split(payload.as_bytes(), Declared::Nothing, field, NOW), None, "{payload}");
        }
    }

    proptest! {
        #[test]
        fn each_record_comes_back_as_it_was_sent(
            records in vec(r#"\{"ts": ?17[0-9]{8},"v":(1\.50|"[\]\[{},]{0,3}"|\[\{\}\])\}"#, 2..9),
        ) {
            for payload in [format!("[ {} ]", records.join(",\n")), records.join("\r\n") + "\n"] {
                let found = split(payload.as_bytes(), Declared::Nothing, "ts", NOW);
                prop_assert_eq!(found.unwrap(), Vec::from_iter(records.iter().map(String::as_str)));
            }
        }
    }
}
