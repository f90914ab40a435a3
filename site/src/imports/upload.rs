//! Upload: gathers the pieces of a file on the disk, and unpacks a compressed file.

use std::{
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _},
    path::Path,
};

use flate2::bufread::MultiGzDecoder;
use weft_node::config::ByteSize;
use weft_sdk::Error;

use super::{Import, disk_full};

const GZIP_START: [u8; 2] = [0x1f, 0x8b];

/// Size of the text that is unpacked between two looks at the free space, in bytes.
const STEP_BYTES: u64 = 8 << 20;

/// A file may unpack to this many times its size, or to the bytes that each file may have. Readings
/// shrink to a tenth or a fiftieth, and a file of zeros to a thousandth.
const RATIO_MAX: u64 = 200;
const UNPACKED_BYTES_ALLOWED: u64 = 256 << 20;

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
    // The first pass only counts, so a file that is refused takes no space from the sensors.
    let packed_bytes = file.metadata().map_err(Error::failed)?.len();
    let mut bytes = 0;
    for_each_step(import, &file, |text| {
        bytes += text.len() as u64;
        check_ratio(packed_bytes, bytes)?;
        import.require_space(bytes)
    })?;
    let mut unpacked = tempfile::tempfile_in(&import.folder).map_err(cannot_write)?;
    for_each_step(import, &file, |text| unpacked.write_all(text).map_err(cannot_write))?;
    Ok(unpacked)
}

/// Passes the whole content of a compressed file to `take`.
fn for_each_step(
    import: &Import,
    mut file: &File,
    mut take: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    file.rewind().map_err(Error::failed)?;
    let mut packed = MultiGzDecoder::new(BufReader::new(file));
    let mut text = Vec::new();
    loop {
        import.require_running()?;
        text.clear();
        packed.by_ref().take(STEP_BYTES).read_to_end(&mut text).map_err(|error| {
            Error::usage(format!("the compressed file is damaged or incomplete: {error}"))
                .next("copy or export it again")
        })?;
        if text.is_empty() {
            return Ok(());
        }
        take(&text)?;
    }
}

fn check_ratio(packed_bytes: u64, unpacked_bytes: u64) -> Result<(), Error> {
    let bytes_max = packed_bytes.saturating_mul(RATIO_MAX).max(UNPACKED_BYTES_ALLOWED);
    if unpacked_bytes <= bytes_max {
        return Ok(());
    }
    let [packed, limit] = [packed_bytes, bytes_max].map(|bytes| ByteSize(bytes).rounded());
    Err(Error::usage(format!("the compressed file of {packed} unpacks to more than {limit}"))
        .next("if it really has that many readings, unpack it and import the result"))
}

pub(super) fn cannot_write(error: io::Error) -> Error {
    let cause = format!("cannot use a temporary file in the folder of the site: {error}");
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => disk_full(cause),
        _ => Error::failed(cause),
    }
}

#[cfg(test)]
mod tests {
    use flate2::{Compression, write::GzEncoder};
    use weft_sdk::ErrorKind;

    use super::*;

    #[test]
    fn neither_a_length_nor_a_compression_takes_the_disk() {
        let dir = tempfile::tempdir().unwrap();
        let new_import = |bytes| Import::new(dir.path().to_owned(), "id".to_owned(), bytes);
        let refusal = new_import(u64::MAX).err().unwrap();
        assert_eq!((refusal.kind(), refusal.code()), (ErrorKind::Refused, Some("disk_full")));

        let mut member = GzEncoder::new(Vec::new(), Compression::best());
        member.write_all(&vec![0; 1 << 20]).unwrap();
        let member = member.finish().unwrap();
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&member.repeat(9)).unwrap();
        let unpacked = unpack(&new_import(0).unwrap(), file).unwrap();
        assert_eq!(unpacked.metadata().unwrap().len(), 9 << 20);

        for (packed_mib, unpacked_mib, is_taken) in
            [(1, 256, true), (1, 257, false), (10, 2_000, true), (10, 2_001, false)]
        {
            assert_eq!(check_ratio(packed_mib << 20, unpacked_mib << 20).is_ok(), is_taken);
        }
    }
}
