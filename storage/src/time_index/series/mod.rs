//! Series index: the values of final readings in compressed blocks, by stream, issuer and tags.
//!
//! The records share the database of the time index, and have a [`Progress`] of their own. So a
//! node builds them while the time index serves, and an earlier release ignores them.
//!
//! A *group* is the series of one issuer in one stream that have the same tags. Each write appends
//! a small *run* to a group, and some dozen runs are packed into the blocks of that group.
//!
//! Invariant: each row is in one run or one block. The blocks of a group do not overlap, while a
//! run can have any times.

mod read;
mod record;
mod write;

use weft_series::overflow_tags;

pub use self::{
    read::{GroupId, SeriesReader},
    write::{SeriesBatch, SeriesSweep, SeriesWriter},
};
use super::{IndexError, Progress, TimeIndex};

/// Maximum number of series of one issuer. Further fields are not listed.
pub const SERIES_PER_ISSUER_MAX: u64 = 1_000_000;

/// Maximum number of groups of one issuer in one stream. Further rows get [`overflow_tags`].
pub const GROUPS_PER_STREAM_MAX: u64 = 10_000;

/// Maximum number of fields of one group. Further fields are not listed.
pub const FIELDS_PER_GROUP_MAX: usize = 1_024;

/// Maximum length of the text of the tags of a group, in bytes. Rows with longer tags get
/// [`overflow_tags`].
pub const TAGS_BYTES_MAX: usize = 1_024;

/// Number of runs of a group that are packed together. Each query of the group reads all runs.
const RUNS_MAX: usize = 32;

impl TimeIndex {
    /// The end of the part of the ledger that the series index has; `None` for a new index.
    pub fn series_progress(&self) -> Result<Option<Progress>, IndexError> {
        Ok(self.read::<record::Head>(&record::HEAD)?.map(|head| head.progress))
    }
}

#[cfg(test)]
mod tests;
