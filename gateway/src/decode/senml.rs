//! SenML decoder (RFC 8428): stores a pack resolved, as deterministic CBOR.

use weft_core::{time::Time, tx::ContentType};
use weft_formats::{
    check::{ContentError, TimeError, check_content},
    senml::Pack,
};

use super::{Decoded, FormatError};

pub(super) fn decode_json(text: &str, now: Time) -> Result<Decoded, FormatError> {
    let pack = Pack::from_json(text, now).map_err(|error| ContentError::from_senml(text, error))?;
    Ok(encode(&pack, now))
}

pub(super) fn decode_cbor(payload: &[u8], now: Time) -> Result<Decoded, FormatError> {
    let pack =
        Pack::from_cbor(payload, now).map_err(|error| ContentError::from_senml("", error))?;
    Ok(encode(&pack, now))
}

/// Decodes text that may be a pack. Formats no error, which would cost more than storing a reading.
pub(super) fn detect_json(text: &str, now: Time) -> Option<Decoded> {
    if !text.trim_ascii_start().starts_with('[') {
        return None;
    }
    Some(encode(&Pack::from_json(text, now).ok()?, now))
}

/// Decodes bytes that may be a pack in CBOR. Formats no error either.
pub(super) fn detect_cbor(payload: &[u8], now: Time) -> Option<Decoded> {
    Some(encode(&Pack::from_cbor(payload, now).ok()?, now))
}

/// Checks the times of plain JSON that nodes read as a pack.
pub(super) fn check_json(mut json: Decoded, now: Time) -> Decoded {
    if let Decoded::Reading { content_type, bytes, time_error, .. } = &mut json
        && bytes.starts_with(b"[{")
        && let Err(ContentError::SenmlTime(error)) = check_content(*content_type, bytes, now)
    {
        *time_error = wrong_unit(error);
    }
    json
}

/// Other implausible times come from a wrong clock, which must not cost the reading.
fn wrong_unit(error: TimeError) -> Option<Box<FormatError>> {
    matches!(error, TimeError::Unit { .. }).then(|| Box::new(ContentError::SenmlTime(error).into()))
}

fn encode(pack: &Pack, now: Time) -> Decoded {
    let bytes = pack.to_cbor();
    let time = pack.absolute_time();
    let time_error = pack.check_times(now).err().and_then(wrong_unit);
    Decoded::Reading { content_type: ContentType::SENML_CBOR, bytes, time, time_error }
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXLOWER;
    use minicbor::Encoder;

    use super::*;

    const NOW: Time = Time::from_millis(1_760_000_000_500);

    fn hex(json: &str) -> String {
        let Decoded::Reading { bytes, .. } = decode_json(json, NOW).unwrap() else { panic!() };
        HEXLOWER.encode(&bytes)
    }

    #[test]
    fn the_example_of_the_rfc_is_resolved() {
        // RFC 8428 section 5.1.3, reduced to two records, and its resolved form from 5.1.4.
        let pack = r#"[{"bn":"urn:dev:ow:10e2073a0108006:","bt":1.276020076001e+09,"bu":"A",
            "bver":5,"n":"voltage","u":"V","v":120.1},{"n":"current","t":-5,"v":1.2}]"#;
        let resolved = r#"[{"n":"urn:dev:ow:10e2073a0108006:voltage","u":"V","t":1276020076.001,
            "v":120.1,"bver":5},{"n":"urn:dev:ow:10e2073a0108006:current","u":"A",
            "t":1276020071.001,"v":1.2,"bver":5}]"#;
        assert_eq!(hex(pack), hex(resolved));
        let Decoded::Reading { time, .. } = decode_json(pack, NOW).unwrap() else { panic!() };
        assert_eq!(time, Some(Time::from_millis(1_276_020_076_001)));
    }

    #[test]
    fn detection_agrees_with_decoding() {
        let pack = r#"[{"n":"a","v":1}]"#;
        for text in [pack, &format!(" \r\n\t{pack}"), r#"{"n":"a","v":1}"#, "[1]", "[", ""] {
            let decoded = decode_json(text, NOW).ok();
            assert_eq!(decoded.is_some(), text.contains(pack), "{text:?}");
            assert_eq!(detect_json(text, NOW), decoded, "{text:?}");
        }
        let Decoded::Reading { bytes, .. } = decode_json(pack, NOW).unwrap() else { panic!() };
        assert_eq!(detect_cbor(&bytes, NOW), Some(decode_cbor(&bytes, NOW).unwrap()));
        assert_eq!(detect_cbor(pack.as_bytes(), NOW), None);
    }

    #[test]
    fn the_stored_form_has_these_bytes() {
        // [{0: "a", 2: 4([-1, 214]), 6: 4([-1, 17600000005])}], encoded by hand according to RFC
        // 8949.
        let expected = "81a300616102c4822018d606c482201b00000004190ab005";
        assert_eq!(17_600_000_005_u64, 0x4_190a_b005, "the time above");
        assert_eq!(hex(r#"[{"n":"a","v":21.40}]"#), expected);
    }

    #[test]
    fn relative_times_and_base_values_are_resolved() {
        assert_eq!(
            hex(r#"[{"n":"a","v":1,"t":-0.5}]"#),
            hex(r#"[{"n":"a","v":1,"t":1760000000}]"#)
        );
        assert_eq!(
            hex(r#"[{"bn":"x","bv":20,"bs":1},{"n":"a","v":1.4,"s":2,"t":1e9}]"#),
            hex(r#"[{"n":"xa","v":21.4,"s":3,"t":1000000000}]"#)
        );
        assert_eq!(
            hex(r#"[{"n":"a","vd":"AP8","t":1e9}]"#),
            hex(r#"[{"n":"a","t":1e9,"vd":"AP8"}]"#)
        );
    }

    /// The expected bytes were generated with the Python package cbor2.
    #[test]
    fn resolved_packs_have_frozen_bytes() {
        let packs = [
            // A sum without a base, a base without a sum, and records out of order.
            (
                r#"[{"bn":"meter:","bt":1760000000,"bu":"kWh","bs":3600,"bver":10},
                    {"n":"a","v":0.25},{"n":"b","s":-600,"t":-10}]"#,
                "82a400676d657465723a6201636b576805190bb8061a68e777f6a500676d657465723a6101636b5768\
                 02c48221181905190e10061a68e77800",
            ),
            // LwM2M.
            (
                r#"[{"bn":"/3303/0/","n":"5700","bt":1.76e9,"v":19.5}]"#,
                "81a3006c2f333330332f302f3537303002c4822018c3061a68e77800",
            ),
        ];
        for (pack, expected) in packs {
            assert_eq!(hex(pack), expected, "{pack}");
        }
    }

    #[test]
    fn relative_times_are_never_in_the_future() {
        // Seconds since the start of the device. The last value was measured just now.
        let since_start =
            r#"[{"n":"a","v":1,"t":12.5},{"n":"a","v":3,"t":32.5},{"n":"a","v":2,"t":22.5}]"#;
        let dated = r#"[{"n":"a","v":1,"t":1759999980.5},{"n":"a","v":2,"t":1759999990.5},
            {"n":"a","v":3,"t":1760000000.5}]"#;
        assert_eq!(hex(since_start), hex(dated));
        let Decoded::Reading { time, .. } = decode_json(since_start, NOW).unwrap() else {
            panic!()
        };
        assert_eq!(time, None, "the gateway has dated them");
    }

    #[test]
    fn rounding_errors_of_floating_point_times_are_removed() {
        // 3 * 0.1 and 8 * 0.7 as Python prints them.
        for (time, expected) in [
            ("0.30000000000000004", "1760000000.3"),
            ("5.6", "1760000005.6"),
            ("5.6000000000000005", "1760000005.6"),
        ] {
            let pack = format!(r#"[{{"n":"a","bt":1760000000,"v":1,"t":{time}}}]"#);
            let exact = format!(r#"[{{"n":"a","v":1,"t":{expected}}}]"#);
            assert_eq!(hex(&pack), hex(&exact), "{time}");
        }
        let long = r#"[{"n":"a","bv":1e18,"v":19.2000007629394531250,"t":1e9}]"#;
        assert_eq!(hex(long), hex(r#"[{"n":"a","v":1e18,"t":1e9}]"#), "the sum of binary64");
    }

    #[test]
    fn a_base_value_is_a_value() {
        let pack = r#"[{"bn":"a","bv":20,"bt":1e9},{"t":5},{"t":6,"v":0.5}]"#;
        let resolved = r#"[{"n":"a","v":20,"t":1000000005},{"n":"a","v":20.5,"t":1000000006}]"#;
        assert_eq!(hex(pack), hex(resolved));
    }

    #[test]
    fn errors_name_the_cause() {
        for (pack, cause) in [
            (r#"[{"n":"a","v":NaN}]"#, "JSON has no such number"),
            (r#"[{"n":"a","v":1,"bver":11}]"#, "bver"),
            (r#"[{"bn":"room 3/","n":"a","v":1}]"#, "\"room 3/a\""),
            (r#"[{"n":"a","v":1e999}]"#, "binary64"),
        ] {
            let error = decode_json(pack, NOW).unwrap_err().to_string();
            assert!(error.contains(cause), "{pack}: {error}");
        }
    }

    #[test]
    fn invalid_packs_are_refused() {
        for pack in [
            "[]",
            "{}",
            "[{}]",
            r#"[{"n":"a"}]"#,
            r#"[{"v":1}]"#,
            r#"[{"n":" a","v":1}]"#,
            r#"[{"n":"a","v":1,"vs":"b"}]"#,
            r#"[{"n":"a","v":1,"v":1}]"#,
            r#"[{"n":"a","v":"1"}]"#,
            r#"[{"n":"a","v":1,"new_":2}]"#,
            r#"[{"n":"a","v":null}]"#,
            r#"[{"n":"a","v":1e999}]"#,
            r#"[{"n":"a","vd":"A"}]"#,
            r#"[{"n":"a","vd":"AB"}]"#,
            r#"[{"n":"a","vd":"A+=="}]"#,
            r#"[{"n":"a","v":1,"t":-1760000000}]"#,
            r#"[{"n":"a","v":1,"bver":5},{"n":"b","v":1,"bver":6}]"#,
        ] {
            assert!(decode_json(pack, NOW).is_err(), "{pack}");
        }
        assert!(
            decode_json(r#"[{"n":"a","v":1,"new":{"x":[2]}}]"#, NOW).is_ok(),
            "unknown: ignored"
        );
    }

    fn same(cbor: &[u8], json: &str) {
        let json = decode_json(json, NOW);
        assert_eq!(decode_cbor(cbor, NOW), json);
        assert!(json.is_ok());
    }

    #[test]
    fn cbor_and_json_have_the_same_stored_form() {
        let mut encoder = Encoder::new(Vec::new());
        encoder.begin_array().unwrap().begin_map().unwrap();
        encoder.i8(-2).unwrap().str("x").unwrap().i8(-3).unwrap().f64(1.0e9).unwrap();
        encoder.str("n").unwrap().str("a").unwrap().i8(2).unwrap().f32(21.4).unwrap();
        encoder.i8(100).unwrap().array(1).unwrap().null().unwrap().end().unwrap();
        encoder.map(2).unwrap().i8(0).unwrap().str("b").unwrap();
        encoder.i8(4).unwrap().bool(true).unwrap().end().unwrap();
        let cbor = encoder.into_writer();
        same(&cbor, r#"[{"bn":"x","bt":1e9,"n":"a","v":21.4},{"n":"b","vb":true}]"#);
        for length in 0..cbor.len() {
            assert!(decode_cbor(&cbor[..length], NOW).is_err(), "cut to {length}");
        }
    }

    #[test]
    fn halves_fractions_and_negative_integers_are_accepted() {
        // [{0: "a", 2: half 21.40625}], [{0: "a", 2: 4([-1, 214])}], [{0: "a", 2: -1}]
        same(b"\x81\xa2\x00\x61a\x02\xf9\x4d\x5a", r#"[{"n":"a","v":21.40625}]"#);
        same(b"\x81\xa2\x00\x61a\x02\xc4\x82\x20\x18\xd6", r#"[{"n":"a","v":21.4}]"#);
        same(b"\x81\xa2\x00\x61a\x02\x20", r#"[{"n":"a","v":-1}]"#);
    }

    #[test]
    fn invalid_packs_in_cbor_are_refused() {
        let packs: [&[u8]; 8] = [
            b"",
            b"\x80",
            b"\xa0",
            b"\x81\xa2\x00\x61a\x02\xf9\x7c\x00",
            b"\x81\xa2\x00\x61a\x02\xc2\x41\x01",
            b"\x81\xa2\x00\x61a\x02\x61b",
            b"\x81\xa3\x00\x61a\x02\x01\x02\x01",
            b"\x81\xa2\x00\x61a\x02\x01\x00",
        ];
        for pack in packs {
            assert!(decode_cbor(pack, NOW).is_err(), "{pack:02x?}");
        }
    }
}
