//! Upload: gathers the pieces of a file on the disk, and unpacks a compressed file.

use std::{
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _},
    path::Path,
};

use flate2::bufread::MultiGzDecoder;
use weft_sdk::Error;

use super::Import;

const GZIP_START: [u8; 2] = [0x1f, 0x8b];

/// Size of the text that is unpacked between two looks at the free space, in bytes.
const STEP_BYTES: u64 = 8 << 20;

pub(super) struct Upload {
    file: File,
    /// The announced length.
    length: u64,
    received: u64,
}

impl Upload {
    pub(super) fn new(folder: &Path, length: u64) -> Result<Self, Error> {
        Ok(Self { file: tempfile::tempfile_in(folder).map_err(cannot_write)?, length, received: 0 })
    }

    /// Stores a piece, and returns the number of bytes so far. A piece can be sent again.
    pub(super) fn write(&mut self, offset: u64, piece: &[u8]) -> Result<u64, Error> {
        let Self { length, received, .. } = *self;
        let end = offset.saturating_add(piece.len() as u64);
        if offset > received || end > length {
            return Err(Error::usage(format!("the piece from {offset} to {end} does not fit"))
                .next(format!("continue at {received}, up to the length of {length} bytes")));
        }
        self.file.seek(SeekFrom::Start(offset)).map_err(cannot_write)?;
        self.file.write_all(piece).map_err(cannot_write)?;
        self.received = received.max(end);
        Ok(self.received)
    }

    /// Fails while a piece is missing.
    pub(super) fn whole_file(&self) -> Result<File, Error> {
        let Self { length, received, .. } = *self;
        if received < length {
            return Err(Error::usage(format!("only {received} of {length} bytes have arrived"))
                .next("send the other pieces first"));
        }
        self.file.try_clone().map_err(Error::failed)
    }
}

/// Returns the content of `file` if gzip has compressed it, and otherwise `file`. Blocks.
pub(super) fn unpack(import: &Import, mut file: File) -> Result<File, Error> {
    let mut start = [0; GZIP_START.len()];
    file.rewind().map_err(Error::failed)?;
    if file.read_exact(&mut start).is_err() || start != GZIP_START {
        return Ok(file);
    }
    file.rewind().map_err(Error::failed)?;
    let mut packed = MultiGzDecoder::new(BufReader::new(file));
    let mut unpacked = tempfile::tempfile_in(&import.folder).map_err(cannot_write)?;
    let mut text = Vec::new();
    loop {
        import.require_running()?;
        text.clear();
        packed.by_ref().take(STEP_BYTES).read_to_end(&mut text).map_err(|error| {
            Error::usage(format!("the compressed file is damaged or incomplete: {error}"))
                .next("copy or export it again")
        })?;
        if text.is_empty() {
            return Ok(unpacked);
        }
        unpacked.write_all(&text).map_err(cannot_write)?;
    }
}

pub(super) fn cannot_write(error: io::Error) -> Error {
    Error::failed(format!("cannot use a temporary file in the folder of the site: {error}"))
}
