//! Session: an encrypted, ordered channel between two authenticated accounts.
//!
//! ```text
//! Result:  4 | encrypted: 0 or the code of a refusal 1, validity in seconds 4
//! Data:    5 | encrypted: bytes
//! ```
//!
//! Invariant: each side opens the frames of the other once and in order. After a lost frame, no
//! later frame opens until the lost frame is repeated.
//!
//! Left out on purpose: an end marker. An application that must detect a cut sends its own.

use alloc::vec::Vec;
use core::fmt;

use weft_core::{
    address::Address,
    codec::{Encode as _, Reader},
    time::Span,
};

use super::{FrameKind, PeerError, Refusal, Request, schedule::Cipher};

const ACCEPTED: u8 = 0;

/// The result of a handshake. The keys are wiped when the session is dropped.
pub struct Session {
    peer: Address,
    request: Option<Request>,
    sending: Cipher,
    receiving: Cipher,
    /// The reading of the timer at the Finish.
    start: Span,
    validity_secs: u32,
}

impl Session {
    /// Maximum length of a message, in bytes.
    pub const MESSAGE_BYTES_MAX: usize = 64 * 1_024;

    pub(super) fn new(
        peer: Address,
        request: Option<Request>,
        [sending, receiving]: [Cipher; 2],
        start: Span,
    ) -> Self {
        Self { peer, request, sending, receiving, start, validity_secs: u32::MAX }
    }

    /// The account of the other side.
    pub const fn peer(&self) -> Address {
        self.peer
    }

    /// The request that the responder allowed; `None` for a login.
    pub const fn request(&self) -> Option<&Request> {
        self.request.as_ref()
    }

    /// The lifetime of the session from the Finish on: until a proof is too old or a Grant expires.
    pub fn validity(&self) -> Span {
        Span::from_secs(self.validity_secs.into())
    }

    /// The frame Data with `message`.
    pub fn seal(&mut self, message: &[u8], uptime: Span) -> Result<Vec<u8>, PeerError> {
        self.check_validity(uptime)?;
        PeerError::check_limit("bytes", message.len(), Self::MESSAGE_BYTES_MAX)?;
        self.sending.seal(&[FrameKind::Data as u8], message)
    }

    /// The message in `frame`, if `frame` is the next frame Data of the peer.
    pub fn open(&mut self, frame: &[u8], uptime: Span) -> Result<Vec<u8>, PeerError> {
        self.check_validity(uptime)?;
        let message = self.receiving.open(&[FrameKind::Data as u8], frame)?;
        PeerError::check_limit("bytes", message.len(), Self::MESSAGE_BYTES_MAX)?;
        Ok(message)
    }

    /// Shortens the validity to at most `validity`, in whole seconds.
    pub(super) fn limit(&mut self, validity: Span) {
        let secs = u32::try_from(validity.as_millis() / 1_000).unwrap_or(u32::MAX);
        self.validity_secs = self.validity_secs.min(secs);
    }

    pub(super) fn seal_result(&mut self, refusal: Option<Refusal>) -> Vec<u8> {
        let (code, secs) = refusal.map_or((ACCEPTED, self.validity_secs), |why| (why as u8, 0));
        let mut content = [code].to_bytes();
        secs.to_le_bytes().encode(&mut content);
        self.sending.seal(&[FrameKind::Result as u8], &content).expect("5 bytes fit into a frame")
    }

    pub(super) fn open_result(&mut self, frame: &[u8]) -> Result<(), PeerError> {
        let content = self.receiving.open(&[FrameKind::Result as u8], frame)?;
        let mut reader = Reader::new(&content);
        let code = reader.u8()?;
        let secs = reader.u32()?;
        reader.finish()?;
        if code != ACCEPTED {
            return Err(PeerError::Refused(Refusal::from_code(code)?));
        }
        self.limit(Span::from_secs(secs.into()));
        Ok(())
    }

    fn check_validity(&self, uptime: Span) -> Result<(), PeerError> {
        // A timer that restarted gives no age, and ends the session.
        let age = uptime.as_millis().checked_sub(self.start.as_millis());
        let is_valid = age.is_some_and(|age| age <= self.validity().as_millis());
        if is_valid { Ok(()) } else { Err(PeerError::Expired) }
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("peer", &self.peer)
            .field("request", &self.request)
            .field("validity_secs", &self.validity_secs)
            .finish_non_exhaustive()
    }
}
