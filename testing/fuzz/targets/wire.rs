//! Wire codec: each decoder of transactions, messages and frames has one encoding per value.

#![no_main]

use weft_core::fuzz;
use weft_device::peer::fuzz as peer;
use weft_market::fuzz as market;

libfuzzer_sys::fuzz_target!(|data: &[u8]| check(data));

fn check(data: &[u8]) {
    for property in [
        fuzz::transaction_round_trip,
        fuzz::message_round_trip,
        fuzz::key_round_trip,
        fuzz::params_round_trip,
        fuzz::market_round_trip,
        fuzz::address_round_trip,
        fuzz::admit_never_panics,
        weft_net::frame_round_trip,
        market::frame_round_trip,
        market::split_anywhere,
        market::stored_round_trip,
        peer::values_round_trip,
    ] {
        property(data);
    }
    // A handshake costs far more than the other properties.
    if let [0xff, 0xfe, 0xfd, frame @ ..] = data {
        peer::foreign_frame_is_discarded(frame);
    }
}
