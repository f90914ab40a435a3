//! Reads of whole files with a limit, because a user can name any file or device.

use std::{
    fs::File,
    io::{self, ErrorKind, Read as _},
    path::Path,
};

/// Size limit, in bytes. The largest valid file is a genesis with a million accounts.
const BYTES_MAX: u64 = 256 << 20;

/// As [`std::fs::read`], but refuses a file above 256 MiB.
pub fn read_file(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    // A pipe or a device has no size, so the read has the limit too.
    if file.metadata()?.len() > BYTES_MAX
        || (&mut file).take(BYTES_MAX).read_to_end(&mut bytes)? as u64 == BYTES_MAX
    {
        let cause = format!("the file exceeds {} MiB; check its name", BYTES_MAX >> 20);
        return Err(io::Error::new(ErrorKind::FileTooLarge, cause));
    }
    Ok(bytes)
}

/// As [`read_file`], for UTF-8.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    String::from_utf8(read_file(path)?)
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, "the file is not UTF-8"))
}
