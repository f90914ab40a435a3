//! Request for a time stamp, and the checks of its answer (RFC 3161, section 2.4).

use aws_lc_rs::digest::{self, digest};
use weft_report::stamp_list::TOKEN_BYTES_MAX;

use crate::{
    StampError, Token,
    der::{Der, INTEGER, SEQUENCE},
    token::SHA256,
};

/// Maximum length of an answer, in bytes.
pub const ANSWER_BYTES_MAX: usize = TOKEN_BYTES_MAX;

/// A request for one message. The authority learns only its digest.
pub struct Request {
    message: Vec<u8>,
    nonce: [u8; 8],
}

impl Request {
    pub fn new(message: &[u8], mut random: [u8; 8]) -> Self {
        // A positive integer of eight bytes, so that each request has the same layout.
        random[0] = random[0] & 0x7f | 1;
        Self { message: message.to_vec(), nonce: random }
    }

    /// `TimeStampReq`, which also asks for the certificates.
    pub fn to_der(&self) -> Vec<u8> {
        let imprint = digest(&digest::SHA256, &self.message);
        [
            b"\x30\x43\x02\x01\x01\x30\x31\x30\x0d\x06\x09",
            SHA256,
            b"\x05\x00\x04\x20",
            imprint.as_ref(),
            b"\x02\x08",
            &self.nonce,
            b"\x01\x01\xff",
        ]
        .concat()
    }

    /// The token in `TimeStampResp`, if it answers this request. The caller verifies it.
    pub fn accept<'a>(&self, answer: &'a [u8]) -> Result<Token<'a>, StampError> {
        if answer.len() > ANSWER_BYTES_MAX {
            return Err(StampError::TooLarge);
        }
        let mut fields = Der::only(answer, SEQUENCE)?;
        match fields.enter(SEQUENCE)?.take(INTEGER)? {
            // Granted, also with modifications.
            [0 | 1] => {}
            [status] => return Err(StampError::Rejected(*status)),
            _ => return Err(StampError::Malformed),
        }
        let token = Token::parse(fields.0)?;
        if !token.stamps(&self.message) {
            return Err(StampError::OtherData);
        }
        if token.nonce() != Some(&self.nonce) {
            return Err(StampError::OtherNonce);
        }
        Ok(token)
    }
}
