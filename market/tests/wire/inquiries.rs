//! Frozen bytes of the inquiries and of their answers.

use std::fmt::Debug;

use bytes::Bytes;
use weft_core::{
    codec::{Decode, Encode},
    digest::BodyId,
};
use weft_market::frame::{Inquiry, InquiryAnswer, Splitter, Supply};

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
