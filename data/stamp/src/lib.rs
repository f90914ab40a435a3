//! Time stamps by RFC 3161 on the tallies of counted streams (docs/spec/stamps.md).
//!
//! ```text
//! der           reads DER without a copy
//! certificate   the fields of an X.509 certificate that a stamp needs
//! token         the answer of an authority: its fields, its signature and its chain
//! request       a request, and the checks of its answer
//! batch         the tallies that one token covers
//! segment       the file with the stamps of a month
//! history       the tallies of a range proof; selects and checks the stamps of a report
//! ```
//!
//! Invariant: no check uses the present time, so a stamp outlives its certificate.
//!
//! Left out on purpose: I/O, clocks, and lists of revoked certificates.

#![doc(hidden)]

mod batch;
mod certificate;
mod der;
mod error;
mod history;
mod request;
mod segment;
#[cfg(test)]
mod tests;
mod token;

pub use self::{
    batch::Batch,
    error::StampError,
    history::CountHistory,
    request::{ANSWER_BYTES_MAX, Request},
    segment::{Segment, StoredStamp},
    token::{Token, TrustedAuthorities},
};

/// Passes `bytes` to each parser, for the fuzzer.
pub fn fuzz(bytes: &[u8]) {
    use weft_core::codec::{Decode as _, Encode as _};

    if let Ok(token) = Request::new(b"sample", [1; 8]).accept(bytes) {
        let (head, certificates, tail) = token.split();
        assert!(bytes.ends_with(&[head, certificates, tail].concat()));
        let _ = token.verify(Some(&TrustedAuthorities::default()));
    }
    if let Ok(list) = weft_report::stamp_list::StampList::from_bytes(bytes) {
        assert_eq!(list.to_bytes(), bytes);
    }
    Segment::read(bytes, |stamp| drop(stamp.token()));
}
