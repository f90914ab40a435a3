//! Frame splitter: divides a byte stream into frames, without I/O.
//!
//! Invariant: a splitter buffers less than one frame, and rejects an invalid tag or length before
//! it buffers the body.

use bytes::{Bytes, BytesMut};

use super::{Extent, HEAD_BYTES, extent};

/// Invalid start of a frame. The rest of the stream cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The tag is unknown.
    #[error("unknown frame tag: {actual}")]
    UnknownTag {
        /// The unknown tag.
        actual: u8,
    },
    /// The length exceeds the limit of the tag.
    #[error("frame {tag} too long: at most {limit} bytes, actual {actual}")]
    TooLong {
        /// Tag of the frame.
        tag: u8,
        /// Maximum value of the length field.
        limit: usize,
        /// Actual value of the length field.
        actual: usize,
    },
}

/// Divides a byte stream into frames.
#[derive(Debug, Default)]
pub struct Splitter {
    buffer: BytesMut,
}

impl Splitter {
    /// Creates a splitter for the start of a stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// Consumes bytes from the front of `input` until a frame is complete or `input` is empty.
    /// Returns the frame with its tag and length. After an error, drop the splitter.
    pub fn split(&mut self, input: &mut Bytes) -> Result<Option<Bytes>, FrameError> {
        loop {
            let (needed, is_complete) = needed(&self.buffer)?;
            let missing = needed.saturating_sub(self.buffer.len()).min(input.len());
            self.buffer.extend_from_slice(&input.split_to(missing));
            if self.buffer.len() < needed {
                return Ok(None);
            }
            if is_complete {
                return Ok(Some(self.buffer.split().freeze()));
            }
        }
    }

    /// Whether no frame is incomplete. A stream may end only then.
    pub fn is_between_frames(&self) -> bool {
        self.buffer.is_empty()
    }
}

/// Number of bytes needed next for a frame that begins with `buffer`, and whether they complete the
/// frame.
fn needed(buffer: &[u8]) -> Result<(usize, bool), FrameError> {
    let Some(tag) = buffer.first() else { return Ok((1, false)) };
    let limit = match extent(*tag).ok_or(FrameError::UnknownTag { actual: *tag })? {
        Extent::Whole(length) => return Ok((length, true)),
        Extent::Upto(limit) => limit,
    };
    let Some([_, length @ ..]) = buffer.first_chunk::<HEAD_BYTES>() else {
        return Ok((HEAD_BYTES, false));
    };
    let actual = u32::from_le_bytes(*length) as usize;
    if actual > limit {
        return Err(FrameError::TooLong { tag: *tag, limit, actual });
    }
    Ok((HEAD_BYTES + actual, true))
}
