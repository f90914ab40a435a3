//! Module loader: accepted code loads, and two calls give the same result.

#![no_main]

use weft_vm::{Entry, Module, instrument};

libfuzzer_sys::fuzz_target!(|data: &[u8]| check(data));

fn check(data: &[u8]) {
    let Ok(stored) = instrument(data) else { return };
    let module = Module::load(&stored).expect("the ledger stores this code");
    for entry in [Entry::Step, Entry::Describe] {
        assert_eq!(module.call(entry, &[0; 64], 20_000), module.call(entry, &[0; 64], 20_000));
    }
}
