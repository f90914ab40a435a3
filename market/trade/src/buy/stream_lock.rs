//! Lock of a bought stream: keeps a subscription and other purchases from buying the same chunks.
//!
//! Invariants:
//! - A purchase takes the lock before it reads the chunks that its directory holds.
//! - TypeScript has records of its own, so a directory buys each stream either there or here. Each
//!   side creates its file, and looks for that of the other side before its first payment.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    path::{Path, PathBuf},
    slice,
};

use serde_json::Value;
use weft_core::{codec::Encode as _, market::objects::Listing};
use weft_text::{Error, ErrorKind, argument::DIRECTORY};

use super::bought_file::BoughtFile;
use crate::{
    DIRECTORY_LOCKED,
    context::{entries_of, file_id},
};

/// Code of the refusal of a stream that the directory buys with the other kind of records.
pub(super) const OTHER_RECORDS: &str = "other_records";

/// A held lock, which ends with its value or its process.
pub(super) struct StreamLock {
    _file: File,
}

impl StreamLock {
    /// `None` while a subscription of the market directory `dir` buys the stream.
    pub(super) fn for_offer(dir: &Path, listing: &Listing) -> Result<Option<Self>, Error> {
        Self::take(dir, listing, File::try_lock_shared)
    }

    /// Fails while any other purchase of the market directory `dir` buys the stream.
    pub(super) fn for_subscription(dir: &Path, listing: &Listing) -> Result<Self, Error> {
        Self::take(dir, listing, File::try_lock)?.ok_or_else(|| {
            Error::failed("another command buys this stream into the same directory")
                .with_code(DIRECTORY_LOCKED)
        })
    }

    fn take(
        dir: &Path,
        Listing { offer, .. }: &Listing,
        lock: fn(&File) -> Result<(), TryLockError>,
    ) -> Result<Option<Self>, Error> {
        let id = file_id(&[&offer.source.to_bytes(), offer.stream.as_str().as_bytes()]);
        let path = dir.join(format!("stream-{id}.lock"));
        let failed = |error| Error::failed(format!("cannot lock {}: {error}", path.display()));
        let file = OpenOptions::new().read(true).append(true).create(true).open(&path);
        let file = file.map_err(failed)?;
        match lock(&file) {
            Ok(()) => Ok(Some(Self { _file: file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(failed(error)),
        }
    }
}

/// Fails if a TypeScript program has bought the stream of `file` into one of `folders`.
pub(super) fn refuse_typescript(file: &BoughtFile, folders: &[PathBuf]) -> Result<(), Error> {
    let BoughtFile { stream, source, .. } = file;
    let is_of_stream = |record: Value| {
        let text = |pointer| record.pointer(pointer).and_then(Value::as_str);
        // An early record names no source.
        text("/stream") == Some(stream) && text("/terms/source").is_none_or(|it| it == source)
    };
    let has_stream = |dir: &&PathBuf| typescript_records(slice::from_ref(*dir)).any(is_of_stream);
    let Some(dir) = folders.iter().find(has_stream) else { return Ok(()) };
    let cause = format!(
        "a TypeScript program buys {stream:?} into {}, and this purchase would pay for the same \
         readings again",
        dir.display()
    );
    Err(Error::new(ErrorKind::Refused, cause).with_code(OTHER_RECORDS).next(format!(
        "continue with that program, or select another directory with {DIRECTORY}, which pays for \
         its own readings"
    )))
}

/// The records of TypeScript in `folders` that have a channel or a payment.
pub(crate) fn typescript_records(folders: &[PathBuf]) -> impl Iterator<Item = Value> {
    let files = entries_of(folders).into_iter().filter(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("web-") && name.ends_with(".json")
    });
    let records =
        files.filter_map(|file| serde_json::from_slice::<Value>(&fs::read(file).ok()?).ok());
    records.filter(|record| {
        record.get("channel").is_some() || record.get("spent").is_some_and(|spent| spent != "0")
    })
}
