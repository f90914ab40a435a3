//! Time stamps: the answer of an authority, the stamps of a report, and the file that stores them.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| weft_stamp::fuzz(data));
