//! Small files without secrets that operators pass to each other.

use std::{
    fmt::Display,
    fs::{self, File},
    io::{self, ErrorKind, Read as _, Write as _},
    path::Path,
};

use crate::Error;

/// Bytes of a file that are read. The keys of 100 validators take 400 kB in hexadecimal digits.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Creates a file. Never overwrites a file.
pub fn create(file: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Error> {
    let name = file.display();
    let failure = |error: io::Error| match error.kind() {
        ErrorKind::AlreadyExists => {
            Error::usage(format!("{name} already exists")).next("select a new file")
        }
        _ => Error::failed(format!("cannot write {name}: {error}")),
    };
    let mut created = File::create_new(file).map_err(failure)?;
    let written = created
        .write_all(content.as_ref())
        .and_then(|()| created.sync_all())
        .and_then(|()| weft_durable::sync_parent(file));
    written.or_else(|error| fs::remove_file(file).and(Err(error))).map_err(failure)
}

/// Replaces a file atomically and durably.
pub fn replace(file: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Error> {
    weft_durable::replace_file(file, content.as_ref())
        .map_err(|error| Error::failed(format!("cannot write {}: {error}", file.display())))
}

/// Reads and parses a file. `kind` names the expected content, such as "a recovery file".
pub fn load<T, E: Display>(
    file: &Path,
    kind: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Error> {
    let name = file.display();
    let text = File::open(file).and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX)));
    let text = text.map_err(|error| Error::usage(format!("cannot read {name}: {error}")))?;
    parse(&text).map_err(|error| Error::usage(format!("{name} is not {kind}: {error}")))
}
