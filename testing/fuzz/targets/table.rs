//! Table reader: any file is refused, or gives rows of JSON.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| check(data));

fn check(data: &[u8]) {
    weft_import::fuzz::rows_are_json(data);
}
