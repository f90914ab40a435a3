//! Lock of a bought stream: keeps a subscription and other purchases from buying the same chunks.
//!
//! Invariants:
//! - A purchase takes the lock before it reads the chunks that its directory holds.
//! - TypeScript has records of its own, so a directory buys each stream either there or here. Each
//!   side creates its file, and looks for that of the other side before its first payment.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    path::Path,
};

use serde_json::Value;
use weft_core::{codec::Encode as _, market::objects::Listing};

use super::{DIRECTORY_LOCKED, bought_file::BoughtFile, context::file_id};
use crate::{Error, ErrorKind, argument::DIRECTORY};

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

/// Fails if a TypeScript program has bought the stream of `file` into the same directory.
pub(super) fn refuse_typescript(file: &BoughtFile) -> Result<(), Error> {
    let BoughtFile { stream, source, .. } = file;
    let dir = file.directory();
    let is_bought = typescript_records(dir).any(|record| {
        let text = |pointer| record.pointer(pointer).and_then(Value::as_str);
        // An early record names no source.
        text("/stream") == Some(stream) && text("/terms/source").is_none_or(|it| it == source)
    });
    if !is_bought {
        return Ok(());
    }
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

/// The records of TypeScript in the market directory `dir` that have a channel or a payment.
pub(super) fn typescript_records(dir: &Path) -> impl Iterator<Item = Value> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let files = entries.filter(|entry| {
        entry.file_name().to_str().is_some_and(|it| it.starts_with("web-") && it.ends_with(".json"))
    });
    let records =
        files.filter_map(|file| serde_json::from_slice::<Value>(&fs::read(file.path()).ok()?).ok());
    records.filter(|record| {
        record.get("channel").is_some() || record.get("spent").is_some_and(|spent| spent != "0")
    })
}
