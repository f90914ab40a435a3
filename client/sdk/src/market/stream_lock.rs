//! Lock of a bought stream: keeps a subscription and other purchases from buying the same chunks.
//!
//! Invariant: a purchase takes the lock before it reads the chunks that its directory holds.

use std::{
    fs::{File, OpenOptions, TryLockError},
    path::Path,
};

use weft_core::{codec::Encode as _, market::objects::Listing};

use super::{DIRECTORY_LOCKED, context::file_id};
use crate::Error;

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
