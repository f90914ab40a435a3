//! Line limit: ends the input at the first overlong line, before any reader holds it in memory.

use std::io::{self, ErrorKind, Read};

/// Length limit of a line or a row, in bytes. Far above a reading, so that padding fits.
pub(crate) const LINE_BYTES_MAX: usize = 1 << 20;

/// Length of the current line.
#[derive(Default)]
pub(crate) struct LineLength(usize);

impl LineLength {
    /// Counts the next bytes of a text.
    pub(crate) fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        let tail = bytes.iter().rev().position(|byte| matches!(byte, b'\n' | b'\r'));
        self.0 = tail.unwrap_or(self.0 + bytes.len());
        if self.0 > LINE_BYTES_MAX { Err(too_long()) } else { Ok(()) }
    }
}

pub(crate) fn too_long() -> io::Error {
    let cause = "a line is longer than 1 MiB; check the name of the file, and its quotes";
    io::Error::new(ErrorKind::InvalidData, cause)
}

/// An input with the limit.
pub struct LimitedLines<R>(pub(crate) R, pub(crate) LineLength);

impl<R: Read> Read for LimitedLines<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(out)?;
        self.1.add(out.split_at(length).0).map(|()| length)
    }
}
