//! Series: packs readings into blocks, and summarises them per interval, without I/O.
//!
//! A node and a gateway each offer their readings as a [`Source`]. All queries read a source, so
//! public and private streams give the same results (`docs/reference/series.md`).
//!
//! Invariant: a source returns only what its reader may see. No query checks rights.
//!
//! All times are in ms since the Unix epoch.

mod answer;
mod block;
mod further;
mod intervals;
mod kept;
mod mark;
mod memory;
mod query;
#[doc(hidden)]
pub mod repeats;
mod row;
mod source;
mod summary;

#[doc(hidden)]
pub use weft_core::params::STREAM_BYTES_MAX;
pub use weft_formats::series::{Selector, Tags, TagsError};

pub use self::{
    answer::{Interval, Series, SeriesPage, TimeSpan},
    block::{BLOCK_ROWS_MAX, Block, Visible},
    intervals::{Every, Intervals, IntervalsError},
    memory::MemorySource,
    query::{INTERVALS_MAX, RunningSeries, SeriesQuery},
    row::{CELLS_MAX, Cell, Column, Row, RowId, TEXT_BYTES_MAX},
    source::{Blocks, FieldKey, SeriesError, SeriesGroup, Source, overflow_tags},
    summary::{Sample, Summary},
};
#[doc(hidden)]
pub use self::{
    block::merge_points,
    further::{FurtherError, FurtherSensor, FurtherSeries, FurtherSource},
    kept::KeptSequences,
    mark::marked_line,
};

#[cfg(test)]
mod tests;
