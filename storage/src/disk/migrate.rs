//! Migration: brings a store of an earlier format to the current one, when it opens.
//!
//! Each format has only added records, so no record is rewritten:
//!
//! | Format | Adds |
//! |---|---|
//! | 5 to 10 | the data of protocols 2 to 7 |
//! | 11 | checkpoints in pieces |
//! | 12 | the data of protocol 8 |
//! | 13 | compressed bundles |
//! | 14 | the leaves of counts in blocks |
//!
//! Invariant: the format is raised before the first batch, and only for a store that has opened.

use super::Disk;
use crate::StoreError;

/// The first format with checkpoints in pieces.
const FORMAT_PIECES: u8 = 11;

impl Disk {
    pub(super) fn migrate(&self) -> Result<(), StoreError> {
        let Some(from) = self.directory.earlier_format() else { return Ok(()) };
        if from < FORMAT_PIECES {
            self.count_whole_checkpoints();
        }
        self.directory.raise_format()?;
        tracing::info!(from, "store format raised");
        Ok(())
    }
}
