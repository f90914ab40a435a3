//! Spellings of identifiers.

use std::assert_matches;

use proptest::prelude::*;
use weft_trace::{Id, IdError, LocalKind};

use crate::events::GTIN;

#[test]
fn each_spelling_has_one_normal_form() {
    let lot = "(01)09521321100015(10)A/7.b";
    for (spelling, expected) in [
        ("urn:epc:class:lgtin:9521321.010001.A%2F7.b", lot),
        ("HTTP://example.org/a/01/9521321100015/22/x/10/A%2f7.b/?17=270101#top", lot),
        ("https://example.org/gtin/09521321100015/lot/A%2F7.b", lot),
        (" (17) 270101 (10) A/7.b (01) 0 9521321 10001 5 ", lot),
        ("https://id.gs1.org/01/09521321100015/10/A/21/9", "(01)09521321100015(21)9"),
        ("urn:epc:id:sscc:9521321.0000000003", "(00)095213210000000032"),
        ("(01)09521321100015(00)095213210000000032", "(00)095213210000000032"),
        ("urn:epc:id:sgln:9521321.10001.0", "(414)9521321100015"),
        ("urn:epc:id:sgln:952132110001..door", "(414)9521321100015(254)door"),
        ("urn:epc:id:pgln:9521321.10001", "(417)9521321100015"),
        ("urn:epc:id:grai:9521321.10001.77", "(8003)0952132110001577"),
        ("urn:epc:id:giai:9521321.a.1", "(8004)9521321a.1"),
    ] {
        assert_eq!(Id::parse(spelling).unwrap().to_string(), expected);
    }
    for other in ["https://example.org/2026/01/20260115", "urn:epc:id:sgtin:952.1.1", "geo:1,2"] {
        assert_eq!(Id::parse(other).unwrap().to_string(), other);
    }
}

#[test]
fn damaged_numbers_are_refused() {
    for text in ["(01)09521321100016", "https://example.org/01/09521321100016/10/A"] {
        assert_matches!(Id::parse(text), Err(IdError::CheckDigit { expected: 5, .. }));
    }
    for text in ["(01)9.52132E+12", "(00)95213210000000032", "https://id.gs1.org/01/9.52132E+12"] {
        assert_matches!(Id::parse(text), Err(IdError::Digits { .. }), "{text}");
    }
}

proptest! {
    #[test]
    fn text_and_uri_keep_any_code(code in "[ (1)2%/:.*ü?#A\\n]{1,8}") {
        for id in [
            Id::product(GTIN, Some(&code), None).unwrap(),
            Id::product(GTIN, Some(&code), Some(&code)).unwrap(),
            Id::local("farm", LocalKind::Lot, &code),
            Id::local_lot("farm", &code, &code),
        ] {
            let parsed = Id::parse(&id.uri()).unwrap();
            prop_assert_eq!((&parsed, parsed.lot()), (&id, Some(code.as_str())));
            prop_assert_eq!(Id::parse(&id.to_string()), Ok(id));
        }
    }

    #[test]
    fn parsing_is_idempotent(
        start in r"\(|urn:epc:id:(sgtin|giai|sscc):|https://id.gs1.org/|urn:weft:",
        rest in r"(01|8003|8004|10|09521321100015|[()/.:%ü ]){0,8}",
    ) {
        if let Ok(id) = Id::parse(&(start + &rest)) {
            prop_assert_eq!(Id::parse(&id.to_string()), Ok(id));
        }
    }
}
