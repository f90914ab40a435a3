//! Tests of the whole decoder: arbitrary bytes, common devices, fixed stored forms.

mod devices;

use proptest::prelude::*;

use super::*;

const NOW: Time = Time::from_millis(1_760_000_000_000);

fn stored(payload: &[u8], declared: Declared) -> Option<(ContentType, Vec<u8>)> {
    match decode(payload, declared, None, NOW, SizeLimit::PUBLIC) {
        Ok(Decoded::Reading { content_type, bytes, .. }) => Some((content_type, bytes)),
        _ => None,
    }
}

#[test]
fn no_stored_form_exceeds_its_limit() {
    let latin1 = Declared::media_type("text/plain; charset=iso-8859-1");
    for limit in [SizeLimit::PUBLIC, SizeLimit::PRIVATE] {
        let decode = |payload: &[u8], declared| decode(payload, declared, None, NOW, limit);
        assert!(decode(&vec![b'x'; limit.payload], latin1).is_ok());
        let doubled = FormatError::TooLong { actual: 2 * limit.payload, limit: limit.stored };
        assert_eq!(decode(&vec![0xb0; limit.payload], latin1), Err(doubled));

        let records = r#",{"v":1}"#.repeat(limit.stored / 68);
        let pack = format!(r#"[{{"bn":"{}","v":1}}{records}]"#, "n".repeat(64));
        let declared = decode(pack.as_bytes(), Declared::Type(ContentType::SENML_JSON));
        assert!(matches!(declared, Err(FormatError::TooLong { .. })), "{declared:?}");
        let as_sent = Decoded::untimed(ContentType::JSON, pack.as_bytes());
        assert_eq!(decode(pack.as_bytes(), Declared::Nothing), Ok(as_sent));
    }
}

#[test]
fn replaced_times_keep_a_reading_within_a_chunk() {
    let lines = "m v=1 1750000000\n".repeat(READING_BYTES_MAX / 18) + "m v=2 1860000000";
    let mut reading = weft_core::market::batch::Reading {
        time: NOW,
        content_type: ContentType::TEXT,
        bytes: lines.into(),
    };
    assert!(has_wrong_time(reading.content_type, &reading.bytes, NOW));
    replace_wrong_times(&mut reading, NOW);
    assert!(reading.bytes.len() <= READING_BYTES_MAX);
    assert!(!has_wrong_time(reading.content_type, &reading.bytes, NOW));
}

#[test]
fn undeclared_payloads_are_structured_only_as_a_whole() {
    let stored = |payload: &[u8]| stored(payload, Declared::Nothing).unwrap();
    assert_eq!(stored(b"on"), (ContentType::TEXT, b"on".to_vec()));
    assert_eq!(stored(br#"{"v": 21.40}"#), (ContentType::JSON, br#"{"v":21.40}"#.to_vec()));
    assert_eq!(stored(b"[1, 2]"), (ContentType::JSON, b"[1,2]".to_vec()));
    assert_eq!(stored(br#"[{"n":"t","v":1}]"#).0, ContentType::SENML_CBOR);
    assert_eq!(stored(b"\xff\x00"), (ContentType::RAW, b"\xff\x00".to_vec()));
    assert_eq!(stored(b"\x81\xa2\x00\x61t\x02\x01").0, ContentType::SENML_CBOR);
    // A byte-order mark does not prevent detection, and is not stored.
    let marked: Vec<u8> = "\u{feff}{\"v\": 1}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for payload in [&marked[..], "\u{feff}{\"v\": 1}".as_bytes()] {
        assert_eq!(stored(payload), (ContentType::JSON, br#"{"v":1}"#.to_vec()));
    }
}

#[test]
fn declared_payloads_must_match_their_type() {
    let of = |content_type| Declared::Type(content_type);
    assert_eq!(stored(b"21.4", of(ContentType::SENML_CBOR)), None);
    assert_eq!(stored(b"{", of(ContentType::JSON)), None);
    assert_eq!(stored(b"\xff", of(ContentType::TEXT)), None);
    assert_eq!(stored(b" {\r\n", of(ContentType::TEXT)), Some((ContentType::TEXT, b"{".to_vec())));
    assert_eq!(stored(&[b'x'; SizeLimit::PUBLIC.payload + 1], Declared::Nothing), None);
    assert!(stored(&[b'x'; SizeLimit::PUBLIC.payload], Declared::Nothing).is_some());
}

#[test]
fn a_pack_has_the_same_stored_form_in_every_encoding() {
    let pack = r#"[{"n":"room-3","u":"Cel","v":19.5,"t":1760000000},{"n":"room-4","vs":"°"}]"#;
    let expected = stored(pack.as_bytes(), Declared::Type(ContentType::SENML_JSON));
    assert!(expected.is_some());
    let declared = Declared::media_type;
    let latin1: Vec<u8> = pack.chars().map(|letter| u8::try_from(letter).unwrap()).collect();
    let latin1_type = declared("application/senml+json; charset=iso-8859-1");
    assert_eq!(stored(&latin1, latin1_type), expected);
    let marked = format!("\u{feff}{pack}");
    let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for payload in [marked.as_bytes(), &little, &big] {
        assert_eq!(stored(payload, declared("application/senml+json")), expected);
        assert_eq!(stored(payload, Declared::Nothing), expected);
    }
}

#[test]
fn a_time_identifies_a_reading_only_near_the_gateway_clock() {
    let hours = |count: u64| Time::from_millis(NOW.as_millis() - count * 3_600_000);
    assert!(is_identity(NOW, NOW) && is_identity(hours(24 * 6), NOW) && is_identity(NOW, hours(5)));
    // A real-time clock without a battery starts in 2000, or at the build time of the firmware.
    assert!(!is_identity(Time::from_millis(946_684_805_000), NOW));
    assert!(!is_identity(hours(24 * 30), NOW));
}

/// Fragments of invalid payloads: beginnings and ends of all formats.
const PIECES: &[&[u8]] = &[
    b"[",
    b"]",
    b"{",
    b"}",
    b"\"n\":",
    b"\"v\":",
    b"\"bt\":",
    b"\"bv\":",
    b"\"bs\":",
    b"\"t\":",
    b"{\"n\":\"a\",",
    b"1e999",
    b"0.30000000000000004",
    b"NaN",
    b"-",
    b"1",
    b",",
    b"\"",
    b"\\u0000",
    b"\\",
    b" ",
    b"\r\n",
    b"\xef\xbb\xbf",
    b"\xff\xfe",
    b"\x9f",
    b"\xbf",
    b"\xff",
    b"\xc4\x82",
    b"\x81",
    b"\xa2",
    b"\x00",
    b"\x61t",
    b"\x02",
    b"\xfb\x7f\xf0\0\0\0\0\0\0",
    b"\x1b\xff\xff\xff\xff",
    b"\x5f",
    b"\x7f",
    b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\x01",
];

fn hostile() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        8 => proptest::sample::select(PIECES).prop_map(<[u8]>::to_vec),
        1 => proptest::collection::vec(any::<u8>(), 0..6),
    ];
    proptest::collection::vec(piece, 0..24).prop_map(|pieces| pieces.concat())
}

fn declared() -> impl Strategy<Value = Declared> {
    let types = [0, 42, 50, 60, 110, 112].map(|number| Declared::Type(ContentType(number)));
    let texts = [ContentType::TEXT, ContentType::JSON, ContentType::SENML_JSON];
    let encoded = texts.map(|kind| Declared::Encoded(kind, encoding_rs::UTF_16LE));
    let others = [Declared::Nothing, Declared::Sealed];
    proptest::sample::select([&types[..], &encoded, &others].concat())
}

/// Simple model of the stored form of an undeclared payload: unchanged bytes, unless all of them
/// are JSON. `None` if the payload may be SenML, which has separate tests.
fn naive(payload: &[u8]) -> Option<Vec<u8>> {
    let text = String::from_utf8_lossy(payload);
    let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
    let is_json = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
    if !is_json || !text.trim().starts_with(['{', '[']) {
        return Some(payload.to_vec());
    }
    if text.trim().starts_with('[') && text.contains('{') {
        return None;
    }
    let (mut is_inside, mut last, mut kept) = (false, ' ', String::new());
    for letter in text.chars() {
        is_inside ^= letter == '"' && last != '\\';
        last = if (last, letter) == ('\\', '\\') { ' ' } else { letter };
        if is_inside || !letter.is_ascii_whitespace() {
            kept.push(letter);
        }
    }
    Some(kept.into_bytes())
}

#[test]
fn every_payload_of_two_bytes_is_stored_unchanged() {
    for value in 0..=u16::MAX {
        let payload = value.to_be_bytes();
        let (_, bytes) = stored(&payload, Declared::Nothing).unwrap();
        assert_eq!(bytes, payload);
    }
}

proptest! {
    #[test]
    fn undeclared_payloads_are_stored_unchanged(
        payload in prop_oneof![hostile(), proptest::collection::vec(any::<u8>(), 0..64)],
    ) {
        let (content_type, bytes) = stored(&payload, Declared::Nothing).unwrap();
        let payload = without_final_nul(&payload).to_vec();
let is_senml = content_type == ContentType::SENML_CBOR;
        let is_wide = payload.starts_with(b"\xff\xfe");
        if let Some(expected) = naive(&payload).filter(|_| !is_senml && !is_wide) {
            prop_assert_eq!(bytes, expected);
        }
        if content_type == ContentType::TEXT {
            let is_text = |letter| letter >= ' ' || "\t\n\r\u{c}\u{1b}".contains(letter);
            prop_assert!(String::from_utf8(payload).unwrap().chars().all(is_text));
        }
    }

    #[test]
    fn decoding_never_panics_and_is_idempotent(
        payload in hostile(),
        declared in declared(),
    ) {
        let Some((content_type, bytes)) = stored(&payload, declared) else { return Ok(()) };
        let again = match declared {
            Declared::Nothing => Declared::Nothing,
            _ => Declared::Type(content_type),
        };
        // Only resolved SenML can be longer than its payload.
        if bytes.len() <= SizeLimit::PUBLIC.payload {
            prop_assert_eq!(stored(&bytes, again), Some((content_type, bytes)));
        }
    }

    #[test]
    fn deep_nesting_does_not_cause_deep_recursion(depth in 1_usize..16_000, which in 0_usize..4) {
        let piece: &[u8] = [&b"["[..], b"{\"a\":", b"\x81", b"\xc1"][which];
        let payload = piece.repeat(depth.min(SizeLimit::PUBLIC.payload / piece.len()));
        for declared in [Declared::Nothing, Declared::Type(ContentType::JSON),
            Declared::Type(ContentType::CBOR), Declared::Type(ContentType::SENML_CBOR)] {
            let _ = decode(&payload, declared, None, NOW, SizeLimit::PUBLIC);
        }
    }
}
