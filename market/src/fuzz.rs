//! Fuzz targets: properties of arbitrary bytes. A fuzzer calls them, and so do the tests with a
//! small corpus. Each target panics if its property is violated.

use bytes::Bytes;
use weft_core::{
    codec::Decode as _,
    fuzz::{Target, round_trip},
};
use weft_sealed::access::{Receipt, ReceiptRoot, Response, SignedRequest};

use crate::{
    buyer,
    frame::{FrameError, Inquiry, InquiryAnswer, Splitter, ToBuyer, ToSeller},
    seller,
};

/// Frames: decoding never panics. The splitter returns each valid frame whole. Only error frames
/// are valid on both sides.
pub fn frame_round_trip(data: &[u8]) {
    round_trip::<ToSeller>(data);
    round_trip::<ToBuyer>(data);
    round_trip::<SignedRequest>(data);
    round_trip::<Response>(data);
    round_trip::<Inquiry>(data);
    round_trip::<InquiryAnswer>(data);
    let is_access = SignedRequest::from_bytes(data).is_ok() || Response::from_bytes(data).is_ok();
    let buyer = ToSeller::from_bytes(data);
    let seller = ToBuyer::from_bytes(data);
    if buyer.is_ok() || seller.is_ok() || is_access {
        let (frames, error) = split(data, data.len());
        assert_eq!((frames, error), (Vec::from([Bytes::copy_from_slice(data)]), None));
    }
    if let (Ok(buyer), Ok(seller)) = (buyer, seller) {
        assert!(matches!((buyer, seller), (ToSeller::Error(_), ToBuyer::Error(_))));
    }
}

/// Splitting never panics, loses no byte, and does not depend on the size of the input pieces. The
/// first byte is that size.
pub fn split_anywhere(data: &[u8]) {
    let Some((cut, stream)) = data.split_first() else { return };
    let (whole, error) = split(stream, stream.len().max(1));
    assert_eq!((&whole, error), (&split(stream, usize::from(*cut).max(1)).0, error));
    assert!(stream.starts_with(&whole.concat()), "the splitter lost a byte");
}

/// Stored records of buyer, seller and gateway.
pub fn stored_round_trip(data: &[u8]) {
    round_trip::<seller::ChannelLeaves>(data);
    round_trip::<seller::Counter>(data);
    round_trip::<buyer::Counter>(data);
    round_trip::<Receipt>(data);
    round_trip::<ReceiptRoot>(data);
}

fn split(stream: &[u8], length: usize) -> (Vec<Bytes>, Option<FrameError>) {
    let mut splitter = Splitter::new();
    let mut frames = Vec::new();
    for piece in stream.chunks(length.max(1)) {
        let mut input = Bytes::copy_from_slice(piece);
        loop {
            match splitter.split(&mut input) {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(error) => return (frames, Some(error)),
            }
        }
    }
    (frames, None)
}

/// All fuzz targets, by name.
pub const TARGETS: [(&str, Target); 3] =
    [("frame", frame_round_trip), ("split", split_anywhere), ("stored", stored_round_trip)];
