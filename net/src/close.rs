//! Close frames: a code for programs and a reason for people.

use std::fmt;

use bytes::Bytes;
use quinn::{ConnectionError, VarInt};
use weft_core::machine::{DropReason, Fault};

/// Reason code of a deliberate close. The number is part of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseCode {
    /// The node is shutting down.
    Shutdown,
    /// Another connection between the same two nodes stays.
    Duplicate,
    /// The protocol versions differ.
    WrongVersion,
    /// The genesis differs.
    WrongNetwork,
    /// The genesis is the same, the parameters differ.
    WrongParameters,
    /// No valid Hello arrived in time.
    NoHello,
    /// The maximum number of peers is reached.
    Full,
    /// The other end violated the protocol.
    Fault,
    /// The other end reads too slowly: the send queue is full.
    TooSlow,
    /// The machine closed it.
    Dropped,
    /// A code that this version does not know.
    Unknown,
}

impl CloseCode {
    const NUMBERS: [(Self, u32); 10] = [
        (Self::Shutdown, 0),
        (Self::Duplicate, 1),
        (Self::WrongVersion, 2),
        (Self::WrongNetwork, 3),
        (Self::WrongParameters, 4),
        (Self::NoHello, 5),
        (Self::Full, 6),
        (Self::Fault, 7),
        (Self::TooSlow, 8),
        (Self::Dropped, 9),
    ];
    const UNKNOWN: u32 = 255;

    /// The number on the wire.
    pub fn number(self) -> u32 {
        let found = Self::NUMBERS.into_iter().find(|(code, _)| *code == self);
        found.map_or(Self::UNKNOWN, |(_, number)| number)
    }

    /// The code of a number on the wire.
    pub fn of(number: u64) -> Self {
        let found = Self::NUMBERS.into_iter().find(|(_, known)| u64::from(*known) == number);
        found.map_or(Self::Unknown, |(code, _)| code)
    }
}

/// The application close of a connection (QUIC CONNECTION_CLOSE).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloseFrame {
    /// For programs.
    pub code: CloseCode,
    /// For people; cut to 256 bytes on the wire.
    pub reason: String,
}

/// Maximum length of a reason, in bytes. Must fit one packet.
const REASON_BYTES_MAX: usize = 256;

impl CloseFrame {
    /// Creates a close frame.
    pub fn new(code: CloseCode, reason: impl Into<String>) -> Self {
        Self { code, reason: reason.into() }
    }

    pub(crate) fn fault(fault: &Fault) -> Self {
        Self::new(CloseCode::Fault, fault.to_string())
    }

    pub(crate) fn dropped(reason: &DropReason) -> Self {
        Self::new(CloseCode::Dropped, reason.to_string())
    }

    pub(crate) fn duplicate() -> Self {
        Self::new(CloseCode::Duplicate, "duplicate connection closed; nothing to do")
    }

    /// Has the code of a full node, because released nodes know no better one.
    pub(crate) fn not_admitted() -> Self {
        Self::new(CloseCode::Full, "only invited nodes are peers; ask its owner for a ticket")
    }

    pub(crate) fn window_withdrawn() -> Self {
        Self::new(CloseCode::Dropped, "the committee changed and the window shrinks; connect again")
    }

    pub(crate) fn shutdown() -> Self {
        Self::new(CloseCode::Shutdown, "the node is shutting down")
    }

    pub(crate) fn too_slow(waiting: usize) -> Self {
        let reason = format!("too slow: the send queue is full with {waiting} bytes");
        Self::new(CloseCode::TooSlow, reason)
    }

    /// Reads the peer's close frame, if the peer closed the connection on purpose. The text is
    /// untrusted: cut to length, without control characters.
    pub(crate) fn of_peer(error: &ConnectionError) -> Option<Self> {
        let ConnectionError::ApplicationClosed(close) = error else { return None };
        let received = close.reason.get(..REASON_BYTES_MAX).unwrap_or(&close.reason);
        let reason = String::from_utf8_lossy(received);
        let reason = reason.chars().filter(|letter| !letter.is_control()).collect::<String>();
        Some(Self { code: CloseCode::of(close.error_code.into_inner()), reason })
    }

    /// Closes `connection`. Unsent data is lost.
    pub(crate) fn close(&self, connection: &quinn::Connection) {
        let reason = Bytes::copy_from_slice(self.reason.as_bytes());
        let cut = reason.get(..REASON_BYTES_MAX).unwrap_or(&reason);
        connection.close(VarInt::from_u32(self.code.number()), cut);
    }
}

impl fmt::Display for CloseFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_round_trip() {
        for (code, number) in CloseCode::NUMBERS {
            assert_eq!(code.number(), number);
            assert_eq!(CloseCode::of(number.into()), code);
        }
        assert_eq!(CloseCode::of(77), CloseCode::Unknown);
    }

    #[test]
    fn a_peers_reason_is_truncated_and_sanitized() {
        let mut reason = b"red \x1b[31m".to_vec();
        reason.resize(5_000, b'x');
        let error = ConnectionError::ApplicationClosed(quinn::ApplicationClose {
            error_code: VarInt::from_u32(6),
            reason: reason.into(),
        });
        let farewell = CloseFrame::of_peer(&error).unwrap();
        assert_eq!(farewell.code, CloseCode::Full);
        assert!(farewell.reason.starts_with("red [31mxxx"));
        assert!(farewell.reason.len() <= REASON_BYTES_MAX);
    }
}
