//! Tests of decoding, format by format.

mod cells;
mod names;
mod senders;

use proptest::prelude::*;
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    tx::StreamName,
};

use super::*;

const NOW: u64 = 1_760_000_000_000;

const CLOCK: CommitClock<'_> =
    CommitClock { committed: Time::from_millis(NOW), confirmed: &|| Some(Time::from_millis(NOW)) };

/// One line per row under rules 1: ms after `NOW`, item, part, values. Texts are quoted.
fn lines(content_type: ContentType, bytes: &[u8]) -> Vec<String> {
    let value = |value: &NamedValue| {
        let quote = if value.value.is_some() { "" } else { "'" };
        format!(" {}={quote}{value}{quote}{}", value.name, value.unit.as_deref().unwrap_or(""))
    };
    let line = |row: Decoded| {
        let values: String = row.values.iter().map(value).collect();
        let data = row.data.map_or_else(String::new, |data| format!(" 0x{data}"));
        format!("{} {}.{}{values}{data}", row.time - NOW, row.item, row.part)
    };
    Rules::V1.decode("hall/temp", content_type, bytes, NOW).into_iter().map(line).collect()
}

fn data(content_type: ContentType, bytes: &[u8]) -> Data {
    Data { stream: StreamName::parse("s").unwrap(), content_type, bytes: bytes.to_vec().into() }
}

#[test]
fn text_is_a_number_only_if_the_number_is_unambiguous() {
    for (text, expected) in [
        ("21.4", "21.4"),
        ("\u{feff} -21.40\r\n", "-21.40"),
        ("+5e3", "+5e3"),
        ("18446744073709551615", "18446744073709551615"),
        ("21,4", "'21,4'"),
        ("nan", "'nan'"),
        ("1e999", "'1e999'"),
        ("{\"t\":nan}", "'{\"t\":nan}'"),
        ("", "''"),
    ] {
        assert_eq!(lines(ContentType::TEXT, text.as_bytes()), [format!("0 0.0 temp={expected}")]);
    }
}

#[test]
fn json_keeps_order_and_digits() {
    let json = br#" {"z":1.50,"engine":{"on":true,"id":"7"},"list":[1, 2],"gap":null}"#;
    let expected = ["0 0.0 z=1.50 engine.on=1 engine.id='7' list='[1, 2]' gap=''"];
    assert_eq!(lines(ContentType::JSON, json), expected);
    assert_eq!(lines(ContentType::TEXT, json), expected);
    assert_eq!(lines(ContentType::JSON, b"3"), ["0 0.0 temp=3"]);
}

#[test]
fn cbor_becomes_json() {
    for (bytes, json) in [
        (&b"\xa2\x61t\xfa\x41\xab\x33\x33\x01\x42\x00\xff"[..], r#"{"t":21.4,"1":"00ff"}"#),
        (b"\x9f\xf9\x7e\x00\xf6\xf5\x38\x63\xff", "[null,null,true,-100]"),
        (b"\xc4\x82\x21\x19\x6a\xb3", "273.15"),
        (b"\xc1\x1a\x51\x4b\x67\xb0", "1363896240"),
        (b"\x7f\x61a\x61\"\xff", r#""a\"""#),
    ] {
        assert_eq!(cbor::to_json(bytes).as_deref(), Some(json));
        assert!((0..bytes.len()).all(|length| cbor::to_json(&bytes[..length]).is_none()));
    }
}

#[test]
fn senml_has_one_row_per_time_in_each_encoding() {
    let json = r#"[{"bn":"a:","bt":1760000000,"bu":"W","n":"p","t":2.5,"v":0.1},
        {"n":"p","v":7,"s":90},{"n":"door","u":"","vb":false}]"#;
    let expected = ["0 0.0 a:p=7W a:p.sum=90W a:door=0", "2500 0.3 a:p=0.1W"];
    let cbor = senml::Pack::from_json(json, Time::ZERO).unwrap().to_cbor();
    assert_eq!(lines(ContentType::SENML_JSON, json.as_bytes()), expected);
    assert_eq!(lines(ContentType::JSON, json.as_bytes()), expected);
    assert_eq!(lines(ContentType::SENML_CBOR, &cbor), expected);
    let text = decode("s", ContentType::SENML_CBOR, &cbor, 0).remove(1).text.unwrap();
    assert_eq!(text, r#"[{"n":"a:p","u":"W","v":0.1,"t":1760000002.5}]"#);
    let other = r#"[{"n":"a","v":1,"place":2}]"#;
    assert_eq!(lines(ContentType::JSON, other.as_bytes()), [format!("0 0.0 temp='{other}'")]);
}

#[test]
fn members_of_a_batch_have_their_own_time_and_type() {
    let member = |ms, content_type, bytes: &[u8]| Reading {
        time: Time::from_millis(NOW + ms),
        content_type,
        bytes: bytes.to_vec(),
    };
    let batch = Chunk::new(vec![
        member(3, ContentType::TEXT, b"21.4"),
        member(1, ContentType::RAW, b"12"),
        member(2, ContentType::SENML_CBOR, b"\x81\xa2\x00\x61a\x02\x05"),
    ]);
    let expected = ["3 0.0 temp=21.4", "1 1.0 0x3132", "2 2.0 a=5"];
    assert_eq!(lines(ContentType::BATCH, &batch.unwrap().to_bytes()), expected);
    assert_eq!(lines(ContentType::BATCH, b"\x01"), ["0 0.0 0x01"]);
}

#[test]
fn ledger_time_replaces_implausible_device_times() {
    let (year_2000, ahead) = (946_684_800_000, NOW + 3_600_000);
    let time =
        |data: &Data, ms| decode_final(data, Time::from_millis(ms), CLOCK).unwrap().remove(0).time;
    let text = data(ContentType::TEXT, b"1");
    let times = [0, year_2000 - 1, year_2000, ahead, ahead + 1].map(|ms| time(&text, ms));
    assert_eq!(times, [NOW, NOW, year_2000, ahead, NOW]);
    assert_eq!(time(&data(ContentType::JSON, br#"[{"n":"a","v":1,"t":-2}]"#), 0), NOW - 2_000);
    assert_eq!(time(&data(ContentType::JSON, br#"[{"n":"a","v":1,"t":9e9}]"#), 0), NOW);
}

#[test]
fn readings_of_a_standstill_keep_their_times() {
    let after = |hours: u64| Time::from_millis(NOW + hours * 3_600_000);
    let time = |hours, confirmed: Option<Time>| {
        let clock = CommitClock { confirmed: &|| confirmed, ..CLOCK };
        Some(final_keys(&data(ContentType::TEXT, b"1"), after(hours), clock)?[0].time)
    };
    assert_eq!([time(1, None), time(5, None)], [Some(after(1)), None]);
    assert_eq!([5, 8].map(|hours| time(hours, Some(after(6)))), [Some(after(5)), Some(after(0))]);
}

#[test]
fn large_and_deep_content_gives_at_most_one_value() {
    let wide = format!("{{{}\"b\":1}}", "\"a\":1,".repeat(VALUES_MAX));
    let deep = format!("{}1{}", "{\"a\":".repeat(4_000), "}".repeat(4_000));
    let named = format!("[{{\"bn\":\"{}\"}}{}]", "n".repeat(9_000), ",{\"v\":1}".repeat(200));
    for json in [wide, deep, named] {
        let decoded = Rules::V1.decode("s", ContentType::JSON, json.as_bytes(), NOW);
        assert_eq!((decoded.len(), decoded[0].values.len()), (1, 1));
        assert!(decoded[0].memory_bytes() < 3 * json.len());
    }
    for unit in (0..=u8::MAX).flat_map(|byte| [[byte, byte], [byte, 0], [0xa1, byte]]) {
        assert_eq!(cbor::to_json(&unit.repeat(10_000)), None, "{unit:x?}");
    }
}

proptest! {
    #[test]
    fn altered_content_decodes_to_rows_with_unique_keys(
        sample in 0..4_usize,
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3),
    ) {
        let json = r#"[{"n":"a","v":1.5,"t":-1},{"n":"b","vs":"x","s":2},{"n":"c","vd":"AP8"}]"#;
        let now = Time::from_millis(NOW);
        let cbor = senml::Pack::from_json(json, now).unwrap().to_cbor();
        let member = Reading { time: now, content_type: ContentType::JSON, bytes: json.into() };
        let (content_type, mut bytes) = [
            (ContentType::JSON, json.into()),
            (ContentType::CBOR, cbor.clone()),
            (ContentType::SENML_CBOR, cbor),
            (ContentType::BATCH, Chunk::new(vec![member; 2]).unwrap().to_bytes()),
        ][sample].clone();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        let data = data(content_type, &bytes);
        let rows = decode_final(&data, now, CLOCK).unwrap();
        let keys = final_keys(&data, now, CLOCK).unwrap();
        let keys = keys.iter().map(|key| (key.item, key.part, key.time.as_millis()));
        prop_assert!(keys.eq(rows.iter().map(|row| (row.item, row.part, row.time))));
        prop_assert!(rows.is_sorted_by(|one, next| (one.item, one.part) < (next.item, next.part)));
        let json = serde_json::to_string(&rows).unwrap();
        prop_assert_eq!(serde_json::from_str::<Vec<Decoded>>(&json).unwrap(), rows);
    }
}
