//! Formats: any content of any type decodes within the limits.

#![no_main]

use weft_core::{codec::Decode as _, tx::ContentType};
use weft_formats::{ADDED_VALUES_MAX, VALUES_MAX, decode, history::HistoryPage};

libfuzzer_sys::fuzz_target!(|data: &[u8]| check(data));

fn check(data: &[u8]) {
    for content_type in [
        ContentType::TEXT,
        ContentType::JSON,
        ContentType::CBOR,
        ContentType::SENML_JSON,
        ContentType::SENML_CBOR,
        ContentType::BATCH,
    ] {
        for row in decode("hall/temp", content_type, data, 1_700_000_000_000) {
            assert!(row.values.len() <= VALUES_MAX + ADDED_VALUES_MAX);
            assert!(row.values.iter().filter_map(|it| it.value).all(f64::is_finite));
        }
    }
    let _any_result = HistoryPage::from_bytes(data);
}
