//! Frozen bytes of the inquiries and of their answers.

use std::fmt::Debug;

use bytes::Bytes;
use weft_core::{
    codec::{Decode, Encode},
    digest::BodyId,
    time::Time,
};
use weft_market::frame::{Inquiry, InquiryAnswer, PeriodQuote, PeriodRequest, Splitter, Supply};

fn check<T: Encode + Decode + PartialEq + Debug>(frame: &T, parts: &[&[u8]]) {
    let bytes = Bytes::from(parts.concat());
    assert_eq!(frame.to_bytes(), bytes);
    assert_eq!(T::from_bytes(&bytes).unwrap(), *frame);
    assert_eq!(Splitter::new().split(&mut bytes.clone()), Ok(Some(bytes)));
}

#[test]
fn inquiries_keep_their_bytes() {
    let offer = BodyId([7; 32]);
    let five = 5_u64.to_le_bytes();
    check(&Inquiry::Proof { offer, chunk: 5 }, &[&[10], &offer.0, &five]);
    check(&Inquiry::Supply(offer), &[&[11], &offer.0]);
    check(&InquiryAnswer::Proof(Bytes::from_static(b"ab")), &[&[35, 2, 0, 0, 0], b"ab"]);
    check(&InquiryAnswer::NoProof { next: 5 }, &[&[36], &five]);
    for (tag, supply) in (0..).zip([Supply::Live, Supply::Loading, Supply::Finished]) {
        check(&InquiryAnswer::Supply(supply), &[&[37, tag]]);
    }
    assert!(InquiryAnswer::from_bytes(&[37, 3]).is_err());
}

#[test]
fn a_measured_period_keeps_its_bytes() {
    let mut request = PeriodRequest::all(BodyId([7; 32]));
    request.times = Time::from_millis(1)..Time::from_millis(2);
    request.chunks = 3..4;
    let fields = [1, 2, 3, 4].map(u64::to_le_bytes).concat();
    check(&request, &[&[9], &[7; 32], &fields]);
    check(&Inquiry::Measured(request), &[&[12], &[7; 32], &fields]);
    let (first, last) = (Time::from_millis(5), Time::from_millis(6));
    let quote = PeriodQuote { chunks: 1..2, readings: 3, ticks: 4, first, last };
    let fields = [1, 2, 3, 4, 5, 6].map(u64::to_le_bytes).concat();
    check(&InquiryAnswer::Measured(quote), &[&[34], &fields]);
}
