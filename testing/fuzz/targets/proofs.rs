//! Proofs: records, certificates and ledger objects decode canonically, and no forgery verifies.

#![no_main]

use weft_core::fuzz;

libfuzzer_sys::fuzz_target!(|data: &[u8]| check(data));

fn check(data: &[u8]) {
    fuzz::record_round_trip(data);
    fuzz::certificate_round_trip(data);
    fuzz::proof_round_trip(data);
    fuzz::ledger_round_trip(data);
}
